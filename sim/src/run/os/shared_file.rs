//! A file through which the processes of a test's runs report to the test.

use std::env::temp_dir;
use std::fs::{self, File};
use std::process;
use std::sync::atomic::{AtomicU64, Ordering};

/// Creates an unlinked file that is open for reading and appending, or returns `None` if
/// that fails.
pub(crate) fn shared_file() -> Option<File> {
    static NUMBER: AtomicU64 = AtomicU64::new(0);
    let number = NUMBER.fetch_add(1, Ordering::Relaxed);
    let path = temp_dir().join(format!("steadfast-shared-{}-{number}", process::id()));
    let mut options = File::options();
    let file = options.read(true).append(true).create_new(true).open(&path);
    let file = file.ok()?;
    fs::remove_file(&path).ok()?;
    Some(file)
}
