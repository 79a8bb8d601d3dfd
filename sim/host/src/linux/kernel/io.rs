//! The calls that read and write, on every kind of descriptor.

use std::mem::offset_of;
use std::rc::Rc;
use std::task::{Context, Poll};

use nix::errno::Errno;
use nix::libc::{self, cmsghdr, mmsghdr, msghdr};

use super::address::Address;
use super::call::{Call, Failure, NOW, Outcome, fail, unsupported};
use super::descriptor::{Description, Object};
use super::file;
use super::signal::{self, Info};
use super::socket::{BLOCKED_MAX, Protocol, Socket};
use crate::platform::memory::{Buffers, field};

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

/// The maximum length of the control messages of a call, as on Linux.
const CONTROL_MAX: u64 = 20_480;

/// The data of one read.
#[derive(Default)]
pub(super) struct Received {
    pub(super) bytes: Vec<u8>,
    /// The sender of a datagram. `bytes` is then the whole datagram, even if it does not fit.
    pub(super) from: Option<Address>,
}

impl From<Vec<u8>> for Received {
    fn from(bytes: Vec<u8>) -> Self {
        Self { bytes, from: None }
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
    if at.is_some() || description.path().is_some() {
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
    if at.is_some() || description.path().is_some() {
        return file::write(call, &description, &buffers, at).await;
    }
    send(call, &description, &buffers, 0, None).await
}

pub(super) async fn recvfrom(call: Call<'_>, arguments: [u64; 6]) -> Outcome {
    let [descriptor, buffer, len, flags, name, name_len] = arguments;
    let (description, buffers) = (socket(call, descriptor, flags)?, Buffers::one(buffer, len));
    let (len, datagram) = receive(call, &description, &buffers, flags as i32).await?;
    let from = datagram.map_or(Address::Unspecified, |(from, _)| from);
    from.write(call, name, name_len)?;
    Ok(len)
}

pub(super) async fn sendto(call: Call<'_>, arguments: [u64; 6]) -> Outcome {
    let [descriptor, buffer, len, flags, name, name_len] = arguments;
    let description = socket(call, descriptor, flags)?;
    let to = (name != 0)
        .then(|| Address::read(call, name, name_len))
        .transpose()?;
    send(
        call,
        &description,
        &Buffers::one(buffer, len),
        flags as i32,
        to,
    )
    .await
}

pub(super) async fn recvmsg(call: Call<'_>, descriptor: u64, header: u64, flags: u64) -> Outcome {
    let description = socket(call, descriptor, flags)?;
    let [name, _, vectors, count] = call.memory.words(header)?;
    let buffers = call.memory.buffers(vectors, count)?;
    let (len, datagram) = receive(call, &description, &buffers, flags as i32).await?;
    let field = |offset: usize| header + offset as u64;
    let (from, whole_len) = datagram.unwrap_or((Address::Unspecified, 0));
    from.write(call, name, field(offset_of!(msghdr, msg_namelen)))?;
    let is_truncated = whole_len > buffers.len();
    let flags = if is_truncated { libc::MSG_TRUNC } else { 0 };
    // No control messages; the flags follow their length.
    let end = field(offset_of!(msghdr, msg_controllen));
    call.memory.write_optional(end, &[0, flags as u64])?;
    Ok(len)
}

pub(super) async fn sendmsg(call: Call<'_>, descriptor: u64, header: u64, flags: u64) -> Outcome {
    let description = socket(call, descriptor, flags)?;
    let [name, name_len, vectors, count, control, control_len] = call.memory.words(header)?;
    check_control_messages(
        &call
            .memory
            .read(control, control_len.min(CONTROL_MAX) as usize)?,
    )?;
    let to = (name != 0)
        .then(|| Address::read(call, name, name_len))
        .transpose()?;
    let buffers = call.memory.buffers(vectors, count)?;
    send(call, &description, &buffers, flags as i32, to).await
}

/// Accepts the control messages that only mark a datagram or choose its source address.
fn check_control_messages(mut bytes: &[u8]) -> Outcome<()> {
    while bytes.len() >= size_of::<cmsghdr>() {
        let number = |offset| i32::from_ne_bytes(field(bytes, offset));
        match (
            number(offset_of!(cmsghdr, cmsg_level)),
            number(offset_of!(cmsghdr, cmsg_type)),
        ) {
            (libc::IPPROTO_IP, libc::IP_PKTINFO | libc::IP_TOS)
            | (libc::IPPROTO_IPV6, libc::IPV6_PKTINFO | libc::IPV6_TCLASS) => {}
            (libc::SOL_SOCKET, _) => return unsupported("passing descriptors or credentials"),
            _ => return fail(Errno::EINVAL),
        }
        let len = (number(0) as u32 as usize).max(size_of::<cmsghdr>());
        bytes = bytes.get(len.next_multiple_of(8)..).unwrap_or_default();
    }
    Ok(())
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
    Socket::of(&description)?;
    match flags as i32 & !FLAGS {
        0 => Ok(description),
        flags => unsupported(format!("the flags {flags:#x}")),
    }
}

/// Reads from anything but a regular file. Returns the result of the call and, for a datagram,
/// its sender and length.
async fn receive(
    call: Call<'_>,
    description: &Description,
    buffers: &Buffers,
    flags: i32,
) -> Outcome<(i64, Option<(Address, usize)>)> {
    let deadline = description.deadline(call.kernel, flags, libc::SO_RCVTIMEO);
    let limit = if deadline.is_none() {
        BLOCKED_MAX
    } else {
        u32::MAX
    };
    let _entered = description.enter(limit).await;
    let peeks = flags & libc::MSG_PEEK != 0;
    let waits_for_all = flags & libc::MSG_WAITALL != 0;
    let mut done = 0;
    loop {
        let max = buffers.len() - done;
        let attempt = |context: &mut Context<'_>| {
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
        let Received { bytes, from } = match call.retry(deadline, attempt).await {
            Err(_) if done > 0 => return Ok((done as i64, None)),
            received => received?,
        };
        let len = bytes.len().min(max);
        call.memory.scatter(buffers, done, &bytes[..len])?;
        done += len;
        let continues = waits_for_all && from.is_none() && !peeks;
        if !continues || len == 0 || len == max {
            let is_whole = flags & libc::MSG_TRUNC != 0 && from.is_some();
            let result = if is_whole { bytes.len() } else { done };
            return Ok((result as i64, from.map(|from| (from, bytes.len()))));
        }
    }
}

/// Returns whether a TCP stream has fewer than `len` bytes to read, and can receive more.
fn may_grow(description: &Description, context: &mut Context<'_>, len: usize) -> bool {
    Socket::of(description).is_ok_and(|socket| {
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
        Object::Pipe(pipe) => pipe.read(call.kernel, max, peeks),
        Object::Watcher(watcher) => watcher.read(max),
        Object::Signals(reader) if max >= 128 => reader.read(call.kernel).map(Ok),
        Object::Counter(counter) if max >= 8 => counter.read().map(number),
        Object::Timer(timer) if max >= 8 => timer.read(call.kernel, context).map(number),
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
    buffers: &Buffers,
    flags: i32,
    to: Option<Address>,
) -> Outcome {
    let deadline = description.deadline(call.kernel, flags, libc::SO_SNDTIMEO);
    let mut done = 0;
    loop {
        let bytes = call.memory.gather(buffers, done, CHUNK)?;
        let attempt =
            |context: &mut Context<'_>| try_write(call, description, context, &bytes, to.as_ref());
        let written = match call.retry(deadline, attempt).await {
            Err(_) if done > 0 => return Ok(done as i64),
            Err(Failure::Errno(Errno::EPIPE)) if flags & libc::MSG_NOSIGNAL == 0 => {
                signal::send_to(call.kernel, Some(call.thread), Info::of(libc::SIGPIPE));
                return fail(Errno::EPIPE);
            }
            written => written?,
        };
        done += written;
        let is_full = written < bytes.len();
        let is_counter = matches!(description.object, Object::Counter(_));
        if done == buffers.len() || is_counter || (is_full && deadline == Some(NOW)) {
            return Ok(done as i64);
        }
    }
}

fn try_write(
    call: Call<'_>,
    description: &Description,
    context: &mut Context<'_>,
    bytes: &[u8],
    to: Option<&Address>,
) -> Poll<Outcome<usize>> {
    let written = match &description.object {
        Object::Socket(socket) => return socket.write(call.kernel, context, bytes, to),
        Object::Device(device) => {
            device.write(call.kernel, bytes);
            return Poll::Ready(Ok(bytes.len()));
        }
        Object::Pipe(pipe) => pipe.write(call.kernel, bytes),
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
