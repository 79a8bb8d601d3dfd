//! The limit on the files of a run, which the simulator holds in memory.

use std::collections::BTreeMap;
use std::path::PathBuf;

use nix::sys::resource::{Resource, getrlimit};
use steadfast_base::runtime::Identity as _;

use super::Kernel;
use super::call::{Outcome, unsupported};
use super::file::File;
use super::machine::Machine;

/// The maximum size of the files on all disks together, in bytes. Holes count.
const SPACE_MAX: u64 = 2 << 30;

/// The size of a file beyond which the disk itself fails the call.
const FILE_MAX: u64 = 1 << 30;

/// The memory that a byte can need: as current, durable and unsynced data, and spare capacity.
const COPIES: u64 = 4;

/// The growth after which a disk is measured again, in bytes.
const GROWTH_STEP: u64 = 32 << 20;

/// A run whose files would exceed this number of bytes.
#[derive(Debug, thiserror::Error)]
#[error("more than {} MiB of files on all disks of a run, which are held in memory", .0 >> 20)]
pub(super) struct Exhausted(u64);

/// Accounts for a file that is about to have at least `len` bytes.
pub(super) fn extend(kernel: &Kernel, file: &File, len: u64) -> Outcome<()> {
    if len > FILE_MAX {
        return Ok(());
    }
    let growth = len.saturating_sub(file.file.status().len);
    reserve(&kernel.machine, growth).or_else(|error| unsupported(error.to_string()))
}

/// Accounts for `growth` further bytes on the disk of a machine.
pub(super) fn reserve(machine: &Machine, growth: u64) -> Result<(), Exhausted> {
    machine.growth.update(|earlier| earlier + growth);
    if machine.growth.get() < GROWTH_STEP {
        return Ok(());
    }
    // With a lower limit on its memory, the simulator would abort without an explanation.
    let memory = getrlimit(Resource::RLIMIT_AS).map_or(u64::MAX, |(soft, _)| soft);
    let limit = SPACE_MAX.min(memory / COPIES);
    let is_exhausted = || machine.persistent_state().space.values().sum::<u64>() > limit;
    measure(machine, growth);
    if is_exhausted() {
        // Other machines may have removed files since they were measured.
        for other in Machine::all() {
            if !std::ptr::eq(&*other, machine) {
                measure(&other, 0);
            }
        }
    }
    if is_exhausted() {
        return Err(Exhausted(limit));
    }
    Ok(())
}

/// Records the size of the named and the open files of a machine, plus `growth`.
fn measure(machine: &Machine, growth: u64) {
    let files = machine.runtime.files();
    let open = machine.descriptions();
    let open = open.iter().filter_map(|open| open.on_disk());
    let mut sizes: BTreeMap<u64, u64> = open
        .map(|file| (file.inode(), file.file.status().len))
        .collect();
    let mut paths = vec![PathBuf::from("/")];
    while let Some(path) = paths.pop() {
        match files.peek(&path) {
            Some((_, status)) if status.is_folder => {
                paths.extend(files.peek_entries(&path).iter().map(|name| path.join(name)));
            }
            found => sizes.extend(found.map(|(inode, status)| (inode, status.len))),
        }
    }
    machine.growth.set(0);
    let size = sizes.values().sum::<u64>() + growth;
    let node = machine.runtime.node().0;
    machine.persistent_state().space.insert(node, size);
}
