//! The failures of the command.

use std::ffi::OsString;
use std::io;

use cargo_metadata::camino::{Utf8Path, Utf8PathBuf};
use cargo_metadata::semver::Version;

use crate::{RUST_VERSION, VERSION};

#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error("the argument or path {0:?} is not valid UTF-8, which Cargo requires")]
    Encoding(OsString),
    #[error(
        "unknown command `{0}`: use `init`, `test`, `nextest run`, `nextest list`, `check`, `clippy` or `tree`"
    )]
    UnknownCommand(String),
    #[error("cannot run Cargo: {0}")]
    Cargo(io::Error),
    #[error("cannot access {path}: {cause}")]
    File { path: Utf8PathBuf, cause: io::Error },
    #[error("cannot parse {path}: {cause}")]
    Toml {
        path: Utf8PathBuf,
        cause: toml_edit::TomlError,
    },
    #[error("git cannot read {path}: {cause}")]
    GitSettings { path: Utf8PathBuf, cause: String },
    #[error("cannot read Cargo's configuration: {0}")]
    Configuration(#[from] cargo_config2::Error),
    #[error("cannot load the project:\n{0}")]
    Project(String),
    #[error(
        "cannot resolve the simulator's dependencies:\n{cause}\n\
         help: with `--offline`, run the command once without it\n\
         help: with vendored sources, add those of the simulator: `cargo vendor --sync {manifest}`\n\
         help: if no registry has Steadfast {VERSION}, install this command from a checkout or with `--git`"
    )]
    Simulator {
        cause: String,
        manifest: Utf8PathBuf,
    },
    #[error(
        "cannot resolve the project's dependencies together with the simulator's:\n{0}\n\
         help: if a requirement such as `=1.2.3` or `~1.2` conflicts, relax it"
    )]
    Combined(String),
    #[error(
        "the simulator needs Rust {RUST_VERSION}, but this project uses {0}: run `cargo +stable steadfast`"
    )]
    OldCompiler(String),
    #[error(
        "the project depends on Steadfast {0}, but this command needs {VERSION}: update that dependency, or install the command from the same source"
    )]
    OtherVersion(Version),
    #[error(
        "the project depends on Steadfast both from {0} and from {1}: use one source for all its packages"
    )]
    TwoSources(String, String),
    #[error("Steadfast is a member of this workspace: run its tests with `cargo test`")]
    OwnWorkspace,
    #[error(
        "the checkout {0}, from which this command was installed, no longer exists: install the command again"
    )]
    MissingCheckout(Utf8PathBuf),
    #[error(
        "the tokio in {0} cannot be simulated: depend on the one from crates.io, and select a fork with `[patch.crates-io]` in Cargo.toml"
    )]
    OtherTokio(Utf8PathBuf),
    #[error(
        "`[replace]` cannot be combined with the simulator's `[patch]`: convert it to `[patch]`"
    )]
    Replace,
    #[error(
        "cannot add to the compiler flags in `{0}`: set them in RUSTFLAGS, or under `[build]` or `[target.TRIPLE]` in .cargo/config.toml"
    )]
    HiddenFlags(String),
    #[error("cannot mirror {0}: spell the member's path as its directories are named")]
    Spelling(Utf8PathBuf),
    #[error(
        "the project or a library selects `madsim-tokio` in this build: depend on tokio instead; `cargo tree --target all --invert madsim-tokio` lists them"
    )]
    MadsimTokio,
    #[error(
        "the package {0} has the edition 2015, which lacks `async`: set a later one, or put the test into another package"
    )]
    OldEdition(String),
    #[error(
        "this is the mirror of a project: run the command in the project itself, or plain `cargo` here"
    )]
    InMirror,
    #[error(
        "{package} depends on the member {member} through a path outside the workspace's manifests: add {package} to `workspace.members`, or move the `[patch]` of {member} into Cargo.toml"
    )]
    PathToMember { package: String, member: String },
    #[error("this program is part of `cargo steadfast`, and only that command can start it")]
    BareWrapper,
    #[error("cannot run {program:?}: {cause}")]
    Wrapped { program: OsString, cause: io::Error },
    #[error("the table `metadata.steadfast` of {manifest} is invalid: {cause}")]
    Settings {
        manifest: Utf8PathBuf,
        cause: serde_json::Error,
    },
    #[error("cannot read the results of the tests: {0}")]
    Results(io::Error),
    #[error(
        "inconclusive: no test was simulated\n\
         help: select a `#[tokio::test]`, or write a first test with `cargo steadfast init`"
    )]
    NothingSimulated,
    #[error("several targets are selected, but the simulator runs on one: pass one `--target`")]
    SeveralTargets,
    #[error(
        "cannot choose a package for the test: pass `-p` with a member that is not a macro: {0}"
    )]
    NoPackage(String),
    #[error("{0} exists already: run it with `cargo steadfast test`, or rename it")]
    TestExists(Utf8PathBuf),
}

/// Returns a function that adds a path to an I/O error.
pub(crate) fn at(path: &Utf8Path) -> impl FnOnce(io::Error) -> Error {
    move |cause| Error::File {
        path: path.to_owned(),
        cause,
    }
}
