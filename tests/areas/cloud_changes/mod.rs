//! Tests changes of `x-openstack`, and changes by hand, on a running pool.

mod changes;
mod ports;
