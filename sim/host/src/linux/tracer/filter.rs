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

/// Returns the instructions of a filter that stops the thread at every call, except for those
/// that manage private memory and those made from the address `exempt`.
pub(super) fn program(exempt: u64) -> Vec<u8> {
    let instruction = |code: u32, k: u32, jf: u8| sock_filter {
        code: code as u16,
        jt: 0,
        jf,
        k,
    };
    let load = |at: usize| instruction(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, at as u32, 0);
    // These guard the next `len` instructions.
    let if_equal = |value: u32, len| instruction(libc::BPF_JMP | libc::BPF_JEQ, value, len);
    let mask = |bits: i32| instruction(libc::BPF_ALU | libc::BPF_AND, bits as u32, 0);
    let finish = |action: u32| instruction(libc::BPF_RET, action, 0);
    let allow = finish(libc::SECCOMP_RET_ALLOW);
    let pointer = offset_of!(seccomp_data, instruction_pointer);

    let mut native = vec![
        load(pointer),
        if_equal(exempt as u32, 3),
        load(pointer + 4),
        if_equal((exempt >> 32) as u32, 1),
        allow,
        load(offset_of!(seccomp_data, nr)),
    ];
    native.extend(
        ALLOWED
            .iter()
            .flat_map(|number| [if_equal(*number as u32, 1), allow]),
    );
    native.extend([
        if_equal(libc::SYS_mmap as u32, 4),
        load(offset_of!(seccomp_data, args) + 3 * 8),
        mask(libc::MAP_ANONYMOUS | libc::MAP_SHARED | libc::MAP_HUGETLB),
        if_equal(libc::MAP_ANONYMOUS as u32, 1),
        allow,
        finish(libc::SECCOMP_RET_TRACE),
    ]);
    let mut program = vec![
        load(offset_of!(seccomp_data, arch)),
        if_equal(ARCHITECTURE, native.len() as u8),
    ];
    program.extend(native);
    program.push(finish(libc::SECCOMP_RET_KILL_PROCESS));
    let encode = |&sock_filter { code, jt, jf, k }: &sock_filter| {
        [&code.to_ne_bytes()[..], &[jt, jf], &k.to_ne_bytes()].concat()
    };
    program.iter().flat_map(encode).collect()
}
