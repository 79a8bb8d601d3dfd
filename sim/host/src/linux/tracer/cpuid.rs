//! The trap on `cpuid`, which hides `rdrand` and `rdseed` from a program. Those two cannot be
//! trapped themselves.

use std::arch::x86_64::__cpuid_count;

use nix::libc;

use super::{Registers, Tracee, sys};

/// The encoding of the instruction.
pub(super) const CPUID: &[u8] = &[0x0f, 0xa2];

/// Two features in its results.
const RDRAND: u32 = 1 << 30;
const RDSEED: u32 = 1 << 18;

impl Tracee {
    /// Traps `cpuid` in this thread and its descendants until they execute a program. Some CPUs and
    /// hypervisors cannot do that.
    pub(in crate::platform) fn hide_hardware_randomness(&self) {
        let _ = self.call(libc::SYS_arch_prctl, [sys::ARCH_SET_CPUID, 0, 0, 0, 0, 0]);
    }
}

/// Completes the instruction.
pub(super) fn identify_cpu(registers: &mut Registers) {
    let leaf = registers.rax as u32;
    let subleaf = registers.rcx as u32;
    let mut result = sys::with_cpuid(|| __cpuid_count(leaf, subleaf));
    match (leaf, subleaf) {
        (1, _) => result.ecx &= !RDRAND,
        (7, 0) => result.ebx &= !RDSEED,
        _ => {}
    }
    registers.rax = result.eax.into();
    registers.rbx = result.ebx.into();
    registers.rcx = result.ecx.into();
    registers.rdx = result.edx.into();
    registers.rip += CPUID.len() as u64;
}
