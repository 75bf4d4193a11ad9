//! The schema of `deploy` (Compose Specification, *deploy*).

use super::attached::DEVICE_REQUEST;
use super::attribute::{Implementer, Object, Printed, Syntax, key, object};
use super::syntax::{
    CPUS, DECIMAL, DURATION, INTEGER, INTEGER_OR_TEXT, LIST_OR_MAP, TEXT, TEXT_BYTES, TEXTS, WHOLE, choice, unsigned,
};
use Printed::{Always, AlwaysInJson, Stated};
use Syntax::{List, Object as In};

pub const DEPLOY: Object = object(&[
    key("mode", TEXT),
    key("replicas", INTEGER.at_once()).printed(Stated),
    key("labels", LIST_OR_MAP).services("containers get the `labels` of the service instead"),
    key("update_config", In(&UPDATE)),
    key("rollback_config", In(&ROLLBACK)),
    key("resources", In(&RESOURCES)).printed(AlwaysInJson),
    key("restart_policy", In(&RESTART)),
    key("placement", In(&PLACEMENT)).printed(AlwaysInJson),
    key("endpoint_mode", TEXT).services("the service name always resolves to the addresses of the containers"),
]);

const UPDATE: Object = object(&[
    key("parallelism", unsigned(INTEGER_OR_TEXT, 64).at_once()).printed(Stated),
    key("delay", DURATION),
    key("failure_action", TEXT),
    key("monitor", DURATION),
    key("max_failure_ratio", DECIMAL.at_once()),
    key("order", choice(&["start-first", "stop-first"])),
]);

const ROLLBACK: Object = object(&[
    key("parallelism", unsigned(INTEGER_OR_TEXT, 64).at_once()).printed(Stated),
    key("delay", DURATION),
    key("failure_action", TEXT),
    key("monitor", DURATION),
    key("max_failure_ratio", DECIMAL.at_once()),
    key("order", choice(&["start-first", "stop-first"]))
        .services("a rollback stops the new container first, because the previous one needs its name"),
]);

const RESOURCES: Object = object(&[key("limits", In(&LIMITS)), key("reservations", In(&RESERVATIONS))]);

const LIMITS: Object = object(&[key("cpus", CPUS), key("memory", TEXT_BYTES), key("pids", INTEGER)]);

const RESERVATIONS: Object = object(&[
    key("cpus", CPUS),
    key("memory", TEXT_BYTES),
    key("devices", List(&In(&DEVICE_REQUEST))).by(Implementer::Placed),
    key("generic_resources", List(&In(&GENERIC_RESOURCE))),
]);

const GENERIC_RESOURCE: Object = object(&[key("discrete_resource_spec", In(&DISCRETE_RESOURCE))]);

const DISCRETE_RESOURCE: Object = object(&[key("kind", TEXT).printed(Always), key("value", WHOLE).printed(Always)]);

const RESTART: Object = object(&[
    key("condition", TEXT),
    key("delay", DURATION)
        .printed(Stated)
        .services("the engine chooses the delay itself"),
    key("max_attempts", unsigned(INTEGER_OR_TEXT, 64).at_once()).printed(Stated),
    key("window", DURATION)
        .printed(Stated)
        .services("the engine counts all restarts"),
]);

const PLACEMENT: Object = object(&[
    key("constraints", TEXTS),
    key("preferences", List(&In(&PREFERENCE))),
    key("max_replicas_per_node", unsigned(INTEGER_OR_TEXT, 64).at_once()),
]);

const PREFERENCE: Object = object(&[key("spread", TEXT)]);
