//! Runs a program on a pseudo-terminal, as a person's shell does.

use std::fs::File;
use std::io::{Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::process::{Child, Command};
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use hoist_test_support::{send_signal, wait_for};
use rustix::pty::{self, OpenptFlags};
use rustix::termios::{self, LocalModes, Winsize};

const LIMIT: Duration = Duration::from_secs(90);

/// A running program with a terminal of 24 rows and 80 columns.
pub struct Terminal {
    keyboard: File,
    screen: Receiver<Vec<u8>>,
    unread: String,
    child: Child,
}

impl Terminal {
    pub fn start(mut command: Command) -> Terminal {
        let mut options = File::options();
        let flags = OpenptFlags::NOCTTY.bits().cast_signed();
        options.read(true).write(true).custom_flags(flags);
        let keyboard = options.open("/dev/ptmx").unwrap();
        pty::grantpt(&keyboard).unwrap();
        pty::unlockpt(&keyboard).unwrap();
        set_size(&keyboard, 24, 80);
        let name = pty::ptsname(&keyboard, []).unwrap().into_string().unwrap();
        let peer = || options.open(&name).unwrap();
        let child = command.stdin(peer()).stdout(peer()).stderr(peer()).spawn().unwrap();
        let (sender, screen) = channel();
        let mut reader = keyboard.try_clone().unwrap();
        std::thread::spawn(move || {
            let mut buffer = [0; 4096];
            while let Ok(length @ 1..) = reader.read(&mut buffer) {
                let _test_ended = sender.send(buffer[..length].to_vec());
            }
        });
        Terminal {
            keyboard,
            screen,
            unread: String::new(),
            child,
        }
    }

    /// Types as soon as the program takes single keys.
    pub fn press(&mut self, keys: &str) -> &mut Terminal {
        wait_for("raw mode", LIMIT, || {
            let shown: Vec<u8> = self.screen.try_iter().flatten().collect();
            self.unread.push_str(&String::from_utf8_lossy(&shown));
            self.is_raw().then_some(()).ok_or_else(|| self.unread.clone())
        });
        self.keyboard.write_all(keys.as_bytes()).unwrap();
        self
    }

    /// Answers a question with a line.
    pub fn answer(&mut self, line: &str) -> &mut Terminal {
        writeln!(self.keyboard, "{line}").unwrap();
        self
    }

    /// Reads the screen up to this text.
    #[track_caller]
    pub fn shows(&mut self, text: &str) -> &mut Terminal {
        self.read_to(text);
        self
    }

    /// Asks the shell for the rows and columns of its terminal until it has this size.
    pub fn has_size(&mut self, size: &str) {
        wait_for("the size", LIMIT, || {
            let shown = self.press("echo $(stty size) $((6 * 7))\r").read_to(" 42");
            shown.contains(size).then_some(()).ok_or(shown)
        });
    }

    #[track_caller]
    fn read_to(&mut self, text: &str) -> String {
        loop {
            if let Some(start) = self.unread.find(text) {
                return self.unread.drain(..start + text.len()).collect();
            }
            let Ok(bytes) = self.screen.recv_timeout(LIMIT) else {
                panic!("no {text:?} in {:?}", self.unread);
            };
            self.unread.push_str(&String::from_utf8_lossy(&bytes));
        }
    }

    pub fn resize(&mut self, rows: u16, columns: u16) -> &mut Terminal {
        set_size(&self.keyboard, rows, columns);
        // The kernel sends this only for a controlling terminal.
        self.signal("-WINCH")
    }

    pub fn signal(&mut self, name: &str) -> &mut Terminal {
        send_signal(self.child.id(), name);
        self
    }

    /// Asserts the exit code, and that the program has restored the terminal.
    #[track_caller]
    pub fn exits(&mut self, code: i32) {
        let (status, _) = wait_for("the exit", LIMIT, || {
            self.child.try_wait().unwrap().ok_or_else(String::new)
        });
        let rest: Vec<u8> = self.screen.try_iter().flatten().collect();
        assert_eq!(status.code(), Some(code), "{}", String::from_utf8_lossy(&rest));
        assert!(!self.is_raw());
    }

    fn is_raw(&self) -> bool {
        !termios::tcgetattr(&self.keyboard)
            .unwrap()
            .local_modes
            .contains(LocalModes::ICANON)
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        let _ended = self.child.kill().and_then(|()| self.child.wait());
    }
}

fn set_size(terminal: &File, ws_row: u16, ws_col: u16) {
    termios::tcsetwinsize(
        terminal,
        Winsize {
            ws_row,
            ws_col,
            ws_xpixel: 0,
            ws_ypixel: 0,
        },
    )
    .unwrap();
}
