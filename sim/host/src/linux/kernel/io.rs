//! The calls that read and write, on every kind of descriptor.

use std::mem::offset_of;
use std::net::SocketAddr;
use std::task::{Context, Poll};

use nix::errno::Errno;
use nix::libc::{self, msghdr};

use super::call::{Call, NOW, Outcome, fail, unsupported};
use super::descriptor::{Description, Object};
use super::socket::BLOCKED_MAX;
use super::{address, file};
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

/// The data of one read.
#[derive(Default)]
pub(super) struct Received {
    pub(super) bytes: Vec<u8>,
    /// The sender of a datagram. `bytes` is then the whole datagram, even if it does not fit.
    pub(super) from: Option<SocketAddr>,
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
    if let Object::File(file) = &description.object {
        return file::read(call, &description, file, &buffers, at).await;
    }
    if at.is_some() {
        return fail(Errno::ESPIPE);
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
    if let Object::File(file) = &description.object {
        return file::write(call, &description, file, &buffers, at).await;
    }
    if at.is_some() {
        return fail(Errno::ESPIPE);
    }
    send(call, &description, &buffers, 0, None).await
}

pub(super) async fn recvfrom(call: Call<'_>, arguments: [u64; 6]) -> Outcome {
    let [descriptor, buffer, len, flags, name, name_len] = arguments;
    let (description, buffers) = (socket(call, descriptor, flags)?, Buffers::one(buffer, len));
    let (len, datagram) = receive(call, &description, &buffers, flags as i32).await?;
    address::write(call, datagram.map(|it| it.0), name, name_len)?;
    Ok(len)
}

pub(super) async fn sendto(call: Call<'_>, arguments: [u64; 6]) -> Outcome {
    let [descriptor, buffer, len, flags, name, name_len] = arguments;
    let description = socket(call, descriptor, flags)?;
    let to = (name != 0)
        .then(|| address::read(call, name, name_len))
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
    address::write(
        call,
        datagram.map(|it| it.0),
        name,
        field(offset_of!(msghdr, msg_namelen)),
    )?;
    let is_truncated = datagram.is_some_and(|(_, len)| len > buffers.len());
    let flags = if is_truncated { libc::MSG_TRUNC } else { 0 };
    // No control messages; the flags follow their length.
    let end = field(offset_of!(msghdr, msg_controllen));
    call.memory.write_optional(end, &[0, flags as u64])?;
    Ok(len)
}

pub(super) async fn sendmsg(call: Call<'_>, descriptor: u64, header: u64, flags: u64) -> Outcome {
    let description = socket(call, descriptor, flags)?;
    let [name, name_len, vectors, count, _, control_len] = call.memory.words(header)?;
    if control_len > 0 {
        return unsupported("control messages");
    }
    let to = (name != 0)
        .then(|| address::read(call, name, name_len))
        .transpose()?;
    let buffers = call.memory.buffers(vectors, count)?;
    send(call, &description, &buffers, flags as i32, to).await
}

/// Checks the descriptor and the flags of a call that needs a socket.
fn socket(call: Call<'_>, descriptor: u64, flags: u64) -> Outcome<std::rc::Rc<Description>> {
    let description = call.description(descriptor as i32)?;
    let object = &description.object;
    if !matches!(object, Object::Socket(_)) && !matches!(object, Object::Pipe(it) if it.is_socket())
    {
        return fail(Errno::ENOTSOCK);
    }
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
) -> Outcome<(i64, Option<(SocketAddr, usize)>)> {
    let deadline = description.deadline(call.kernel, flags, libc::SO_RCVTIMEO);
    let limit = if deadline.is_none() {
        BLOCKED_MAX
    } else {
        u32::MAX
    };
    let _entered = description.enter(limit).await;
    let (peeks, mut done) = (flags & libc::MSG_PEEK != 0, 0);
    loop {
        let max = buffers.len() - done;
        let attempt = |context: &mut Context<'_>| try_read(call, description, context, max, peeks);
        let Received { bytes, from } = match call.retry(deadline, attempt).await {
            Err(_) if done > 0 => return Ok((done as i64, None)),
            received => received?,
        };
        let len = bytes.len().min(max);
        call.memory.scatter(buffers, done, &bytes[..len])?;
        done += len;
        let continues = flags & libc::MSG_WAITALL != 0 && from.is_none() && !peeks;
        if !continues || len == 0 || len == max {
            let is_whole = flags & libc::MSG_TRUNC != 0 && from.is_some();
            let result = if is_whole { bytes.len() } else { done };
            return Ok((result as i64, from.map(|from| (from, bytes.len()))));
        }
    }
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
        Object::Pipe(pipe) => pipe.read(max, peeks),
        Object::Counter(counter) if max >= 8 => counter.read().map(number),
        Object::Timer(timer) if max >= 8 => timer.read(call.kernel, context).map(number),
        Object::Counter(_) | Object::Timer(_) | Object::Epoll(_) | Object::File(_) => {
            Poll::Ready(fail(Errno::EINVAL))
        }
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
    to: Option<SocketAddr>,
) -> Outcome {
    let deadline = description.deadline(call.kernel, flags, libc::SO_SNDTIMEO);
    let mut done = 0;
    loop {
        let bytes = call.memory.gather(buffers, done, CHUNK)?;
        let attempt = |context: &mut Context<'_>| try_write(call, description, context, &bytes, to);
        let written = match call.retry(deadline, attempt).await {
            Err(_) if done > 0 => return Ok(done as i64),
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
    to: Option<SocketAddr>,
) -> Poll<Outcome<usize>> {
    let written = match &description.object {
        Object::Socket(socket) => return socket.write(call.kernel, context, bytes, to),
        Object::Device(device) => {
            device.write(call.kernel, bytes);
            return Poll::Ready(Ok(bytes.len()));
        }
        Object::Pipe(pipe) => pipe.write(bytes),
        Object::Counter(counter) => counter.write(bytes),
        Object::Timer(_) | Object::Epoll(_) | Object::File(_) => Poll::Ready(fail(Errno::EINVAL)),
    };
    if written.is_ready() {
        call.kernel.pollers.wake();
    }
    written
}
