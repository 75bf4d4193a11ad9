//! Tests the creation, reuse and removal of servers. The results are checked with the official client, not with Hoist.

mod attacks;
mod example;
mod faults;
mod glance;
mod init;
mod interruption;
mod keys;
mod parallel_servers;
mod refusals;
mod restore;
