//! Does the controller's work for the zones in Designate, because the cloud's login never reaches a host.

use hoist_controller::dns::{Answer, Provider, records};
use hoist_engine::dns::{Dns, Record, Situation, Zone};
use hoist_engine::error::cause_chain;
use hoist_engine::{Engine, EngineError};
use hoist_hosts::Providers;
use hoist_hosts::openstack::CloudZone;

struct Designate<'a>(CloudZone<'a>);

impl Provider for Designate<'_> {
    fn read<'a>(&'a self, name: &'a str) -> Answer<'a, Vec<Record>> {
        Box::pin(async move { self.0.records(name).await.map_err(|error| cause_chain(&error)) })
    }

    fn change<'a>(&'a self, add: &'a [Record], remove: &'a [Record]) -> Answer<'a, ()> {
        Box::pin(async move {
            self.0.set(add, true).await.map_err(|error| cause_chain(&error))?;
            self.0.set(remove, false).await.map_err(|error| cause_chain(&error))
        })
    }
}

async fn open<'a>(providers: &'a Providers, zone: &Zone) -> Result<Designate<'a>, String> {
    let cloud = providers
        .cloud()
        .ok_or("only a file with hosts on OpenStack can change Designate")?;
    cloud
        .zone(&zone.name)
        .await
        .map(Designate)
        .map_err(|error| cause_chain(&error))
}

/// Replaces what the cluster says of the names in Designate with what they have now.
pub(crate) async fn observe(providers: &Providers, zones: &[Zone], stored: &mut Dns) {
    for zone in zones.iter().filter(|zone| zone.in_cloud) {
        let opened = open(providers, zone).await;
        for (name, own) in stored
            .names
            .iter_mut()
            .filter(|(name, _)| Zone::of(zones, name) == Some(zone))
        {
            let reading = async { records::observe(opened.as_ref()?, &zone.name, &stored.owner, name).await };
            match reading.await {
                Ok(found) => *own = found,
                Err(error) => own.error = Some(error),
            }
        }
    }
}

pub(super) async fn settle(
    manager: &Engine,
    providers: &Providers,
    found: &Situation,
    checks_all: bool,
) -> Result<(), EngineError> {
    for zone in found.zones.iter().filter(|zone| zone.in_cloud) {
        let opened = open(providers, zone).await;
        let provider = opened.as_ref().map(|own| own as &dyn Provider).map_err(String::clone);
        records::settle(manager, found, &zone.name, provider, checks_all).await?;
    }
    Ok(())
}
