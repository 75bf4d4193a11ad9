//! Runs OpenSSH as the server of a repository.

use std::net::TcpListener;
use std::process::Command;

use hoist_test_support::{Project, docker, run};

pub fn free_ports<const N: usize>() -> [u16; N] {
    [(); N]
        .map(|()| TcpListener::bind("127.0.0.1:0").unwrap())
        .map(|free| free.local_addr().unwrap().port())
}

/// Provides the images, and returns the path of SeaweedFS.
pub fn tools() -> String {
    run(&mut Command::new(concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/setup/needs/backup-tools"
    )))
    .succeeds()
    .stdout
    .trim()
    .to_owned()
}

/// Starts an SFTP server, and returns the repository. Writes the project's `id` and `known_hosts`, which
/// has only one of the server's keys.
pub fn sftp(project: &Project, address: &str) -> String {
    tools();
    let ([port], name) = (free_ports(), format!("{}-sftp", project.name));
    run(Command::new("ssh-keygen")
        .args(["-t", "ed25519", "-N", "", "-f"])
        .arg(project.path("id")))
    .succeeds();
    let [private, public] = ["id", "id.pub"].map(|file| std::fs::read_to_string(project.path(file)).unwrap());
    project.write("known_hosts", &format!("[{address}]:{port} {public}"));
    let script = format!(
        "umask 077; echo '{private}' >/id; echo '{public}' >/keys; mkdir -p /run/sshd
        ssh-keygen -q -t ecdsa -N '' -f /unknown-key
        exec /usr/sbin/sshd -D -h /id -h /unknown-key -f /dev/null -o AuthorizedKeysFile=/keys -o PasswordAuthentication=no \\
          -o ListenAddress={address}:{port} -o 'Subsystem=sftp internal-sftp'"
    );
    project.cleanup.container(&name);
    docker(&[
        "run",
        "--detach",
        "--network=host",
        "--name",
        &name,
        "--entrypoint=sh",
        "hoist-test-host",
        "-c",
        &script,
    ]);
    format!("sftp://root@{address}:{port}//srv/backups")
}
