//! Errors from reading and writing capsules.

use std::io;
use std::path::PathBuf;

use super::file::Capsule;
use crate::plan::PlanError;

/// An error from reading a capsule. Reading has no side effects, and a retry can only
/// succeed if the file changes. Each message names the file and the field.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CapsuleError {
    /// The file cannot be read.
    #[error("capsule {}: {source}", path.display())]
    Read {
        /// The path of the file.
        path: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// The file is not valid JSON, is not text, or is truncated.
    #[error("capsule {}: line {line}, column {column}: {reason}", path.display())]
    Syntax {
        /// The path of the file.
        path: PathBuf,
        /// The line number, starting at 1.
        line: usize,
        /// The column number, starting at 1.
        column: usize,
        /// The parser's error message.
        reason: String,
    },
    /// A field is missing, unknown or of the wrong type.
    #[error("capsule {}: {field}: {reason}", path.display())]
    Field {
        /// The path of the file.
        path: PathBuf,
        /// The path of the field, such as `plan.episodes[2].target`.
        field: String,
        /// The reason why the field is invalid.
        reason: String,
    },
    /// The file has an unsupported format version.
    #[error(
        "capsule {}: format_version is {found}, and this build reads 1 to {}",
        path.display(), Capsule::FORMAT_VERSION
    )]
    Format {
        /// The path of the file.
        path: PathBuf,
        /// The version in the file.
        found: String,
    },
    /// The capsule was written by a different executable, so the run may not be reproduced.
    #[error(
        "capsule {}: build.{field} is {found}, and this build's is {running}",
        path.display()
    )]
    OtherBuild {
        /// The path of the file.
        path: PathBuf,
        /// The first field of the build that differs.
        field: &'static str,
        /// Its value in the file.
        found: String,
        /// Its value in the running executable.
        running: String,
    },
    /// The plan was parsed but is invalid.
    #[error("capsule {}: plan: {source}", path.display())]
    Plan {
        /// The path of the file.
        path: PathBuf,
        /// The validation error.
        source: PlanError,
    },
}

impl CapsuleError {
    /// Returns a suggested remedy.
    #[must_use]
    pub const fn remedy(&self) -> &'static str {
        match self {
            Self::Read { .. } => "specify an existing, readable file",
            Self::Syntax { .. } | Self::Field { .. } | Self::Plan { .. } => {
                "correct the file, or rerun the seed to regenerate it"
            }
            Self::Format { .. } => {
                "replay it with the build that wrote it, or rerun the seed to regenerate it"
            }
            Self::OtherBuild { .. } => {
                "replay it with the build that wrote it, or pass --any-build to run its plan with \
                 this one"
            }
        }
    }
}

/// An error from writing a capsule. No file was overwritten.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CapsuleWriteError {
    /// The directory cannot be created or is not writable. Retry after fixing the cause.
    #[error("cannot write capsules to {}: {source}", path.display())]
    Folder {
        /// The path of the directory.
        path: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// The file cannot be written. Retry after fixing the cause.
    #[error("capsule {} cannot be written: {source}", path.display())]
    File {
        /// The path of the file.
        path: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// All file names for this scenario and seed are taken by other capsules. Retry after
    /// deleting some.
    #[error(
        "cannot write capsule: {} and {} numbered variants already hold other capsules",
        path.display(), Capsule::SAME_NAME_MAX - 1
    )]
    Taken {
        /// The path of the first of these capsules.
        path: PathBuf,
    },
}
