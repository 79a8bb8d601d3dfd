//! Notifications of changes to files. Opening and reading a file are not reported. The removal of a
//! file's last name sends `IN_DELETE_SELF` and ends its watches at once. Linux defers both until the
//! file is closed, and reports the writes in between.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::ffi::OsStr;
use std::path::Path;
use std::rc::{Rc, Weak};
use std::task::Poll;

use nix::errno::Errno;
use nix::libc;

use super::Kernel;
use super::call::{Call, Outcome, fail};
use super::descriptor::{Events, Object};
use super::metadata::Metadata;
use super::paths::{At, Follow};

/// The default of `fs.inotify.max_queued_events`.
const QUEUE_MAX: usize = 16_384;

/// The `inotify` instances of a machine.
#[derive(Default)]
pub(super) struct Watchers {
    all: RefCell<Vec<Weak<Watcher>>>,
    renames: Cell<u32>,
}

impl Watchers {
    /// Returns the number that connects the two events of a rename.
    pub(super) fn next_cookie(&self) -> u32 {
        self.renames.update(|count| count.wrapping_add(1));
        self.renames.get()
    }
}

/// An `inotify` instance.
#[derive(Default)]
pub(super) struct Watcher {
    /// The watches by inode.
    watches: RefCell<BTreeMap<u64, Watch>>,
    watches_added: Cell<i32>,
    /// The unread events, each [encoded](encode).
    queue: RefCell<VecDeque<Vec<u8>>>,
    arrivals: Cell<u64>,
}

#[derive(Clone, Copy)]
struct Watch {
    id: i32,
    /// The `IN_*` events and flags.
    mask: u32,
}

/// Returns an `inotify_event`, whose name is padded to a multiple of the header's length.
fn encode(id: i32, event: u32, cookie: u32, name: &OsStr) -> Vec<u8> {
    const HEADER_LEN: usize = size_of::<libc::inotify_event>();
    let len = if name.is_empty() {
        0
    } else {
        (name.len() + 1).next_multiple_of(HEADER_LEN)
    };
    let header = [id as u32, event, cookie, len as u32];
    let mut bytes = header.map(u32::to_ne_bytes).concat();
    bytes.extend(name.as_encoded_bytes());
    bytes.resize(HEADER_LEN + len, 0);
    bytes
}

impl Watcher {
    pub(super) fn events(&self) -> Events {
        Events::new(self.arrivals.get(), 0).with(libc::EPOLLIN, !self.queue.borrow().is_empty())
    }

    pub(super) fn available(&self) -> usize {
        self.queue.borrow().iter().map(Vec::len).sum()
    }

    /// Takes as many whole events as fit.
    pub(super) fn read(&self, max: usize) -> Poll<Outcome<Vec<u8>>> {
        let mut queue = self.queue.borrow_mut();
        let mut bytes = Vec::new();
        while let Some(event) = queue.pop_front_if(|event| bytes.len() + event.len() <= max) {
            bytes.extend(event);
        }
        match (bytes.is_empty(), queue.is_empty()) {
            (true, true) => Poll::Pending,
            (true, false) => Poll::Ready(fail(Errno::EINVAL)),
            (false, _) => Poll::Ready(Ok(bytes)),
        }
    }

    fn push(&self, id: i32, event: u32, cookie: u32, name: &OsStr) {
        let mut queue = self.queue.borrow_mut();
        // A full queue has room only for the event that reports the overflow.
        let bytes = if queue.len() < QUEUE_MAX {
            encode(id, event, cookie, name)
        } else {
            encode(-1, libc::IN_Q_OVERFLOW, 0, OsStr::new(""))
        };
        // Equal events in a row are merged.
        if queue.back() != Some(&bytes) && queue.len() <= QUEUE_MAX {
            queue.push_back(bytes);
            self.arrivals.update(|count| count + 1);
        }
    }

    fn notify(&self, inode: u64, event: u32, cookie: u32, name: &OsStr) {
        let Some(Watch { id, mask }) = self.watches.borrow().get(&inode).copied() else {
            return;
        };
        let is_wanted = mask & event & libc::IN_ALL_EVENTS != 0;
        if is_wanted {
            self.push(id, event, cookie, name);
        }
        if event == libc::IN_DELETE_SELF || is_wanted && mask & libc::IN_ONESHOT != 0 {
            self.remove(inode);
        }
    }

    fn remove(&self, inode: u64) {
        let removed = self.watches.borrow_mut().remove(&inode);
        if let Some(watch) = removed {
            self.push(watch.id, libc::IN_IGNORED, 0, OsStr::new(""));
        }
    }
}

fn notify_all(kernel: &Kernel, inode: Option<u64>, event: u32, cookie: u32, name: &OsStr) {
    let watchers = kernel.machine.watchers.all.borrow();
    for (watcher, inode) in watchers
        .iter()
        .filter_map(|watcher| watcher.upgrade().zip(inode))
    {
        watcher.notify(inode, event, cookie, name);
        kernel.pollers.wake();
    }
}

/// Reports an event to the watches of a path's directory, and to those of `inode`.
pub(super) fn announce(kernel: &Kernel, path: &Path, inode: Option<u64>, event: u32, cookie: u32) {
    if kernel.machine.watchers.all.borrow().is_empty() {
        return;
    }
    let parent = path
        .parent()
        .and_then(|parent| kernel.runtime.files().peek(parent));
    let name = path.file_name().unwrap_or_default();
    notify_all(kernel, parent.map(|(inode, _)| inode), event, cookie, name);
    notify_all(kernel, inode, event, cookie, OsStr::new(""));
}

pub(super) fn moved(kernel: &Kernel, inode: Option<u64>) {
    notify_all(kernel, inode, libc::IN_MOVE_SELF, 0, OsStr::new(""));
}

/// Reports that a file has lost a name. `kind` is `IN_ISDIR` for a directory.
pub(super) fn unlinked(kernel: &Kernel, inode: Option<u64>, kind: u32) {
    notify_all(kernel, inode, libc::IN_ATTRIB | kind, 0, OsStr::new(""));
    let links = inode.and_then(|inode| kernel.runtime.files().hard_links(inode));
    if links.unwrap_or(0) == 0 {
        deleted(kernel, inode);
    }
}

pub(super) fn deleted(kernel: &Kernel, inode: Option<u64>) {
    notify_all(kernel, inode, libc::IN_DELETE_SELF, 0, OsStr::new(""));
}

pub(super) fn create(call: Call<'_>, flags: i32) -> Outcome {
    let watcher = Rc::<Watcher>::default();
    let mut all = call.kernel.machine.watchers.all.borrow_mut();
    all.retain(|known| known.strong_count() > 0);
    all.push(Rc::downgrade(&watcher));
    call.open(Object::Watcher(watcher), flags)
}

fn instance(call: Call<'_>, descriptor: i32) -> nix::Result<Rc<Watcher>> {
    let Object::Watcher(watcher) = &call.description(descriptor)?.object else {
        return Err(Errno::EINVAL);
    };
    Ok(watcher.clone())
}

pub(super) fn add_watch(call: Call<'_>, descriptor: i32, path: u64, mask: u32) -> Outcome {
    let watcher = instance(call, descriptor)?;
    let only_new = mask & libc::IN_MASK_CREATE != 0;
    if mask == 0 || only_new && mask & libc::IN_MASK_ADD != 0 {
        return fail(Errno::EINVAL);
    }
    let follow = Follow::when(mask & libc::IN_DONT_FOLLOW == 0);
    let path = At::cwd(path).resolve(call, follow)?;
    let file = Metadata::peek(call.kernel, &path, follow).ok_or(Errno::ENOENT)?;
    if mask & libc::IN_ONLYDIR != 0 && file.mode & libc::S_IFMT != libc::S_IFDIR {
        return fail(Errno::ENOTDIR);
    }
    let mut watches = watcher.watches.borrow_mut();
    if only_new && watches.contains_key(&file.inode) {
        return fail(Errno::EEXIST);
    }
    let watch = watches.entry(file.inode).or_insert_with(|| {
        watcher.watches_added.update(|count| count + 1);
        let id = watcher.watches_added.get();
        Watch { id, mask: 0 }
    });
    if mask & libc::IN_MASK_ADD == 0 {
        watch.mask = mask;
    } else {
        watch.mask |= mask;
    }
    Ok(watch.id.into())
}

pub(super) fn remove_watch(call: Call<'_>, descriptor: i32, id: i32) -> Outcome {
    let watcher = instance(call, descriptor)?;
    let watches = watcher.watches.borrow();
    let inode = watches
        .iter()
        .find(|(_, watch)| watch.id == id)
        .map(|(inode, _)| *inode);
    drop(watches);
    watcher.remove(inode.ok_or(Errno::EINVAL)?);
    call.kernel.pollers.wake();
    Ok(0)
}
