//! The rule that decides whether a task has logged its error.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

/// The number of a task's latest lines that are kept.
const LINES_MAX: usize = 16;

/// The time before the end of a task, in nanoseconds, in which a line belongs to that end.
const FINAL_TIME: u64 = 1_000_000;

const LOW_LEVELS: [&str; 3] = ["INFO", "DEBUG", "TRACE"];
const HIGH_LEVELS: [&str; 3] = ["WARN", "WARNING", "ERROR"];
const WARNING_WORDS: [&str; 3] = ["warn", "error", "fail"];

/// The destination of a line that a process writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sink {
    /// Standard output.
    Output,
    /// Standard error.
    Errors,
    /// A file, which need not be a log.
    File,
}

/// The evidence that a line reports a problem, weakest first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
enum Evidence {
    None,
    /// It is on standard error, or has one of the [`WARNING_WORDS`].
    SinkOrWord,
    SinkAndWord,
    Level,
}

/// Whether an error was logged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Logged {
    No,
    Possibly,
    Yes,
}

/// An event or a line of output that may report an error.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct LogLine {
    letters: String,
    evidence: Evidence,
}

/// Removes the differences between the `Display` and `Debug` forms of most errors.
fn letters(text: &str) -> String {
    text.to_lowercase()
        .replace(|c: char| !c.is_alphanumeric(), "")
}

impl LogLine {
    pub(crate) fn warning(text: &str) -> Self {
        Self {
            letters: letters(text),
            evidence: Evidence::Level,
        }
    }

    /// Returns `None` if the line's level is below that of a warning. In a file, it must have one.
    pub(crate) fn written(text: &str, sink: Sink) -> Option<Self> {
        let mut words = text.split(|c: char| !c.is_ascii_uppercase());
        if let Some(level) =
            words.find(|word| LOW_LEVELS.contains(word) || HIGH_LEVELS.contains(word))
        {
            return HIGH_LEVELS.contains(&level).then(|| Self::warning(text));
        }
        let letters = (sink != Sink::File).then(|| letters(text))?;
        let evidence = match (
            sink == Sink::Errors,
            WARNING_WORDS.iter().any(|word| letters.contains(word)),
        ) {
            (true, true) => Evidence::SinkAndWord,
            (true, false) | (false, true) => Evidence::SinkOrWord,
            (false, false) => Evidence::None,
        };
        Some(Self { letters, evidence })
    }

    /// Returns `true` if this line of a thread without tasks reports an error that has just occurred.
    pub(crate) fn accounts_for(&self, message: &str) -> bool {
        self.covers(message, self.evidence == Evidence::Level) == Logged::Yes
    }

    /// Looks for the root cause of an error. For a warning that `is_final` in its task, any part of
    /// the chain suffices, and no text if the error's type hides its message.
    fn covers(&self, message: &str, is_final: bool) -> Logged {
        let is_opaque = message.starts_with("the `Err` of");
        let message = message.split(" (os error").next().unwrap_or(message);
        let mut parts = message
            .rsplit(": ")
            .map(letters)
            .filter(|part| !part.is_empty());
        let depth = parts.position(|part| self.letters.contains(&part));
        let may_match = is_opaque || depth.is_some() && is_final;
        match self.evidence {
            Evidence::None if depth == Some(0) => Logged::Possibly,
            Evidence::None => Logged::No,
            _ if depth == Some(0) => Logged::Yes,
            _ if !may_match => Logged::No,
            Evidence::SinkAndWord | Evidence::Level if is_final => Logged::Yes,
            Evidence::SinkOrWord | Evidence::SinkAndWord | Evidence::Level => Logged::Possibly,
        }
    }
}

/// The latest lines of one task, with their times.
#[derive(Default)]
pub(super) struct Log(VecDeque<(u64, LogLine)>);

impl Log {
    pub(super) fn add(&mut self, now: u64, line: LogLine) {
        self.0.truncate(LINES_MAX - 1);
        self.0.push_front((now, line));
    }

    /// Returns whether it reports the error with which its task ends now.
    pub(super) fn covers(&self, now: u64, message: &str) -> Logged {
        let lines = self
            .0
            .iter()
            .map(|(time, line)| line.covers(message, now <= time + FINAL_TIME));
        lines.max().unwrap_or(Logged::No)
    }
}

#[cfg(test)]
mod tests {
    use super::Logged::{No, Possibly, Yes};
    use super::Sink::{Errors, File, Output};
    use super::*;

    const CHAIN: &str = "order 3: Connection refused (os error 111)";
    const OPAQUE: &str = "the `Err` of a `Result<(), Error>`";

    #[test]
    fn line_needs_the_root_cause_unless_it_is_a_final_warning() {
        for (error, text, sink, is_final, expected) in [
            (CHAIN, "kind: ConnectionRefused", Errors, false, Yes),
            (CHAIN, "connection_refused=0", Output, true, Possibly),
            (CHAIN, "ERROR INFO: connection refused", File, false, Yes),
            (CHAIN, "error: connection refused", File, true, No),
            (CHAIN, "\x1b[32mINFO connection refused", Errors, true, No),
            (CHAIN, "WARN order 3 is slow", Output, false, No),
            (CHAIN, "saving order 3", Output, true, No),
            (CHAIN, "job failed: order 3", Errors, true, Yes),
            (OPAQUE, "ERROR denied", Output, true, Yes),
            (OPAQUE, "ERROR denied", Output, false, Possibly),
            (OPAQUE, "10 sent, 0 failed", Output, true, Possibly),
        ] {
            let logged =
                LogLine::written(text, sink).map_or(No, |line| line.covers(error, is_final));
            assert_eq!(logged, expected, "{text}");
        }
    }

    #[test]
    fn line_of_another_thread_needs_a_level_for_an_error_without_a_message() {
        let accounts = |text| LogLine::written(text, Errors).unwrap().accounts_for(OPAQUE);
        assert!(accounts("ERROR denied") && !accounts("requests=5 errors=0"));
    }
}
