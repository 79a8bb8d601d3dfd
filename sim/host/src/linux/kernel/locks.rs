//! Advisory file locks: `flock` and the record locks of `fcntl`.
//!
//! Clients share one machine, so its locks are kept outside any one process.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::mem::offset_of;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Waker};

use nix::errno::Errno;
use nix::libc::{self, flock};
use steadfast::runtime::Identity as _;
use steadfast_sim::SimRuntime;

use super::call::{Call, NOW, Outcome, fail};
use super::descriptor::Description;
use super::file::File;
use crate::platform::memory::{field, structure};

/// The base of simulated IDs. It exceeds every real ID, so a thread ID is never ambiguous.
const ID_BASE: i32 = 5_000_000;

/// The distance between the IDs of processes, which leaves room for the IDs of their threads.
const ID_STEP: i32 = 1_000;

/// The tables of a run, by node and incarnation.
type Tables = Mutex<BTreeMap<(u32, u32), Arc<Mutex<Table>>>>;

/// The locks on one machine.
#[derive(Default)]
struct Table {
    locks: Vec<Lock>,
    waiters: Vec<Waker>,
    processes: i32,
}

/// A process, or one of its open files.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Owner {
    process: i32,
    open_file: Option<u64>,
}

#[derive(Debug, Clone)]
struct Lock {
    inode: u64,
    /// Locks of `flock` and of `fcntl` do not affect each other.
    is_flock: bool,
    owner: Owner,
    range: Range<u64>,
    is_exclusive: bool,
}

impl Lock {
    fn overlaps(&self, other: &Self) -> bool {
        (self.inode, self.is_flock) == (other.inode, other.is_flock)
            && self.range.start < other.range.end
            && other.range.start < self.range.end
    }
}

impl Table {
    fn conflict(&self, new: &Lock) -> Option<&Lock> {
        let excludes = |held: &Lock| held.is_exclusive || new.is_exclusive;
        self.locks
            .iter()
            .find(|held| held.owner != new.owner && held.overlaps(new) && excludes(held))
    }

    /// Removes the range of `lock` from the locks of its owner.
    fn unlock(&mut self, lock: &Lock) {
        for held in self.release(|held| held.owner == lock.owner && held.overlaps(lock)) {
            let rest = [
                held.range.start..lock.range.start,
                lock.range.end..held.range.end,
            ];
            let rest = rest.into_iter().filter(|range| !range.is_empty());
            self.locks.extend(rest.map(|range| Lock {
                range,
                ..held.clone()
            }));
        }
    }

    fn release(&mut self, is_meant: impl Fn(&Lock) -> bool) -> Vec<Lock> {
        let released: Vec<_> = self.locks.extract_if(.., |lock| is_meant(lock)).collect();
        if !released.is_empty() {
            self.waiters.drain(..).for_each(Waker::wake);
        }
        released
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A process's access to the locks of its machine.
pub(super) struct Locks {
    table: Arc<Mutex<Table>>,
    process: i32,
    files_opened: Cell<u64>,
}

impl Locks {
    /// Registers a process on its machine, which assigns its ID.
    pub(super) fn of_new_process(runtime: &SimRuntime) -> Self {
        let machine = (runtime.node().0, runtime.incarnation().0);
        let table = lock(&runtime.shared_state::<Tables>())
            .entry(machine)
            .or_default()
            .clone();
        let ordinal = {
            let mut table = lock(&table);
            table.processes += 1;
            table.processes
        };
        Self {
            table,
            // As on a real machine, a restarted program gets another ID.
            process: ID_BASE + ordinal * ID_STEP + machine.1 as i32,
            files_opened: Cell::new(0),
        }
    }

    pub(super) const fn process(&self) -> i32 {
        self.process
    }

    /// Returns the owner for the locks of a new open file.
    pub(super) fn holder(&self) -> Holder {
        self.files_opened.update(|count| count + 1);
        let owner = Owner {
            process: self.process,
            open_file: Some(self.files_opened.get()),
        };
        Holder(self.table.clone(), owner)
    }

    /// Releases the process's record locks on a file, as closing any descriptor of it does.
    pub(super) fn release_file(&self, inode: u64) {
        lock(&self.table).release(|held| held.inode == inode && held.owner == self.owner());
    }

    pub(super) fn release_process(&self) {
        lock(&self.table).release(|held| held.owner.process == self.process);
    }

    const fn owner(&self) -> Owner {
        Owner {
            process: self.process,
            open_file: None,
        }
    }

    async fn acquire(&self, call: Call<'_>, new: Lock, waits: bool) -> Outcome {
        let attempt = |context: &mut Context<'_>| {
            let mut table = lock(&self.table);
            if table.conflict(&new).is_none() {
                table.unlock(&new);
                table.locks.push(new.clone());
                return Some(0);
            }
            if waits
                && !table
                    .waiters
                    .iter()
                    .any(|known| known.will_wake(context.waker()))
            {
                table.waiters.push(context.waker().clone());
            }
            None
        };
        let acquired = call.wait((!waits).then_some(NOW), attempt).await?;
        Ok(acquired.ok_or(Errno::EAGAIN)?)
    }
}

/// The owner of an open file's locks. Dropping it releases them.
pub(super) struct Holder(Arc<Mutex<Table>>, Owner);

impl Drop for Holder {
    fn drop(&mut self) {
        lock(&self.0).release(|held| held.owner == self.1);
    }
}

pub(super) async fn whole_file_lock(call: Call<'_>, descriptor: i32, operation: i32) -> Outcome {
    let (locks, description) = (&call.kernel.locks, call.description(descriptor)?);
    let (file, kind) = (
        File::of(&description, Errno::EINVAL)?,
        operation & !libc::LOCK_NB,
    );
    if ![libc::LOCK_SH, libc::LOCK_EX, libc::LOCK_UN].contains(&kind) {
        return fail(Errno::EINVAL);
    }
    let new = Lock {
        inode: file.inode(),
        is_flock: true,
        owner: file.holder.1,
        range: 0..u64::MAX,
        is_exclusive: kind == libc::LOCK_EX,
    };
    // A conversion is not atomic.
    lock(&locks.table).unlock(&new);
    match kind {
        libc::LOCK_UN => Ok(0),
        _ => {
            locks
                .acquire(call, new, operation & libc::LOCK_NB == 0)
                .await
        }
    }
}

pub(super) async fn record_lock(
    call: Call<'_>,
    open: &Description,
    command: i32,
    address: u64,
) -> Outcome {
    let (locks, file) = (&call.kernel.locks, File::of(open, Errno::EBADF)?);
    let bytes = call.memory.read(address, size_of::<flock>())?;
    let kind = i32::from(i16::from_ne_bytes(field(&bytes, offset_of!(flock, l_type))));
    let new = Lock {
        inode: file.inode(),
        is_flock: false,
        owner: if command >= libc::F_OFD_GETLK {
            file.holder.1
        } else {
            locks.owner()
        },
        range: range(file, &bytes).ok_or(Errno::EINVAL)?,
        is_exclusive: kind == libc::F_WRLCK,
    };
    match (command, kind) {
        (libc::F_GETLK | libc::F_OFD_GETLK, libc::F_RDLCK | libc::F_WRLCK) => {
            let conflict = lock(&locks.table).conflict(&new).map(describe);
            let free = (libc::F_UNLCK as i16).to_ne_bytes();
            call.memory
                .write(address, conflict.as_deref().unwrap_or(&free))?;
            Ok(0)
        }
        (libc::F_GETLK | libc::F_OFD_GETLK, _) => fail(Errno::EINVAL),
        (_, libc::F_UNLCK) => {
            lock(&locks.table).unlock(&new);
            Ok(0)
        }
        (_, libc::F_RDLCK) if !open.is_readable() => fail(Errno::EBADF),
        (_, libc::F_WRLCK) if !open.is_writable() => fail(Errno::EBADF),
        (_, libc::F_RDLCK | libc::F_WRLCK) => {
            let waits = matches!(command, libc::F_SETLKW | libc::F_OFD_SETLKW);
            locks.acquire(call, new, waits).await
        }
        _ => fail(Errno::EINVAL),
    }
}

/// Returns the range of a `struct flock`, if it is valid.
fn range(file: &File, bytes: &[u8]) -> Option<Range<u64>> {
    let base = match i16::from_ne_bytes(field(bytes, offset_of!(flock, l_whence))).into() {
        libc::SEEK_SET => 0,
        libc::SEEK_CUR => file.offset(),
        libc::SEEK_END => file.len(),
        _ => return None,
    };
    let number = |offset| i64::from_ne_bytes(field(bytes, offset));
    let start = base.checked_add_signed(number(offset_of!(flock, l_start)))?;
    let other = match number(offset_of!(flock, l_len)) {
        0 => u64::MAX,
        len => start.checked_add_signed(len)?,
    };
    Some(start.min(other)..start.max(other))
}

/// Returns a lock as a `struct flock`.
fn describe(held: &Lock) -> Vec<u8> {
    let kind = if held.is_exclusive {
        libc::F_WRLCK
    } else {
        libc::F_RDLCK
    };
    let Range { start, end } = held.range;
    let len = if end == u64::MAX { 0 } else { end - start };
    let process = held.owner.open_file.map_or(held.owner.process, |_| -1);
    structure::<flock>(&[
        (offset_of!(flock, l_type), &(kind as i16).to_ne_bytes()),
        (offset_of!(flock, l_start), &start.to_ne_bytes()),
        (offset_of!(flock, l_len), &len.to_ne_bytes()),
        (offset_of!(flock, l_pid), &process.to_ne_bytes()),
    ])
}
