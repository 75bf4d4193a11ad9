//! Observes and interrupts programs while they run.

use std::io::{BufRead, BufReader, Read};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::thread::JoinHandle;
use std::time::Instant;

use crate::command::{CommandResult, run, text, words_of};

/// A program that runs in the background. It is killed when dropped, for example if the test fails.
#[derive(Debug)]
pub struct Running {
    command: String,
    started: Instant,
    child: Child,
    stdout: Option<JoinHandle<String>>,
    stderr: Receiver<Line>,
    lines: Vec<Line>,
    /// `stdout` and `stderr` have changed places.
    swapped: bool,
}

/// A line of stderr.
#[derive(Debug, Clone)]
pub struct Line {
    /// The time at which the program printed the line.
    pub at: Instant,
    /// The text without the line break.
    pub text: String,
}

impl Running {
    /// Starts a program and reads its output in the background.
    #[track_caller]
    pub fn start(command: &mut Command) -> Running {
        Running::start_reading(command, false)
    }

    /// Starts a program whose stdout [`Running::read_until`] reads instead of its stderr.
    #[track_caller]
    pub fn reading_stdout(command: &mut Command) -> Running {
        Running::start_reading(command, true)
    }

    #[track_caller]
    fn start_reading(command: &mut Command, swapped: bool) -> Running {
        let started = Instant::now();
        let mut child = command
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap_or_else(|error| panic!("cannot start `{}`: {error}", words_of(command)));
        let mut stdout: Box<dyn Read + Send> = Box::new(child.stdout.take().unwrap());
        let mut stderr: Box<dyn Read + Send> = Box::new(child.stderr.take().unwrap());
        if swapped {
            std::mem::swap(&mut stdout, &mut stderr);
        }
        let stdout = std::thread::spawn(move || {
            let mut bytes = Vec::new();
            stdout.read_to_end(&mut bytes).unwrap();
            text(&bytes)
        });
        let lines = BufReader::new(stderr).split(b'\n');
        let (sender, stderr) = channel();
        std::thread::spawn(move || {
            for line in lines {
                let (at, text) = (Instant::now(), text(&line.unwrap()));
                // The test may have dropped the receiver. The program must be able to continue.
                let _unread = sender.send(Line { at, text });
            }
        });
        Running {
            command: words_of(command),
            started,
            child,
            stdout: Some(stdout),
            stderr,
            lines: Vec::new(),
            swapped,
        }
    }

    /// Returns the process id.
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Returns whether the program has not ended yet.
    pub fn is_running(&mut self) -> bool {
        self.child.try_wait().unwrap().is_none()
    }

    /// Waits until the program prints a line to stderr that fulfils the condition. Returns `false`
    /// if it ends before.
    pub fn read_until(&mut self, mut is_wanted: impl FnMut(&str) -> bool) -> bool {
        while let Ok(line) = self.stderr.recv() {
            let found = is_wanted(&line.text);
            self.lines.push(line);
            if found {
                return true;
            }
        }
        false
    }

    /// Returns the lines that [`Running::read_until`] has read.
    pub fn lines(&self) -> &[Line] {
        &self.lines
    }

    /// Sends a signal, such as `-INT`, unless the program has ended.
    pub fn signal(&mut self, signal: &str) {
        if self.is_running() {
            send_signal(self.id(), signal);
        }
    }

    /// Kills the program. Returns whether it was still running.
    pub fn kill(mut self) -> bool {
        let running = self.is_running();
        self.end();
        running
    }

    /// Waits until the program ends.
    pub fn wait(mut self) -> CommandResult {
        self.read_until(|_| false);
        let stdout = self.stdout.take().expect("only this function takes it").join().unwrap();
        let status = self.child.wait().unwrap();
        let mut result = CommandResult {
            command: std::mem::take(&mut self.command),
            code: status.code(),
            stdout,
            stderr: self.lines.iter().map(|line| format!("{}\n", line.text)).collect(),
            took: self.started.elapsed(),
        };
        if self.swapped {
            std::mem::swap(&mut result.stdout, &mut result.stderr);
        }
        result
    }

    fn end(&mut self) {
        // Both fail only if the program has ended.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.end();
    }
}

/// Sends a signal, such as `-INT`, to an existing process.
#[track_caller]
pub fn send_signal(process: u32, signal: &str) {
    // The shell's own `kill`, because minimal systems lack the program.
    let script = format!("kill {signal} {process}");
    run(Command::new("sh").args(["-c", &script])).succeeds();
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn start(script: &str) -> Running {
        Running::start(Command::new("sh").args(["-c", script]))
    }

    #[test]
    fn result_contains_lines_that_were_read_before() {
        let mut running = start("echo one >&2; echo two >&2; echo out; echo three >&2; exit 4");
        assert!(running.read_until(|line| line == "two"));
        assert_eq!(running.lines().len(), 2);
        let result = running.wait();
        assert_eq!(result.stderr, "one\ntwo\nthree\n");
        assert_eq!((result.stdout.as_str(), result.code), ("out\n", Some(4)));
    }

    #[test]
    fn reading_ends_with_the_program() {
        let mut running = start("echo one >&2");
        assert!(!running.read_until(|line| line == "two"));
        assert_eq!(running.wait().code, Some(0));
    }

    #[test]
    fn signal_and_kill_end_the_program() {
        // Not SIGINT: background jobs ignore it, and a shell cannot trap an ignored signal.
        let mut running = start("trap 'exit 7' TERM; echo ready >&2; while :; do sleep 0.05; done");
        assert!(running.read_until(|line| line == "ready"));
        running.signal("-TERM");
        assert_eq!(running.wait().code, Some(7));

        let running = start("exec sleep 60");
        assert!(running.kill());
        let mut ended = start("exit 0");
        while ended.is_running() {
            std::thread::sleep(Duration::from_millis(5));
        }
        assert!(!ended.kill());
    }

    #[test]
    fn dropped_program_is_killed() {
        let running = start("exec sleep 60");
        let script = format!("kill -0 {}", running.id());
        let exists = || run(Command::new("sh").args(["-c", &script])).code == Some(0);
        assert!(exists());
        drop(running);
        assert!(!exists());
    }
}
