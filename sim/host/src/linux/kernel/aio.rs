//! Linux AIO. A request is performed within `io_submit`, as Linux does for buffered files.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::mem::offset_of;

use nix::errno::Errno;
use nix::libc::{self, iocb};

use super::call::{Call, Failure, NOW, Outcome, fail, never_restarted};
use super::descriptor::{Description, Object};
use super::file::Durability;
use super::{file, hints, io, time};
use crate::platform::memory::{Buffers, Memory, field};

/// The maximum number of events for which the contexts of a process have room, as on Linux.
const EVENTS_MAX: usize = 65_536;

/// The least capacity of a context. Linux also grants more than was requested.
const CAPACITY_MIN: usize = 127;

const PAGE: u64 = 4_096;

// The `IOCB_CMD_*` constants.
const READ: u16 = 0;
const WRITE: u16 = 1;
const SYNC: u16 = 2;
const SYNC_DATA: u16 = 3;
const READ_VECTORS: u16 = 7;
const WRITE_VECTORS: u16 = 8;

/// The flag of a request whose completion increments an `eventfd`.
const IOCB_FLAG_RESFD: u32 = 1;

/// The contents of an `iocb`.
struct Request {
    /// A value of the caller, which the event repeats.
    data: u64,
    command: u16,
    descriptor: i32,
    /// The address and the length of the buffer, or of the array of `iovec`.
    buffer: u64,
    len: u64,
    offset: i64,
    /// The `RWF_*` flags.
    flags: i32,
    /// The `eventfd` that the completion increments.
    counter: Option<i32>,
}

impl Request {
    fn read(memory: Memory, address: u64) -> nix::Result<Self> {
        let bytes = memory.read(address, size_of::<iocb>())?;
        let word = |offset| u64::from_ne_bytes(field(&bytes, offset));
        let int = |offset| i32::from_ne_bytes(field(&bytes, offset));
        let has_counter = int(offset_of!(iocb, aio_flags)) as u32 & IOCB_FLAG_RESFD != 0;
        Ok(Self {
            data: word(offset_of!(iocb, aio_data)),
            command: u16::from_ne_bytes(field(&bytes, offset_of!(iocb, aio_lio_opcode))),
            descriptor: int(offset_of!(iocb, aio_fildes)),
            buffer: word(offset_of!(iocb, aio_buf)),
            len: word(offset_of!(iocb, aio_nbytes)),
            offset: word(offset_of!(iocb, aio_offset)) as i64,
            flags: int(offset_of!(iocb, aio_rw_flags)),
            counter: has_counter.then_some(int(offset_of!(iocb, aio_resfd))),
        })
    }
}

/// The completion of a request.
struct Event {
    data: u64,
    /// The address of the `iocb`.
    request: u64,
    /// The number of bytes, or a negated error number.
    result: i64,
}

impl Event {
    /// Returns the `io_event`, whose second result is unused.
    const fn words(&self) -> [u64; 4] {
        [self.data, self.request, self.result as u64, 0]
    }
}

struct Context {
    capacity: usize,
    events: VecDeque<Event>,
}

/// The contexts of a process, by their IDs.
#[derive(Default)]
pub(super) struct Contexts(RefCell<BTreeMap<u64, Context>>);

impl Contexts {
    pub(super) fn clear(&self) {
        self.0.take();
    }

    fn contains(&self, id: u64) -> bool {
        self.0.borrow().contains_key(&id)
    }

    /// Applies `access` to a context. Fails with `EINVAL` if there is none with this ID.
    fn with<T>(&self, id: u64, access: impl FnOnce(&mut Context) -> T) -> nix::Result<T> {
        let mut contexts = self.0.borrow_mut();
        contexts.get_mut(&id).map(access).ok_or(Errno::EINVAL)
    }
}

/// Implements `io_setup`.
pub(super) fn setup(call: Call<'_>, count: u32, address: u64) -> Outcome {
    let mut contexts = call.kernel.aio.0.borrow_mut();
    let capacity = CAPACITY_MIN.max(count as usize);
    let taken: usize = contexts.values().map(|context| context.capacity).sum();
    if count == 0 || call.memory.words(address)? != [0] {
        return fail(Errno::EINVAL);
    } else if taken + capacity > EVENTS_MAX {
        return fail(Errno::EAGAIN);
    }
    // The ID is the address of a ring. libaio reads it, and makes the call if it has no magic number.
    let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS;
    let arguments = [0, PAGE, libc::PROT_READ as u64, flags as u64, 0, 0];
    let id = call.thread.tracee.call(libc::SYS_mmap, arguments)?;
    call.memory.write_optional(address, &[id])?;
    let events = VecDeque::new();
    contexts.insert(id, Context { capacity, events });
    Ok(0)
}

/// Implements `io_destroy`.
pub(super) fn destroy(call: Call<'_>, id: u64) -> Outcome {
    let removed = call.kernel.aio.0.borrow_mut().remove(&id);
    removed.ok_or(Errno::EINVAL)?;
    call.kernel.pollers.wake();
    let arguments = [id, PAGE, 0, 0, 0, 0];
    Ok(call.thread.tracee.call(libc::SYS_munmap, arguments)? as i64)
}

/// Implements `io_submit`.
pub(super) async fn submit(call: Call<'_>, id: u64, count: i64, requests: u64) -> Outcome {
    if count < 0 || !call.kernel.aio.contains(id) {
        return fail(Errno::EINVAL);
    }
    for done in 0..count as u64 {
        match submit_one(call, id, requests.wrapping_add(8 * done)).await {
            // As on Linux, the call fails only if it has submitted nothing.
            Err(Failure::Errno(_)) if done > 0 => return Ok(done as i64),
            submitted => submitted?,
        }
    }
    Ok(count)
}

/// Performs the request whose address is stored at `pointer`, and queues its event.
async fn submit_one(call: Call<'_>, id: u64, pointer: u64) -> Outcome<()> {
    let Call { kernel, memory, .. } = call;
    let [address] = memory.words(pointer)?;
    let request = Request::read(memory, address)?;
    let description = call.description(request.descriptor)?;
    let notified = request.counter.map(|counter| call.description(counter));
    let notified = notified.transpose()?;
    let is_full = |context: &mut Context| context.events.len() >= context.capacity;
    if kernel.aio.with(id, is_full)? {
        return fail(Errno::EAGAIN);
    }
    let counter = match notified.as_ref().map(|handle| &handle.object) {
        None => None,
        Some(Object::Counter(counter)) => Some(counter),
        Some(_) => return fail(Errno::EINVAL),
    };
    let event = Event {
        data: request.data,
        request: address,
        result: perform(call, &request, &description).await?,
    };
    let enqueue = |context: &mut Context| context.events.push_back(event);
    kernel.aio.with(id, enqueue)?;
    if let Some(counter) = counter {
        // A full counter is readable already.
        drop(counter.write(&1_u64.to_ne_bytes()));
    }
    kernel.pollers.wake();
    Ok(())
}

/// Returns the result for the event of a request. An invalid request fails the submission, whereas
/// an error of the I/O itself is a result.
async fn perform(call: Call<'_>, request: &Request, description: &Description) -> Outcome {
    let offset = u64::try_from(request.offset).map_err(|_| Errno::EINVAL)?;
    let buffers = match request.command {
        READ_VECTORS | WRITE_VECTORS => call.memory.buffers(request.buffer, request.len)?,
        _ => Buffers::one(request.buffer, request.len),
    };
    if !description.is_seekable() {
        return hints::refuse(call, "`io_submit` for other than files", Errno::EINVAL);
    }
    let result = match request.command {
        READ | READ_VECTORS if !description.is_readable() => return fail(Errno::EBADF),
        WRITE | WRITE_VECTORS if !description.is_writable() => return fail(Errno::EBADF),
        READ | READ_VECTORS => file::read(call, description, &buffers, Some(offset)).await,
        WRITE | WRITE_VECTORS if request.flags & libc::RWF_APPEND == 0 => {
            let durability = match request.flags & (libc::RWF_DSYNC | libc::RWF_SYNC) {
                0 => Durability::AsOpened,
                _ => Durability::Synced,
            };
            let data = io::Data::Process(&buffers);
            file::write(call, description, data, Some(offset), durability).await
        }
        WRITE | WRITE_VECTORS => {
            return hints::refuse(call, "`io_submit` with `RWF_APPEND`", Errno::EINVAL);
        }
        SYNC | SYNC_DATA => file::sync(call, request.descriptor).await,
        other => return hints::refuse(call, &format!("`io_submit` {other}"), Errno::EINVAL),
    };
    match result {
        Err(Failure::Errno(error)) => Ok(-(error as i64)),
        result => result,
    }
}

/// Implements `io_getevents`.
pub(super) async fn get_events(call: Call<'_>, arguments: [u64; 6]) -> Outcome {
    let [id, least, most, address, timeout, _] = arguments;
    let contexts = &call.kernel.aio;
    if least > most || (most as i64) < 0 {
        return fail(Errno::EINVAL);
    }
    let deadline = time::read_optional(call, timeout)?.map(|timeout| match timeout {
        0 => NOW,
        _ => time::after(call.kernel, timeout),
    });
    // A context that another thread destroys also ends the wait, and fails the call below.
    let has_enough = |context: &mut Context| context.events.len() as u64 >= least;
    let is_ready = || contexts.with(id, has_enough).unwrap_or(true);
    let waited = call
        .wait_for_files(deadline, |_| is_ready().then_some(()))
        .await;
    let events: Vec<Event> = contexts.with(id, |context| {
        let count = context.events.len().min(most as usize);
        context.events.drain(..count).collect()
    })?;
    // A signal fails the call only if there is no event to return.
    if events.is_empty() {
        waited.map_err(never_restarted)?;
    }
    let words: Vec<u64> = events.iter().flat_map(Event::words).collect();
    call.memory.write_optional(address, &words)?;
    Ok(events.len() as i64)
}
