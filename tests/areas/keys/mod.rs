//! Tests rotations of keys, and the access of pipelines.

mod pipelines;
mod rotation;
