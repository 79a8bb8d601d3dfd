//! Socket addresses in a process's memory, and name lookup.

use std::net::{IpAddr, SocketAddr};

use nix::errno::Errno;
use nix::libc::{self, sockaddr_in, sockaddr_in6};
use steadfast_sim::sockets::lookup;

use super::call::{Call, Outcome, fail, unsupported};
use crate::platform::memory::{field, structure};

pub(super) fn read(call: Call<'_>, address: u64, len: u64) -> Outcome<SocketAddr> {
    let len = (len as u32 as usize).min(size_of::<sockaddr_in6>());
    if len < size_of::<sockaddr_in>() {
        return fail(Errno::EINVAL);
    }
    let bytes = call.memory.read(address, len)?;
    let ip = match i32::from(u16::from_ne_bytes(field(&bytes, 0))) {
        libc::AF_INET => IpAddr::from(field::<4>(&bytes, 4)),
        libc::AF_INET6 if len >= 24 => IpAddr::from(field::<16>(&bytes, 8)),
        libc::AF_INET6 => return fail(Errno::EINVAL),
        _ => return fail(Errno::EAFNOSUPPORT),
    };
    if ip.is_multicast() || ip == IpAddr::from([255; 4]) {
        return unsupported("multicast and broadcast");
    }
    Ok(SocketAddr::new(ip, u16::from_be_bytes(field(&bytes, 2))))
}

/// Writes an address, or none, to a buffer that may be null, and updates the buffer's length.
pub(super) fn write(call: Call<'_>, address: Option<SocketAddr>, buffer: u64, len: u64) -> Outcome {
    let Some(address) = address else {
        return write_sized(call, &[], buffer, len);
    };
    let port = address.port().to_be_bytes();
    let family = |family: i32| (family as u16).to_ne_bytes();
    let bytes = match address.ip() {
        IpAddr::V4(ip) => {
            structure::<sockaddr_in>(&[(0, &family(libc::AF_INET)), (2, &port), (4, &ip.octets())])
        }
        IpAddr::V6(ip) => structure::<sockaddr_in6>(&[
            (0, &family(libc::AF_INET6)),
            (2, &port),
            (8, &ip.octets()),
        ]),
    };
    write_sized(call, &bytes, buffer, len)
}

/// Writes as much of a value as fits in a buffer that may be null, and stores its length.
pub(super) fn write_sized(call: Call<'_>, value: &[u8], buffer: u64, len: u64) -> Outcome {
    if buffer != 0 {
        let room = usize::try_from(call.memory.int(len)?).map_err(|_| Errno::EINVAL)?;
        call.memory.write(buffer, &value[..value.len().min(room)])?;
        call.memory
            .write(len, &(value.len() as u32).to_ne_bytes())?;
    }
    Ok(0)
}

/// Resolves a host name and writes its address as a C string.
pub(super) fn resolve(call: Call<'_>, name: u64, buffer: u64) -> Outcome {
    let (kernel, name) = (call.kernel, call.memory.string(name)?);
    let found = lookup(&kernel.runtime, &name.to_string_lossy());
    let found = found.inspect_err(|error| kernel.console.note(kernel, &error.to_string()))?;
    let text = format!("{}\0", found.first().ok_or(Errno::ENOENT)?);
    call.memory.write(buffer, text.as_bytes())?;
    Ok(0)
}
