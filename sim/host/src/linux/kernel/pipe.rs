//! Channels within a machine: pipes, the connections of Unix sockets, and event counters.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;
use std::task::Poll;

use nix::errno::Errno;
use nix::libc;

use super::Kernel;
use super::call::{Call, Outcome, fail};
use super::descriptor::{Events, Object};

/// The capacity of a pipe, in bytes.
pub(super) const CAPACITY: usize = 64 * 1024;

/// One direction of a pipe or socket pair.
#[derive(Default)]
struct Buffer {
    bytes: VecDeque<u8>,
    /// The lengths of the messages in `bytes`, unless it is a stream.
    messages: Option<VecDeque<usize>>,
    writes: u64,
    reads: u64,
    /// Whether either end has been closed or shut down.
    is_closed: bool,
}

impl Buffer {
    /// Returns the number of bytes that a read can take, or `None` if there is nothing to read.
    fn readable(&self) -> Option<usize> {
        match &self.messages {
            Some(messages) => messages.front().copied(),
            None => Some(self.bytes.len()).filter(|len| *len > 0),
        }
    }

    fn room(&self) -> usize {
        CAPACITY.saturating_sub(self.bytes.len() + self.messages.as_ref().map_or(0, VecDeque::len))
    }
}

/// One end of a pipe, or of a socket pair if it has both directions.
pub(super) struct Pipe {
    input: Option<Rc<RefCell<Buffer>>>,
    output: Option<Rc<RefCell<Buffer>>>,
}

impl Pipe {
    /// Creates both ends of a socket pair.
    pub(super) fn duplex(has_messages: bool) -> [Self; 2] {
        let [one, other] = [(); 2].map(|()| {
            Some(Rc::new(RefCell::new(Buffer {
                messages: has_messages.then(VecDeque::new),
                ..Buffer::default()
            })))
        });
        [(one.clone(), other.clone()), (other, one)].map(|(input, output)| Self { input, output })
    }

    const fn is_socket(&self) -> bool {
        self.input.is_some() && self.output.is_some()
    }

    pub(super) fn available(&self) -> usize {
        self.input
            .as_ref()
            .map_or(0, |input| input.borrow().readable().unwrap_or(0))
    }

    pub(super) fn events(&self) -> Events {
        let (mut events, mut closed) = (Events::new(0, 0), 0);
        if let Some(input) = self.input.as_ref().map(|it| it.borrow()) {
            let end = match self.is_socket() {
                true => libc::EPOLLIN | libc::EPOLLRDHUP,
                false => libc::EPOLLHUP,
            };
            events = events.with(libc::EPOLLIN, input.readable().is_some());
            events = events.with(end, input.is_closed);
            closed += u64::from(input.is_closed);
            events.input = input.writes;
        }
        if let Some(output) = self.output.as_ref().map(|it| it.borrow()) {
            let has_room = output.room() >= libc::PIPE_BUF;
            events = events.with(libc::EPOLLOUT, has_room || output.is_closed);
            events = events.with(libc::EPOLLERR, output.is_closed && !self.is_socket());
            closed += u64::from(output.is_closed);
            events.output = output.reads;
        }
        events.input += closed;
        events.with(libc::EPOLLHUP, closed == 2)
    }

    /// Reads up to `max` bytes of a stream, or a whole message.
    pub(super) fn read(&self, kernel: &Kernel, max: usize, peeks: bool) -> Poll<Outcome<Vec<u8>>> {
        let mut input = self.input.as_ref().ok_or(Errno::EBADF)?.borrow_mut();
        let len = match input.readable() {
            None if input.is_closed || max == 0 => 0,
            None => return Poll::Pending,
            Some(len) if input.messages.is_some() => len,
            Some(len) => len.min(max),
        };
        let bytes: Vec<u8> = input.bytes.iter().take(len).copied().collect();
        if !peeks {
            // Linux notifies the writer of a pipe only if it was full.
            input.reads += u64::from(self.is_socket() || input.room() < libc::PIPE_BUF);
            input.bytes.drain(..len);
            input.messages.as_mut().map(VecDeque::pop_front);
            kernel.pollers.wake();
        }
        Poll::Ready(Ok(bytes))
    }

    pub(super) fn write(&self, kernel: &Kernel, bytes: &[u8]) -> Poll<Outcome<usize>> {
        let mut output = self.output.as_ref().ok_or(Errno::EBADF)?.borrow_mut();
        // A message and a small write are atomic.
        let needed = match output.messages {
            _ if output.is_closed => return Poll::Ready(fail(Errno::EPIPE)),
            Some(_) if bytes.len() >= CAPACITY => return Poll::Ready(fail(Errno::EMSGSIZE)),
            Some(_) => bytes.len() + 1,
            None => bytes.len().min(libc::PIPE_BUF),
        };
        if output.room() < needed {
            return Poll::Pending;
        }
        let len = bytes.len().min(output.room());
        output.bytes.extend(&bytes[..len]);
        if let Some(messages) = &mut output.messages {
            messages.push_back(len);
        }
        output.writes += 1;
        kernel.pollers.wake();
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
    for ((input, output, access), offset) in ends.into_iter().zip([0, 4]) {
        let descriptor = call.open(
            Object::Pipe(Pipe { input, output }),
            flags & !libc::O_DIRECT | access,
        )? as i32;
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
