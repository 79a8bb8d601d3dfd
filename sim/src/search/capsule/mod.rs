//! Capsules: files that replay one run.

mod error;
mod file;
mod folder;
mod origin;
#[cfg(test)]
mod tests;

pub use error::{CapsuleError, CapsuleWriteError};
pub use file::Capsule;
pub(crate) use file::CapsuleFile;
pub use folder::CapsuleFolder;
pub use origin::CapsuleOrigin;
pub(crate) use origin::preconditions;
