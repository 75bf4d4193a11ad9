//! Tests on the engine of this machine and on pools of local hosts. `tests/areas` says which
//! command runs them.

mod attacks;
mod bare_hosts;
mod bootstrap;
mod cluster;
mod earlier;
mod environments;
mod everyday;
mod faults;
mod hosts;
mod https;
mod mission;
mod platforms;
mod rented;
mod traffic;
mod ui;
mod unattended;
