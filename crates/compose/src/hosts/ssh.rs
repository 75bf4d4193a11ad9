//! Reads the entries in the `ssh` key of a host group.

use super::{port, positive, text};
use crate::findings::Findings;
use crate::model::SshHost;
use crate::paths::Base;
use crate::tree::Node;

/// Returns the hosts of a group. Reports invalid and duplicate entries.
pub fn hosts(group: &str, node: &Node, base: &Base<'_>, findings: &mut Findings) -> Vec<SshHost> {
    let Some(list) = node.as_list() else { return Vec::new() };
    let mut hosts: Vec<SshHost> = Vec::new();
    for item in list {
        let host = match item.as_text() {
            Some(line) => match parse_ssh(line) {
                Ok(host) => Some(host),
                Err(why) => {
                    findings.error_hint(
                        format!("invalid SSH host `{line}`: {why}"),
                        &item.place,
                        "write `[USER@]HOST[:PORT]`, with an IPv6 address in brackets if a port follows",
                    );
                    None
                }
            },
            None => long_ssh(item, base, findings),
        };
        let Some(mut host) = host else { continue };
        let following = hosts.last().map_or(1, |previous| previous.number + 1);
        host.number = positive(item, "number", findings).unwrap_or(following);
        if hosts.iter().any(|other| other.number == host.number) {
            let message = format!("two hosts of the group `{group}` have the number {}", host.number);
            let hint = "set `number`; without it, an entry gets the number after the previous one";
            findings.error_hint(message, &item.place, hint);
        }
        if hosts
            .iter()
            .any(|other| other.host == host.host && other.port == host.port)
        {
            let message = format!("the group `{group}` lists the host `{}` twice", host.host);
            findings.error(message, &item.place);
        }
        hosts.push(host);
    }
    hosts
}

fn long_ssh(item: &Node, base: &Base<'_>, findings: &mut Findings) -> Option<SshHost> {
    item.as_map()?;
    let host_node = item.get("host")?;
    let host = host_node.as_text()?;
    if let Err(why) = check_host(host) {
        findings.error(format!("`host` cannot be `{host}`: {why}"), &host_node.place);
    }
    if let Some(user) = item.get("user")
        && let Some(Err(why)) = user.as_text().map(check_user)
    {
        findings.error(why, &user.place);
    }
    Some(SshHost {
        host: host.to_owned(),
        number: 0,
        has_number: item.get("number").is_some(),
        user: text(item, "user"),
        port: port(item, findings),
        identity_file: text(item, "identity_file").map(|path| base.absolute(&path)),
        host_key: text(item, "host_key"),
        private_address: text(item, "private_address"),
    })
}

/// Parses `[USER@]HOST[:PORT]`. The caller sets `number`.
pub fn parse_ssh(line: &str) -> Result<SshHost, String> {
    let (user, rest) = match line.rsplit_once('@') {
        Some((user, rest)) => {
            check_user(user)?;
            (Some(user.to_owned()), rest)
        }
        None => (None, line),
    };
    let (host, port) = if let Some(inner) = rest.strip_prefix('[') {
        let (host, tail) = inner.split_once(']').ok_or("the closing `]` is missing")?;
        if host.parse::<std::net::Ipv6Addr>().is_err() {
            return Err(format!("`{host}` is not an IPv6 address"));
        }
        match tail.strip_prefix(':') {
            Some(port) => (host, Some(port)),
            None if tail.is_empty() => (host, None),
            None => return Err(format!("unexpected `{tail}` after the address")),
        }
    } else if rest.parse::<std::net::Ipv6Addr>().is_ok() {
        (rest, None)
    } else {
        match rest.split_once(':') {
            Some((host, port)) => (host, Some(port)),
            None => (rest, None),
        }
    };
    check_host(host)?;
    let port = match port {
        Some(text) => match text.parse::<u16>() {
            Ok(port) if port > 0 => Some(port),
            _ => return Err(format!("`{text}` is not a port number")),
        },
        None => None,
    };
    Ok(SshHost {
        host: host.to_owned(),
        number: 0,
        has_number: false,
        user,
        port,
        identity_file: None,
        host_key: None,
        private_address: None,
    })
}

/// Checks a host name. The name becomes an argument of `ssh`, so it must not be read as an option.
fn check_host(host: &str) -> Result<(), String> {
    if host.is_empty() {
        return Err("missing host".to_owned());
    }
    let allowed = |c: char| c.is_alphanumeric() || matches!(c, '.' | '-' | '_' | ':' | '%');
    match host.chars().find(|c| !allowed(*c)) {
        Some(wrong) => Err(format!("a host name cannot contain `{wrong}`")),
        None if host.starts_with('-') => Err("a host name cannot start with a dash".to_owned()),
        None => Ok(()),
    }
}

/// Checks that a user name is valid for an SSH login.
pub fn check_user(user: &str) -> Result<(), String> {
    let allowed = |c: char| c.is_alphanumeric() || matches!(c, '.' | '-' | '_' | '@' | '\\' | '$');
    if user.is_empty() || user.starts_with('-') || !user.chars().all(allowed) {
        return Err(format!("invalid user name `{user}`"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::GroupProvider;
    use crate::testing::{errors, loaded};

    fn shown(line: &str) -> Result<String, String> {
        let host = parse_ssh(line)?;
        let port = host.port.map(|port| port.to_string()).unwrap_or_default();
        Ok(format!("{}|{}|{port}", host.user.unwrap_or_default(), host.host))
    }

    #[test]
    fn host_number_defaults_to_previous_plus_one() {
        let text = |list: &str| format!("services: {{a: {{image: x}}}}\nx-hosts: {{web: {{ssh: [{list}]}}}}\n");
        let project = loaded(&text("a, {host: c, number: 3}, d")).project;
        let GroupProvider::Ssh(hosts) = &project.hosts["web"].provider else {
            panic!("{:?}", project.hosts)
        };
        let numbers: Vec<u32> = hosts.iter().map(|host| host.number).collect();
        assert_eq!(numbers, [1, 3, 4]);
        let twice = errors(&text("a, b, {host: c, number: 2}"));
        assert_eq!(
            twice,
            [
                "2:29 two hosts of the group `web` have the number 2 [set `number`; without it, an entry gets the number after the previous one]"
            ]
        );
    }

    #[test]
    fn short_form_is_split_into_user_host_and_port() {
        assert_eq!(shown("10.0.0.5").as_deref(), Ok("|10.0.0.5|"));
        assert_eq!(shown("debian@10.0.0.5:2222").as_deref(), Ok("debian|10.0.0.5|2222"));
        assert_eq!(shown("root@[fd00::5]:22").as_deref(), Ok("root|fd00::5|22"));
        assert_eq!(shown("[::1]").as_deref(), Ok("|::1|"));
        assert_eq!(shown("fd00::5").as_deref(), Ok("|fd00::5|"));
        assert_eq!(shown("web.example.org").as_deref(), Ok("|web.example.org|"));
    }

    #[test]
    fn invalid_short_form_is_an_error_with_reason() {
        assert_eq!(shown(""), Err("missing host".to_owned()));
        assert_eq!(shown("a@"), Err("missing host".to_owned()));
        assert_eq!(shown("@b"), Err("invalid user name ``".to_owned()));
        assert_eq!(shown("a:b"), Err("`b` is not a port number".to_owned()));
        assert_eq!(shown("a:0"), Err("`0` is not a port number".to_owned()));
        assert_eq!(shown("[::1"), Err("the closing `]` is missing".to_owned()));
        assert_eq!(shown("[x]:1"), Err("`x` is not an IPv6 address".to_owned()));
        assert_eq!(
            shown("-oProxyCommand=x"),
            Err("a host name cannot contain `=`".to_owned())
        );
        assert_eq!(shown("-x"), Err("a host name cannot start with a dash".to_owned()));
    }

    proptest::proptest! {
        #[test]
        fn parser_never_panics(line in "[a-z0-9@:.\\[\\]-]{0,30}|\\PC{0,20}") {
            drop(parse_ssh(&line));
        }
    }
}
