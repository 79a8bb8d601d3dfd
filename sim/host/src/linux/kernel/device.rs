//! Standard output and error, which become notes in the trace, and the files in `/dev`.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::path::Path;

use steadfast_sim::__host::record_output;

use super::Kernel;
use crate::workload::{ASSERTIONS, JSON_LINE_MAX, Reader, Stream};

/// The length at which a line of output is split, in bytes.
const LINE_MAX: usize = 1_000;

/// The number of lines of standard error that are part of a program's error.
const ERROR_LINES: usize = 3;

/// The maximum number of bytes that one read of a device returns.
const READ_MAX: usize = 1 << 20;

/// A character device.
#[derive(Debug, Clone, Copy)]
pub(super) enum Device {
    Null,
    Zero,
    Random,
    Output(Stream),
}

impl Device {
    pub(super) fn at(path: &Path) -> Option<Self> {
        if path == ASSERTIONS {
            return Some(Self::Output(Stream::Assertions));
        }
        Some(match path.strip_prefix("/dev").ok()?.to_str()? {
            "null" => Self::Null,
            "zero" => Self::Zero,
            "random" | "urandom" => Self::Random,
            _ => return None,
        })
    }

    /// Returns a number that distinguishes it from the other devices.
    pub(super) const fn number(self) -> u64 {
        match self {
            Self::Null => 0,
            Self::Zero => 1,
            Self::Random => 2,
            Self::Output(stream) => 3 + stream as u64,
        }
    }

    pub(super) fn read(self, kernel: &Kernel, len: usize) -> Vec<u8> {
        let len = len.min(READ_MAX);
        match self {
            Self::Null | Self::Output(_) => Vec::new(),
            Self::Zero => vec![0; len],
            Self::Random => {
                let mut random = kernel.random.borrow_mut();
                let words = std::iter::repeat_with(|| random.next_u64().to_le_bytes());
                words.flatten().take(len).collect()
            }
        }
    }

    pub(super) fn write(self, kernel: &Kernel, bytes: &[u8]) {
        match self {
            Self::Null | Self::Zero | Self::Random => {}
            Self::Output(stream) => kernel.program.console.write(kernel, stream, bytes),
        }
    }
}

/// The output of a program.
#[derive(Default)]
pub(super) struct Console {
    /// The unfinished line of each stream.
    lines: [RefCell<Vec<u8>>; 3],
    /// The end of each stream, in which the text that marks a host as ready may have begun.
    tails: [RefCell<Vec<u8>>; 3],
    last_errors: RefCell<VecDeque<String>>,
}

impl Console {
    /// Records a note of the process in the trace.
    pub(super) fn note(&self, kernel: &Kernel, text: &str) {
        kernel
            .runtime
            .note(format!("[{}] {}", kernel.program.name, printable(text)));
    }

    /// Records the unfinished lines.
    pub(super) fn flush(&self, kernel: &Kernel) {
        for stream in [Stream::Output, Stream::Errors, Stream::Assertions] {
            let line = self.lines[stream as usize].take();
            let reader = kernel
                .program
                .process
                .reader
                .as_ref()
                .filter(|reader| !reader.is_truncated(&line));
            self.record(kernel, reader, stream, &line);
        }
    }

    /// Appends the last lines of standard error to the description of an exit.
    pub(super) fn with_last_errors(&self, exit: String) -> String {
        let lines = self.last_errors.borrow();
        lines
            .iter()
            .fold(exit, |text, line| format!("{text}; {line}"))
    }

    fn write(&self, kernel: &Kernel, stream: Stream, bytes: &[u8]) {
        let reader = kernel.program.process.reader.as_ref();
        if let Some(reader) = reader {
            let mut tail = self.tails[stream as usize].borrow_mut();
            reader.watch(&kernel.runtime, kernel.program.name, &mut tail, bytes);
        }
        let may_be_json = reader.is_some() && stream != Stream::Errors;
        let is_json = |line: &[u8]| may_be_json && line.trim_ascii_start().starts_with(b"{");
        let mut line = self.lines[stream as usize].borrow_mut();
        for byte in bytes {
            if *byte != b'\n' {
                line.push(*byte);
            }
            let is_full =
                line.len() >= LINE_MAX && (line.len() >= JSON_LINE_MAX || !is_json(&line));
            if *byte == b'\n' || is_full {
                self.record(kernel, reader, stream, &line);
                line.clear();
            }
        }
    }

    /// Passes a line to `reader`, and records it if it is ordinary output.
    fn record(&self, kernel: &Kernel, reader: Option<&Reader>, stream: Stream, line: &[u8]) {
        let name = kernel.program.name;
        let raw = String::from_utf8_lossy(line);
        let consumes = |reader: &Reader| reader.consume(&kernel.runtime, name, stream, &raw);
        if line.is_empty() || reader.is_some_and(consumes) {
            return;
        }
        let text = printable(&raw);
        record_output(&kernel.runtime, name, &text);
        if stream == Stream::Errors {
            let mut lines = self.last_errors.borrow_mut();
            lines.push_back(text);
            if lines.len() > ERROR_LINES {
                lines.pop_front();
            }
        }
    }
}

/// Removes colors, and replaces other control characters with spaces.
fn printable(text: &str) -> String {
    let mut parts = text.split("\x1b[");
    let first = parts.next();
    let after_color = parts.map(|part| {
        let rest = part
            .trim_start_matches(|character: char| character.is_ascii_digit() || character == ';');
        rest.strip_prefix('m').unwrap_or(part)
    });
    let characters = first.into_iter().chain(after_color).flat_map(str::chars);
    characters
        .map(|character| {
            if character.is_control() {
                ' '
            } else {
                character
            }
        })
        .collect()
}
