//! One operation on a disk, under the faults of its node.

use std::path::Path;

use nix::errno::Errno;
use steadfast_base::label::Label;
use steadfast_base::runtime::{FileName, StorageError, StorageOperation};

use super::Disk;
use super::file_tree::FileTree;
use crate::plan::Key;
use crate::run::injector::NodeFaults;
use crate::trace::DiskEvent;
use crate::trace::annotation::ProgramEvent;

/// The reason in the trace for a path that is missing because of a crash.
const UNDONE: &str = "lost in a crash, because a directory on its path was not synced";

/// An operation on the path-based file system.
#[derive(Clone, Copy)]
pub(crate) struct FileCall {
    /// The name of the system call.
    name: &'static str,
    pub(crate) kind: StorageOperation,
    /// Whether a change needs free space.
    allocates: bool,
}

impl FileCall {
    pub(crate) const fn new(name: &'static str, kind: StorageOperation) -> Self {
        let allocates = true;
        Self {
            name,
            kind,
            allocates,
        }
    }

    pub(crate) const fn allocates(self, allocates: bool) -> Self {
        Self { allocates, ..self }
    }
}

/// The reason of an error that a fault has injected.
const INJECTED: &str = "the disk failed";

/// The effects of faults on an operation, which its caller records before the result.
#[derive(Default)]
pub(crate) struct FaultEffects {
    /// The episodes that have affected it.
    pub(crate) episodes: Vec<u32>,
    /// Distinguishes its failure from those that the program expects.
    pub(crate) annotation: Option<ProgramEvent>,
}

/// A disk operation in progress.
pub(crate) struct Operation<'a> {
    pub(crate) disk: &'a mut Disk,
    pub(crate) faults: &'a NodeFaults,
    pub(crate) now: u64,
    /// The key for fault decisions about this operation.
    pub(crate) key: Key,
    pub(crate) kind: StorageOperation,
    pub(crate) file: &'a str,
    pub(crate) name: Option<&'a FileName>,
    /// The system call of an operating-system process.
    pub(crate) call: Option<&'static str>,
    pub(crate) effects: FaultEffects,
}

impl Operation<'_> {
    /// Returns an I/O error if a disk fault fails this operation.
    pub(crate) fn injected_error(&mut self) -> Option<StorageError> {
        // For path-based files, `Replace` stands for changes of metadata.
        let writes = self.kind == StorageOperation::Append
            || self.kind == StorageOperation::Replace && self.name.is_some();
        let failing = &mut self.effects.episodes;
        if writes {
            failing.extend(&self.faults.failed_write);
        } else if self.kind == StorageOperation::Sync {
            failing.extend(&self.faults.failed_sync);
        }
        self.disk.has_failed |= !failing.is_empty();
        for fault in &self.faults.disk_error {
            if self.key.with(fault.key).chance(fault.probability) {
                failing.push(fault.episode);
            }
        }
        (!failing.is_empty()).then(|| self.io_error(INJECTED))
    }

    /// Performs a call on the path-based file system. An error is returned as the program sees it,
    /// and as the trace does.
    pub(crate) fn on_tree<T>(
        &mut self,
        call: FileCall,
        work: impl FnOnce(&mut FileTree) -> Result<T, Errno>,
    ) -> Result<T, (Errno, StorageError)> {
        self.call = self.disk.tree.serves_processes.then_some(call.name);
        if let Some(error) = self.injected_error() {
            self.annotate_fault(call, INJECTED);
            return Err((Errno::EIO, error));
        }
        let changes = matches!(
            call.kind,
            StorageOperation::Append | StorageOperation::Replace
        );
        self.disk.tree.at(self.now);
        let result = if changes && call.allocates && self.is_full() {
            self.annotate_fault(call, Errno::ENOSPC.desc());
            Err(Errno::ENOSPC)
        } else {
            work(&mut self.disk.tree)
        };
        result.map_err(|errno| {
            let is_undone =
                errno == Errno::ENOENT && self.disk.tree.is_undone(Path::new(self.file));
            let reason = if is_undone { UNDONE } else { errno.desc() };
            (errno, self.io_error(reason))
        })
    }

    fn annotate_fault(&mut self, call: FileCall, error: &str) {
        self.effects.annotation = Some(ProgramEvent::DiskFailed {
            call: call.name.to_owned(),
            path: self.file.to_owned(),
            error: error.to_owned(),
        });
    }

    fn is_full(&mut self) -> bool {
        self.effects.episodes.extend(&self.faults.disk_full);
        !self.faults.disk_full.is_empty()
    }

    /// Returns an error if the disk is full.
    pub(crate) fn full_error(&mut self) -> Option<StorageError> {
        let file = self.name?.clone();
        let operation = self.kind;
        self.is_full()
            .then_some(StorageError::Full { operation, file })
    }

    fn io_error(&self, reason: &str) -> StorageError {
        StorageError::Io {
            operation: self.kind,
            file: self.file.to_owned(),
            reason: reason.to_owned(),
        }
    }

    /// Returns the event for the result of the operation, which is its number of bytes.
    pub(crate) fn event(&self, result: Result<u64, &StorageError>) -> DiskEvent {
        let operation = self.kind;
        let file = Label::from(self.file);
        let reason = match (result, self.call) {
            (Ok(len), _) => {
                return DiskEvent::Done {
                    operation,
                    file,
                    len,
                };
            }
            (Err(StorageError::Io { reason, .. }), Some(call)) => {
                format!("`{call}` of {:?} failed: {reason}", self.file).into()
            }
            (Err(error), _) => error.to_string().into(),
        };
        DiskEvent::Failed {
            operation,
            file,
            reason,
        }
    }
}
