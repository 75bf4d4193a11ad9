//! Removes the network, containers and images of a relay, and those that killed commands have left.

use std::time::Duration;

use bollard::query_parameters::{ListContainersOptions, ListImagesOptions};
use futures_util::future::join_all;

use crate::api::containers::ExitCondition;
use crate::api::host_paths::EMPTY;
use crate::error::{EngineError, cause_chain};
use crate::state::labels;
use crate::transport::connection::Engine;
use crate::transport::request::filters;
use crate::transport::retry::{RetryPolicy, retry};

/// The names of a relay's network, containers and images begin with this and the Unix time.
pub(super) const PREFIX: &str = "hoist-relay-";
/// Time limit for the removal.
const REMOVE_LIMIT: Duration = Duration::from_secs(20);
/// Seconds after which the unused objects of another relay count as left by a killed command.
const ABANDONED: i64 = 60;
/// The cluster releases the network some moments after its containers have ended.
const NETWORK_IN_USE: RetryPolicy = RetryPolicy {
    first: Duration::from_millis(100),
    longest: Duration::from_millis(400),
    attempts: u32::MAX,
    limit: REMOVE_LIMIT,
};

pub(super) struct Removal<'a> {
    pub manager: &'a Engine,
    pub hosts: &'a [&'a Engine],
    /// The name of the relay that has ended.
    pub name: &'a str,
}

impl Removal<'_> {
    pub(super) async fn run(&self) {
        let removal = async {
            let on_hosts = join_all(self.hosts.iter().map(|host| self.remove_from(host)));
            let (on_hosts, networks) = tokio::join!(on_hosts, self.remove_networks());
            on_hosts.into_iter().chain([networks]).collect::<Result<(), _>>()
        };
        let reason = match tokio::time::timeout(REMOVE_LIMIT, removal).await {
            Ok(Ok(())) => return,
            Ok(Err(error)) => cause_chain(&error),
            Err(elapsed) => elapsed.to_string(),
        };
        tracing::debug!(reason, "a part of the relay is left for the next one to remove");
    }

    async fn remove_from(&self, host: &Engine) -> Result<(), EngineError> {
        let options = ListContainersOptions {
            all: true,
            filters: Some(filters(&[("label", &[labels::RELAY])])),
            ..Default::default()
        };
        let listed = host.docker.list_containers(Some(options)).await;
        let listed = listed.map_err(host.failed("list containers"))?;
        for name in listed.into_iter().filter_map(|container| container.names?.pop()) {
            let name = name.trim_start_matches('/');
            if self.owns(name) {
                // The engine removes the container itself when the script ends.
                let gone = host.begin_wait(name, ExitCondition::Removed).await;
                let _removed_meanwhile = host.remove_container(name, true, false).await;
                if let Ok(gone) = gone {
                    let _exit_code = gone.await;
                }
            } else if is_abandoned(name) {
                let _still_runs = host.remove_container(name, false, false).await;
            }
        }
        let options = ListImagesOptions {
            filters: Some(filters(&[("reference", &[&format!("{EMPTY}:{PREFIX}*")])])),
            ..Default::default()
        };
        let listed = host.docker.list_images(Some(options)).await;
        let listed = listed.map_err(host.failed("list images"))?;
        for image in listed.iter().flat_map(|image| &image.repo_tags) {
            let tag = image.split_once(':').map_or("", |(_, tag)| tag);
            if self.owns(tag) {
                host.remove_image(image, true).await?;
            } else if is_abandoned(tag) {
                let _in_use = host.remove_image(image, false).await;
            }
        }
        Ok(())
    }

    async fn remove_networks(&self) -> Result<(), EngineError> {
        for network in self.manager.networks(&[labels::RELAY]).await? {
            let remove = || self.manager.remove_network(&network.id);
            if self.owns(&network.name) {
                retry(NETWORK_IN_USE, EngineError::is_in_use, remove).await?;
            } else if is_abandoned(&network.name) {
                let _in_use = remove().await;
            }
        }
        Ok(())
    }

    fn owns(&self, name: &str) -> bool {
        let rest = name.strip_prefix(self.name);
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('-'))
    }
}

/// Returns whether an object belongs to a relay that is past its start. The engine refuses to
/// remove it if that relay still runs.
fn is_abandoned(name: &str) -> bool {
    let time = name
        .strip_prefix(PREFIX)
        .and_then(|rest| rest.split('-').next()?.parse().ok());
    time.is_some_and(|time: i64| time + ABANDONED < jiff::Timestamp::now().as_second())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_relays_past_their_start_count_as_abandoned() {
        let name = |age: i64| format!("{PREFIX}{}-7-0", jiff::Timestamp::now().as_second() - age);
        assert!(is_abandoned(&name(2 * ABANDONED)));
        assert!(!is_abandoned(&name(0)));
        assert!(!is_abandoned("hoist-relay-of-a-user"));
    }
}
