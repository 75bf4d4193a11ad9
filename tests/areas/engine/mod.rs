//! Tests the engine layer on real engines. Most tests use the engine of this machine; without one
//! they fail. Some tests start temporary engines, which need `dockerd`, `unshare` and `ip`.

mod busybox;
mod cluster;
mod connections;
mod containers;
mod engines;
mod images;
mod simulation;
mod transfer;
