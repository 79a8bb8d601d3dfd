//! Channels within a machine: pipes, FIFOs, the connections of Unix sockets, and event counters.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::net::Shutdown;
use std::ops::Range;
use std::rc::{Rc, Weak};
use std::task::Poll;

use nix::errno::Errno;
use nix::libc;

use super::Kernel;
use super::call::{Call, Outcome, fail};
use super::control::Passed;
use super::descriptor::{Events, Object};
use super::file::File;
use super::io::Received;

/// The capacity of a pipe, in bytes.
pub(super) const CAPACITY: usize = 64 * 1024;

/// The maximum number of unread writes that pass files, in one direction of a connection.
const PARCELS_MAX: usize = 1_024;

/// One direction of a pipe or socket pair.
#[derive(Default)]
struct Buffer {
    bytes: VecDeque<u8>,
    /// The lengths of the messages in `bytes`, unless it is a stream.
    messages: Option<VecDeque<usize>>,
    parcels: VecDeque<Parcel>,
    /// The position of the next read. The end of a message takes up one position.
    position: usize,
    /// The ends of a FIFO.
    readers: Ends,
    writers: Ends,
    /// The numbers of writes and of reads that are edges for `EPOLLET`.
    writes: u64,
    reads: u64,
    /// Whether either end has been closed or shut down.
    is_closed: bool,
}

/// The files that one write has passed.
struct Parcel {
    /// The positions of the data that they accompany.
    range: Range<usize>,
    files: Passed,
}

impl Buffer {
    /// Returns the number of bytes that a read can take, or `None` if there is nothing to read.
    fn readable(&self) -> Option<usize> {
        match &self.messages {
            Some(messages) => messages.front().copied(),
            None => Some(self.bytes.len()).filter(|len| *len > 0),
        }
    }

    /// Returns the free capacity. Each message takes up one more byte, which limits empty ones.
    fn room(&self) -> usize {
        CAPACITY.saturating_sub(self.bytes.len() + self.messages.as_ref().map_or(0, VecDeque::len))
    }
}

/// The number of readers or writers of a FIFO.
#[derive(Default, Clone, Copy)]
struct Ends {
    opened: u64,
    closed: u64,
}

impl Ends {
    const fn are_closed(self) -> bool {
        self.opened == self.closed
    }
}

/// The FIFOs of a machine that are open, by inode.
#[derive(Default)]
pub(super) struct Fifos(RefCell<BTreeMap<u64, Weak<RefCell<Buffer>>>>);

impl Fifos {
    fn buffer(&self, inode: u64) -> Rc<RefCell<Buffer>> {
        let mut buffers = self.0.borrow_mut();
        buffers.retain(|_, buffer| buffer.strong_count() > 0);
        let known = buffers.entry(inode).or_default();
        let buffer = known.upgrade().unwrap_or_default();
        *known = Rc::downgrade(&buffer);
        buffer
    }
}

/// The state of one end of a FIFO.
struct Fifo {
    file: File,
    /// The numbers of readers and writers that were closed before this end was opened.
    past_readers: u64,
    past_writers: u64,
}

/// One end of a pipe, a FIFO or a socket pair.
pub(super) struct Pipe {
    input: Option<Rc<RefCell<Buffer>>>,
    output: Option<Rc<RefCell<Buffer>>>,
    fifo: Option<Fifo>,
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
        [(one.clone(), other.clone()), (other, one)].map(|(input, output)| Self {
            input,
            output,
            fifo: None,
        })
    }

    const fn is_socket(&self) -> bool {
        self.input.is_some() && self.output.is_some() && self.fifo.is_none()
    }

    /// Returns the file of a FIFO.
    pub(super) fn file(&self) -> Option<&File> {
        self.fifo.as_ref().map(|fifo| &fifo.file)
    }

    /// Returns whether the opposite end has been open at any time since this one was opened.
    fn has_had_peer(&self, buffer: &Buffer) -> bool {
        self.fifo.as_ref().is_none_or(|fifo| {
            buffer.readers.opened > fifo.past_readers && buffer.writers.opened > fifo.past_writers
        })
    }

    /// Counts this end of a FIFO as opened or closed.
    fn count(&self, change: fn(&mut Ends)) {
        if let Some(buffer) = self.input.as_ref().or(self.output.as_ref()) {
            let mut buffer = buffer.borrow_mut();
            if self.input.is_some() {
                change(&mut buffer.readers);
            }
            if self.output.is_some() {
                change(&mut buffer.writers);
            }
            buffer.is_closed = buffer.readers.are_closed() || buffer.writers.are_closed();
        }
    }

    pub(super) fn available(&self) -> usize {
        self.input
            .as_ref()
            .map_or(0, |input| input.borrow().readable().unwrap_or(0))
    }

    pub(super) fn events(&self) -> Events {
        let mut events = Events::new(0, 0);
        let mut closed = 0;
        if let Some(input) = self.input.as_ref().map(|input| input.borrow()) {
            let end = if self.is_socket() {
                libc::EPOLLIN | libc::EPOLLRDHUP
            } else {
                libc::EPOLLHUP
            };
            events = events.with(libc::EPOLLIN, input.readable().is_some());
            events = events.with(end, input.is_closed && self.has_had_peer(&input));
            closed += u64::from(input.is_closed);
            events.input = input.writes + input.writers.opened;
        }
        if let Some(output) = self.output.as_ref().map(|output| output.borrow()) {
            let has_room = output.room() >= libc::PIPE_BUF;
            events = events.with(libc::EPOLLOUT, has_room || output.is_closed);
            events = events.with(libc::EPOLLERR, output.is_closed && !self.is_socket());
            closed += u64::from(output.is_closed);
            events.output = output.reads;
        }
        // Closing either direction is an edge, and closing both of a socket is a hang-up.
        events.input += closed;
        events.with(libc::EPOLLHUP, closed == 2)
    }

    /// Reads up to `max` bytes of a stream, or a whole message. A read ends with the first write
    /// that has passed files.
    pub(super) fn read(&self, kernel: &Kernel, max: usize, peeks: bool) -> Poll<Outcome<Received>> {
        let mut input = self.input.as_ref().ok_or(Errno::EBADF)?.borrow_mut();
        let mut len = match input.readable() {
            None if input.is_closed || max == 0 => 0,
            None => return Poll::Pending,
            Some(len) if input.messages.is_some() => len,
            Some(len) => len.min(max),
        };
        let terminator = usize::from(input.messages.is_some() && input.readable().is_some());
        let mut passed = Passed::new();
        if let Some(Parcel { range, files }) = input.parcels.front()
            && range.start < input.position + len + terminator
        {
            len = len.min(range.end - input.position);
            passed.clone_from(files);
        }
        let bytes: Vec<u8> = input.bytes.iter().take(len).copied().collect();
        if !peeks {
            // Linux notifies the writer of a pipe only if it was full.
            input.reads += u64::from(self.is_socket() || input.room() < libc::PIPE_BUF);
            input.bytes.drain(..len);
            input.position += len + terminator;
            if !passed.is_empty() {
                input.parcels.pop_front();
            }
            if let Some(messages) = &mut input.messages {
                messages.pop_front();
            }
            kernel.pollers.wake();
        }
        Poll::Ready(Ok(Received {
            passed,
            ..bytes.into()
        }))
    }

    /// Writes as much as fits, and takes the `passed` files along.
    pub(super) fn write(
        &self,
        kernel: &Kernel,
        bytes: &[u8],
        passed: &mut Passed,
    ) -> Poll<Outcome<usize>> {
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
        if !passed.is_empty() && needed > 0 {
            if output.parcels.len() == PARCELS_MAX {
                return Poll::Ready(fail(Errno::ETOOMANYREFS));
            }
            let start = output.position + CAPACITY - output.room();
            output.parcels.push_back(Parcel {
                range: start..start + len,
                files: std::mem::take(passed),
            });
        }
        output.bytes.extend(&bytes[..len]);
        if let Some(messages) = &mut output.messages {
            messages.push_back(len);
        }
        output.writes += 1;
        kernel.pollers.wake();
        Poll::Ready(Ok(len))
    }

    pub(super) fn shut_down(&self, how: Shutdown) {
        if how != Shutdown::Write
            && let Some(buffer) = &self.input
        {
            buffer.borrow_mut().is_closed = true;
        }
        if how != Shutdown::Read
            && let Some(buffer) = &self.output
        {
            buffer.borrow_mut().is_closed = true;
        }
    }
}

impl Drop for Pipe {
    fn drop(&mut self) {
        if self.fifo.is_some() {
            return self.count(|ends| ends.closed += 1);
        }
        self.shut_down(Shutdown::Both);
        if let Some(input) = &self.input {
            // One of these files can be the other end, which borrows the buffer as it closes.
            let unread = std::mem::take(&mut input.borrow_mut().parcels);
            drop(unread);
        }
    }
}

/// Opens an end of the FIFO `file`, and waits for the opposite one unless `flags` prevent that.
pub(super) async fn open_fifo(call: Call<'_>, file: File, flags: i32) -> Outcome<Pipe> {
    let buffer = call.kernel.machine.fifos.buffer(file.inode());
    let Buffer {
        readers, writers, ..
    } = *buffer.borrow();
    let access = flags & libc::O_ACCMODE;
    let blocks = flags & libc::O_NONBLOCK == 0;
    if access == libc::O_WRONLY && !blocks && readers.are_closed() {
        return fail(Errno::ENXIO);
    }
    let pipe = Pipe {
        input: (access != libc::O_WRONLY).then(|| buffer.clone()),
        output: (access != libc::O_RDONLY).then(|| buffer.clone()),
        fifo: Some(Fifo {
            file,
            past_readers: readers.closed,
            past_writers: writers.closed,
        }),
    };
    pipe.count(|ends| ends.opened += 1);
    call.kernel.pollers.wake();
    if blocks {
        call.wait_for_files(None, |_| pipe.has_had_peer(&buffer.borrow()).then_some(()))
            .await?;
    }
    Ok(pipe)
}

pub(super) fn pipe(call: Call<'_>, address: u64, flags: i32) -> Outcome {
    let buffer = Some(Rc::default());
    let reader = Pipe {
        input: buffer.clone(),
        output: None,
        fifo: None,
    };
    let writer = Pipe {
        input: None,
        output: buffer,
        fifo: None,
    };
    let flags = flags & !libc::O_DIRECT;
    let reader = call.open(Object::Pipe(reader), flags | libc::O_RDONLY)? as i32;
    call.memory.write(address, &reader.to_ne_bytes())?;
    let writer = call.open(Object::Pipe(writer), flags | libc::O_WRONLY)? as i32;
    call.memory
        .write(address + size_of::<i32>() as u64, &writer.to_ne_bytes())?;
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
        let added = bytes
            .first_chunk()
            .map(|bytes| u64::from_ne_bytes(*bytes))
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
