//! The schema of limits, devices, block I/O, logging and credentials of a service.

use super::attribute::{Object, Printed, Syntax, closed, key, object};
use super::syntax::{
    ANY_BUT_EMPTY, INTEGER, INTEGER_OR_TEXT, SMALL_LETTERS_OR_ANY, STRICT_INTEGER, TEXT, TEXT_NUMBER_OR_NULL,
    WHOLE_BYTES, unsigned,
};
use Printed::Always;
use Syntax::{Either, List, Map, Object as In};

pub const ULIMITS: Syntax = Map(&SMALL_LETTERS_OR_ANY, &Either(&[INTEGER.at_once(), In(&ULIMIT)]));

/// As [`ULIMITS`], but without numbers in quotes: docker compose converts only those of services.
pub const BUILD_ULIMITS: Syntax = Map(&SMALL_LETTERS_OR_ANY, &Either(&[STRICT_INTEGER, In(&BUILD_ULIMIT)]));

const BUILD_ULIMIT: Object =
    object(&[key("soft", STRICT_INTEGER), key("hard", STRICT_INTEGER)]).requires(&["soft", "hard"]);

const ULIMIT: Object =
    object(&[key("soft", INTEGER.at_once()), key("hard", INTEGER.at_once())]).requires(&["soft", "hard"]);

/// The Compose schema requires only `source`, but merging in docker compose requires `target` too.
pub const DEVICE: Object =
    object(&[key("source", TEXT), key("target", TEXT), key("permissions", TEXT)]).requires(&["source", "target"]);

pub const BLKIO: Object = closed(&[
    key("weight", unsigned(INTEGER_OR_TEXT, 16)),
    key("weight_device", List(&In(&BLKIO_WEIGHT))),
    key("device_read_bps", List(&In(&BLKIO_LIMIT))),
    key("device_read_iops", List(&In(&BLKIO_LIMIT))),
    key("device_write_bps", List(&In(&BLKIO_LIMIT))),
    key("device_write_iops", List(&In(&BLKIO_LIMIT))),
]);

const BLKIO_WEIGHT: Object = closed(&[
    key("path", TEXT).printed(Always),
    key("weight", unsigned(INTEGER_OR_TEXT, 16)).printed(Always),
])
.capital_in_json();

const BLKIO_LIMIT: Object = closed(&[
    key("path", TEXT).printed(Always),
    key("rate", WHOLE_BYTES).printed(Always),
])
.capital_in_json();

pub const LOGGING: Object = object(&[
    key("driver", TEXT),
    key("options", Map(&ANY_BUT_EMPTY, &TEXT_NUMBER_OR_NULL)),
]);

pub const CREDENTIAL_SPEC: Object = object(&[key("config", TEXT), key("file", TEXT), key("registry", TEXT)]);
