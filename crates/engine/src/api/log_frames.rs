//! Converts the bytes of a log response into lines.
//!
//! The engine sends a header of eight bytes before each message, except for containers with a
//! terminal.

use std::collections::{BTreeMap, VecDeque};

use bytes::{Buf, Bytes, BytesMut};
use jiff::Timestamp;

/// One complete line without its line break.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct RawLine {
    pub stderr: bool,
    /// Whether the line is an error message of the engine, not output of the container.
    pub from_engine: bool,
    pub timestamp: Option<Timestamp>,
    pub text: String,
}

/// Assembles lines. Long lines arrive in several messages, and the messages of both streams are
/// mixed.
#[derive(Default)]
pub(super) struct LineReader {
    /// Whether each message starts with a timestamp.
    timestamps: bool,
    buffer: BytesMut,
    /// Whether messages have headers. `None` until the first bytes arrive.
    framed: Option<bool>,
    unfinished: BTreeMap<u8, (RawLine, Vec<u8>)>,
    ready: VecDeque<RawLine>,
}

/// Output without line breaks is split after about this many bytes, so that it cannot fill the memory.
const LONGEST_LINE: usize = 4 << 20;
pub(super) const HEAD: usize = 8;
pub(super) const STDERR: u8 = 2;
const ENGINE: u8 = 3;

impl LineReader {
    pub(super) fn new(timestamps: bool) -> LineReader {
        LineReader {
            timestamps,
            ..LineReader::default()
        }
    }

    pub(super) fn push(&mut self, bytes: &[u8]) {
        self.buffer.extend_from_slice(bytes);
        if self.framed.is_none() && self.buffer.len() >= 4 {
            self.framed = Some(self.buffer[0] <= ENGINE && self.buffer[1..4] == [0, 0, 0]);
        }
        match self.framed {
            Some(true) => self.take_frames(),
            Some(false) => self.take_raw_lines(),
            None => {}
        }
    }

    /// Ends the response. Remaining text without a line break becomes a line.
    pub(super) fn finish(&mut self) {
        if self.framed != Some(true) && !self.buffer.is_empty() {
            let rest = self.buffer.split().freeze();
            self.message(1, &rest);
        }
        for (_, (line, text)) in std::mem::take(&mut self.unfinished) {
            self.emit(line, &text);
        }
    }

    pub(super) fn next(&mut self) -> Option<RawLine> {
        self.ready.pop_front()
    }

    fn take_frames(&mut self) {
        while self.buffer.len() >= HEAD {
            let length = u32::from_be_bytes([self.buffer[4], self.buffer[5], self.buffer[6], self.buffer[7]]) as usize;
            if self.buffer.len() < HEAD + length {
                self.buffer.reserve(HEAD + length - self.buffer.len());
                return;
            }
            let stream = self.buffer[0];
            self.buffer.advance(HEAD);
            let message = self.buffer.split_to(length).freeze();
            self.message(stream, &message);
        }
    }

    fn take_raw_lines(&mut self) {
        while let Some(end) = self.buffer.iter().position(|byte| *byte == b'\n') {
            let line = self.buffer.split_to(end + 1).freeze();
            self.message(1, &line);
        }
        if self.buffer.len() >= LONGEST_LINE {
            let part = self.buffer.split().freeze();
            self.message(1, &part);
        }
    }

    fn message(&mut self, stream: u8, message: &Bytes) {
        let mut line = RawLine {
            stderr: stream >= STDERR,
            from_engine: stream == ENGINE,
            timestamp: None,
            text: String::new(),
        };
        let mut rest: &[u8] = message;
        if stream != ENGINE
            && self.timestamps
            && let Some((word, after)) = split_word(rest)
            && let Ok(timestamp) = word.parse()
        {
            line.timestamp = Some(timestamp);
            rest = after;
        }
        let (mut line, mut text) = self.unfinished.remove(&stream).unwrap_or((line, Vec::new()));
        while let Some(end) = rest.iter().position(|byte| *byte == b'\n') {
            text.extend_from_slice(&rest[..end]);
            self.emit(line.clone(), &text);
            text.clear();
            rest = &rest[end + 1..];
        }
        text.extend_from_slice(rest);
        if (stream == ENGINE && !text.is_empty()) || text.len() >= LONGEST_LINE {
            self.emit(line, &text);
        } else if !text.is_empty() {
            line.text = String::new();
            self.unfinished.insert(stream, (line, text));
        }
    }

    fn emit(&mut self, mut line: RawLine, text: &[u8]) {
        let text = text.strip_suffix(b"\r").unwrap_or(text);
        line.text = String::from_utf8_lossy(text).into_owned();
        self.ready.push_back(line);
    }
}

fn split_word(bytes: &[u8]) -> Option<(&str, &[u8])> {
    let space = bytes.iter().position(|byte| *byte == b' ')?;
    Some((std::str::from_utf8(&bytes[..space]).ok()?, &bytes[space + 1..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frame(stream: u8, text: &str) -> Vec<u8> {
        let mut bytes = vec![stream, 0, 0, 0];
        bytes.extend((text.len() as u32).to_be_bytes());
        bytes.extend(text.as_bytes());
        bytes
    }

    fn read(timestamps: bool, bytes: &[u8], step: usize) -> Vec<RawLine> {
        let mut reader = LineReader::new(timestamps);
        let mut lines = Vec::new();
        for part in bytes.chunks(step) {
            reader.push(part);
            lines.extend(std::iter::from_fn(|| reader.next()));
        }
        reader.finish();
        lines.extend(std::iter::from_fn(|| reader.next()));
        lines
    }

    #[test]
    fn frames_become_lines_for_any_chunk_size() {
        let bytes = [frame(1, "one\n"), frame(2, "two\n"), frame(1, "no end")].concat();
        for step in [1, 3, 7, 4096] {
            let lines = read(false, &bytes, step);
            let seen: Vec<_> = lines.iter().map(|line| (line.stderr, line.text.as_str())).collect();
            assert_eq!(seen, [(false, "one"), (true, "two"), (false, "no end")]);
        }
    }

    #[test]
    fn terminal_output_loses_its_carriage_returns() {
        let lines = read(false, b"one\r\ntwo\r\nthree", 5);
        let seen: Vec<_> = lines.iter().map(|line| line.text.as_str()).collect();
        assert_eq!(seen, ["one", "two", "three"]);
    }

    #[test]
    fn line_in_several_messages_keeps_its_first_timestamp() {
        let bytes = [
            frame(1, "2026-01-02T03:04:05.000000001Z first "),
            frame(1, "2026-01-02T03:04:05.000000002Z second\n"),
        ]
        .concat();
        let lines = read(true, &bytes, 4096);
        assert_eq!(lines.len(), 1);
        assert_eq!(lines[0].text, "first second");
        assert_eq!(
            lines[0].timestamp.unwrap().to_string(),
            "2026-01-02T03:04:05.000000001Z"
        );
    }

    #[test]
    fn streams_stay_separate_and_engine_messages_are_marked() {
        let bytes = [
            frame(1, "half "),
            frame(2, "whole\n"),
            frame(1, "done\n"),
            frame(3, "Error grabbing logs: unexpected EOF"),
        ]
        .concat();
        let lines = read(false, &bytes, 4096);
        let seen: Vec<_> = lines
            .iter()
            .map(|line| (line.from_engine, line.text.as_str()))
            .collect();
        assert_eq!(
            seen,
            [
                (false, "whole"),
                (false, "half done"),
                (true, "Error grabbing logs: unexpected EOF")
            ]
        );
    }

    #[test]
    fn empty_line_is_kept() {
        let lines = read(false, &frame(1, "\n"), 4096);
        assert_eq!(lines.len(), 1);
        assert_eq!(lines[0].text, "");
    }
}
