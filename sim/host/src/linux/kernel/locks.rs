//! Advisory file locks: `flock` and the record locks of `fcntl`.

use std::cell::{Cell, RefCell};
use std::mem::offset_of;
use std::ops::Range;
use std::rc::Rc;
use std::task::Context;

use nix::errno::Errno;
use nix::libc::{self, flock};

use super::call::{Call, NOW, Outcome, fail};
use super::descriptor::{Description, Object, Pollers};
use super::file::File;
use crate::platform::memory::{field, structure};

/// The locks on one machine.
#[derive(Default)]
pub(super) struct Locks {
    held: RefCell<Vec<Lock>>,
    waiters: Pollers,
    files_opened: Cell<u64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Owner {
    Process(i32),
    OpenFile(u64),
}

/// The call that has taken a lock. Locks of different kinds do not affect each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Flock,
    Record,
}

#[derive(Debug, Clone)]
struct Lock {
    inode: u64,
    kind: Kind,
    owner: Owner,
    range: Range<u64>,
    is_exclusive: bool,
}

impl Lock {
    fn conflicts_with(&self, other: &Self) -> bool {
        self.owner != other.owner
            && self.overlaps(other)
            && (self.is_exclusive || other.is_exclusive)
    }

    fn overlaps(&self, other: &Self) -> bool {
        self.inode == other.inode
            && self.kind == other.kind
            && self.range.start < other.range.end
            && other.range.start < self.range.end
    }
}

impl Locks {
    /// Returns the owner for the locks of a new open file.
    pub(super) fn holder(self: &Rc<Self>) -> Holder {
        self.files_opened.update(|count| count + 1);
        Holder {
            locks: self.clone(),
            owner: Owner::OpenFile(self.files_opened.get()),
        }
    }

    /// Releases the locks of an owner on one file, or on all.
    pub(super) fn release(&self, owner: Owner, inode: Option<u64>) {
        self.remove(|held| held.owner == owner && inode.is_none_or(|inode| held.inode == inode));
    }

    fn conflict(&self, new: &Lock) -> Option<Lock> {
        self.held
            .borrow()
            .iter()
            .find(|held| held.conflicts_with(new))
            .cloned()
    }

    /// Removes the range of `lock` from the locks of its owner.
    fn unlock(&self, lock: &Lock) {
        for held in self.remove(|held| held.owner == lock.owner && held.overlaps(lock)) {
            let before = held.range.start..lock.range.start;
            let after = lock.range.end..held.range.end;
            for range in [before, after] {
                if !range.is_empty() {
                    self.held.borrow_mut().push(Lock {
                        range,
                        ..held.clone()
                    });
                }
            }
        }
    }

    fn remove(&self, predicate: impl Fn(&Lock) -> bool) -> Vec<Lock> {
        let removed: Vec<_> = self
            .held
            .borrow_mut()
            .extract_if(.., |lock| predicate(lock))
            .collect();
        if !removed.is_empty() {
            self.waiters.wake();
        }
        removed
    }

    /// Takes a lock. After a conflict, waits for it or fails with `EAGAIN`.
    async fn acquire(&self, call: Call<'_>, new: Lock, waits: bool) -> Outcome {
        let attempt = |context: &mut Context<'_>| {
            if self.conflict(&new).is_none() {
                // It replaces the owner's earlier locks in its range.
                self.unlock(&new);
                self.held.borrow_mut().push(new.clone());
                return Some(0);
            }
            if waits {
                self.waiters.add(context.waker());
            }
            None
        };
        let acquired = call.wait((!waits).then_some(NOW), attempt).await?;
        Ok(acquired.ok_or(Errno::EAGAIN)?)
    }
}

/// The owner of an open file's locks. Dropping it releases them.
pub(super) struct Holder {
    locks: Rc<Locks>,
    owner: Owner,
}

impl Drop for Holder {
    fn drop(&mut self) {
        self.locks.release(self.owner, None);
    }
}

pub(super) async fn whole_file_lock(call: Call<'_>, descriptor: i32, operation: i32) -> Outcome {
    let locks = &call.kernel.machine.locks;
    let description = call.description(descriptor)?;
    // Nothing can change an installed file.
    if matches!(description.object, Object::Installed(_)) {
        return Ok(0);
    }
    let file = File::from_description(&description, Errno::EINVAL)?;
    let kind = operation & !libc::LOCK_NB;
    if ![libc::LOCK_SH, libc::LOCK_EX, libc::LOCK_UN].contains(&kind) {
        return fail(Errno::EINVAL);
    }
    let new = Lock {
        inode: file.inode(),
        kind: Kind::Flock,
        owner: file.holder.owner,
        range: 0..u64::MAX,
        is_exclusive: kind == libc::LOCK_EX,
    };
    // A conversion is not atomic.
    locks.unlock(&new);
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
    // A query that finds no conflict changes only `l_type`, which is the first field.
    let free = (libc::F_UNLCK as i16).to_ne_bytes();
    // Nothing can change an installed file.
    if matches!(open.object, Object::Installed(_)) {
        if matches!(command, libc::F_GETLK | libc::F_OFD_GETLK) {
            call.memory.write(address, &free)?;
        }
        return Ok(0);
    }
    let locks = &call.kernel.machine.locks;
    let file = File::from_description(open, Errno::EBADF)?;
    let bytes = call.memory.read(address, size_of::<flock>())?;
    let kind = i32::from(i16::from_ne_bytes(field(&bytes, offset_of!(flock, l_type))));
    let new = Lock {
        inode: file.inode(),
        kind: Kind::Record,
        owner: if matches!(command, libc::F_OFD_GETLK..=libc::F_OFD_SETLKW) {
            file.holder.owner
        } else {
            Owner::Process(call.kernel.id)
        },
        range: range(open, &bytes).ok_or(Errno::EINVAL)?,
        is_exclusive: kind == libc::F_WRLCK,
    };
    match (command, kind) {
        (libc::F_GETLK | libc::F_OFD_GETLK, libc::F_RDLCK | libc::F_WRLCK) => {
            let conflict = locks.conflict(&new).as_ref().map(describe);
            call.memory
                .write(address, conflict.as_deref().unwrap_or(&free))?;
            Ok(0)
        }
        (libc::F_GETLK | libc::F_OFD_GETLK, _) => fail(Errno::EINVAL),
        (_, libc::F_UNLCK) => {
            locks.unlock(&new);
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
fn range(open: &Description, bytes: &[u8]) -> Option<Range<u64>> {
    let base = match i16::from_ne_bytes(field(bytes, offset_of!(flock, l_whence))).into() {
        libc::SEEK_SET => 0,
        libc::SEEK_CUR => open.offset.get(),
        libc::SEEK_END => open.len()?,
        _ => return None,
    };
    let number = |offset| i64::from_ne_bytes(field(bytes, offset));
    let start = base.checked_add_signed(number(offset_of!(flock, l_start)))?;
    // A length of zero has no end, and a negative one covers the bytes before the start.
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
    let process = match held.owner {
        Owner::Process(id) => id,
        Owner::OpenFile(_) => -1,
    };
    structure::<flock>(&[
        (offset_of!(flock, l_type), &(kind as i16).to_ne_bytes()),
        (offset_of!(flock, l_start), &start.to_ne_bytes()),
        (offset_of!(flock, l_len), &len.to_ne_bytes()),
        (offset_of!(flock, l_pid), &process.to_ne_bytes()),
    ])
}
