//! Defines what a router asks to find out whether a route serves, and judges the answers.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use super::NAME;
use super::claims::{ClaimedRoute, RouteProtocol};
use super::render::health_host;

const SCRIPT: &str = include_str!("../../../../provision/ingress/ask.sh");

/// One connection, with or without a request.
#[derive(Debug, Clone)]
pub struct Question {
    address: String,
    port: u16,
    /// The path and the host name of an HTTP request.
    request: Option<(String, String)>,
    /// Whether a replica is asked directly, and not through a listener.
    is_check: bool,
    /// The path is no `health`, so only a status of 5xx is a wrong answer.
    is_page: bool,
}

/// A wrong answer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problem {
    pub text: String,
    /// A replica that is still starting would answer the same.
    pub may_be_starting: bool,
}

impl ClaimedRoute {
    /// Returns the check that routers make of the replica with this address.
    pub fn check(&self, address: &str) -> Question {
        let path = self.health.clone().filter(|_| self.protocol == RouteProtocol::Http);
        Question {
            address: address.to_owned(),
            port: self.port,
            request: path.map(|path| (path, health_host(self).to_owned())),
            is_check: true,
            is_page: false,
        }
    }

    /// Returns the request for the route's own path to a replica, for an HTTP route without `health`.
    pub fn page(&self, address: &str) -> Option<Question> {
        if self.protocol != RouteProtocol::Http || self.health.is_some() || self.options.grpc {
            return None;
        }
        let path = match &self.path {
            Some(path) if !self.options.strip_path => path.clone(),
            _ => "/".to_owned(),
        };
        Some(Question {
            request: Some((path, health_host(self).to_owned())),
            is_page: true,
            ..self.check(address)
        })
    }

    /// Returns a client's request to the listeners. The script speaks no TLS, so it only connects to
    /// routes that are not plain HTTP.
    pub fn request(&self) -> Question {
        let prefix = self.path.as_deref().unwrap_or_default();
        // The path of the check is the one that the service expects such requests on.
        let path = (self.health.clone()).filter(|health| health.starts_with(&format!("{prefix}/")));
        let host = self
            .hosts
            .first()
            .map_or(NAME.to_owned(), |host| host.replace('*', NAME));
        let is_plain = self.protocol == RouteProtocol::Http && !self.has_tls() && !self.options.grpc;
        Question {
            address: format!("tasks.{NAME}-{}", self.listen),
            port: self.listen,
            request: is_plain.then(|| (path.unwrap_or(format!("{prefix}/")), host)),
            is_check: false,
            is_page: false,
        }
    }
}

/// Returns the command that asks these questions in a router.
pub fn command(questions: &[&Question]) -> Vec<String> {
    let arguments = questions.iter().flat_map(|question| {
        let (path, host) = question.request.clone().unwrap_or_default();
        [question.address.clone(), question.port.to_string(), path, host]
    });
    ["bash", "-c", SCRIPT, "ask"]
        .map(str::to_owned)
        .into_iter()
        .chain(arguments)
        .collect()
}

fn refusal(port: u16) -> String {
    format!("a replica accepts no connection on port {port}")
}

impl Question {
    /// Returns whether the problem is that a replica accepts no connection.
    #[doc(hidden)]
    pub fn is_refused(&self, problem: &Problem) -> bool {
        problem.text == refusal(self.port)
    }

    /// Adds to such a problem where the replica does listen.
    #[doc(hidden)]
    pub fn with_listeners(&self, problem: &Problem, all: &BTreeSet<SocketAddr>) -> Problem {
        let on_port = Vec::from_iter(all.iter().filter(|own| own.port() == self.port).map(SocketAddr::ip));
        // It may have begun to listen after the question.
        if all.is_empty()
            || on_port
                .iter()
                .any(|own| own.is_unspecified() || own.to_string() == self.address)
        {
            return problem.clone();
        }
        let advice = match on_port.first() {
            None => "",
            Some(own) if own.is_loopback() => "; make it listen on 0.0.0.0",
            Some(_) => "; make it listen on 0.0.0.0, which for Next.js is `HOSTNAME: 0.0.0.0` in `environment`",
        };
        let all = Vec::from_iter(all.iter().take(8).map(ToString::to_string)).join(", ");
        Problem {
            text: format!("{}; it listens on {all}{advice}", problem.text),
            may_be_starting: on_port.is_empty(),
        }
    }

    /// Returns what is wrong with the answer to the question with this number, in the output of
    /// [`command`].
    pub fn problem(&self, number: usize, output: &str) -> Option<Problem> {
        let start = format!("{number} ");
        let answer = output.lines().filter_map(|line| line.strip_prefix(&start)).next_back();
        let (port, status) = (self.port, answer.and_then(|answer| answer.parse::<u16>().ok()));
        let (text, may_be_starting) = match (answer, &self.request, self.is_check) {
            (None | Some("closed"), _, true) => (refusal(port), true),
            (None | Some("closed"), _, false) => (format!("the ingress accepts no connection on port {port}"), false),
            (Some("no-replica"), _, false) => ("the routers find no replica that passes their check".to_owned(), false),
            (Some("no-route" | "cut"), _, false) => (format!("the routers do not serve it on port {port}"), false),
            (_, _, false) | (_, None, true) => return None,
            (_, Some((path, _)), true) => {
                let (answer, may_be_starting) = match (status, answer) {
                    (Some(200..400), _) => return None,
                    // A slow page, or one that is no HTTP, says nothing about the version.
                    (Some(..500), _) | (None, Some("open" | "cut" | "no-route")) if self.is_page => return None,
                    (Some(status), _) => (format!("status {status}"), (502..=504).contains(&status)),
                    (None, Some("no-replica")) => ("status 503".to_owned(), true),
                    (None, Some("no-route")) => ("status 404".to_owned(), false),
                    (None, _) => ("no HTTP answer".to_owned(), true),
                };
                let unlike = if self.is_page {
                    ", unlike the previous version"
                } else {
                    ""
                };
                (
                    format!("`GET {path}` on port {port} of a replica gets {answer}{unlike}"),
                    may_be_starting,
                )
            }
        };
        Some(Problem { text, may_be_starting })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn route(json: &str) -> ClaimedRoute {
        serde_json::from_str(&format!(r#"{{"port":8000,"listen":80,"protocol":"http"{json}}}"#)).unwrap()
    }

    #[test]
    fn listener_on_the_other_network_gets_the_hint_for_next_js() {
        let question = route("").check("10.0.0.3");
        let refused = question.problem(0, "0 closed").unwrap();
        let told = question.with_listeners(&refused, &["10.0.1.3:8000".parse().unwrap()].into());
        assert!(told.text.contains("on 10.0.1.3:8000") && told.text.contains("`HOSTNAME: 0.0.0.0`"));
    }

    #[test]
    fn replica_is_judged_as_the_routers_judge_it() {
        let (plain, with_path) = (
            route("").check("10.0.0.3"),
            route(r#","health":"/up""#).check("10.0.0.3"),
        );
        assert_eq!(plain.problem(1, "0 closed\n1 open\n"), None);
        assert_eq!(with_path.problem(0, "0 open\n0 302\n"), None);
        for (output, may_be_starting) in [
            ("", true),
            ("0 closed", true),
            ("0 open", true),
            ("0 open\n0 503", true),
            ("0 open\n0 500", false),
            ("0 open\n10 200\n0 404", false),
        ] {
            assert_eq!(
                with_path.problem(0, output).unwrap().may_be_starting,
                may_be_starting,
                "{output}"
            );
        }
    }

    #[test]
    fn only_answers_of_the_ingress_itself_fail_a_request() {
        let request = route(r#","hosts":["*.example.org"],"path":"/cart","health":"/up""#).request();
        assert_eq!(
            command(&[&request])[4..],
            ["tasks.hoist-ingress-80", "80", "/cart/", "hoist-ingress.example.org"]
        );
        for answer in ["open", "200", "404", "503"] {
            assert_eq!(request.problem(0, &format!("0 {answer}")), None, "{answer}");
        }
        for answer in ["closed", "cut", "no-route", "no-replica"] {
            assert!(request.problem(0, &format!("0 {answer}")).is_some(), "{answer}");
        }
    }
}
