//! The temporary directory of a `#[tokio::test]`, which is empty at the start of each simulated run.
//!
//! In the machine's own, a run would find the files of an earlier one that has ended without its
//! destructors. Two tests would also choose the same random names, because they have the same seeds.

#![expect(unsafe_code, reason = "sets an environment variable")]

use std::path::PathBuf;
use std::sync::Arc;
use std::{env, fs};

use steadfast_base::__private::Mutex;

use crate::run::isolation::{leave_simulation, unmonitored};

/// The path of that directory. It is the same in all runs, so that a seed repeats.
#[derive(Clone, Default)]
pub(super) struct Scratch(Arc<Mutex<PathBuf>>);

impl Scratch {
    /// Creates the directory for the runs that `work` forks, and removes it afterwards.
    pub(super) fn provide<T>(&self, work: impl FnOnce() -> Result<T, String>) -> Result<T, String> {
        let describe = |error| format!("cannot create a temporary directory: {error}");
        let parent = env::temp_dir().canonicalize().map_err(describe)?;
        let folder = tempfile::tempdir_in(parent).map_err(describe)?;
        *self.0.lock() = folder.path().to_owned();
        work()
    }

    /// Empties the directory, and makes it that of the calling run's process.
    pub(super) fn enter(&self) {
        let path = self.0.lock().clone();
        let emptied =
            unmonitored(|| fs::remove_dir_all(&path).and_then(|()| fs::create_dir(&path)));
        if let Err(error) = emptied {
            leave_simulation(|| format!("its temporary directory cannot be emptied: {error}"));
        }
        // SAFETY: the only other thread of a run's process reports its progress, and does not read the
        // environment.
        unsafe { env::set_var("TMPDIR", path) };
    }
}
