//! The error type of commands.

use std::error::Error;
use std::fmt::Write as _;
use std::io::{self, Write as _};
use std::path::Path;

use steadfast_sim::__private::LostRun;
use steadfast_sim::Plan;

use crate::exit_code::ExitCode;

/// An error that prevents a command from producing a result. Printed as one message that
/// names the offending input, followed by a hint if there is a remedy.
#[derive(Debug)]
pub(crate) struct CommandError {
    pub(crate) code: ExitCode,
    message: String,
    hint: Option<String>,
}

impl CommandError {
    /// Creates a usage error.
    pub(crate) fn usage(message: impl Into<String>, hint: impl Into<String>) -> Self {
        Self {
            code: ExitCode::Usage,
            message: message.into(),
            hint: Some(hint.into()),
        }
    }

    /// Creates an error for an internal failure of the harness.
    pub(crate) fn internal(context: &str, error: &dyn Error) -> Self {
        let mut message = format!("{context}: {error}");
        let mut cause = error.source();
        while let Some(error) = cause {
            write!(message, ": {error}").expect("writing to a String cannot fail");
            cause = error.source();
        }
        Self {
            code: ExitCode::Internal,
            message,
            hint: None,
        }
    }

    /// Creates an error for a run that produced no trace.
    pub(crate) fn no_trace(plan: &Plan, lost: LostRun) -> Self {
        let Plan { scenario, seed, .. } = plan;
        Self {
            code: ExitCode::of_lost(lost),
            message: format!("{scenario} seed {seed} produced no trace: {lost}"),
            hint: None,
        }
    }

    /// Creates an error for an output path that cannot be written.
    pub(crate) fn unwritable(path: &Path, error: &dyn Error) -> Self {
        Self::usage(
            format!("{} cannot be written: {error}", path.display()),
            "choose a writable path; existing files are never overwritten",
        )
    }

    /// Prints the error to standard error. Write errors are ignored, because the exit code
    /// still reports the failure.
    pub(crate) fn print(&self) {
        drop(io::stderr().write_all(self.text().as_bytes()));
    }

    /// Returns the text for standard error, including the trailing newline.
    pub(crate) fn text(&self) -> String {
        match &self.hint {
            Some(hint) => format!("error: {}\n\nhint: {hint}\n", self.message),
            None => format!("error: {}\n", self.message),
        }
    }
}
