//! Writes all output of the program: data to stdout, everything else to stderr.
//!
//! Control characters from outside are made visible here, so no caller has to remember it.
//!
//! Styles are removed if the stream shows no colours. Live progress uses a region at the
//! bottom of the terminal that is redrawn. All other output appears above it. If the reader of a
//! stream ends early (`hoist ps | head -1`), the rest of the output is dropped without an error.
//! [`Output::is_closed`] then lets endless commands stop.

mod wording;

use std::io::{self, IsTerminal, Write};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock, TryLockError};

use super::{style, text};
use hoist_base::difference::confidential::SecretValues;
use hoist_deploy::event::Dialogue;

const HIDE_CURSOR: &str = "\x1b[?25l";
const SHOW_CURSOR: &str = "\x1b[?25h";
/// Width of wrapped text without a terminal.
const WIDTH_WITHOUT_TERMINAL: usize = 120;
/// Assumed size of a terminal that does not report its size.
const USUAL_SIZE: (usize, usize) = (80, 24);

/// One of the two output streams.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stream {
    Stdout,
    Stderr,
}

/// The values of `--ansi`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, clap::ValueEnum)]
pub enum ColourChoice {
    /// Colours on a terminal, unless `NO_COLOR` is set.
    #[default]
    Auto,
    Always,
    Never,
}

/// The capabilities of a stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Capabilities {
    /// Whether the stream is a terminal on which the cursor can move.
    pub terminal: bool,
    pub colour: bool,
    /// Columns and lines. `None` means that the terminal is queried each time.
    pub size: Option<(usize, usize)>,
}

/// The output of a command. Clones write to the same streams.
#[derive(Clone)]
pub struct Output {
    /// Whether the operator sees it on the streams of this process, and so can answer a question.
    is_standard: bool,
    agrees_to_all: bool,
    quiet: bool,
    stdout: Capabilities,
    stderr: Capabilities,
    sinks: Arc<Mutex<Sinks>>,
    environment: Option<Arc<str>>,
    hidden: Arc<RwLock<SecretValues>>,
}

struct Sinks {
    stdout: Sink,
    stderr: Sink,
    /// The lines of the redrawn region, as they are on the terminal.
    region: Vec<String>,
    cursor_hidden: bool,
    /// Whether something else writes to the terminal. Nothing is drawn until `settle` is called.
    released: bool,
    /// A hint for the end of the error of the command.
    last_hint: Option<String>,
}

struct Sink {
    writer: Box<dyn Write + Send>,
    closed: bool,
    failure: Option<io::Error>,
}

impl Sink {
    fn new(writer: impl Write + Send + 'static) -> Self {
        Sink {
            writer: Box::new(writer),
            closed: false,
            failure: None,
        }
    }

    fn write(&mut self, text: &str) {
        if self.closed {
            return;
        }
        let written = self.writer.write_all(text.as_bytes());
        if let Err(error) = written.and_then(|()| self.writer.flush()) {
            self.closed = true;
            if error.kind() != io::ErrorKind::BrokenPipe {
                self.failure = Some(error);
            }
        }
    }
}

impl Output {
    /// Returns an output to the streams of this process.
    pub fn standard(colour: ColourChoice, quiet: bool) -> Self {
        let stdout = Capabilities {
            terminal: moves_the_cursor(&io::stdout()),
            colour: shows_colour(&io::stdout(), colour),
            size: None,
        };
        let stderr = Capabilities {
            terminal: moves_the_cursor(&io::stderr()),
            colour: shows_colour(&io::stderr(), colour),
            size: None,
        };
        Output {
            is_standard: true,
            ..Output::new(io::stdout(), stdout, io::stderr(), stderr, quiet)
        }
    }

    /// Returns an output to any two streams, such as the buffers of a test.
    pub fn new(
        out: impl Write + Send + 'static,
        stdout: Capabilities,
        err: impl Write + Send + 'static,
        stderr: Capabilities,
        quiet: bool,
    ) -> Self {
        let sinks = Sinks {
            stdout: Sink::new(out),
            stderr: Sink::new(err),
            region: Vec::new(),
            cursor_hidden: false,
            released: false,
            last_hint: None,
        };
        Output {
            is_standard: false,
            agrees_to_all: false,
            quiet,
            stdout,
            stderr,
            sinks: Arc::new(Mutex::new(sinks)),
            environment: None,
            hidden: Arc::default(),
        }
    }

    /// Prints the result of a command to stdout, such as a table, JSON or a plan. Not affected by
    /// quiet mode.
    pub fn data(&self, text: &str) {
        self.line(Stream::Stdout, text);
    }

    /// Prints a document to stdout. A file or pipe gets it without any change, not even a line
    /// break at the end. On a terminal, control characters are made visible.
    pub fn exact(&self, text: &str) {
        self.write(Stream::Stdout, &self.without_secrets(text), !self.stdout.terminal);
    }

    /// Prints data that replaces all content of a terminal. A file or pipe gets it appended.
    pub fn replace_screen(&self, text: &str) {
        if self.stdout.terminal {
            self.write(Stream::Stdout, "\x1b[H\x1b[J", true);
        }
        self.data(text);
    }

    /// Prints a message to stderr, except in quiet mode.
    pub fn remark(&self, text: &str) {
        if !self.quiet {
            self.message(text);
        }
    }

    /// Prints a message to stderr, even in quiet mode.
    pub fn message(&self, text: &str) {
        self.prose(Stream::Stderr, text);
    }

    /// Prints sentences. On a terminal, long lines are wrapped at spaces.
    pub fn prose(&self, stream: Stream, text: &str) {
        match self.size(stream).filter(|_| !text.is_empty()) {
            Some((width, _)) => self.write(stream, &(text::hanging(&self.worded(text), width) + "\n"), false),
            None => self.line(stream, text),
        }
    }

    /// Prints `warning: …` with its hint to stderr.
    pub fn warning(&self, message: &str, hint: Option<&str>) {
        self.message(&super::words::warning(message, hint));
    }

    /// Prints a line to one of the streams, even in quiet mode.
    pub fn line(&self, stream: Stream, text: &str) {
        self.write(stream, &ended(&self.worded(text)), false);
    }

    /// Prints a line of a container.
    pub(super) fn log(&self, stream: Stream, text: &str) {
        self.write(stream, &ended(&self.without_secrets(text)), false);
    }

    /// Prints a line with its control characters. Only for `logs --raw`.
    pub(super) fn raw(&self, stream: Stream, text: &str) {
        self.write(stream, &ended(text), true);
    }

    pub fn is_quiet(&self) -> bool {
        self.quiet
    }

    pub fn is_terminal(&self, stream: Stream) -> bool {
        self.capabilities(stream).terminal
    }

    pub fn has_colour(&self, stream: Stream) -> bool {
        self.capabilities(stream).colour
    }

    /// Returns the columns of the stream's terminal, or 120 without a terminal.
    pub fn width(&self, stream: Stream) -> usize {
        self.size(stream).map_or(WIDTH_WITHOUT_TERMINAL, |(width, _)| width)
    }

    /// Returns the columns and lines of the stream's terminal; `None` without a terminal.
    pub fn size(&self, stream: Stream) -> Option<(usize, usize)> {
        let capabilities = self.capabilities(stream);
        if !capabilities.terminal {
            return None;
        }
        let asked = || match stream {
            Stream::Stdout => terminal_size::terminal_size_of(io::stdout()),
            Stream::Stderr => terminal_size::terminal_size_of(io::stderr()),
        };
        let size = capabilities.size.or_else(|| {
            let (width, height) = asked()?;
            Some((usize::from(width.0), usize::from(height.0)))
        });
        let known = size.filter(|(width, height)| *width > 0 && *height > 0);
        Some(known.unwrap_or(USUAL_SIZE))
    }

    /// Returns whether writing to the stream has failed, usually because its reader has ended.
    pub fn is_closed(&self, stream: Stream) -> bool {
        let mut sinks = self.lock();
        sinks.sink(stream).closed
    }

    /// Ends the output and shows the cursor again.
    ///
    /// # Errors
    ///
    /// A stream could not be written, for example because the disk is full. It is no error if the
    /// reader has ended.
    pub fn finish(&self) -> io::Result<()> {
        self.release();
        let mut sinks = self.lock();
        let failure = sinks.stdout.failure.take().or_else(|| sinks.stderr.failure.take());
        failure.map_or(Ok(()), Err)
    }

    /// Redraws the region with these lines.
    pub(super) fn draw(&self, lines: &[String]) {
        let mut sinks = self.lock();
        if sinks.released {
            return;
        }
        let mut codes = String::new();
        if !sinks.cursor_hidden {
            codes.push_str(HIDE_CURSOR);
            sinks.cursor_hidden = true;
        }
        codes.push_str(&match self.rows(&sinks.region) {
            0 => String::new(),
            rows => format!("\r\x1b[{rows}A"),
        });
        let lines: Vec<String> = lines
            .iter()
            .map(|line| self.fitting(Stream::Stderr, &self.without_secrets(line)))
            .collect();
        for line in &lines {
            codes.push_str(line);
            codes.push_str("\x1b[K\n");
        }
        codes.push_str("\x1b[J");
        sinks.stderr.write(&codes);
        sinks.region = lines;
    }

    /// Replaces the region with lines that stay on the terminal.
    pub(super) fn settle(&self, lines: &[String]) {
        let mut sinks = self.lock();
        let mut codes = self.erased(&sinks.region);
        sinks.region.clear();
        sinks.released = false;
        for line in lines {
            codes.push_str(&ended(&self.fitting(Stream::Stderr, &self.worded(line))));
        }
        if std::mem::take(&mut sinks.cursor_hidden) {
            codes.push_str(SHOW_CURSOR);
        }
        sinks.stderr.write(&codes);
    }

    /// Keeps the region as it is, shows the cursor again, and stops drawing until the display ends.
    /// Call this before the process ends, or before a child process writes to the same terminal.
    pub fn release(&self) {
        self.lock().release();
    }

    /// Takes the hint that [`Dialogue::add_to_error`] has left.
    pub fn take_last_hint(&self) -> Option<String> {
        self.lock().last_hint.take()
    }

    /// Releases the terminal before a panic's message is written, so that the message is not
    /// overwritten.
    pub fn release_on_panic(&self) {
        let sinks = Arc::downgrade(&self.sinks);
        let report = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            if let Some(sinks) = sinks.upgrade() {
                // Do not wait for the lock: the panic may come from a thread that holds it.
                match sinks.try_lock() {
                    Ok(mut sinks) => sinks.release(),
                    Err(TryLockError::Poisoned(poisoned)) => poisoned.into_inner().release(),
                    Err(TryLockError::WouldBlock) => {}
                }
            }
            report(panic);
        }));
    }

    fn write(&self, stream: Stream, text: &str, raw: bool) {
        let text = if raw {
            text.to_owned()
        } else {
            self.fitting(stream, text)
        };
        let mut sinks = self.lock();
        if sinks.region.is_empty() || !self.is_terminal(stream) {
            sinks.sink(stream).write(&text);
            return;
        }
        let erased = self.erased(&sinks.region);
        sinks.stderr.write(&erased);
        sinks.sink(stream).write(&text);
        let height = self.size(Stream::Stderr).map_or(0, |(_, height)| height);
        if self.rows(&sinks.region) >= height {
            // The window has become smaller and these lines no longer fit. The next drawing will.
            sinks.region.clear();
        }
        let again: String = sinks.region.iter().map(|line| format!("{line}\n")).collect();
        sinks.stderr.write(&again);
    }

    /// Returns the number of terminal lines that the region takes now. A narrower window may have
    /// wrapped some of its lines.
    fn rows(&self, region: &[String]) -> usize {
        let width = self.width(Stream::Stderr).max(1);
        let columns = region.iter().map(|line| text::width(&style::trusted(line)));
        columns.map(|columns| columns.div_ceil(width).max(1)).sum()
    }

    /// Erases the lines one by one from the bottom. If they are erased all at once, terminals keep
    /// them in their history.
    fn erased(&self, region: &[String]) -> String {
        "\x1b[1A\r\x1b[2K".repeat(self.rows(region))
    }

    fn fitting(&self, stream: Stream, text: &str) -> String {
        style::for_stream(text, self.has_colour(stream))
    }

    fn capabilities(&self, stream: Stream) -> Capabilities {
        match stream {
            Stream::Stdout => self.stdout,
            Stream::Stderr => self.stderr,
        }
    }

    fn lock(&self) -> MutexGuard<'_, Sinks> {
        self.sinks.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Sinks {
    fn release(&mut self) {
        self.region.clear();
        self.released = true;
        if std::mem::take(&mut self.cursor_hidden) {
            self.stderr.write(SHOW_CURSOR);
        }
    }

    fn sink(&mut self, stream: Stream) -> &mut Sink {
        match stream {
            Stream::Stdout => &mut self.stdout,
            Stream::Stderr => &mut self.stderr,
        }
    }
}

impl Drop for Sinks {
    fn drop(&mut self) {
        self.release();
    }
}

impl std::fmt::Debug for Output {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Output")
    }
}

/// Returns whether the stream is a terminal on which the cursor can move. `dumb` terminals show
/// escape codes as text.
fn moves_the_cursor(stream: &impl IsTerminal) -> bool {
    stream.is_terminal() && std::env::var_os("TERM").is_none_or(|name| name != "dumb")
}

/// Returns whether the stream shows colours. For `auto`, anstream checks the terminal, `NO_COLOR`,
/// `CLICOLOR_FORCE` and `TERM`.
fn shows_colour<S: anstream::stream::RawStream>(stream: &S, choice: ColourChoice) -> bool {
    match choice {
        ColourChoice::Always => true,
        ColourChoice::Never => false,
        ColourChoice::Auto => anstream::AutoStream::choice(stream) != anstream::ColorChoice::Never,
    }
}

fn ended(text: &str) -> String {
    if text.is_empty() || text.ends_with('\n') {
        text.to_owned()
    } else {
        format!("{text}\n")
    }
}

#[cfg(test)]
pub(crate) mod tests;

impl Dialogue for Output {
    fn can_ask(&self) -> bool {
        self.is_standard && io::stdin().is_terminal() && io::stderr().is_terminal()
    }

    fn agrees(&self, question: &str) -> bool {
        if self.agrees_to_all || !self.can_ask() {
            return true;
        }
        // The region would be drawn over the answer.
        let mut sinks = self.lock();
        let region = std::mem::take(&mut sinks.region);
        sinks.stderr.write(&self.erased(&region));
        sinks.release();
        sinks.stderr.write(&(self.question(question) + " "));
        drop(sinks);
        let mut answer = String::new();
        let agrees =
            io::stdin().read_line(&mut answer).is_ok() && ["y", "yes"].contains(&&*answer.trim().to_lowercase());
        self.lock().released = false;
        agrees
    }

    fn add_to_error(&self, hint: String) {
        self.lock().last_hint = Some(hint);
    }
}
