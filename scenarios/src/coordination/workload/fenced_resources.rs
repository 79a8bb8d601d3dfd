//! The resources that the locks protect.

use std::collections::BTreeMap;
use std::fs::OpenOptions;
use std::io::{self, Read as _};
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use steadfast_sim::SimRuntime;
use steadfast_sim::check::Use;

use crate::common::Mutex;

/// External resources that are accessed under locks and reject any fencing token lower than
/// the highest they have seen.
#[derive(Default)]
pub(crate) struct FencedResources {
    highest: Mutex<BTreeMap<String, u64>>,
    closing: AtomicBool,
}

impl FencedResources {
    /// Accesses a resource and returns whether the access was accepted. If `checks_tokens` is
    /// false, every token is accepted.
    pub(crate) fn access(
        &self,
        runtime: &SimRuntime,
        name: &str,
        token: u64,
        checks_tokens: bool,
    ) -> bool {
        if let Some(folder) = runtime.shared_folder() {
            // If the file is unavailable or locked by another process, the access is
            // skipped.
            return access_file(folder, runtime, name, token, checks_tokens).unwrap_or(true);
        }
        let mut highest = self.highest.lock();
        let highest = highest.entry(name.to_owned()).or_default();
        if token < *highest && checks_tokens {
            return false;
        }
        *highest = token.max(*highest);
        runtime.note(Use { name, token }.to_string());
        true
    }

    /// Closes the workload: clients finish their current operation and start no new ones.
    pub(crate) fn close(&self) {
        self.closing.store(true, Ordering::Relaxed);
    }

    /// Returns whether the workload is closed.
    pub(crate) fn is_closing(&self) -> bool {
        self.closing.load(Ordering::Relaxed)
    }
}

/// Accesses a resource when nodes are OS processes that share only a directory. Each
/// resource is a file that holds the highest token.
fn access_file(
    folder: &Path,
    runtime: &SimRuntime,
    name: &str,
    token: u64,
    checks_tokens: bool,
) -> io::Result<bool> {
    let path = folder.join(name.replace('/', "-"));
    let mut options = OpenOptions::new();
    let options = options.create(true).truncate(false).read(true).write(true);
    let mut file = options.open(path)?;
    file.try_lock()?;
    let mut highest = String::new();
    file.read_to_string(&mut highest)?;
    let highest = highest.trim().parse().unwrap_or(0);
    if token < highest && checks_tokens {
        return Ok(false);
    }
    // Use a single fixed-length write, because the process may be killed at any time.
    file.write_all_at(format!("{:020}", token.max(highest)).as_bytes(), 0)?;
    runtime.note(Use { name, token }.to_string());
    Ok(true)
}
