//! The schema of the `triggers` of jobs, of `x-backup`, and of the receivers of alerts.

use super::attribute::Syntax::{Either, List, Map, Object as In};
use super::attribute::{Object, Printed, Syntax, Type, closed, key};
use super::syntax::{BOOLEAN, DURATION, INTEGER, NOT_EMPTY, SCALAR, TEXT, choice};

pub const TRIGGERS: Syntax = In(&closed(&[
    key("manual", BOOLEAN).printed(Printed::Stated),
    // A string has other defaults than a list with that string, so it must stay one.
    key("schedule", Either(&[List(&Either(&[TEXT, In(&SCHEDULE)])), TEXT])).loaded_as(Type::Written),
    key("x-timezone", TEXT),
    key("x-timeout", DURATION),
    key("x-catch-up", BOOLEAN),
]));

const SCHEDULE: Object = closed(&[
    key("cron", TEXT),
    key("timezone", TEXT),
    key("concurrency", choice(&["forbid", "queue"])),
    key("missed_fires", choice(&["one", "skip"])),
])
.requires(&["cron"]);

const READ_ONLY: Object = closed(&[key("environment", TEXT), key("files", Map(&NOT_EMPTY, &TEXT))]);

pub const BACKUP: Syntax = In(&closed(&[
    key("repository", TEXT),
    key("password", TEXT),
    key("environment", TEXT),
    key("files", Map(&NOT_EMPTY, &TEXT)),
    key("read_only", In(&READ_ONLY)),
    key("schedule", TEXT),
    key("timezone", TEXT),
    key("timeout", DURATION),
    key("pause", BOOLEAN).printed(Printed::Stated),
    key("options", Map(&NOT_EMPTY, &SCALAR)),
    key("keep", In(&KEEP)),
    key("image", TEXT),
])
.requires(&["repository", "password"]));

const KEEP: Object = closed(&[
    key("last", INTEGER.at_once()),
    key("hourly", INTEGER.at_once()),
    key("daily", INTEGER.at_once()),
    key("weekly", INTEGER.at_once()),
    key("monthly", INTEGER.at_once()),
    key("yearly", INTEGER.at_once()),
]);

pub const NOTIFY: Syntax = List(&In(&WEBHOOK));
const WEBHOOK: Object = closed(&[
    key("url", TEXT),
    key("secret", TEXT),
    key("format", choice(&["json", "slack", "ntfy"])),
]);
pub const HEARTBEAT: Syntax = In(&closed(&[key("url", TEXT), key("secret", TEXT)]));
pub const METRICS: Syntax = In(&closed(&[key("secret", TEXT)]));
