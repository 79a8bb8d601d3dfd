//! `backup`: receives a backup into a temporary file, and renames that once it is complete.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::thread;

use indicatif::BinaryBytes;
use serde_json::json;
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use signal_hook::iterator::Signals;
use steadfast::control::{Command, Failure, FailureKind, Response};

use super::Remote;
use super::offline::file_error;
use crate::client::unexpected;
use crate::output;

/// The number of bytes after which the file is synced. One large sync at the end would stall the
/// node's log on the same disk.
const SYNC_AFTER: u64 = 8 << 20;

pub(super) fn run(remote: &Remote<'_>, path: &Path) -> Result<(), Failure> {
    let name = path.display();
    if path == "-" {
        return Err(
            FailureKind::Invalid.because("a backup cannot go to standard output: name a file")
        );
    }
    // A symbolic link keeps pointing to the backup.
    let path = &fs::canonicalize(path).unwrap_or_else(|_missing| path.to_owned());
    if let Ok(existing) = fs::metadata(path) {
        if !existing.is_file() {
            return Err(FailureKind::Invalid.because(format!("{name} is not a regular file")));
        }
        if !remote.is_confirmed {
            let effect = format!("This replaces {name} once the backup is complete.");
            remote.output.confirm(&[effect])?;
        }
    }
    let unwritable = |error| file_error("write", path, &error);
    let directory = match path.parent() {
        Some(parent) if parent != "" => parent,
        Some(_) | None => Path::new("."),
    };
    let mut signals = Signals::new([SIGHUP, SIGINT, SIGTERM]).map_err(unwritable)?;
    // Only its owner can read it. It is removed on an error.
    let mut partial = tempfile::Builder::new()
        .prefix(".steadfastctl-")
        .suffix(".partial")
        .tempfile_in(directory)
        .map_err(unwritable)?;
    let partial_path = PathBuf::from(partial.path());
    let remove_on_signal = move || {
        if let Some(signal) = signals.forever().next() {
            // It may just have been renamed.
            drop(fs::remove_file(partial_path));
            std::process::exit(128 + signal);
        }
    };
    let spawned = thread::Builder::new().spawn(remove_on_signal);
    spawned.map_err(unwritable)?;

    let mut responses = remote.client.send(Command::Backup)?;
    let Response::BackupStarted(estimate) = responses.next()? else {
        return Err(unexpected());
    };
    let bar = output::progress(output::BYTES, "backing up", estimate);
    let mut len = 0;
    let outcome = loop {
        let response = responses.next()?;
        if let Response::Done(outcome) = response {
            break outcome;
        }
        let Response::Data(data) = response else {
            return Err(unexpected());
        };
        append(partial.as_file_mut(), &data, &mut len).map_err(unwritable)?;
        bar.set_length(estimate.max(len));
        bar.set_position(len);
    };
    partial.as_file().sync_all().map_err(unwritable)?;
    let persisted = partial.persist(path);
    persisted.map_err(|failed| unwritable(failed.error))?;
    let synced = File::open(directory).and_then(|directory| directory.sync_all());
    synced.map_err(unwritable)?;
    drop(bar);
    remote.output.print(
        || json!({ "revision": outcome.revision, "bytes": len }),
        || {
            vec![format!(
                "{} to {name} ({})",
                outcome.message,
                BinaryBytes(len)
            )]
        },
    )
}

/// Appends to a file of the length `len`.
fn append(file: &mut File, data: &[u8], len: &mut u64) -> io::Result<()> {
    file.write_all(data)?;
    let before = *len;
    *len += data.len() as u64;
    if *len / SYNC_AFTER > before / SYNC_AFTER {
        file.sync_data()?;
    }
    Ok(())
}
