//! Capsules: files that replay one run.

mod anchor;
mod error;
mod file;
mod folder;
mod origin;
mod stored;
#[cfg(test)]
mod tests;

pub(crate) use anchor::Anchor;
pub use error::{CapsuleError, CapsuleWriteError};
pub use file::Capsule;
pub use folder::CapsuleFolder;
pub use origin::CapsuleOrigin;
pub(crate) use origin::{FailureRate, preconditions, signature, wording};
pub use stored::StoredRun;
