//! Decides which servers with a pool's mark belong to it.
//!
//! Every user of a cloud's project can create servers with the mark, and change the metadata of
//! existing ones. Names and host keys therefore come from the operator's records. A new server is
//! recorded by its host key before it is requested, and by its id as soon as it is listed.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use super::error::CloudError;
use super::mark::{self, GROUP, HOST, HOST_KEY, NEXT_HOST_KEY, POOL};
use super::observed::{NeutronPort, Server};
use crate::records::Records;
use crate::{HostRequest, ProviderKind, Warn};

/// The values of the metadata keys in [`RECORDED`].
type RecordedMetadata = BTreeMap<String, String>;

const RECORDED: [&str; 5] = [POOL, GROUP, HOST, HOST_KEY, NEXT_HOST_KEY];

/// The servers that the operator has created or adopted.
#[derive(Debug, Clone)]
pub struct Ownership {
    pool: String,
    records: Records,
    adopt: bool,
}

impl Ownership {
    pub fn new(state: &Path, pool: &str, adopt: bool) -> Ownership {
        Ownership {
            pool: pool.to_owned(),
            records: Records::new(state, pool, ProviderKind::Openstack),
            adopt,
        }
    }

    fn written(&self, outcome: io::Result<()>) -> Result<(), CloudError> {
        outcome.map_err(|source| CloudError::file("writing", &self.records.folder, source))
    }

    /// Records a server that is about to be requested.
    pub fn expect(&self, request: &HostRequest, host_key: &str) -> Result<(), CloudError> {
        let record = BTreeMap::from([
            (POOL, self.pool.as_str()),
            (GROUP, &request.group),
            (HOST, &request.name),
            (HOST_KEY, host_key),
        ]);
        self.written(self.records.put(&requested(host_key), &record))
    }

    /// Replaces the metadata of recorded servers by their records, and returns the other servers.
    /// `user` is the id of the operator in the cloud.
    pub fn confirm(&self, servers: &mut [Server], user: Option<&str>) -> Result<Vec<Server>, CloudError> {
        let mut unknown = Vec::new();
        for server in servers {
            let claimed = server.recorded(HOST_KEY).unwrap_or_default().to_owned();
            if server.user_id.as_deref() == user
                && let Some(record) = self.records.get::<RecordedMetadata>(&requested(&claimed))
            {
                if self.records.get::<RecordedMetadata>(&server.id).is_none() {
                    self.written(self.records.put(&server.id, &record))?;
                }
                self.written(self.records.remove(&requested(&claimed)))?;
            }
            // Another operator may have replaced the exposed key. That needs an adoption too.
            let is_current = |record: &RecordedMetadata| {
                exposed_key(record).is_none() || record.values().any(|known| *known == claimed)
            };
            match self.records.get(&server.id).filter(is_current) {
                Some(record) => {
                    server.metadata.retain(|key, _| !RECORDED.contains(&key.as_str()));
                    server.metadata.extend(record);
                }
                None if server.is_leaving() => server.metadata.clear(),
                None => unknown.push(server.clone()),
            }
        }
        Ok(unknown)
    }

    /// Records `unknown` servers if the operator asked for it. Each must be the only one of `all`
    /// with its host name, and use the pool's port of that host.
    ///
    /// # Errors
    ///
    /// [`CloudError::Configuration`] with the refused servers. None is recorded then.
    pub fn adopt(
        &self,
        unknown: &[Server],
        all: &[Server],
        ports: &[NeutronPort],
        warn: &Warn,
    ) -> Result<(), CloudError> {
        let pool = &self.pool;
        for server in unknown {
            let host = server.recorded(HOST).unwrap_or_default();
            let is_own = |port: &NeutronPort| {
                port.device_id == server.id
                    && mark::is_of_pool(port, pool)
                    && port.name == mark::host_resource(pool, host)
            };
            let reason = if all
                .iter()
                .any(|other| other.id != server.id && other.recorded(HOST) == Some(host))
            {
                format!("another server is host `{host}` too")
            } else if !ports.iter().any(is_own) {
                "it has no port of the pool".to_owned()
            } else {
                continue;
            };
            let tag = mark::of_pool(pool);
            return Err(CloudError::Configuration {
                message: format!("{} has the mark of pool `{pool}`, but {reason}", described(server)),
                hint: format!("if no operator of the pool is creating it, delete it or remove its tag `{tag}`"),
            });
        }
        if !self.adopt {
            let servers: Vec<String> = unknown.iter().map(described).collect();
            return Err(CloudError::Configuration {
                message: format!("pool `{pool}`: this machine has no record of {}", servers.join(", ")),
                hint: "if an operator of the pool created these resources, run `hoist --adopt hosts trust`, or `hoist \
                     --adopt pki migrate` for a pool of an older version; otherwise delete them"
                    .into(),
            });
        }
        for server in unknown {
            let mut record = server.metadata.clone();
            record.retain(|key, _| RECORDED.contains(&key.as_str()));
            self.written(self.records.put(&server.id, &record))?;
            warn.show(format!("adopted {}", described(server)));
        }
        Ok(())
    }

    /// Returns the key from the `user_data` of a server, unless it was replaced.
    pub fn exposed_key(&self, server: &str) -> Option<String> {
        exposed_key(&self.records.get(server)?).cloned()
    }

    pub fn pin(&self, server: &str, current: &str, next: &str) -> Result<(), CloudError> {
        let mut record: RecordedMetadata = self.records.get(server).unwrap_or_default();
        record.insert(HOST_KEY.to_owned(), current.to_owned());
        record.insert(NEXT_HOST_KEY.to_owned(), next.to_owned());
        self.written(self.records.put(server, &record))
    }

    pub fn forget_all(&self) -> Result<(), CloudError> {
        self.written(self.records.remove_all())
    }
}

/// Returns the key of the record of a requested server. It cannot be the id of a server.
fn requested(host_key: &str) -> String {
    format!("requested {host_key}")
}

fn exposed_key(record: &RecordedMetadata) -> Option<&String> {
    record
        .get(HOST_KEY)
        .filter(|key| record.get(NEXT_HOST_KEY) != Some(key))
}

fn described(server: &Server) -> String {
    let user = server.user_id.as_deref().unwrap_or("unknown");
    format!("server `{}` ({}, created by user {user})", server.name, server.id)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn server(id: &str, user: &str, key: &str) -> Server {
        Server {
            id: id.into(),
            user_id: Some(user.into()),
            metadata: [(HOST.into(), "web-1".into()), (HOST_KEY.into(), key.into())].into(),
            ..Server::default()
        }
    }

    #[test]
    fn copied_or_changed_metadata_has_no_effect() {
        let state = tempfile::tempdir().unwrap();
        let ownership = Ownership::new(state.path(), "dev", false);
        let request = HostRequest {
            name: "web-1".into(),
            group: "web".into(),
            pool: "dev".into(),
            labels: [].into(),
            settings: hoist_compose::model::GroupProvider::Openstack(Box::default()),
        };
        ownership.expect(&request, "first").unwrap();
        let mut all = [
            server("a", "eve", "first"),
            server("b", "ann", "first"),
            server("c", "ann", "first"),
            server("d", "ann", "b"),
        ];
        let unknown = ownership.confirm(&mut all, Some("ann")).unwrap();
        assert_eq!(
            unknown.iter().map(|server| &server.id).collect::<Vec<_>>(),
            ["a", "c", "d"]
        );

        ownership.pin("b", "first", "second").unwrap();
        assert_eq!(ownership.exposed_key("b").as_deref(), Some("first"));
        ownership.pin("b", "second", "second").unwrap();
        assert_eq!(ownership.exposed_key("b"), None);
        let mut changed = [server("b", "ann", "planted")];
        assert_eq!(ownership.confirm(&mut changed, Some("ann")).unwrap(), []);
        assert_eq!(changed[0].recorded(HOST_KEY), Some("second"));
    }

    #[test]
    fn adoption_needs_the_option_the_port_and_a_free_name() {
        let state = tempfile::tempdir().unwrap();
        let all = [server("a", "bob", "key"), server("b", "ann", "key")];
        let ports = [NeutronPort {
            name: "dev-web-1".into(),
            device_id: "a".into(),
            description: Some(mark::of_pool("dev")),
            ..NeutronPort::default()
        }];
        for (adopt, servers, port_count, adopted) in [
            (false, 1, 1, false),
            (true, 2, 1, false),
            (true, 1, 0, false),
            (true, 1, 1, true),
        ] {
            let ownership = Ownership::new(state.path(), "dev", adopt);
            let outcome = ownership.adopt(&all[..1], &all[..servers], &ports[..port_count], &Warn::default());
            assert_eq!(
                (outcome.is_ok(), ownership.exposed_key("a").is_some()),
                (adopted, adopted)
            );
        }
    }
}
