//! The seccomp filter of a host. It is written as BPF because filter compilers cannot match
//! on the instruction pointer.

use std::mem::offset_of;

use nix::libc::{self, seccomp_data, sock_filter};

/// `AUDIT_ARCH_X86_64`.
const ARCHITECTURE: u32 = 0xc000_003e;

/// The calls that affect only the process's own memory and threads.
const ALLOWED: [i64; 6] = [
    libc::SYS_arch_prctl,
    libc::SYS_brk,
    libc::SYS_madvise,
    libc::SYS_mprotect,
    libc::SYS_mremap,
    libc::SYS_munmap,
];

/// The calls that always need a ptrace stop, to access the registers or to inject a real call.
const TRACED: [i64; 7] = [
    libc::SYS_clone,
    libc::SYS_execve,
    libc::SYS_exit,
    libc::SYS_fork,
    libc::SYS_rt_sigreturn,
    libc::SYS_sigaltstack,
    libc::SYS_vfork,
];

/// A call that fails without a stop.
pub(in crate::platform) struct Refusal {
    pub(in crate::platform) number: i64,
    pub(in crate::platform) error: i32,
}

/// Returns the instructions of a filter that stops the thread at every call, except for those
/// that manage private memory and those made from the `len` bytes at `exempt`. The length is a
/// power of two, and the address a multiple of it. `usual` is the `SECCOMP_RET_*` action for the
/// calls that are unlikely to need the registers, and are not `refused`.
pub(super) fn program(exempt: u64, len: u32, refused: &[Refusal], usual: u32) -> Vec<u8> {
    let trace = finish(libc::SECCOMP_RET_TRACE);
    let allow = finish(libc::SECCOMP_RET_ALLOW);
    // BPF loads 32 bits at a time, so the instruction pointer is compared in halves.
    let pointer = offset_of!(seccomp_data, instruction_pointer);

    let mut native = vec![
        load(pointer),
        mask(!(len - 1) as i32),
        if_equal(exempt as u32, 3),
        load(pointer + 4),
        if_equal((exempt >> 32) as u32, 1),
        allow,
        load(offset_of!(seccomp_data, nr)),
    ];
    for number in ALLOWED {
        native.extend([if_equal(number as u32, 1), allow]);
    }
    for Refusal { number, error } in refused {
        let action = libc::SECCOMP_RET_ERRNO | (*error as u32 & libc::SECCOMP_RET_DATA);
        native.extend([if_equal(*number as u32, 1), finish(action)]);
    }
    for number in TRACED {
        native.extend([if_equal(number as u32, 1), trace]);
    }
    // `mmap` is allowed only if its flags, the fourth argument, request private anonymous memory.
    native.extend([
        if_equal(libc::SYS_mmap as u32, 5),
        load(offset_of!(seccomp_data, args) + 3 * size_of::<u64>()),
        mask(libc::MAP_ANONYMOUS | libc::MAP_SHARED | libc::MAP_HUGETLB),
        if_equal(libc::MAP_ANONYMOUS as u32, 1),
        allow,
        trace,
    ]);
    // The console needs the stack pointer of a thread that writes to it.
    native.extend([
        if_equal(libc::SYS_write as u32, 5),
        load(offset_of!(seccomp_data, args)),
        if_equal(libc::STDOUT_FILENO as u32, 1),
        trace,
        if_equal(libc::STDERR_FILENO as u32, 1),
        trace,
        finish(usual),
    ]);
    // A call through another ABI has different numbers, and kills the process.
    let mut program = vec![
        load(offset_of!(seccomp_data, arch)),
        if_equal(ARCHITECTURE, native.len() as u8),
    ];
    program.extend(native);
    program.push(finish(libc::SECCOMP_RET_KILL_PROCESS));
    program.into_iter().flat_map(encode).collect()
}

/// Returns an instruction. A failed comparison skips `jf` instructions.
const fn instruction(code: u32, k: u32, jf: u8) -> sock_filter {
    sock_filter {
        code: code as u16,
        jt: 0,
        jf,
        k,
    }
}

/// Loads the 32-bit word at an offset in `seccomp_data`.
const fn load(offset: usize) -> sock_filter {
    instruction(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, offset as u32, 0)
}

/// Skips the next `len` instructions unless the loaded word equals `value`.
const fn if_equal(value: u32, len: u8) -> sock_filter {
    instruction(libc::BPF_JMP | libc::BPF_JEQ, value, len)
}

/// Clears all but the given bits of the loaded word.
const fn mask(bits: i32) -> sock_filter {
    instruction(libc::BPF_ALU | libc::BPF_AND, bits as u32, 0)
}

/// Ends the filter with a `SECCOMP_RET_*` action.
const fn finish(action: u32) -> sock_filter {
    instruction(libc::BPF_RET, action, 0)
}

fn encode(sock_filter { code, jt, jf, k }: sock_filter) -> Vec<u8> {
    [&code.to_ne_bytes()[..], &[jt, jf], &k.to_ne_bytes()].concat()
}
