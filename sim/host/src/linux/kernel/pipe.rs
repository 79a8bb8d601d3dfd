//! Channels within a process: pipes, socket pairs and event counters.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;
use std::task::Poll;

use nix::errno::Errno;
use nix::libc;

use super::call::{Call, Outcome, fail, unsupported};
use super::descriptor::{Events, Object};

/// The capacity of a pipe, in bytes.
const CAPACITY: usize = 64 * 1024;

/// One direction of a pipe or socket pair.
#[derive(Default)]
struct Buffer {
    bytes: VecDeque<u8>,
    writes: u64,
    reads: u64,
    /// Whether either end has been closed or shut down.
    is_closed: bool,
}

/// One end of a pipe, or of a socket pair if it has both directions.
pub(super) struct Pipe {
    input: Option<Rc<RefCell<Buffer>>>,
    output: Option<Rc<RefCell<Buffer>>>,
}

impl Pipe {
    pub(super) const fn is_socket(&self) -> bool {
        self.input.is_some() && self.output.is_some()
    }

    pub(super) fn available(&self) -> usize {
        self.input
            .as_ref()
            .map_or(0, |input| input.borrow().bytes.len())
    }

    pub(super) fn events(&self) -> Events {
        let (mut events, mut closed) = (Events::new(0, 0), 0);
        if let Some(input) = self.input.as_ref().map(|it| it.borrow()) {
            let end = match self.is_socket() {
                true => libc::EPOLLIN | libc::EPOLLRDHUP,
                false => libc::EPOLLHUP,
            };
            events = events.with(libc::EPOLLIN, !input.bytes.is_empty());
            events = events.with(end, input.is_closed);
            closed += u64::from(input.is_closed);
            events.input = input.writes;
        }
        if let Some(output) = self.output.as_ref().map(|it| it.borrow()) {
            let has_room = output.bytes.len() + libc::PIPE_BUF <= CAPACITY;
            events = events.with(libc::EPOLLOUT, has_room || output.is_closed);
            events = events.with(libc::EPOLLERR, output.is_closed && !self.is_socket());
            closed += u64::from(output.is_closed);
            events.output = output.reads;
        }
        events.input += closed;
        events.with(libc::EPOLLHUP, closed == 2)
    }

    pub(super) fn read(&self, max: usize, peeks: bool) -> Poll<Outcome<Vec<u8>>> {
        let mut input = self.input.as_ref().ok_or(Errno::EBADF)?.borrow_mut();
        if input.bytes.is_empty() && !input.is_closed && max > 0 {
            return Poll::Pending;
        }
        let bytes: Vec<u8> = input.bytes.iter().take(max).copied().collect();
        if !peeks {
            input.bytes.drain(..bytes.len());
            input.reads += 1;
        }
        Poll::Ready(Ok(bytes))
    }

    pub(super) fn write(&self, bytes: &[u8]) -> Poll<Outcome<usize>> {
        let mut output = self.output.as_ref().ok_or(Errno::EBADF)?.borrow_mut();
        if output.is_closed {
            return Poll::Ready(fail(Errno::EPIPE));
        }
        let len = bytes.len().min(CAPACITY - output.bytes.len());
        // A small write is atomic.
        if len < bytes.len().min(libc::PIPE_BUF) {
            return Poll::Pending;
        }
        output.bytes.extend(&bytes[..len]);
        output.writes += 1;
        Poll::Ready(Ok(len))
    }

    pub(super) fn shut_down(&self, input: bool, output: bool) {
        let input = self.input.iter().filter(|_| input);
        for buffer in input.chain(self.output.iter().filter(|_| output)) {
            buffer.borrow_mut().is_closed = true;
        }
    }
}

impl Drop for Pipe {
    fn drop(&mut self) {
        self.shut_down(true, true);
    }
}

pub(super) fn pipe(call: Call<'_>, address: u64, flags: i32) -> Outcome {
    let buffer = Some(Rc::default());
    let ends = [
        (buffer.clone(), None, libc::O_RDONLY),
        (None, buffer, libc::O_WRONLY),
    ];
    open_both(call, ends, flags, address)
}

pub(super) fn socketpair(call: Call<'_>, family: i32, kind: i32, address: u64) -> Outcome {
    let flags = kind & (libc::SOCK_NONBLOCK | libc::SOCK_CLOEXEC);
    if (family, kind & !flags) != (libc::AF_UNIX, libc::SOCK_STREAM) {
        return unsupported("pairs of sockets other than Unix streams, or child processes");
    }
    let (one, other) = (Some(Rc::default()), Some(Rc::default()));
    let ends = [
        (one.clone(), other.clone(), libc::O_RDWR),
        (other, one, libc::O_RDWR),
    ];
    open_both(call, ends, flags, address)
}

/// The input, output and access mode of a new end.
type End = (
    Option<Rc<RefCell<Buffer>>>,
    Option<Rc<RefCell<Buffer>>>,
    i32,
);

fn open_both(call: Call<'_>, ends: [End; 2], flags: i32, address: u64) -> Outcome {
    for ((input, output, access), offset) in ends.into_iter().zip([0, 4]) {
        let descriptor = call.open(Object::Pipe(Pipe { input, output }), flags | access)? as i32;
        call.memory
            .write(address + offset, &descriptor.to_ne_bytes())?;
    }
    Ok(0)
}

/// An `eventfd`.
pub(super) struct Counter {
    value: Cell<u64>,
    is_semaphore: bool,
    writes: Cell<u64>,
    reads: Cell<u64>,
}

impl Counter {
    /// Every write is an edge, because mio never reads its counter.
    pub(super) fn events(&self) -> Events {
        Events::new(self.writes.get(), self.reads.get())
            .with(libc::EPOLLIN, self.value.get() > 0)
            .with(libc::EPOLLOUT, self.value.get() < u64::MAX - 1)
    }

    pub(super) fn read(&self) -> Poll<u64> {
        let taken = match self.value.get() {
            0 => return Poll::Pending,
            _ if self.is_semaphore => 1,
            value => value,
        };
        self.value.update(|value| value - taken);
        self.reads.update(|reads| reads + 1);
        Poll::Ready(taken)
    }

    pub(super) fn write(&self, bytes: &[u8]) -> Poll<Outcome<usize>> {
        let added = bytes.first_chunk().map(|bytes| u64::from_ne_bytes(*bytes));
        let added = added
            .filter(|added| *added < u64::MAX)
            .ok_or(Errno::EINVAL)?;
        if self.value.get() >= u64::MAX - added {
            return Poll::Pending;
        }
        self.value.update(|value| value + added);
        self.writes.update(|writes| writes + 1);
        Poll::Ready(Ok(8))
    }
}

pub(super) fn eventfd(call: Call<'_>, value: u32, flags: i32) -> Outcome {
    let counter = Counter {
        value: Cell::new(value.into()),
        is_semaphore: flags & libc::EFD_SEMAPHORE != 0,
        writes: Cell::new(0),
        reads: Cell::new(0),
    };
    call.open(
        Object::Counter(counter),
        flags & !libc::EFD_SEMAPHORE | libc::O_RDWR,
    )
}
