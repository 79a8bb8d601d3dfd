//! The programs through which Cargo starts the compiler, rustdoc and the tests. Each is a link to this
//! executable.
//!
//! They undo two effects of the generated manifests. Cargo takes a copy for the user's own code, and so
//! applies `-D warnings` to it. It also gives each member a directory in the mirror, where a test that
//! lists files would find only links.

use std::ffi::{OsStr, OsString};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use cargo_config2::{Config, PathAndArgs};
use cargo_metadata::camino::Utf8PathBuf;
use serde::{Deserialize, Serialize};

use crate::error::Error;
use crate::files::write_link;
use crate::project::Project;

/// The environment variable that has the [`Wrappers`] as JSON.
const SETTINGS: &str = "STEADFAST_WRAPPERS";

const COMPILER: &str = "steadfast-rustc";
const RUSTDOC: &str = "steadfast-rustdoc";
const RUNNER: &str = "steadfast-runner";

/// A program and its first arguments. If it is empty, the next argument is the program.
type Words = Vec<String>;

#[derive(Serialize, Deserialize)]
pub(crate) struct Wrappers {
    /// The directory of the links.
    folder: Utf8PathBuf,
    copies: Utf8PathBuf,
    mirror: Utf8PathBuf,
    /// The directory that the mirror stands for.
    top: Utf8PathBuf,
    /// The programs of the user's configuration, which the wrappers start in turn.
    compiler_wrapper: Words,
    rustdoc: Words,
    runner: Words,
}

impl Wrappers {
    pub(crate) fn new(project: &Project, config: &Config, runner: Option<PathAndArgs>) -> Self {
        let words = |program: Option<&Path>, arguments: &[OsString]| {
            // A test that runs this command has inherited the wrappers.
            let is_foreign = |path: &&Path| path.file_name().and_then(role).is_none();
            let Some(program) = program.filter(is_foreign) else {
                return Words::new();
            };
            let all = [program.as_os_str()].into_iter();
            let all = all.chain(arguments.iter().map(OsString::as_os_str));
            Words::from_iter(all.map(|word| word.to_string_lossy().into_owned()))
        };
        let mut rustdoc = words(config.build.rustdoc.as_deref(), &[]);
        if rustdoc.is_empty() {
            rustdoc.push("rustdoc".to_owned());
        }
        Self {
            folder: project.output.join("wrappers"),
            copies: project.copies(),
            mirror: project.mirror(),
            top: project.top.clone(),
            compiler_wrapper: words(config.build.rustc_wrapper.as_deref(), &[]),
            rustdoc,
            runner: runner
                .map_or_else(Words::new, |runner| words(Some(&runner.path), &runner.args)),
        }
    }

    /// Creates the links, and makes a command of Cargo use them for the tests of `target`.
    pub(crate) fn install(&self, command: &mut Command, target: &str) -> Result<(), Error> {
        let executable = std::env::current_exe().map_err(Error::Cargo)?;
        for name in [COMPILER, RUSTDOC, RUNNER] {
            write_link(&executable, &self.folder.join(name))?;
        }
        command.env(SETTINGS, serde_json::json!(self).to_string());
        command.env("RUSTC_WRAPPER", self.folder.join(COMPILER));
        command.env("RUSTDOC", self.folder.join(RUSTDOC));
        // Cargo would split the path of a runner at its spaces, so it has to search for this one.
        let target = target.to_uppercase().replace(['-', '.'], "_");
        command.env(format!("CARGO_TARGET_{target}_RUNNER"), RUNNER);
        let mut path = std::env::var_os("PATH").unwrap_or_default();
        path.push(format!(":{}", self.folder));
        command.env("PATH", path);
        Ok(())
    }

    /// Returns the counterpart in the project of a path in the mirror.
    fn in_project(&self, path: &Path) -> Option<PathBuf> {
        let relative = path.strip_prefix(&self.mirror).ok()?;
        Some(self.top.as_std_path().iter().chain(relative).collect())
    }

    /// Returns the project's directory of the package that Cargo works on, if that is a member.
    fn member_folder(&self) -> Option<PathBuf> {
        self.in_project(&package_folder()?)
    }

    /// Returns the command for `words` and `arguments`, with the member's own paths in its environment.
    fn command(&self, words: &[String], arguments: Vec<OsString>) -> Command {
        let mut all = words.iter().map(OsString::from).chain(arguments);
        let mut command = Command::new(all.next().unwrap_or_default());
        command.args(all);
        if let Some(folder) = self.member_folder() {
            command.env("CARGO_MANIFEST_PATH", folder.join("Cargo.toml"));
            command.env("CARGO_MANIFEST_DIR", folder);
        }
        command
    }

    fn compile(&self, arguments: Vec<OsString>) -> Command {
        let mut command = self.command(&self.compiler_wrapper, arguments);
        if package_folder().is_some_and(|folder| folder.starts_with(&self.copies)) {
            command.arg("--cap-lints=allow");
        } else if self.member_folder().is_some() {
            // A report takes the lines of the program from a backtrace.
            command.arg(format!("--remap-path-prefix={}={}", self.mirror, self.top));
        }
        command
    }

    /// With a runner, rustdoc would run all doctests in one process, where one `exit` hides the failures
    /// of the others. So it gets only the user's, and another directory instead.
    fn document(&self, arguments: Vec<OsString>) -> Command {
        let mut changed = Vec::new();
        let mut arguments = arguments.into_iter();
        while let Some(argument) = arguments.next() {
            if argument == "--test-runtool" {
                arguments.next();
                for (index, word) in self.runner.iter().enumerate() {
                    let option = if index == 0 { "runtool" } else { "runtool-arg" };
                    changed.push(format!("--test-{option}={word}").into());
                }
            } else if argument == "--test-run-directory" {
                let folder = PathBuf::from(arguments.next().unwrap_or_default());
                changed.push(argument);
                changed.push(self.in_project(&folder).unwrap_or(folder).into());
            } else {
                changed.push(argument);
            }
        }
        self.command(&self.rustdoc, changed)
    }

    fn run_test(&self, arguments: Vec<OsString>) -> Command {
        let mut command = self.command(&self.runner, arguments);
        if let Some(folder) = self.member_folder() {
            command.current_dir(folder);
        }
        command
    }
}

fn package_folder() -> Option<PathBuf> {
    std::env::var_os("CARGO_MANIFEST_DIR").map(PathBuf::from)
}

/// The function of a wrapper, which turns its arguments into a command.
type Role = fn(&Wrappers, Vec<OsString>) -> Command;

fn role(name: &OsStr) -> Option<Role> {
    match name.to_str()? {
        COMPILER => Some(Wrappers::compile),
        RUSTDOC => Some(Wrappers::document),
        RUNNER => Some(Wrappers::run_test),
        _ => None,
    }
}

/// If this process was started as a wrapper, replaces it with the wrapped program.
pub(crate) fn run_if_requested() -> Result<(), Error> {
    let mut arguments = std::env::args_os();
    let program = PathBuf::from(arguments.next().unwrap_or_default());
    let Some(role) = program.file_name().and_then(role) else {
        return Ok(());
    };
    let settings = std::env::var_os(SETTINGS).unwrap_or_default();
    let wrappers =
        serde_json::from_slice(settings.as_encoded_bytes()).map_err(|_| Error::BareWrapper)?;
    let mut command = role(&wrappers, arguments.collect());
    let cause = command.exec();
    let program = command.get_program().to_owned();
    Err(Error::Wrapped { program, cause })
}
