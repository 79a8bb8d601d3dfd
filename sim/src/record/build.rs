//! Identification of the executable that produced a run.

use std::fmt;
use std::fs::File;
use std::io::{self, Read};
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::Xxh3;

use super::trace::Digest;

/// The identity of an executable.
///
/// A run depends on its plan and on all code that takes part in it: this workspace, its
/// dependencies, the compiler and its flags. The hash of the executable covers all of
/// these; the other fields are informational.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Build {
    /// The version of this package.
    pub version: String,
    /// The target platform, such as `x86_64-linux`.
    pub target: String,
    /// `debug` or `release`.
    pub profile: String,
    /// The hash of the executable file.
    pub executable: Digest,
}

impl Build {
    /// Returns the build of the running executable. Reads the whole file once.
    ///
    /// # Errors
    ///
    /// Returns an error if the executable cannot be read.
    pub fn current() -> io::Result<Self> {
        Ok(Self {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            target: format!("{}-{}", std::env::consts::ARCH, std::env::consts::OS),
            profile: env!("STEADFAST_PROFILE").to_owned(),
            executable: hash(File::open(Self::executable_file()?)?)?,
        })
    }

    /// Returns a path to the running executable, even if the file has since been replaced.
    ///
    /// # Errors
    ///
    /// Returns an error if the operating system does not provide the path.
    pub fn executable_file() -> io::Result<PathBuf> {
        let running = PathBuf::from("/proc/self/exe");
        if running.exists() {
            Ok(running)
        } else {
            std::env::current_exe()
        }
    }
}

impl fmt::Display for Build {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} {} {} {}",
            self.version, self.target, self.profile, self.executable
        )
    }
}

fn hash(mut file: impl Read) -> io::Result<Digest> {
    let mut hasher = Xxh3::new();
    let mut buffer = vec![0; 1 << 20];
    loop {
        match file.read(&mut buffer) {
            Ok(0) => return Ok(Digest(hasher.digest128())),
            Ok(count) => hasher.update(&buffer[..count]),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn build_is_stable_and_its_hash_covers_every_byte() {
        assert_eq!(Build::current().unwrap(), Build::current().unwrap());
        assert_ne!(hash(&b"abc"[..]).unwrap(), hash(&b"abd"[..]).unwrap());
    }
}
