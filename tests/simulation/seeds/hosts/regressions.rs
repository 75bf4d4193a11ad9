//! Repeats the faults with which seeds have found bugs in changes of hosts.
