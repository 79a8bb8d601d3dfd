//! File descriptors and the open files that they refer to.

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::path::PathBuf;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

use nix::errno::Errno;
use nix::libc;

use super::call::{Call, NOW, Outcome, fail};
use super::census::Usage;
use super::device::Device;
use super::directory::Entry;
use super::epoll::Epoll;
use super::file::File;
use super::image::Installed;
use super::inotify::{self, Watcher};
use super::locks::{self, Owner};
use super::pipe::{self, Counter, Pipe};
use super::signal::SignalReader;
use super::socket::Socket;
use super::time::Timer;
use super::{Kernel, hints, interfaces};
use crate::workload::Stream;

/// The limit on the descriptors of a process.
pub(super) const DESCRIPTORS_MAX: i32 = 65_536;

/// The number of threads that block on one open file at a time; the others wait for their turn.
/// A simulated socket keeps a limited number of wakers.
const BLOCKED_MAX: u32 = 32;

/// The flags of `open` that stay with the open file.
const STATUS_FLAGS: i32 = libc::O_ACCMODE
    | libc::O_APPEND
    | libc::O_NONBLOCK
    | libc::O_SYNC
    | libc::O_DIRECT
    | libc::O_PATH;

/// The high byte of the `ioctl` requests for terminals and for sockets.
const TERMINAL_REQUESTS: u64 = 0x54;
const SOCKET_REQUESTS: u64 = 0x89;

/// The size of the kernel's `termios`, which is smaller than that of the C library.
const TERMIOS_LEN: usize = 36;

/// The command with which the C library implements `F_GETOWN`.
const F_GETOWN_EX: i32 = 16;

/// Something that a descriptor can refer to.
pub(super) enum Object {
    Device(Device),
    File(File),
    Installed(Installed),
    Socket(Box<Socket>),
    Pipe(Pipe),
    Counter(Counter),
    Timer(Timer),
    Epoll(Epoll),
    Signals(SignalReader),
    Watcher(Rc<Watcher>),
}

/// The readiness of an open file.
#[derive(Debug, Clone, Copy)]
pub(super) struct Events {
    /// The `EPOLL*` bits, which equal those of `poll`.
    pub(super) mask: i32,
    /// Counters that change with every input or output event. They are the edges for `EPOLLET`.
    pub(super) input: u64,
    pub(super) output: u64,
}

impl Events {
    pub(super) const fn new(input: u64, output: u64) -> Self {
        let mask = 0;
        Self {
            mask,
            input,
            output,
        }
    }

    pub(super) const fn with(mut self, bits: i32, are_set: bool) -> Self {
        self.mask |= if are_set { bits } else { 0 };
        self
    }
}

/// The tasks to wake when a thread changes an open file, or a process of the machine ends.
#[derive(Default)]
pub(super) struct Pollers(RefCell<Vec<Waker>>);

impl Pollers {
    pub(super) fn add(&self, waker: &Waker) {
        let mut wakers = self.0.borrow_mut();
        if !wakers.iter().any(|known| known.will_wake(waker)) {
            wakers.push(waker.clone());
        }
    }

    pub(super) fn wake(&self) {
        for waker in self.0.take() {
            waker.wake();
        }
    }
}

/// An open file. Duplicates of a descriptor share it.
pub(super) struct Description {
    pub(super) object: Object,
    flags: Cell<i32>,
    /// The receiver of `SIGIO`, which is only stored.
    owner: Cell<i32>,
    inode: OnceCell<u64>,
    /// The position in the bytes of a file, or in the entries of a directory.
    pub(super) offset: Cell<u64>,
    /// Whether it has been read at an offset, or mapped.
    pub(super) is_indexed: Cell<bool>,
    /// The entries of a directory as of the first read.
    pub(super) entries: RefCell<Vec<Entry>>,
    /// The number of threads that have [entered](Self::enter) it, and whether more are waiting.
    users: Cell<u32>,
    is_contended: Cell<bool>,
    pollers: Rc<Pollers>,
}

impl Description {
    pub(super) fn new(object: Object, flags: i32, pollers: &Rc<Pollers>) -> Rc<Self> {
        Rc::new(Self {
            object,
            flags: Cell::new(flags & STATUS_FLAGS),
            owner: Cell::new(0),
            inode: OnceCell::new(),
            offset: Cell::new(0),
            is_indexed: Cell::new(false),
            entries: RefCell::default(),
            users: Cell::new(0),
            is_contended: Cell::new(false),
            pollers: pollers.clone(),
        })
    }

    /// Returns the path of a file or directory, which it may have lost since.
    pub(super) fn path(&self) -> Option<PathBuf> {
        if let Object::Installed(file) = &self.object {
            return Some(file.path.clone());
        }
        Some(File::from_description(self, Errno::EBADF).ok()?.path())
    }

    /// Returns whether it is a file or directory, which has an offset.
    pub(super) const fn is_seekable(&self) -> bool {
        matches!(self.object, Object::File(_) | Object::Installed(_))
    }

    /// Returns its entry on the simulated disk, which a FIFO has too.
    pub(super) fn on_disk(&self) -> Option<&File> {
        if let Object::Pipe(pipe) = &self.object {
            return pipe.file();
        }
        File::from_description(self, Errno::EBADF).ok()
    }

    /// Returns the length of a file or directory.
    pub(super) fn len(&self) -> Option<u64> {
        if let Object::Installed(file) = &self.object {
            return Some(file.len());
        }
        let opened = File::from_description(self, Errno::EBADF).ok()?;
        Some(opened.file.status().len)
    }

    /// Returns the inode of an object without a path. diff does not read two pipes that share one.
    pub(super) fn anonymous_inode(&self, kernel: &Kernel) -> u64 {
        *self.inode.get_or_init(|| {
            let assigned = &kernel.machine.anonymous_inodes;
            assigned.update(|count| count + 1);
            assigned.get()
        })
    }

    pub(super) fn has(&self, flags: i32) -> bool {
        self.flags.get() & flags != 0
    }

    pub(super) fn is_readable(&self) -> bool {
        self.flags.get() & libc::O_ACCMODE != libc::O_WRONLY
    }

    pub(super) fn is_writable(&self) -> bool {
        self.has(libc::O_ACCMODE)
    }

    /// Returns the deadline of an I/O call with the flags of `recv` and a timeout `option`.
    pub(super) fn deadline(&self, kernel: &Kernel, flags: i32, option: i32) -> Option<u64> {
        if self.has(libc::O_NONBLOCK) || flags & libc::MSG_DONTWAIT != 0 {
            return Some(NOW);
        }
        let Object::Socket(socket) = &self.object else {
            return None;
        };
        Some(super::time::after(kernel, socket.options.timeout(option)?))
    }

    /// Returns the readiness. If the caller is among the [`Pollers`], it is woken by the next change.
    pub(super) fn watch(&self, kernel: &Kernel, context: &mut Context<'_>) -> Events {
        let events = match &self.object {
            Object::Device(_) | Object::File(_) | Object::Installed(_) => {
                Events::new(0, 0).with(libc::EPOLLIN | libc::EPOLLOUT, true)
            }
            Object::Socket(socket) => socket.watch(context),
            Object::Pipe(pipe) => pipe.events(),
            Object::Counter(counter) => counter.events(),
            Object::Timer(timer) => timer.watch(kernel, context),
            Object::Epoll(epoll) => epoll.watch(kernel, context),
            Object::Signals(reader) => reader.events(kernel),
            Object::Watcher(watcher) => watcher.events(),
        };
        events
            .with(libc::EPOLLRDNORM, events.mask & libc::EPOLLIN != 0)
            .with(libc::EPOLLWRNORM, events.mask & libc::EPOLLOUT != 0)
    }

    /// Waits for exclusive use of the offset.
    pub(super) async fn lock_offset(&self) -> Entered<'_> {
        self.enter(1).await
    }

    /// Waits until the caller may block on this file. A call with a deadline enters at once,
    /// because waiting here could outlast it.
    pub(super) async fn enter_to_wait(&self, deadline: Option<u64>) -> Entered<'_> {
        let limit = match deadline {
            Some(_) => u32::MAX,
            None => BLOCKED_MAX,
        };
        self.enter(limit).await
    }

    /// Waits until fewer than `limit` threads hold a guard of this file, and returns one.
    async fn enter(&self, limit: u32) -> Entered<'_> {
        poll_fn(|context| {
            if self.users.get() < limit {
                return Poll::Ready(());
            }
            self.is_contended.set(true);
            self.pollers.add(context.waker());
            Poll::Pending
        })
        .await;
        self.users.update(|users| users + 1);
        Entered(self)
    }

    fn set(&self, flag: i32, is_on: bool) {
        self.flags
            .update(|flags| if is_on { flags | flag } else { flags & !flag });
    }
}

impl Drop for Description {
    fn drop(&mut self) {
        self.pollers.wake();
    }
}

/// The guard of [`Description::enter`].
pub(super) struct Entered<'a>(&'a Description);

impl Drop for Entered<'_> {
    fn drop(&mut self) {
        self.0.users.update(|users| users - 1);
        if self.0.is_contended.take() {
            self.0.pollers.wake();
        }
    }
}

/// The descriptor table of a process.
#[derive(Default, Clone)]
pub(super) struct Descriptors(BTreeMap<i32, Slot>);

#[derive(Clone)]
struct Slot {
    description: Rc<Description>,
    /// The `FD_CLOEXEC` flag.
    closes_on_exec: bool,
    usage: Usage,
}

impl Descriptors {
    /// Creates a table with standard input, output and error.
    pub(super) fn standard(pollers: &Rc<Pollers>) -> Self {
        let devices = [
            Device::Null,
            Device::Output(Stream::Output),
            Device::Output(Stream::Errors),
        ];
        let open = |device| Slot {
            description: Description::new(Object::Device(device), libc::O_RDWR, pollers),
            closes_on_exec: false,
            usage: Usage::default(),
        };
        Self((0..).zip(devices.map(open)).collect())
    }

    /// Returns the size that Linux would have given the table, in whole words of its bit sets.
    pub(super) fn capacity(&self) -> i32 {
        self.0.last_key_value().map_or(0, |(last, _)| last | 63) + 1
    }

    pub(super) fn numbers(&self) -> Vec<i32> {
        self.0.keys().copied().collect()
    }

    pub(super) fn all(&self) -> Vec<Rc<Description>> {
        self.0
            .values()
            .map(|slot| slot.description.clone())
            .collect()
    }

    pub(super) fn usage(&self) -> impl Iterator<Item = (&Description, &Usage)> {
        self.0
            .values()
            .map(|slot| (&*slot.description, &slot.usage))
    }

    /// Like [`get`](Self::get), and records that the program has used the descriptor.
    pub(super) fn touch(&self, kernel: &Kernel, descriptor: i32) -> nix::Result<Rc<Description>> {
        let slot = self.0.get(&descriptor).ok_or(Errno::EBADF)?;
        slot.usage.touch(&kernel.runtime);
        Ok(slot.description.clone())
    }

    pub(super) fn get(&self, descriptor: i32) -> nix::Result<Rc<Description>> {
        Ok(self
            .0
            .get(&descriptor)
            .ok_or(Errno::EBADF)?
            .description
            .clone())
    }
}

/// Assigns the first free descriptor from `lowest`. `flags` may contain `O_CLOEXEC`.
pub(super) fn add(kernel: &Kernel, open: Rc<Description>, flags: i32, lowest: i32) -> Outcome {
    let table = &mut kernel.descriptors.borrow_mut().0;
    let taken = table.range(lowest..).zip(lowest..);
    let free = lowest + taken.take_while(|((used, _), next)| *used == next).count() as i32;
    if free as u64 >= kernel.descriptor_limit.get().soft {
        return fail(Errno::EMFILE);
    }
    let slot = Slot {
        description: open,
        closes_on_exec: flags & libc::O_CLOEXEC != 0,
        usage: Usage::new(&kernel.runtime),
    };
    table.insert(free, slot);
    Ok(free.into())
}

pub(super) fn close(call: Call<'_>, descriptor: i32) -> Outcome {
    let kernel = call.kernel;
    let closed = kernel.descriptors.borrow_mut().0.remove(&descriptor);
    let Slot { description, .. } = closed.ok_or(Errno::EBADF)?;
    if let Object::File(file) = &description.object {
        // Closing any descriptor of a file releases the process's record locks on it.
        kernel
            .machine
            .locks
            .release(Owner::Process(kernel.id), Some(file.inode()));
        if description.is_writable() && Rc::strong_count(&description) == 1 {
            inotify::announce(
                kernel,
                &file.path(),
                Some(file.inode()),
                libc::IN_CLOSE_WRITE,
                0,
            );
        }
    }
    Ok(0)
}

fn select(call: Call<'_>, predicate: impl Fn(i32, &Slot) -> bool) -> Vec<i32> {
    let table = &call.kernel.descriptors.borrow().0;
    let selected = table
        .iter()
        .filter(|(number, slot)| predicate(**number, slot));
    selected.map(|(number, _)| *number).collect()
}

/// Closes the descriptors that have `FD_CLOEXEC`.
pub(super) fn close_for_execution(call: Call<'_>) {
    for descriptor in select(call, |_, slot| slot.closes_on_exec) {
        drop(close(call, descriptor));
    }
}

pub(super) fn close_range(call: Call<'_>, first: u32, last: u32, flags: u32) -> Outcome {
    if first > last || flags & !libc::CLOSE_RANGE_CLOEXEC != 0 {
        return fail(Errno::EINVAL);
    }
    for descriptor in select(call, |number, _| (first..=last).contains(&(number as u32))) {
        if flags == 0 {
            close(call, descriptor)?;
        } else {
            set_close_on_exec(call, descriptor, true)?;
        }
    }
    Ok(0)
}

pub(super) fn duplicate(call: Call<'_>, descriptor: i32, flags: i32, lowest: i32) -> Outcome {
    let description = call.handle(descriptor)?;
    if !(0..DESCRIPTORS_MAX).contains(&lowest) {
        return fail(Errno::EINVAL);
    }
    add(call.kernel, description, flags, lowest)
}

pub(super) fn duplicate_to(call: Call<'_>, descriptor: i32, new: i32, flags: i32) -> Outcome {
    call.handle(descriptor)?;
    if new == descriptor {
        return Ok(new.into());
    }
    if call.handle(new).is_ok() {
        close(call, new)?;
    }
    duplicate(call, descriptor, flags, new)
}

/// Implements `F_GETFD`.
fn descriptor_flags(call: Call<'_>, descriptor: i32) -> Outcome {
    let descriptors = call.kernel.descriptors.borrow();
    let slot = descriptors.0.get(&descriptor).ok_or(Errno::EBADF)?;
    Ok(slot.closes_on_exec.into())
}

fn set_close_on_exec(call: Call<'_>, descriptor: i32, is_on: bool) -> Outcome {
    let mut descriptors = call.kernel.descriptors.borrow_mut();
    let slot = descriptors.0.get_mut(&descriptor).ok_or(Errno::EBADF)?;
    slot.closes_on_exec = is_on;
    Ok(0)
}

fn set_asynchronous(call: Call<'_>, description: &Description, is_on: bool) {
    description.set(libc::O_ASYNC, is_on);
    if is_on {
        call.kernel
            .program
            .hints
            .lacks("`SIGIO` (never sent)".to_owned());
    }
}

pub(super) async fn fcntl(call: Call<'_>, descriptor: i32, command: i32, argument: u64) -> Outcome {
    let description = match command {
        libc::F_DUPFD..=libc::F_GETFL | libc::F_DUPFD_CLOEXEC => call.handle(descriptor)?,
        _ => call.description(descriptor)?,
    };
    let value = argument as i32;
    match command {
        libc::F_DUPFD => duplicate(call, descriptor, 0, value),
        libc::F_DUPFD_CLOEXEC => duplicate(call, descriptor, libc::O_CLOEXEC, value),
        libc::F_GETFD => descriptor_flags(call, descriptor),
        libc::F_SETFD => set_close_on_exec(call, descriptor, value & libc::FD_CLOEXEC != 0),
        libc::F_GETFL => Ok(description.flags.get().into()),
        libc::F_SETFL => {
            for flag in [libc::O_APPEND, libc::O_DIRECT, libc::O_NONBLOCK] {
                description.set(flag, value & flag != 0);
            }
            set_asynchronous(call, &description, value & libc::O_ASYNC != 0);
            Ok(0)
        }
        libc::F_GETOWN => Ok(description.owner.get().into()),
        F_GETOWN_EX => {
            let owner = description.owner.get();
            // `F_OWNER_PGRP` or `F_OWNER_PID`.
            let kind = if owner < 0 { 2 } else { 1 };
            let fields = [kind, owner.unsigned_abs()].map(u32::to_ne_bytes);
            call.memory.write(argument, fields.as_flattened())?;
            Ok(0)
        }
        libc::F_SETOWN => {
            description.owner.set(value);
            Ok(0)
        }
        libc::F_GETPIPE_SZ | libc::F_SETPIPE_SZ
            if !matches!(description.object, Object::Pipe(_)) =>
        {
            fail(Errno::EBADF)
        }
        libc::F_SETPIPE_SZ if value as usize > pipe::CAPACITY => {
            hints::refuse(call, "`F_SETPIPE_SZ` above 64 KiB", Errno::EPERM)
        }
        libc::F_GETPIPE_SZ | libc::F_SETPIPE_SZ => Ok(pipe::CAPACITY as i64),
        libc::F_GETLK..=libc::F_SETLKW | libc::F_OFD_GETLK..=libc::F_OFD_SETLKW => {
            locks::record_lock(call, &description, command, argument).await
        }
        // As on a kernel without the command.
        _ => hints::refuse(call, &format!("`fcntl` {command}"), Errno::EINVAL),
    }
}

pub(super) fn ioctl(call: Call<'_>, descriptor: i32, request: u64, address: u64) -> Outcome {
    let description = call.description(descriptor)?;
    let request = request & u64::from(u32::MAX);
    let is_socket = matches!(description.object, Object::Socket(_));
    let is_terminal = matches!(
        description.object,
        Object::Device(Device::Output(Stream::Assertions))
    );
    match request {
        // C libraries flush each line to a terminal, so no assertion is left in their buffers.
        libc::TCGETS if is_terminal => call.memory.write(address, &[0; TERMIOS_LEN])?,
        libc::TIOCGWINSZ if is_terminal => call
            .memory
            .write(address, &[0; size_of::<libc::winsize>()])?,
        libc::FIOASYNC => set_asynchronous(call, &description, call.memory.int(address)? != 0),
        libc::FIONBIO => description.set(libc::O_NONBLOCK, call.memory.int(address)? != 0),
        libc::FIOCLEX => return set_close_on_exec(call, descriptor, true),
        libc::FIONCLEX => return set_close_on_exec(call, descriptor, false),
        libc::FIONREAD => {
            let available = match &description.object {
                Object::Socket(socket) => socket.available(),
                Object::Pipe(pipe) => pipe.available(),
                Object::Watcher(watcher) => watcher.available(),
                Object::File(_) | Object::Installed(_) => {
                    let len = description.len().unwrap_or(0);
                    len.saturating_sub(description.offset.get()) as usize
                }
                Object::Counter(_)
                | Object::Device(_)
                | Object::Epoll(_)
                | Object::Signals(_)
                | Object::Timer(_) => return fail(Errno::ENOTTY),
            };
            call.memory
                .write(address, &(available as i32).to_ne_bytes())?;
        }
        libc::FICLONE => return fail(Errno::EOPNOTSUPP),
        _ if is_socket && request >> 8 == SOCKET_REQUESTS => {
            return interfaces::ioctl(call, request, address);
        }
        libc::TIOCOUTQ if is_socket => return hints::refuse(call, "`SIOCOUTQ`", Errno::ENOTTY),
        _ if request >> 8 & 0xff == TERMINAL_REQUESTS => return fail(Errno::ENOTTY),
        // As for a device without the request.
        _ => return hints::refuse(call, &format!("`ioctl` {request:#x}"), Errno::ENOTTY),
    }
    Ok(0)
}
