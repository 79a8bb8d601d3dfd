//! The properties of the simulated machine, which are the same wherever the test runs.

use std::mem::offset_of;

use nix::errno::Errno;
use nix::libc::{self, sysinfo, utsname};

use super::call::{Call, Outcome, fail};
use super::descriptor::DESCRIPTORS_MAX;
use super::device::Device;
use crate::platform::memory::structure;

/// The user and group ID of every process.
pub(super) const USER: u32 = 1_000;

/// The set of CPUs. With two, a multi-threaded tokio runtime has two workers.
const CPUS: u64 = 0b11;

const MEMORY: u64 = 8 << 30;

/// Writes the output of a call that returns 0.
pub(super) fn output(call: Call<'_>, address: u64, bytes: &[u8]) -> Outcome {
    call.memory.write(address, bytes)?;
    Ok(0)
}

pub(super) fn uname(call: Call<'_>, address: u64) -> Outcome {
    let name = call.kernel.name.as_bytes();
    let bytes = structure::<utsname>(&[
        (offset_of!(utsname, sysname), b"Linux"),
        (offset_of!(utsname, nodename), &name[..name.len().min(64)]),
        (offset_of!(utsname, release), b"6.1.0"),
        (offset_of!(utsname, version), b"Steadfast"),
        (offset_of!(utsname, machine), b"x86_64"),
    ]);
    output(call, address, &bytes)
}

pub(super) fn system_information(call: Call<'_>, address: u64) -> Outcome {
    let bytes = structure::<sysinfo>(&[
        (offset_of!(sysinfo, totalram), &MEMORY.to_ne_bytes()),
        (offset_of!(sysinfo, freeram), &MEMORY.to_ne_bytes()),
        (offset_of!(sysinfo, mem_unit), &[1]),
    ]);
    output(call, address, &bytes)
}

pub(super) fn affinity(call: Call<'_>, room: u64, address: u64) -> Outcome {
    if room < 8 {
        return fail(Errno::EINVAL);
    }
    output(call, address, &CPUS.to_ne_bytes()).and(Ok(8))
}

/// Reads a resource limit. Changes are accepted and have no effect.
pub(super) fn limit(call: Call<'_>, resource: u32, address: u64) -> Outcome {
    let limit = match resource {
        libc::RLIMIT_NOFILE => DESCRIPTORS_MAX as u64,
        libc::RLIMIT_STACK => 8 << 20,
        _ => libc::RLIM_INFINITY,
    };
    call.memory.write_optional(address, &[limit, limit])?;
    Ok(0)
}

pub(super) fn random(call: Call<'_>, address: u64, len: u64) -> Outcome {
    let bytes = Device::Random.read(call.kernel, len as usize);
    output(call, address, &bytes).and(Ok(bytes.len() as i64))
}
