//! Decides whether a host belongs to a pool or is free to join it, before anything is written.
//! Pure.

use super::record::Relation;
use super::{HostTrust, TrustError, TrustRecord};

/// The pool as this machine knows it.
pub(super) struct OwnPool<'a> {
    pub name: &'a str,
    pub record: Option<&'a TrustRecord>,
    /// The id of its cluster.
    pub cluster: Option<&'a str>,
}

pub(super) fn check(host: &HostTrust, own: &OwnPool, adopt: bool) -> Result<(), TrustError> {
    let foreign = |owner: String, adoptable: bool| match adoptable && adopt {
        true => Ok(()),
        false => Err(TrustError::ForeignHost {
            host: host.host.clone(),
            owner,
            adoptable,
        }),
    };
    let other_cluster = host.cluster.as_deref().filter(|id| Some(*id) != own.cluster);
    let of_pool = |pool: &str| match pool == own.name {
        true => format!("belongs to another pool with the name `{pool}`"),
        false => format!("belongs to pool `{pool}`"),
    };
    match (host.signed.as_ref().map(|signed| &signed.record), own.record) {
        (Some(_), None) if host.is_member_of(own.name) => return Err(TrustError::NotEnrolled),
        (Some(theirs), None) => return foreign(of_pool(&theirs.pool), other_cluster.is_none()),
        (Some(theirs), Some(ours)) => match ours.compare(theirs) {
            Relation::OtherPool => return foreign(of_pool(&theirs.pool), other_cluster.is_none()),
            // Not even `--adopt` installs an older generation.
            Relation::UnknownCa if !adopt || theirs.ca.number > ours.ca.number => {
                return Err(TrustError::OtherCa {
                    host: host.host.clone(),
                    own: ours.ca.number,
                    other: theirs.ca.number,
                });
            }
            // Another operator may have created the cluster again, so `membership` checks it.
            _ if host.pool_key().is_some() => return Ok(()),
            _ => {}
        },
        (None, ours) if host.has_files => {
            let mut cas = ours.into_iter().flat_map(TrustRecord::cas);
            let has_our_ca = cas.any(|ca| Some(&ca.certificate) == host.ca.as_ref());
            let is_in_our_cluster = host.cluster.is_some() && other_cluster.is_none();
            if !has_our_ca && !is_in_our_cluster {
                return match host.ca.as_ref().and_then(|ca| ca.pool()) {
                    Some(pool) => foreign(of_pool(pool), pool == own.name || other_cluster.is_none()),
                    None => foreign("has files of unknown origin in /etc/hoist".to_owned(), true),
                };
            }
        }
        (None, _) => {}
    }
    match other_cluster {
        Some(id) => foreign(format!("is in another cluster ({id})"), true),
        None => Ok(()),
    }
}
