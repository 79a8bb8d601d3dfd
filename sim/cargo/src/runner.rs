//! The start of a test executable in the user's directory.
//!
//! Cargo would start it in the mirror. A test of the file tree could then pass without checking
//! anything, because it would find links, and git would find no tracked files. Cargo therefore calls this
//! command as its target runner.

use std::ffi::OsString;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use cargo_config2::PathAndArgs;
use serde::{Deserialize, Serialize};

use crate::error::Error;
use crate::project::Project;

/// The subcommand that Cargo calls.
pub(crate) const SUBCOMMAND: &str = "run-in-project";

/// The environment variable that has the [`Runner`].
const VARIABLE: &str = "STEADFAST_RUNNER";

#[derive(Serialize, Deserialize)]
struct Runner {
    mirror: PathBuf,
    project: PathBuf,
    /// The words of the runner that the user has configured.
    inner: Vec<OsString>,
}

/// Makes this command the runner of `target`, ahead of the user's own.
pub(crate) fn configure(
    cargo: &mut Command,
    project: &Project,
    target: &str,
    inner: Option<&PathAndArgs>,
) {
    // A test that runs this command passes the setting on, and the runner must not call itself.
    let inner = inner.filter(|inner| inner.args.last().is_none_or(|word| word != SUBCOMMAND));
    let words =
        |inner: &PathAndArgs| [vec![inner.path.clone().into()], inner.args.clone()].concat();
    let runner = Runner {
        mirror: project.mirror().into(),
        project: project.top.clone().into(),
        inner: inner.map(words).unwrap_or_default(),
    };
    cargo.env(VARIABLE, serde_json::json!(runner).to_string());

    let executable = std::env::current_exe().unwrap_or_default();
    let program = match executable.to_str() {
        // Cargo splits the setting at spaces.
        Some(path) if !path.is_empty() && !path.contains(char::is_whitespace) => path,
        _ => "cargo steadfast",
    };
    let target = target.to_uppercase().replace(['-', '.'], "_");
    let setting = format!("CARGO_TARGET_{target}_RUNNER");
    cargo.env(setting, format!("{program} {SUBCOMMAND}"));
}

/// Replaces this process with a test executable, and returns only after a failure.
pub(crate) fn run(words: impl Iterator<Item = OsString>) -> Error {
    let setting = std::env::var(VARIABLE).unwrap_or_default();
    let Ok(runner) = serde_json::from_str::<Runner>(&setting) else {
        return Error::UnknownCommand(SUBCOMMAND.to_owned());
    };
    let mut words = runner.inner.iter().cloned().chain(words);
    let program = words.next().unwrap_or_default();
    let mut command = Command::new(&program);
    command.args(words);

    // The current directory has no links in its path, unlike a configured target directory.
    let canonical = runner.mirror.canonicalize().unwrap_or_default();
    let in_project = |path: &Path| {
        let relative = path.strip_prefix(&runner.mirror);
        let relative = relative.or_else(|_| path.strip_prefix(&canonical)).ok()?;
        Some(PathBuf::from_iter(runner.project.iter().chain(relative)))
    };
    if let Some(folder) = std::env::current_dir()
        .ok()
        .and_then(|old| in_project(&old))
    {
        command.current_dir(folder);
    }
    for name in ["CARGO_MANIFEST_DIR", "CARGO_MANIFEST_PATH"] {
        if let Some(path) = std::env::var_os(name).and_then(|old| in_project(old.as_ref())) {
            command.env(name, path);
        }
    }
    let cause = command.exec();
    Error::Test { program, cause }
}
