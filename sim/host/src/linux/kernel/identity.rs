//! The properties of the simulated machine, which are the same wherever the test runs.

use std::mem::offset_of;

use nix::errno::Errno;
use nix::libc::{self, sysinfo, utsname};

use super::call::{Call, Outcome, fail};
use super::device::Device;
use crate::platform::memory::structure;
use crate::platform::tracer::STACK_LIMIT;

/// The user and group ID of every process.
pub(super) const USER: u32 = 1_000;

pub(super) const MEMORY: u64 = 8 << 30;

pub(super) const RELEASE: &str = "6.1.0";

/// The limit on a resource, as in `rlimit`.
#[derive(Clone, Copy)]
pub(super) struct Limit {
    pub(super) soft: u64,
    pub(super) hard: u64,
}

impl Limit {
    const fn fixed(value: u64) -> Self {
        Self {
            soft: value,
            hard: value,
        }
    }
}

/// Writes the output of a call that returns 0.
pub(super) fn output(call: Call<'_>, address: u64, bytes: &[u8]) -> Outcome {
    call.memory.write(address, bytes)?;
    Ok(0)
}

pub(super) fn uname(call: Call<'_>, address: u64) -> Outcome {
    let name = call.kernel.program.name.as_bytes();
    let bytes = structure::<utsname>(&[
        (offset_of!(utsname, sysname), b"Linux"),
        (offset_of!(utsname, nodename), &name[..name.len().min(64)]),
        (offset_of!(utsname, release), RELEASE.as_bytes()),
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

/// Implements `sched_getaffinity`, which returns the length of its mask: one word.
pub(super) fn affinity(call: Call<'_>, room: u64, address: u64) -> Outcome {
    if room < 8 {
        return fail(Errno::EINVAL);
    }
    let cpus = u64::MAX >> (64 - call.kernel.program.process.cpus);
    output(call, address, &cpus.to_ne_bytes()).and(Ok(8))
}

/// Implements `prlimit`. Only a change to the limit on descriptors has an effect.
pub(super) fn limit(call: Call<'_>, resource: u32, new: u64, old: u64) -> Outcome {
    let before = match resource {
        libc::RLIMIT_NOFILE => call.kernel.descriptor_limit.get(),
        libc::RLIMIT_STACK => Limit::fixed(STACK_LIMIT),
        _ => Limit::fixed(libc::RLIM_INFINITY),
    };
    if resource == libc::RLIMIT_NOFILE && new != 0 {
        let [soft, hard] = call.memory.words(new)?;
        if soft > hard {
            return fail(Errno::EINVAL);
        } else if hard > before.hard {
            return fail(Errno::EPERM);
        }
        call.kernel.descriptor_limit.set(Limit { soft, hard });
    }
    call.memory
        .write_optional(old, &[before.soft, before.hard])?;
    Ok(0)
}

/// Implements `getresuid` and `getresgid`.
pub(super) fn user_ids(call: Call<'_>, addresses: [u64; 3]) -> Outcome {
    for address in addresses {
        call.memory.write(address, &USER.to_ne_bytes())?;
    }
    Ok(0)
}

/// Implements `setuid` and its relatives, which cannot change anything.
pub(super) fn set_user_ids(ids: &[u64]) -> Outcome {
    // An ID of -1 requests no change.
    let is_unchanged = ids
        .iter()
        .all(|id| [USER, u32::MAX].contains(&(*id as u32)));
    if is_unchanged {
        Ok(0)
    } else {
        fail(Errno::EPERM)
    }
}

/// Implements `getrusage`. All CPU time counts as that of the user.
pub(super) fn usage(call: Call<'_>, whose: i32, address: u64) -> Outcome {
    let micros = match whose {
        libc::RUSAGE_SELF => call.kernel.cpu_time.get() / 1_000,
        libc::RUSAGE_THREAD => call.thread.cpu_time.get() / 1_000,
        _ => 0,
    };
    let time = [micros / 1_000_000, micros % 1_000_000].map(u64::to_ne_bytes);
    output(
        call,
        address,
        &structure::<libc::rusage>(&[(offset_of!(libc::rusage, ru_utime), time.as_flattened())]),
    )
}

pub(super) fn random(call: Call<'_>, address: u64, len: u64) -> Outcome {
    let bytes = Device::Random.read(call.kernel, len as usize);
    output(call, address, &bytes).and(Ok(bytes.len() as i64))
}
