//! The settings of a file system and of an open file.

use nix::errno::Errno;

/// The guarantees that a simulated disk gives after a crash.
///
/// # Rules for both file systems
///
/// - After each 128 MiB of writes, the whole disk becomes durable without a sync, as Linux writes
///   back a full page cache. This bounds the memory for unsynced changes.
/// - If a sync fails, the next sync of every other handle that was open at the time fails too, as
///   on Linux.
/// - Under `Fault::DiskFull`, creating, renaming and extending a file fail with `ENOSPC`.
///   Truncation succeeds, and so does a write to space that an earlier write or `fallocate` has
///   allocated. `set_len` allocates none.
/// - On a healthy disk, a sync takes 500 µs and any other operation 50 µs, whatever its size.
/// - `Fault::DiskThroughput` adds time in proportion to the bytes that are read, written or made
///   durable, so data that is written and then synced counts twice. Concurrent operations share the
///   rate equally, in turns of 4 ms. If several limits are active, the lowest applies.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum FileSystem {
    /// Only what POSIX guarantees: a creation, rename or removal is durable once its directory
    /// has been synced.
    ///
    /// A move between directories is atomic, so a sync of either directory makes it durable.
    ///
    /// In a crash under `Fault::TornTail`, the seed chooses the unsynced changes that survive:
    ///
    /// | Unsynced change | Outcomes |
    /// |---|---|
    /// | Data | Either a prefix of the file's writes, cut at any byte, or any subset of its 4 KiB pages, each as of any time since the last sync |
    /// | File length | Independent of the data, so an appended range can contain zeros |
    /// | Directory entries | Any subset. Changes to one name persist in order, and a rename is atomic. |
    #[default]
    Posix,
    /// ext4 with its default options. Names and truncations become durable in order, within 5
    /// seconds or at a sync. Unsynced data follows after 35 to 40 seconds, or 5 if it replaces a
    /// file by a rename or after a truncation. Until then, a crash can leave zeros in its place.
    ///
    /// The modelled options are `data=ordered`, delayed allocation, `auto_da_alloc` and
    /// `dioread_nolock`. Changes to names and lengths enter a journal, which commits them in order.
    /// A commit happens 5 s after the oldest uncommitted change, and at each sync of a directory or
    /// of a changed file.
    ///
    /// | Change | Durable after |
    /// |---|---|
    /// | Creating, renaming or removing; `set_len` and `O_TRUNC` | The next commit |
    /// | Data | A sync of its file, or writeback and its commit after 35 to 40 s |
    /// | Data that a process wrote with `O_DIRECT` | The next commit, which flushes the device's cache |
    /// | A replacement: a file that is renamed over another, or closed after a truncation to length 0 | For its length, the next commit. For its data, the first commit at least 50 ms later. A file that was preallocated or only overwritten gets no such early writeback. |
    /// | The length after an append | The next commit, up to the end of the file's last 4 KiB block. The rest becomes durable with its data. |
    ///
    /// Under `Fault::TornTail`, the kernel may have written changes earlier than these times. The
    /// journal survives up to some point, together with some of the data that was written before
    /// that point. If a file needs no new blocks, overwrites after that point can survive too.
    ///
    /// | Unsynced data | Outcomes under `TornTail` |
    /// |---|---|
    /// | In new blocks | A prefix of the file's writes, cut between two writes or two blocks. Zeros may replace the rest. |
    /// | In existing blocks | Any subset of the 512-byte sectors, each as of any time since the last sync |
    ///
    /// Real ext4 can lose more than this model in two cases:
    ///
    /// - The writeback of a large replacement can take more than 50 ms, and new blocks can complete
    ///   out of order.
    /// - `fdatasync` after an overwrite commits the journal here, although ext4 need not.
    Ext4,
}

/// Options for opening a file, named as in [`std::fs::OpenOptions`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct OpenFlags {
    /// Opens the file for reading.
    pub read: bool,
    /// Opens the file for writing.
    pub write: bool,
    /// Makes all writes go to the end of the file.
    pub append: bool,
    /// Truncates the file to length 0.
    pub truncate: bool,
    /// Creates the file if it does not exist.
    pub create: bool,
    /// Creates the file and fails if it already exists.
    pub create_new: bool,
}

impl OpenFlags {
    /// Rejects the same combinations as the standard library.
    pub(super) const fn check(self) -> Result<(), Errno> {
        let writes = self.write || self.append;
        let creates = self.truncate || self.create || self.create_new;
        let bad = ((creates || !self.read) && !writes)
            || (self.append && self.truncate && !self.create_new);
        if bad { Err(Errno::EINVAL) } else { Ok(()) }
    }
}
