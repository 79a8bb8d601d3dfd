//! The rule that decides whether a task has logged its error.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

/// The number of a task's latest lines that are kept.
const LINES_MAX: usize = 16;

/// The time before the end of a task, in nanoseconds, in which a line belongs to that end.
const FINAL_TIME: u64 = 1_000_000;

/// The levels of a printed line that reports no problem, and the words of one that does.
const LOW_LEVELS: [&str; 3] = ["INFO", "DEBUG", "TRACE"];
const WARNING_WORDS: [&str; 3] = ["warn", "error", "fail"];

/// An event or a line of output that may report an error.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct LogLine {
    letters: String,
    is_warning: bool,
}

/// Removes the differences between the `Display` and `Debug` forms of most errors.
fn letters(text: &str) -> String {
    text.to_lowercase()
        .replace(|it: char| !it.is_alphanumeric(), "")
}

impl LogLine {
    pub(crate) fn warning(text: &str) -> Self {
        Self {
            letters: letters(text),
            is_warning: true,
        }
    }

    /// Returns `None` if the first level that the line names is below that of a warning.
    pub(crate) fn printed(text: &str) -> Option<Self> {
        let mut words = text.split(|it: char| !it.is_ascii_uppercase());
        let level = words.find(|it| LOW_LEVELS.contains(it) || ["WARN", "ERROR"].contains(it));
        let letters = letters(text);
        let is_warning = WARNING_WORDS.iter().any(|it| letters.contains(it));
        level
            .is_none_or(|it| !LOW_LEVELS.contains(&it))
            .then_some(Self {
                letters,
                is_warning,
            })
    }

    /// Returns `true` if it has the root cause of an error. For a warning that `is_final` in its
    /// task, any part of the chain suffices, and no text if the error's type hides its message.
    pub(crate) fn covers(&self, message: &str, is_final: bool) -> bool {
        let is_lenient = is_final && self.is_warning;
        if message.starts_with("the `Err` of") {
            return is_lenient;
        }
        let message = message.split(" (os error").next().unwrap_or(message);
        let parts = message
            .rsplit(": ")
            .map(letters)
            .filter(|it| !it.is_empty());
        let mut parts = parts.take(if is_lenient { usize::MAX } else { 1 });
        parts.any(|part| self.letters.contains(&part))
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

    /// Returns `true` if it reports the error with which its task ends now.
    pub(super) fn covers(&self, now: u64, message: &str) -> bool {
        (self.0.iter()).any(|(time, line)| line.covers(message, now <= time + FINAL_TIME))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn line_needs_the_root_cause_unless_it_is_a_final_warning() {
        let error = "order 3: Connection refused (os error 111)";
        for (text, is_final, expected) in [
            ("kind: ConnectionRefused", false, true),
            ("ERROR INFO command: connection refused", false, true),
            ("\x1b[32m INFO\x1b[0m connection refused", true, false),
            ("WARN order 3 is slow", false, false),
            ("saving order 3", true, false),
            ("job failed: order 3", true, true),
        ] {
            let covers = LogLine::printed(text).is_some_and(|it| it.covers(error, is_final));
            assert_eq!(covers, expected, "{text}");
        }
    }
}
