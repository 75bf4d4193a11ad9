//! Reads `ingress`, `acme` and `controller` of `x-pool`.

use crate::findings::Findings;
use crate::model::PoolIngress;
use crate::paths::Base;
use crate::tree::Node;

pub(super) fn settings(pool: &Node, base: &Base<'_>, findings: &mut Findings) -> PoolIngress {
    let node = |section: &str, key: &str| pool.get(section)?.get(key);
    // An unset variable gives an empty text.
    let text = |section, key| {
        node(section, key)?
            .as_text()
            .filter(|text| !text.is_empty())
            .map(str::to_owned)
    };
    let trusted = pool
        .get("ingress")
        .and_then(|own| super::cidrs(own, "trusted_proxies", findings));
    let settings = PoolIngress {
        address: Default::default(),
        trusted_proxies: trusted.unwrap_or_default(),
        proxy_protocol: node("ingress", "proxy_protocol").is_some_and(Node::is_true),
        acme_directory: text("acme", "directory"),
        acme_email: text("acme", "email"),
        acme_ca: text("acme", "ca").map(|path| base.absolute(&path)),
        controller_image: text("controller", "image"),
    };
    let mut refuse = |is_wrong: bool, section, key, problem: &str, hint: &str| {
        if let Some(node) = node(section, key).filter(|_| is_wrong) {
            findings.error_hint(format!("`{key}` {problem}"), &node.place, hint);
        }
    };
    // Swarm would read braces as a template.
    let is_word = |text: &str| {
        text.bytes()
            .all(|byte| byte.is_ascii_graphic() && !b"{}".contains(&byte))
    };
    let is_url = |url: &String| is_word(url) && url.starts_with("https://") && !url.contains('@');
    let is_address = |email: &String| {
        is_word(email)
            && email
                .split_once('@')
                .is_some_and(|(_, host)| crate::ingress::is_host(host))
    };
    refuse(
        settings.proxy_protocol && settings.trusted_proxies.is_empty(),
        "ingress",
        "proxy_protocol",
        "requires `trusted_proxies`",
        "list the addresses of the load balancers, so that no other client can state an address",
    );
    refuse(
        !settings.acme_directory.iter().all(is_url),
        "acme",
        "directory",
        "is not an HTTPS URL without a login",
        "write a URL such as `https://acme-staging-v02.api.letsencrypt.org/directory`",
    );
    refuse(
        !settings.acme_email.iter().all(is_address),
        "acme",
        "email",
        "is not a mail address",
        "write one address, such as `admin@example.org`",
    );
    refuse(
        settings.acme_ca.is_some() && settings.acme_directory.is_none(),
        "acme",
        "ca",
        "requires `directory`",
        "set `directory` to the URL of your own CA, or remove `ca` to use Let's Encrypt",
    );
    refuse(
        settings.acme_directory.is_none(),
        "acme",
        "external_account",
        "requires `directory`",
        "set `directory` to the URL of the CA that has given you the key; Let's Encrypt needs none",
    );
    settings
}
