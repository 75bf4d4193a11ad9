//! Runs the commands that Hoist shares with Docker Compose, on one engine and on three hosts.

mod attached;
mod backups;
mod cp;
mod docker_client;
mod doctor;
mod examples;
mod exec;
mod failed_host;
mod global_options;
mod json;
mod lifecycle;
mod logs;
mod monitor;
mod observing;
mod parity;
mod pool;
mod project_files;
mod run;
mod sequence;
mod up;
mod volume_moves;
mod watch;

/// The tests that need hosts. They share one pool, because booting it takes longer than most of them.
const ON_POOL: &[pool::Part] = &[
    // First, because it would rightly report what the kills of other parts leave.
    ("doctor", doctor::on_pool),
    // Early, because a backup has the volumes that other parts may leave.
    ("backups", backups::on_pool),
    ("up", up::on_pool),
    ("project_files", project_files::on_pool),
    ("watch", watch::on_pool),
    ("lifecycle", lifecycle::on_pool),
    ("logs", logs::on_pool),
    ("observing", observing::on_pool),
    ("exec", exec::on_pool),
    ("contexts", docker_client::contexts),
    ("volume_moves", volume_moves::on_pool),
    // Last, because its failure leaves a host unreachable.
    ("failed_host", failed_host::on_pool),
];

#[test]
fn commands_work_on_three_hosts() {
    pool::run(ON_POOL);
}
