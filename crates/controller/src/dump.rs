//! Runs the dump command of a service in its container. A backup starts this on the host of the data,
//! because the controller cannot reach the engines of other hosts.

use std::fs::File;
use std::io::Write;

use tokio::signal::unix::{SignalKind, signal};

use crate::Failure;
use hoist_engine::{Engine, jobs, labels};

/// The first argument of the program for this purpose.
pub(crate) const COMMAND: &str = "dump";
pub(crate) const SOCKET: &str = "/var/run/docker.sock";
/// Gets the file `output`.
pub(crate) const FOLDER: &str = "/backup/dump";
const SUPERVISOR: &str = include_str!("dump.sh");

pub(crate) async fn write(engine: &Engine, project: &str, service: &str, command: &str) -> Result<(), Failure> {
    let path = format!("{FOLDER}/output");
    let (file, mut stop) = (File::create(&path)?, signal(SignalKind::terminate())?);
    let written = tokio::select! {
        written = run(engine, project, service, command, file) => written,
        _ = stop.recv() => Err(format!("the `dump` of `{service}` was stopped").into()),
    };
    if written.is_err() {
        // It may have filled the disk of the database.
        std::fs::remove_file(path)?;
    }
    written
}

async fn run(engine: &Engine, project: &str, service: &str, command: &str, mut file: File) -> Result<(), Failure> {
    let (project, named) = (
        format!("{}={project}", labels::PROJECT),
        format!("{}={service}", labels::SERVICE),
    );
    let mut all = engine.containers(&[&project, &named]).await?.into_iter();
    let container = all.find(|found| found.is_running() && !found.is_one_off());
    let container = container.ok_or_else(|| format!("no replica of `{service}` runs on the host of its data"))?;
    let mut process = jobs::shell_command(command);
    let supervisor = ["sh", "-c", SUPERVISOR, "sh"].map(str::to_owned);
    process.cmd = Some([supervisor.to_vec(), process.cmd.unwrap_or_default()].concat());
    process.attach_stdin = Some(true);
    let (id, mut streams) = engine.exec_attached(&container.id, process, None).await?;
    while let Some(part) = streams.output.read().await? {
        let target: &mut dyn Write = if part.stderr { &mut std::io::stderr() } else { &mut file };
        target.write_all(&part.bytes)?;
    }
    match engine.exec_exit_code(&id, false).await? {
        0 if file.metadata()?.len() == 0 => {
            Err(format!("the `dump` of `{service}` has printed nothing; it must write to its standard output").into())
        }
        0 => Ok(file.sync_all()?),
        code => Err(format!("the `dump` of `{service}` exited with code {code}").into()),
    }
}

#[cfg(test)]
mod tests {
    use std::process::{Command, Stdio};

    #[test]
    fn dump_ends_if_signals_are_refused() {
        let script = format!("kill() {{ return 1; }}\n{}", super::SUPERVISOR);
        let mut supervisor = Command::new("timeout")
            .args(["20", "sh", "-c", &script, "sh", "sh", "-c", "echo rows; exit 7"])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let _open_input = supervisor.stdin.take();
        let output = supervisor.wait_with_output().unwrap();
        assert_eq!((output.status.code(), &output.stdout[..]), (Some(7), &b"rows\n"[..]));
    }
}
