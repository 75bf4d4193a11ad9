//! Recognises and explains a registry's refusal because of too many requests (HTTP status 429).
//!
//! Engines pass it on only as text, with a status of their own.

use super::image_name::ImageName;

const SIGNS: [&str; 2] = ["toomanyrequests", "too many requests"];
const OF_DOCKER_HUB: &str = "the rate limit of Docker Hub is reached";
/// Parts of Docker Hub's own message, for errors that do not come from one known image.
const SIGNS_OF_DOCKER_HUB: [&str; 3] = [OF_DOCKER_HUB, "docker.com/increase-rate-limit", "docker.io/"];

/// Returns whether a message reports a rate limit.
pub fn is_reported(message: &str) -> bool {
    let message = message.to_lowercase();
    SIGNS.iter().any(|sign| message.contains(sign))
}

/// Names the rate limit in front of an engine's message about an image. Returns other messages as
/// they are.
pub(super) fn explain(image: &ImageName, message: String) -> String {
    match image.registry().filter(|_| is_reported(&message)) {
        Some("docker.io") => format!("{OF_DOCKER_HUB} ({message})"),
        Some(registry) => format!("the rate limit of {registry} is reached ({message})"),
        None => message,
    }
}

/// Returns what to do if a message reports a rate limit.
pub fn hint(message: &str) -> Option<String> {
    let hint = match SIGNS_OF_DOCKER_HUB.iter().any(|sign| message.contains(sign)) {
        true => {
            "without a login, Docker Hub counts the pulls of all hosts behind one address together: run `docker login` \
             on this machine, set `x-pool.registry_mirror: true`, or try again in some hours"
        }
        false => "try again later, or run `docker login` on this machine with an account that has a higher limit",
    };
    is_reported(message).then(|| hint.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limit_is_named_with_its_registry() {
        let refusal = "toomanyrequests: You have reached your pull rate limit.";
        let of_hub = explain(&ImageName::parse("nginx"), refusal.to_owned());
        assert_eq!(of_hub, format!("the rate limit of Docker Hub is reached ({refusal})"));
        assert!(hint(&of_hub).unwrap().contains("mirror"));
        let refusal = "unexpected status from HEAD request: 429 Too Many Requests";
        let of_other = explain(&ImageName::parse("r.example/web"), refusal.to_owned());
        assert!(of_other.starts_with("the rate limit of r.example is reached"));
        assert!(!hint(&of_other).unwrap().contains("Docker Hub"));
    }

    #[test]
    fn other_messages_are_unchanged() {
        let message = "manifest for docker.io/library/web@sha256:429 not found";
        assert_eq!(explain(&ImageName::parse("web"), message.to_owned()), message);
        assert_eq!(hint(message), None);
    }
}
