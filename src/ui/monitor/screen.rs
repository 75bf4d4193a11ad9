//! Takes over the terminal for `hoist monitor`, and restores it.

use std::io;
use std::mem::ManuallyDrop;
use std::time::Duration;

use ratatui::backend::CrosstermBackend;
use ratatui::crossterm::event::{self, Event};
use ratatui::crossterm::{cursor, execute, terminal};
use ratatui::style::Color;
use ratatui::{DefaultTerminal, Terminal};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

use super::View;

/// How soon the reader of keys notices that the screen is closed.
const POLL: Duration = Duration::from_millis(100);

/// The alternate screen in raw mode. The terminal is restored on drop and on a panic.
pub struct Screen {
    /// Its `drop` only shows the cursor, and panics if the terminal is lost.
    terminal: ManuallyDrop<DefaultTerminal>,
    colour: bool,
    /// Keys and changes of the size. Ends if the terminal is lost.
    pub input: UnboundedReceiver<Event>,
}

impl Screen {
    /// Opens the screen.
    ///
    /// # Errors
    ///
    /// The terminal cannot be configured.
    pub fn open(colour: bool) -> io::Result<Screen> {
        let report = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            restore();
            report(panic);
        }));
        let (sender, input) = unbounded_channel();
        let screen = Screen {
            terminal: ManuallyDrop::new(Terminal::new(CrosstermBackend::new(io::stdout()))?),
            colour,
            input,
        };
        terminal::enable_raw_mode()?;
        execute!(io::stdout(), terminal::EnterAlternateScreen)?;
        std::thread::spawn(move || -> io::Result<()> {
            while !sender.is_closed() {
                if event::poll(POLL)? {
                    let _closed = sender.send(event::read()?);
                }
            }
            Ok(())
        });
        Ok(screen)
    }

    /// Shows the view.
    ///
    /// # Errors
    ///
    /// The terminal is lost.
    pub fn show(&mut self, view: &mut View) -> io::Result<()> {
        self.terminal.draw(|frame| {
            view.draw(frame);
            if !self.colour {
                for cell in &mut frame.buffer_mut().content {
                    cell.set_fg(Color::Reset);
                }
            }
        })?;
        Ok(())
    }
}

impl Drop for Screen {
    fn drop(&mut self) {
        restore();
    }
}

fn restore() {
    // Both fail only if the terminal is lost.
    let _lost = terminal::disable_raw_mode();
    let _lost = execute!(io::stdout(), terminal::LeaveAlternateScreen, cursor::Show);
}
