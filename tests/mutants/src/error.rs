//! The error type of the tool, and helpers that produce it.

use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

/// An error of the tool itself.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ToolError {
    #[error("{path}: {source}")]
    File { path: PathBuf, source: io::Error },
    #[error("{path} is not Rust: {source}")]
    Syntax { path: PathBuf, source: syn::Error },
    #[error("{path}: {text}")]
    List { path: PathBuf, text: String },
    #[error("the last build has other code or other mutants in {path}; run without --built")]
    Outdated { path: PathBuf },
    #[error("no mutant is selected; check the domains, --only, --each and --draw")]
    NoMutants,
    #[error("the last build has no mutant that matches --only; run without --built")]
    NotBuilt,
    #[error("no scenario matches --scenario; `steadfast list` shows their names")]
    NoScenarios,
    #[error("{0} runs fail without a mutant; replay them with `steadfast replay`")]
    FailsUnmutated(usize),
    #[error("{operation} failed: {text}")]
    Command { operation: String, text: String },
}

/// Returns a function that attaches `path` to an I/O error.
pub(crate) fn file_error(path: &Path) -> impl FnOnce(io::Error) -> ToolError + '_ {
    move |source| ToolError::File {
        path: path.to_owned(),
        source,
    }
}

/// Runs a command to completion and returns its output.
pub(crate) fn output(command: &mut Command) -> Result<String, ToolError> {
    let operation = format!("{command:?}");
    let failed = |text| ToolError::Command {
        operation: operation.clone(),
        text,
    };
    let done = command
        .output()
        .map_err(|error| failed(error.to_string()))?;
    if !done.status.success() {
        return Err(failed(String::from_utf8_lossy(&done.stderr).into_owned()));
    }
    Ok(String::from_utf8_lossy(&done.stdout).into_owned())
}
