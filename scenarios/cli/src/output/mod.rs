//! Output for terminals and logs: standard output that tolerates a closed pipe, a [`table`]
//! and its [`rows`], and [`progress`] bars.

pub(crate) mod progress;
pub(crate) mod rows;
pub(crate) mod table;

use std::fmt::Display;
use std::io::{self, BufWriter, StdoutLock, Write};

use anstream::AutoStream;
use serde::Serialize;
use steadfast_sim::__private::describe_key;
use steadfast_sim::__private::host::printable;
use steadfast_sim::Outcome;

use crate::error::CommandError;
use table::Table;

/// Returns the key of an outcome in readable form: a violation has the standard names of its
/// checker and invariant.
pub(crate) fn describe_outcome(outcome: &Outcome) -> String {
    let key = outcome.key();
    let Outcome::Violated(violation) = outcome else {
        return printable(&key);
    };
    let stored = format!("{}: {}", violation.checker, violation.invariant);
    let names = describe_key(&key).unwrap_or(stored);
    format!("{}: {}", outcome.word(), printable(&names))
}

/// Prints a note to standard error.
pub(crate) fn note(text: &str) {
    // Ignore write errors: a note is optional.
    drop(writeln!(io::stderr(), "note: {text}"));
}

/// Prints a warning to standard error.
pub(crate) fn warn(text: &str) {
    // Ignore write errors: the warning is optional.
    drop(writeln!(io::stderr(), "warning: {text}"));
}

/// The writer for command results. Uses colour only on a terminal, and only if `NO_COLOR`
/// is unset. After the reader closes the pipe, output is discarded, so `steadfast … | head`
/// exits quietly with the exit code of its result. Other write errors, such as a full disk,
/// are reported once and do not abort the command either.
pub(crate) struct Output {
    stream: BufWriter<AutoStream<StdoutLock<'static>>>,
    closed: bool,
    lost: bool,
}

impl Output {
    pub(crate) fn stdout() -> Self {
        Self {
            stream: BufWriter::new(AutoStream::auto(io::stdout().lock())),
            closed: false,
            lost: false,
        }
    }

    /// Returns `true` if output was lost to an error other than a closed pipe.
    pub(crate) const fn is_lost(&self) -> bool {
        self.lost
    }

    /// Writes one line.
    pub(crate) fn line(&mut self, text: impl Display) {
        self.write(|stream| writeln!(stream, "{text}"));
    }

    /// Writes the lines of a table.
    pub(crate) fn table(&mut self, table: Table) {
        for line in table.lines() {
            self.line(line);
        }
    }

    /// Writes a value as indented JSON. `subject` describes the value in the error.
    pub(crate) fn json(
        &mut self,
        value: &impl Serialize,
        subject: &str,
    ) -> Result<(), CommandError> {
        let text = serde_json::to_string_pretty(value).map_err(|error| {
            CommandError::internal(&format!("cannot serialize {subject}"), &error)
        })?;
        self.line(text);
        Ok(())
    }

    /// Calls `write` with the underlying stream, unless an earlier write failed.
    pub(crate) fn write(&mut self, write: impl FnOnce(&mut dyn Write) -> io::Result<()>) {
        if !self.closed
            && let Err(error) = write(&mut self.stream)
        {
            self.closed = true;
            if error.kind() != io::ErrorKind::BrokenPipe {
                self.lost = true;
                CommandError::internal("standard output cannot be written", &error).print();
            }
        }
    }

    /// Flushes buffered output.
    pub(crate) fn flush(&mut self) {
        self.write(|stream| stream.flush());
    }
}
