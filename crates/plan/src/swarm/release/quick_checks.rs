//! Lets the engine check a new replica often until it is healthy, whatever the `interval` is.

use std::time::Duration;

use crate::engine_types::nanoseconds;
use crate::preflight::engine_versions::attributes::{Release, START_INTERVAL};
use crate::swarm::spec_parts;
use hoist_compose::model::Service;
use hoist_engine::labels::CHECK_DEFAULTS;
use hoist_engine::models::{HealthConfig, ServiceSpec, TaskSpecContainerSpec};

/// The default of `start_interval`. Each check starts a process, which competes with the program's start.
pub const INTERVAL: Duration = Duration::from_millis(250);
/// A check with such an `interval` gains too little.
const QUICK_ENOUGH: Duration = Duration::from_secs(1);
const ENGINES_INTERVAL: Duration = Duration::from_secs(30);
const ENGINES_RETRIES: i64 = 3;

/// Returns whether the file leaves something to set. Without a route, an early check could pass while
/// a database still sets itself up.
pub(crate) fn are_wanted(service: &Service) -> bool {
    let is_decided = service.healthcheck.as_ref().is_some_and(|own| {
        own.disable
            || own.test == ["NONE"]
            || own.start_period.and(own.start_interval).is_some()
            || [own.start_period, own.start_interval].contains(&Some(Duration::ZERO))
            || own.interval.is_some_and(|interval| interval <= QUICK_ENOUGH)
    });
    !service.ingress.is_empty() && !is_decided
}

/// Returns whether an engine of this version ignores the `start_interval` of a service.
pub fn is_too_old(version: &str) -> bool {
    Release::parse(version).is_some_and(|own| own < START_INTERVAL.docker)
}

/// Returns the `interval` with which the engine runs a check. `None` if it runs none.
pub fn interval_of(check: &HealthConfig) -> Option<Duration> {
    check.test.as_ref()?.first().filter(|word| *word != "NONE")?;
    Some(stated(check.interval).map_or(ENGINES_INTERVAL, |own| Duration::from_nanos(own.unsigned_abs())))
}

fn stated(value: Option<i64>) -> Option<i64> {
    value.filter(|own| *own > 0)
}

/// Sets what neither the file nor the image states. `start_interval` acts only during `start_period`, which
/// gets the time within which a replica has to be healthy without it.
pub fn add(spec: &mut ServiceSpec, of_image: &HealthConfig) {
    let container = spec_parts::container_mut(spec);
    remove(container);
    let mut own = container.healthcheck.clone().unwrap_or_default();
    let merged = HealthConfig {
        test: own.test.clone().or(of_image.test.clone()),
        interval: stated(own.interval).or(of_image.interval),
        ..HealthConfig::default()
    };
    let Some(interval) = interval_of(&merged).filter(|interval| *interval > QUICK_ENOUGH) else {
        return;
    };
    let retries = stated(own.retries)
        .or(stated(of_image.retries))
        .unwrap_or(ENGINES_RETRIES);
    let mut keys = Vec::new();
    if own.start_interval.or(stated(of_image.start_interval)).is_none() {
        own.start_interval = Some(nanoseconds(INTERVAL));
        keys.push("start_interval");
    }
    if own.start_period.or(stated(of_image.start_period)).is_none() {
        own.start_period = Some(nanoseconds(interval).saturating_mul(retries));
        keys.push("start_period");
    }
    container.healthcheck = Some(own);
    container
        .labels
        .get_or_insert_default()
        .insert(CHECK_DEFAULTS.to_owned(), keys.join(","));
}

/// Undoes [`add`].
pub(crate) fn remove(container: &mut TaskSpecContainerSpec) {
    let keys = container.labels.as_mut().and_then(|own| own.remove(CHECK_DEFAULTS));
    if let Some((keys, check)) = keys.zip(container.healthcheck.as_mut()) {
        check.start_interval.take_if(|_| keys.contains("start_interval"));
        check.start_period.take_if(|_| keys.contains("start_period"));
    }
}

/// Takes over those of the running replicas, for a change that must not replace them.
pub(crate) fn keep(spec: &mut ServiceSpec, running: &ServiceSpec) {
    if let Some(running) = spec_parts::container(running)
        && let Some(keys) = running.labels.as_ref().and_then(|own| own.get(CHECK_DEFAULTS))
    {
        let container = spec_parts::container_mut(spec);
        container.healthcheck.clone_from(&running.healthcheck);
        container
            .labels
            .get_or_insert_default()
            .insert(CHECK_DEFAULTS.to_owned(), keys.clone());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_and_image_win_over_the_defaults() {
        const S: i64 = 1_000_000_000;
        let check = |test: &str, interval: i64, period: i64| HealthConfig {
            test: (!test.is_empty()).then(|| vec![test.to_owned()]),
            interval: stated(Some(interval * S)),
            start_period: stated(Some(period * S)),
            ..HealthConfig::default()
        };
        for (of_file, of_image, expected) in [
            (check("CMD", 0, 0), check("", 0, 0), (Some(S / 4), Some(90 * S))),
            (check("", 0, 0), check("CMD", 10, 0), (Some(S / 4), Some(30 * S))),
            (check("CMD", 0, 0), check("CMD", 0, 600), (Some(S / 4), None)),
            (check("CMD", 0, 5), check("", 0, 0), (Some(S / 4), Some(5 * S))),
            (check("", 0, 0), check("NONE", 0, 0), (None, None)),
            (check("", 0, 0), check("CMD", 1, 0), (None, None)),
            (check("", 0, 0), check("", 0, 0), (None, None)),
        ] {
            let mut spec = ServiceSpec::default();
            spec_parts::container_mut(&mut spec).healthcheck = Some(of_file.clone());
            add(&mut spec, &of_image);
            let sent = spec_parts::container_mut(&mut spec).healthcheck.clone().unwrap();
            assert_eq!(
                (sent.start_interval, sent.start_period),
                expected,
                "{of_file:?} {of_image:?}"
            );
            remove(spec_parts::container_mut(&mut spec));
            assert_eq!(spec_parts::container_mut(&mut spec).healthcheck, Some(of_file));
        }
    }
}
