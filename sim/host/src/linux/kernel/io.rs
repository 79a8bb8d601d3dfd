//! The calls that read and write, on every kind of descriptor.

use std::mem::offset_of;
use std::rc::Rc;
use std::task::{Context, Poll};

use nix::errno::Errno;
use nix::libc::{self, mmsghdr, msghdr};

use super::address::Address;
use super::call::{Call, Failure, NOW, Outcome, fail, unsupported};
use super::control::{self, Passed};
use super::descriptor::{Description, Object};
use super::file::{self, Durability};
use super::signal::{self, Info};
use super::socket::{Protocol, Socket};
use crate::platform::memory::Buffers;

/// The maximum number of bytes in one attempt to write to a socket or pipe. It exceeds their
/// buffers and the size of a datagram.
const CHUNK: usize = 65 * 1024;

/// The supported flags of `send` and `recv`.
const FLAGS: i32 = libc::MSG_CMSG_CLOEXEC
    | libc::MSG_DONTWAIT
    | libc::MSG_MORE
    | libc::MSG_NOSIGNAL
    | libc::MSG_PEEK
    | libc::MSG_TRUNC
    | libc::MSG_WAITALL;

/// The data of a write.
#[derive(Clone, Copy)]
pub(super) enum Data<'a> {
    Process(&'a Buffers),
    /// A part of the input of `sendfile`.
    Copied(&'a [u8]),
}

impl Data<'_> {
    fn len(self) -> usize {
        match self {
            Self::Process(buffers) => buffers.len(),
            Self::Copied(bytes) => bytes.len(),
        }
    }

    pub(super) fn is_aligned(self, alignment: usize) -> bool {
        match self {
            Self::Process(buffers) => buffers.is_aligned(alignment),
            Self::Copied(bytes) => bytes.len().is_multiple_of(alignment),
        }
    }

    /// Returns up to `max` bytes, after the first `skip`.
    pub(super) fn part(self, call: Call<'_>, skip: usize, max: usize) -> nix::Result<Vec<u8>> {
        match self {
            Self::Process(buffers) => call.memory.gather(buffers, skip, max),
            Self::Copied(bytes) => Ok(bytes[skip..][..max.min(bytes.len() - skip)].to_vec()),
        }
    }
}

/// The destination of a write to a socket, and the files that it passes.
#[derive(Default)]
pub(super) struct Envelope {
    pub(super) to: Option<Address>,
    pub(super) passed: Passed,
}

/// The data of one read.
#[derive(Default)]
pub(super) struct Received {
    pub(super) bytes: Vec<u8>,
    /// The sender of a datagram. `bytes` is then the whole datagram, even if it does not fit.
    pub(super) from: Option<Address>,
    pub(super) passed: Passed,
}

impl From<Vec<u8>> for Received {
    fn from(bytes: Vec<u8>) -> Self {
        Self {
            bytes,
            ..Self::default()
        }
    }
}

/// Implements `read` and its variants. `at` is the offset of `pread`.
pub(super) async fn read(
    call: Call<'_>,
    descriptor: i32,
    buffers: Buffers,
    at: Option<u64>,
) -> Outcome {
    let description = call.description(descriptor)?;
    if !description.is_readable() {
        return fail(Errno::EBADF);
    }
    if at.is_some() || description.is_seekable() {
        return file::read(call, &description, &buffers, at).await;
    }
    Ok(receive(call, &description, &buffers, 0).await?.0)
}

/// Implements `write` and its variants. `at` is the offset of `pwrite`.
pub(super) async fn write(
    call: Call<'_>,
    descriptor: i32,
    buffers: Buffers,
    at: Option<u64>,
) -> Outcome {
    let description = call.description(descriptor)?;
    if !description.is_writable() {
        return fail(Errno::EBADF);
    }
    write_data(call, &description, Data::Process(&buffers), at).await
}

async fn write_data(
    call: Call<'_>,
    description: &Description,
    data: Data<'_>,
    at: Option<u64>,
) -> Outcome {
    if at.is_some() || description.is_seekable() {
        return file::write(call, description, data, at, Durability::AsOpened).await;
    }
    send(call, description, data, 0, Envelope::default()).await
}

pub(super) async fn sendfile(call: Call<'_>, arguments: [u64; 6]) -> Outcome {
    let [output, input, position, count, ..] = arguments;
    let output = call.description(output as i32)?;
    let input = call.description(input as i32)?;
    if !input.is_readable() || !output.is_writable() {
        return fail(Errno::EBADF);
    }
    let [start] = match position {
        0 => [input.offset.get()],
        _ => call.memory.words(position)?,
    };
    if output.has(libc::O_APPEND) || (start as i64) < 0 {
        return fail(Errno::EINVAL);
    }
    let count = count.min(input.len().ok_or(Errno::EINVAL)?.saturating_sub(start));
    let mut done = 0;
    while done < count {
        let max = CHUNK.min((count - done) as usize);
        let written = match file::read_bytes(&input, start + done, max).await {
            Ok(bytes) => write_data(call, &output, Data::Copied(&bytes), None).await,
            Err(failure) => Err(failure.replace(Errno::EISDIR, Errno::EINVAL)),
        };
        let written = match written {
            Err(Failure::Errno(_) | Failure::Restartable) if done > 0 => break,
            written => written? as u64,
        };
        done += written;
        if written < max as u64 {
            break;
        }
    }
    if position == 0 {
        input.offset.set(start + done);
    }
    call.memory.write_optional(position, &[start + done])?;
    Ok(done as i64)
}

pub(super) async fn recvfrom(call: Call<'_>, arguments: [u64; 6]) -> Outcome {
    let [descriptor, buffer, len, flags, name, name_len] = arguments;
    let description = socket(call, descriptor, flags)?;
    let buffers = Buffers::one(buffer, len);
    let (len, last) = receive(call, &description, &buffers, flags as i32).await?;
    let from = last.from.unwrap_or(Address::Unspecified);
    from.write(call, name, name_len)?;
    Ok(len)
}

pub(super) async fn sendto(call: Call<'_>, arguments: [u64; 6]) -> Outcome {
    let [descriptor, buffer, len, flags, name, name_len] = arguments;
    let description = socket(call, descriptor, flags)?;
    let to = (name != 0)
        .then(|| Address::read(call, name, name_len))
        .transpose()?;
    let buffers = Buffers::one(buffer, len);
    let envelope = Envelope {
        to,
        passed: Passed::new(),
    };
    send(
        call,
        &description,
        Data::Process(&buffers),
        flags as i32,
        envelope,
    )
    .await
}

pub(super) async fn recvmsg(call: Call<'_>, descriptor: u64, header: u64, flags: u64) -> Outcome {
    let description = socket(call, descriptor, flags)?;
    let [name, _, vectors, count, control, room] = call.memory.words(header)?;
    let buffers = call.memory.buffers(vectors, count)?;
    let (len, last) = receive(call, &description, &buffers, flags as i32).await?;
    let field = |offset: usize| header + offset as u64;
    let from = last.from.unwrap_or(Address::Unspecified);
    from.write(call, name, field(offset_of!(msghdr, msg_namelen)))?;
    let room = if control == 0 { 0 } else { room as usize };
    let (message, has_lost_files) = control::accept(call, last.passed, room, flags as i32);
    call.memory.write(control, &message)?;
    let mut flags = if has_lost_files { libc::MSG_CTRUNC } else { 0 };
    if last.bytes.len() > buffers.len() {
        flags |= libc::MSG_TRUNC;
    }
    // The flags follow the length of the control messages.
    let end = field(offset_of!(msghdr, msg_controllen));
    call.memory
        .write_optional(end, &[message.len() as u64, flags as u64])?;
    Ok(len)
}

pub(super) async fn sendmsg(call: Call<'_>, descriptor: u64, header: u64, flags: u64) -> Outcome {
    let description = socket(call, descriptor, flags)?;
    let [name, name_len, vectors, count, control, control_len] = call.memory.words(header)?;
    let passed = control::read(call, control, control_len)?;
    let to = (name != 0)
        .then(|| Address::read(call, name, name_len))
        .transpose()?;
    let buffers = call.memory.buffers(vectors, count)?;
    let envelope = Envelope { to, passed };
    send(
        call,
        &description,
        Data::Process(&buffers),
        flags as i32,
        envelope,
    )
    .await
}

/// Implements `sendmmsg` and `recvmmsg`, with `transfer` for each message.
pub(super) async fn each_message(
    call: Call<'_>,
    [_, headers, count, flags, ..]: [u64; 6],
    transfer: impl AsyncFn(u64, u64) -> Outcome,
) -> Outcome {
    let count = (count as u32).min(libc::UIO_MAXIOV as u32);
    let waits_for_one = flags as i32 & libc::MSG_WAITFORONE != 0;
    let mut flags = flags as i32 & !libc::MSG_WAITFORONE;
    for done in 0..count {
        let header = headers + u64::from(done) * size_of::<mmsghdr>() as u64;
        let len = match transfer(header, flags as u64).await {
            Err(Failure::Errno(_) | Failure::Restartable) if done > 0 => return Ok(done.into()),
            len => len? as u32,
        };
        call.memory.write(
            header + offset_of!(mmsghdr, msg_len) as u64,
            &len.to_ne_bytes(),
        )?;
        if waits_for_one {
            flags |= libc::MSG_DONTWAIT;
        }
    }
    Ok(count.into())
}

/// Checks the descriptor and the flags of a call that needs a socket.
fn socket(call: Call<'_>, descriptor: u64, flags: u64) -> Outcome<Rc<Description>> {
    let description = call.description(descriptor as i32)?;
    Socket::from_description(&description)?;
    match flags as i32 & !FLAGS {
        0 => Ok(description),
        flags => unsupported(format!("the flags {flags:#x}")),
    }
}

/// Reads from anything but a regular file. Returns the result of the call, and the last part read.
async fn receive(
    call: Call<'_>,
    description: &Description,
    buffers: &Buffers,
    flags: i32,
) -> Outcome<(i64, Received)> {
    let deadline = description.deadline(call.kernel, flags, libc::SO_RCVTIMEO);
    let _entered = description.enter_to_wait(deadline).await;
    let peeks = flags & libc::MSG_PEEK != 0;
    let waits_for_all = flags & libc::MSG_WAITALL != 0;
    let mut done = 0;
    loop {
        let max = buffers.len() - done;
        let attempt = |context: &mut Context<'_>| {
            // A peek cannot proceed in parts, because each would return the same bytes.
            let is_early = peeks
                && waits_for_all
                && deadline != Some(NOW)
                && may_grow(description, context, max);
            if is_early {
                Poll::Pending
            } else {
                try_read(call, description, context, max, peeks)
            }
        };
        let received = match call.retry(deadline, attempt).await {
            Err(_) if done > 0 => return Ok((done as i64, Received::default())),
            received => received?,
        };
        let Received {
            bytes,
            from,
            passed,
        } = &received;
        let len = bytes.len().min(max);
        call.memory.scatter(buffers, done, &bytes[..len])?;
        done += len;
        // `MSG_WAITALL` does not join datagrams, and does not read beyond passed files.
        let continues = waits_for_all && from.is_none() && passed.is_empty() && !peeks;
        if !continues || len == 0 || len == max {
            let is_whole = flags & libc::MSG_TRUNC != 0 && from.is_some();
            let result = if is_whole { bytes.len() } else { done };
            return Ok((result as i64, received));
        }
    }
}

/// Returns whether a TCP stream has fewer than `len` bytes to read, and can receive more.
fn may_grow(description: &Description, context: &mut Context<'_>, len: usize) -> bool {
    Socket::from_description(description).is_ok_and(|socket| {
        let ended = libc::EPOLLRDHUP | libc::EPOLLHUP | libc::EPOLLERR;
        matches!(socket.protocol, Protocol::Tcp(_))
            && socket.watch(context).mask & ended == 0
            && socket.available() < len
    })
}

fn try_read(
    call: Call<'_>,
    description: &Description,
    context: &mut Context<'_>,
    max: usize,
    peeks: bool,
) -> Poll<Outcome<Received>> {
    let number = |number: u64| Ok(number.to_ne_bytes().to_vec());
    let bytes = match &description.object {
        Object::Socket(socket) => return socket.read(call.kernel, context, max, peeks),
        Object::Device(device) => return Poll::Ready(Ok(device.read(call.kernel, max).into())),
        Object::Pipe(pipe) => pipe
            .read(call.kernel, max, peeks)
            .map_ok(|received| received.bytes),
        Object::Watcher(watcher) => watcher.read(max),
        Object::Signals(reader) if max >= size_of::<libc::signalfd_siginfo>() => {
            reader.read(call.kernel).map(Ok)
        }
        Object::Counter(counter) if max >= size_of::<u64>() => counter.read().map(number),
        Object::Timer(timer) if max >= size_of::<u64>() => {
            timer.read(call.kernel, context).map(number)
        }
        Object::Counter(_)
        | Object::Timer(_)
        | Object::Epoll(_)
        | Object::File(_)
        | Object::Installed(_)
        | Object::Signals(_) => Poll::Ready(fail(Errno::EINVAL)),
    };
    if bytes.is_ready() {
        call.kernel.pollers.wake();
    }
    bytes.map_ok(Received::from)
}

/// Writes to anything but a regular file. A blocking write continues until all is written.
async fn send(
    call: Call<'_>,
    description: &Description,
    data: Data<'_>,
    flags: i32,
    mut envelope: Envelope,
) -> Outcome {
    let deadline = description.deadline(call.kernel, flags, libc::SO_SNDTIMEO);
    let mut done = 0;
    loop {
        let bytes = data.part(call, done, CHUNK)?;
        let attempt = |context: &mut Context<'_>| {
            try_write(call, description, context, &bytes, &mut envelope)
        };
        let written = match call.retry(deadline, attempt).await {
            // A partial write is a success. If the error persists, the next call reports it.
            Err(_) if done > 0 => return Ok(done as i64),
            Err(Failure::Errno(Errno::EPIPE)) if flags & libc::MSG_NOSIGNAL == 0 => {
                let is_pipe = matches!(description.object, Object::Pipe(_));
                call.kernel.record.has_broken_pipe.set(is_pipe);
                signal::send_to(
                    call.kernel,
                    Some(call.thread),
                    Info::from_kernel(libc::SIGPIPE),
                );
                return fail(Errno::EPIPE);
            }
            written => written?,
        };
        done += written;
        let is_full = written < bytes.len();
        // An `eventfd` takes one value, whatever the length of the write.
        let is_counter = matches!(description.object, Object::Counter(_));
        if done == data.len() || is_counter || (is_full && deadline == Some(NOW)) {
            return Ok(done as i64);
        }
    }
}

fn try_write(
    call: Call<'_>,
    description: &Description,
    context: &mut Context<'_>,
    bytes: &[u8],
    envelope: &mut Envelope,
) -> Poll<Outcome<usize>> {
    let written = match &description.object {
        Object::Socket(socket) => return socket.write(call.kernel, context, bytes, envelope),
        Object::Device(device) => {
            device.write(call, bytes);
            return Poll::Ready(Ok(bytes.len()));
        }
        Object::Pipe(pipe) => pipe.write(call.kernel, bytes, &mut envelope.passed),
        Object::Counter(counter) => counter.write(bytes),
        Object::Timer(_)
        | Object::Epoll(_)
        | Object::File(_)
        | Object::Installed(_)
        | Object::Signals(_)
        | Object::Watcher(_) => Poll::Ready(fail(Errno::EINVAL)),
    };
    if written.is_ready() {
        call.kernel.pollers.wake();
    }
    written
}
