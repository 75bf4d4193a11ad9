//! Starts `hoist forward`.

use hoist_test_support::{Project, Running};

/// Returns the command and its local port.
pub fn forward(project: &Project, service: &str, port: u16) -> (Running, String) {
    let mut running = Running::reading_stdout(&mut project.command(&["forward", service, &format!("0:{port}")]));
    let mut local = None;
    running.read_until(|line| {
        local = line
            .strip_prefix("127.0.0.1:")
            .and_then(|rest| rest.split(' ').next())
            .map(str::to_owned);
        local.is_some()
    });
    match local {
        Some(local) => (running, local),
        None => panic!("{}", running.wait()),
    }
}
