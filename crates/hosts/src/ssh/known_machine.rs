//! Describes a machine of an `ssh` group that has joined the pool, and numbers the entries of a
//! list so that such machines keep their names. Pure.

use std::collections::BTreeSet;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::groups::{host_number, number_in};
use crate::{Host, HostKey, ProviderKind};
use hoist_compose::model::SshHost;
use hoist_engine::labels;
use hoist_engine::observation::ObservedNode;

/// A machine with its name in the pool. Has enough of its entry to reach it after the entry was
/// deleted from the file.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct KnownMachine {
    pub group: String,
    pub number: u32,
    pub address: String,
    pub port: Option<u16>,
    pub user: Option<String>,
    pub host_key: Option<String>,
    pub private_address: Option<String>,
    /// A path on the operator's machine, so the node's label does not have it.
    pub identity_file: Option<PathBuf>,
    /// Whether the cluster has lost contact with it. Another machine may have its address now.
    #[serde(skip)]
    pub down: bool,
}

impl KnownMachine {
    /// Returns the machine of an `ssh` host; `None` for other hosts.
    pub fn of_host(host: &Host) -> Option<KnownMachine> {
        let login = host.login.clone();
        Some(KnownMachine {
            number: host_number(host).filter(|_| host.provider == ProviderKind::Ssh)?,
            group: host.group.clone(),
            address: login.address,
            port: login.port,
            user: login.user,
            host_key: match login.host_key {
                HostKey::Pinned(key) => Some(key),
                HostKey::KnownHosts | HostKey::AcceptNew(_) => None,
            },
            private_address: host.private_address.clone(),
            identity_file: login.identity_file,
            down: false,
        })
    }

    /// Returns the machine of a node; `None` if the node has no name in the pool. Without a valid
    /// label, only its address in the cluster is known.
    pub fn of_node(node: &ObservedNode) -> Option<KnownMachine> {
        let group = node.labels.get(labels::GROUP)?.clone();
        let recorded = node
            .labels
            .get(labels::MACHINE)
            .and_then(|text| serde_json::from_str(text).ok());
        let by_address = KnownMachine {
            address: node.address.clone(),
            ..KnownMachine::default()
        };
        Some(KnownMachine {
            number: number_in(&group, node.labels.get(labels::HOST)?)?,
            group,
            identity_file: None,
            down: !node.ready,
            ..recorded.into_iter().chain([by_address]).find(KnownMachine::is_valid)?
        })
    }

    /// Returns whether the values are safe as arguments of `ssh` and as a line of `known_hosts`.
    fn is_valid(&self) -> bool {
        let is_word =
            |text: &str| !text.starts_with('-') && text.chars().all(|c| c.is_alphanumeric() || ".-_:@".contains(c));
        let mut words = self.user.iter().chain(&self.private_address).chain([&self.address]);
        words.all(|word| is_word(word)) && !self.host_key.iter().any(|key| key.contains(char::is_control))
    }

    /// Returns the value of the node's label.
    pub fn label(self) -> String {
        serde_json::json!(KnownMachine {
            identity_file: None,
            ..self
        })
        .to_string()
    }

    pub fn is_at(&self, address: &str, port: Option<u16>) -> bool {
        self.address == address && self.port.unwrap_or(22) == port.unwrap_or(22)
    }

    /// Returns the machine's former entry in the file. Unknown parts of the login are those of
    /// `other`, an entry of the same group.
    pub(super) fn entry(&self, other: Option<&SshHost>) -> SshHost {
        SshHost {
            host: self.address.clone(),
            number: self.number,
            has_number: true,
            user: self.user.clone().or_else(|| other?.user.clone()),
            port: self.port,
            identity_file: self.identity_file.clone().or_else(|| other?.identity_file.clone()),
            host_key: self.host_key.clone(),
            private_address: self.private_address.clone(),
        }
    }
}

/// Returns the number of each entry: that of the file, else that of the known machine at its
/// address, else a free one. A new machine never gets the number of a known one, because services
/// are pinned to the name of the host with their data.
pub(super) fn numbers(entries: &[SshHost], known: &[&KnownMachine]) -> Vec<u32> {
    let of_file: BTreeSet<u32> = entries
        .iter()
        .filter(|entry| entry.has_number)
        .map(|entry| entry.number)
        .collect();
    let fixed = |entry: &SshHost| match entry.has_number {
        true => Some(entry.number),
        false => {
            let machine = known
                .iter()
                .filter(|machine| machine.is_at(&entry.host, entry.port))
                .min_by_key(|machine| machine.down);
            machine
                .map(|machine| machine.number)
                .filter(|number| !of_file.contains(number))
        }
    };
    let mut taken: BTreeSet<u32> = known
        .iter()
        .map(|machine| machine.number)
        .chain(of_file.iter().copied())
        .collect();
    let mut free = |entry: &SshHost| {
        [entry.number]
            .into_iter()
            .chain(1..)
            .find(|number| taken.insert(*number))
    };
    entries
        .iter()
        .filter_map(|entry| fixed(entry).or_else(|| free(entry)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns one machine for each letter, numbered from 1.
    fn machines(letters: &str) -> Vec<KnownMachine> {
        let machine = |(number, letter): (u32, char)| KnownMachine {
            number,
            address: letter.into(),
            ..KnownMachine::default()
        };
        (1..).zip(letters.chars()).map(machine).collect()
    }

    #[test]
    fn known_machines_keep_their_numbers() {
        for (known, listed, expected) in [
            ("", "abc", &[1, 2, 3][..]),
            ("abc", "bc", &[2, 3]),
            ("abc", "cba", &[3, 2, 1]),
            ("ab", "cab", &[3, 1, 2]),
            ("abc", "adc", &[1, 4, 3]),
        ] {
            let entry = |machine: &KnownMachine| SshHost {
                has_number: false,
                ..machine.entry(None)
            };
            let entries: Vec<SshHost> = machines(listed).iter().map(entry).collect();
            assert_eq!(
                numbers(&entries, &machines(known).iter().collect::<Vec<_>>()),
                expected,
                "{known} {listed}"
            );
        }
    }

    #[test]
    fn label_cannot_pass_options_or_commands_to_ssh() {
        for (address, expected) in [
            ("db.example.org", "db.example.org"),
            ("-oProxyCommand", "10.0.0.5"),
            ("$(id)", "10.0.0.5"),
        ] {
            let label = KnownMachine {
                address: address.into(),
                ..KnownMachine::default()
            }
            .label();
            let labels = [(labels::GROUP, "db"), (labels::HOST, "db-2"), (labels::MACHINE, &label)];
            let node = ObservedNode {
                labels: labels.map(|(key, value)| (key.to_owned(), value.to_owned())).into(),
                address: "10.0.0.5".into(),
                ..ObservedNode::default()
            };
            let machine = KnownMachine::of_node(&node).unwrap();
            assert_eq!((machine.number, machine.address.as_str()), (2, expected));
        }
    }
}
