//! The storage of a simulated node.

use std::sync::atomic::Ordering;
use std::task::Poll;
use std::time::Duration;

use nix::errno::Errno;
use steadfast_base::runtime::{Clock, FileName, NodeId, Storage, StorageError, StorageOperation};
use xxhash_rust::xxh3::xxh3_64;

use crate::check::framework::DiskChange;
use crate::fault::Corruption;
use crate::plan::Key;
use crate::run::disk::corrupt_file;
use crate::run::disk::file_content::SyncPoint;
use crate::run::disk::file_tree::FileTree;
use crate::run::disk::operation::{FaultEffects, FileCall, Operation};
use crate::run::runtime::annotate::annotate;
use crate::run::runtime::faults::is_disk_stalled;
use crate::run::runtime::network::{NOTES_PAYLOADS, transfer_time};
use crate::run::runtime::{NodeInstance, SimRuntime, State, delay_time};
use crate::trace::TraceEvent;

/// The latency of an operation on a healthy disk.
pub(super) const OPERATION_TIME: Duration = Duration::from_micros(50);

/// The latency of a sync on a healthy disk.
pub(super) const SYNC_TIME: Duration = Duration::from_micros(500);

/// The simulated disk of a node.
pub(crate) struct SimulatedStorage<'a>(pub(crate) &'a SimRuntime);

impl Storage for SimulatedStorage<'_> {
    async fn read(&self, file: &FileName) -> Result<Vec<u8>, StorageError> {
        let runtime = self.0;
        let operation = StorageOperation::Read;
        let result = runtime.with_disk(operation, file.as_str(), Some(file), |call| {
            match call.injected_error() {
                Some(error) => Err(error),
                None => {
                    let content = call.disk.read(file);
                    let missing = || StorageError::NotFound { file: file.clone() };
                    let content = content.map(<[u8]>::to_vec).ok_or_else(missing);
                    content.map(|content| (content.len() as u64, content))
                }
            }
        });
        runtime
            .wait_for_latency(OPERATION_TIME, file.as_str(), Some(file))
            .await;
        runtime
            .wait_for_transfer(result.as_ref().map_or(0, |content| content.len() as u64))
            .await;
        result
    }

    async fn append(&self, file: &FileName, data: &[u8]) -> Result<(), StorageError> {
        let runtime = self.0;
        let operation = StorageOperation::Append;
        runtime.note_write(file.as_str(), data);
        let result = runtime.with_disk(operation, file.as_str(), Some(file), |call| {
            let error = call.injected_error().or_else(|| call.full_error());
            let taken = match error {
                // A prefix may have been written.
                Some(_) => call.key.with(1).below(data.len() as u64 + 1) as usize,
                None => data.len(),
            };
            if taken > 0 || error.is_none() {
                call.disk.content(file).append(&data[..taken]);
            }
            error.map_or(Ok((data.len() as u64, ())), Err)
        });
        runtime
            .wait_for_latency(OPERATION_TIME, file.as_str(), Some(file))
            .await;
        runtime.wait_for_transfer(data.len() as u64).await;
        result
    }

    async fn replace(&self, file: &FileName, data: &[u8]) -> Result<(), StorageError> {
        let runtime = self.0;
        let operation = StorageOperation::Replace;
        runtime.note_write(file.as_str(), data);
        let result = runtime.with_disk(operation, file.as_str(), Some(file), |call| {
            if let Some(error) = call.injected_error().or_else(|| call.full_error()) {
                return Err(error);
            }
            call.disk.content(file).replace(data);
            Ok((data.len() as u64, ()))
        });
        runtime
            .wait_for_latency(OPERATION_TIME, file.as_str(), Some(file))
            .await;
        runtime.wait_for_transfer(data.len() as u64).await;
        result
    }

    async fn sync(&self, file: &FileName) -> Result<(), StorageError> {
        let runtime = self.0;
        let (point, len) = runtime.begin_sync(file)?;
        // The sync takes effect when it completes, so a crash in the meantime may lose all
        // of the data.
        runtime.wait_for_transfer(len).await;
        runtime
            .wait_for_latency(SYNC_TIME, file.as_str(), Some(file))
            .await;
        let operation = StorageOperation::Sync;
        runtime.with_disk(operation, file.as_str(), Some(file), |call| {
            let error = call.injected_error();
            let files = &mut *call.disk;
            match error {
                Some(error) => {
                    files.content(file).fail_sync(point);
                    Err(error)
                }
                None => Ok((files.content(file).finish_sync(point), ())),
            }
        })
    }

    async fn list(&self, prefix: &str) -> Result<Vec<FileName>, StorageError> {
        let runtime = self.0;
        let result = runtime.list_now(prefix);
        runtime.wait_for_latency(OPERATION_TIME, prefix, None).await;
        result
    }

    async fn remove(&self, file: &FileName) -> Result<(), StorageError> {
        let runtime = self.0;
        let operation = StorageOperation::Remove;
        let result = runtime.with_disk(operation, file.as_str(), Some(file), |call| {
            let error = call.injected_error();
            // After an error, the file may or may not have been removed.
            if error.is_none() || call.key.with(1).chance(0.5) {
                call.disk.content(file).remove();
            }
            error.map_or(Ok((0, ())), Err)
        });
        runtime
            .wait_for_latency(OPERATION_TIME, file.as_str(), Some(file))
            .await;
        result
    }
}

/// Damages one file of a node on behalf of an episode, and notes the damage in the trace.
pub(crate) fn corrupt(state: &mut State, now: u64, episode: u32, node: NodeId, how: Corruption) {
    let key = Key::new(state.seed, "corruption")
        .with(state.injector.key(episode))
        .with(u64::from(node.0));
    let disk = &mut state.node_mut(node).disk;
    // Writeback that is due decides which data counts as synced.
    disk.tree.at(now);
    if let Some(text) = corrupt_file(disk, key, how) {
        state.mark_effective(now, episode);
        state.record_note(now, Some(node), text.into());
    }
}

/// Passes a node's disk to the checkers after `file` was removed or replaced.
fn inspect_disk(state: &mut State, now: u64, node: NodeId, file: &FileName) {
    let disk = &state.nodes[node.0 as usize - 1].disk;
    let change = DiskChange {
        node,
        file,
        damages: disk.damages,
        files: &|| disk.versions(),
    };
    if state.journal.inspect_disk(now, &change) {
        state.wake_director();
    }
}

impl SimRuntime {
    /// Waits for the latency of an operation that takes `usual` on a healthy disk.
    pub(super) async fn wait_for_latency(
        &self,
        usual: Duration,
        file: &str,
        name: Option<&FileName>,
    ) {
        self.sleep(usual + self.disk_delay(file, name)).await;
        let instance = &self.0;
        std::future::poll_fn(|task| {
            let now = instance.shared.now();
            let mut state = instance.shared.lock();
            // An operation of a dead incarnation never completes.
            if !instance.is_alive() || is_disk_stalled(&mut state, now, instance.node, task.waker())
            {
                return Poll::Pending;
            }
            Poll::Ready(())
        })
        .await;
    }

    /// Waits until the disk has transferred `len` bytes. Completes immediately while its
    /// throughput is unlimited.
    pub(super) async fn wait_for_transfer(&self, mut len: u64) {
        while let Some((transferred, time)) = reserve_turn(&self.0, len) {
            len -= transferred;
            self.sleep(time).await;
        }
    }

    /// Returns the additional latency of a slow disk for the last operation on a file, or
    /// for the next one if that is a sync.
    fn disk_delay(&self, file: &str, name: Option<&FileName>) -> Duration {
        let instance = &self.0;
        let now = instance.shared.now();
        let mut state = instance.shared.lock();
        let delays = state.node(instance.node).faults.disk_delay.clone();
        if delays.is_empty() || !instance.is_alive() {
            return Duration::ZERO;
        }
        let ordinal = state.node(instance.node).disk.operations(file, name);
        let key = Key::new(state.seed, "disk delay")
            .with(u64::from(instance.node.0))
            .with_text(file)
            .with(ordinal);
        let mut extra: u64 = 0;
        for fault in delays {
            let longer = delay_time(key.with(fault.key), fault.delay);
            if longer > 0 {
                state.mark_effective(now, fault.episode);
            }
            extra = extra.saturating_add(longer);
        }
        Duration::from_nanos(extra)
    }

    fn list_now(&self, prefix: &str) -> Result<Vec<FileName>, StorageError> {
        self.with_disk(StorageOperation::List, prefix, None, |call| {
            if let Some(error) = call.injected_error() {
                return Err(error);
            }
            let files = call.disk.list(prefix);
            Ok((files.len() as u64, files))
        })
    }

    /// Starts a sync, and returns its extent and the number of bytes that it covers.
    fn begin_sync(&self, file: &FileName) -> Result<(SyncPoint, u64), StorageError> {
        let instance = &self.0;
        let mut state = instance.shared.lock();
        if !instance.is_alive() {
            return Err(self.dead_error(StorageOperation::Sync, file.as_str()));
        }
        let disk = &mut state.node_mut(instance.node).disk;
        let content = disk.content(file);
        Ok((content.begin_sync(), content.unsynced_len()))
    }

    /// Performs and records an operation on the path-based file system.
    pub(super) fn on_tree<T>(
        &self,
        call: FileCall,
        path: &str,
        work: impl FnOnce(&mut FileTree) -> Result<(u64, T), Errno>,
    ) -> Result<T, Errno> {
        let mut errno = Errno::EIO;
        let result = self.with_disk(call.kind, path, None, |operation| {
            operation.on_tree(call, work).map_err(|(code, error)| {
                errno = code;
                error
            })
        });
        result.map_err(|_| errno)
    }

    /// Records the hash of written data during a determinism check. Disk events hold only
    /// its length.
    pub(super) fn note_write(&self, file: &str, data: &[u8]) {
        if NOTES_PAYLOADS.load(Ordering::Relaxed) {
            let len = data.len();
            let hash = xxh3_64(data);
            self.note(format!("write of {len} bytes to {file}, hash {hash:016x}"));
        }
    }

    /// Accesses the path-based file system without faults, latency or a trace record.
    pub(super) fn with_tree<T>(&self, work: impl FnOnce(&mut FileTree) -> T) -> T {
        let now = self.0.shared.now();
        work(self.0.shared.lock().node_mut(self.0.node).disk.tree.at(now))
    }

    fn with_disk<T>(
        &self,
        kind: StorageOperation,
        file: &str,
        name: Option<&FileName>,
        work: impl FnOnce(&mut Operation<'_>) -> Result<(u64, T), StorageError>,
    ) -> Result<T, StorageError> {
        let instance = &self.0;
        let now = instance.shared.now();
        let mut state = instance.shared.lock();
        if !instance.is_alive() {
            return Err(self.dead_error(kind, file));
        }
        let disk = &mut state.node_mut(instance.node).disk;
        let ordinal = match name {
            Some(name) => disk.next_operation(name),
            None => disk.next_listing(file),
        };
        let key = Key::new(state.seed, "disk")
            .with(u64::from(instance.node.0))
            .with_text(file)
            .with(ordinal);
        let node = state.node_mut(instance.node);
        let mut operation = Operation {
            disk: &mut node.disk,
            faults: &node.faults,
            now,
            key,
            kind,
            file,
            name,
            call: None,
            effects: FaultEffects::default(),
        };
        let result = work(&mut operation);
        let event = operation.event(result.as_ref().map(|(len, _)| *len));
        let effects = operation.effects;
        for episode in effects.episodes {
            state.mark_effective(now, episode);
        }
        if let Some(annotation) = effects.annotation {
            annotate(&mut state, now, instance.node, || annotation);
        }
        state.record(now, Some(instance.node), TraceEvent::Disk(event));
        if let (StorageOperation::Replace | StorageOperation::Remove, Some(name)) = (kind, name) {
            inspect_disk(&mut state, now, instance.node, name);
        }
        result.map(|(_, value)| value)
    }

    fn dead_error(&self, operation: StorageOperation, file: &str) -> StorageError {
        StorageError::Io {
            operation,
            file: file.to_owned(),
            reason: format!("{}.{} is dead", self.0.node, self.0.incarnation),
        }
    }
}

/// The number of turns per second that concurrent operations take on a disk. A small
/// operation waits for one turn of each other operation, not for all of its data.
const TURNS_PER_SECOND: u64 = 250;

/// Reserves the disk's next turn for up to `len` bytes. Returns their number and the
/// time until the turn ends, or `None` if there is nothing to wait for.
fn reserve_turn(instance: &NodeInstance, len: u64) -> Option<(u64, Duration)> {
    if len == 0 || !instance.is_alive() {
        return None;
    }
    let now = instance.shared.now();
    let mut state = instance.shared.lock();
    let node = state.node_mut(instance.node);
    let limit = node.faults.disk_throughput?;
    let len = len.min(limit.bytes_per_second.div_ceil(TURNS_PER_SECOND));
    let end = now.max(node.disk.busy_until) + transfer_time(len, limit.bytes_per_second);
    node.disk.busy_until = end;
    state.mark_effective(now, limit.episode);
    Some((len, Duration::from_nanos(end - now)))
}
