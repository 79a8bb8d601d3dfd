//! The calls to the real kernel that have no safe wrapper, and the code of the shared pages.

#![expect(unsafe_code, reason = "makes system calls and maps shared memory")]

use std::arch::global_asm;
use std::ffi::CStr;
use std::io;
use std::mem::{offset_of, transmute};
use std::num::NonZeroUsize;
use std::ops::Deref;
use std::os::fd::AsFd;
use std::os::unix::process::CommandExt as _;
use std::process::Command;
use std::ptr::NonNull;
use std::sync::OnceLock;
use std::time::Duration;

use nix::errno::Errno;
use nix::libc;
use nix::sys::mman::{MapFlags, ProtFlags, mmap, munmap};
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use nix::sys::signal::{SaFlags, SigAction, SigHandler, SigSet, Signal, sigaction};
use nix::sys::{prctl, ptrace};
use nix::unistd::Pid;

use super::pages::{self, CODE, Clocks, DATA, READINGS_MAX, SIGNAL_RETURN, STUB_LEN};
use super::{Registers, STACK_LIMIT};

/// The register set with the vector and floating-point registers.
const NT_X86_XSTATE: usize = 0x202;

/// An upper bound for the size of that set.
const XSTATE_MAX: usize = 16 * 1024;

/// The options of `arch_prctl` that query and set whether a thread may execute `cpuid`.
const ARCH_GET_CPUID: u64 = 0x1011;
pub(super) const ARCH_SET_CPUID: u64 = 0x1012;

// The only code of the simulator in a foreign process. It uses one word of the stack and no
// thread-locals, so it also runs on Go's stacks.
global_asm!(
    ".pushsection .rodata",
    ".globl steadfast_host_stub",
    "steadfast_host_stub:",
    // `rt_sigreturn`, in the encoding by which unwinders recognize a signal frame.
    ".org steadfast_host_stub + {signal_return}",
    "mov rax, 15; syscall",
    // Reads the clock with index r8 into rax (seconds) and rdx, and yields after many readings.
    "2: movabs r9, {data}",
    "inc dword ptr [r9 + {readings}]; cmp dword ptr [r9 + {readings}], {readings_max}; jbe 3f",
    "lea rax, [r9 + {preserved}]; mov [rax], rbx; mov [rax + 8], rbp; mov [rax + 16], r12",
    "mov [rax + 24], r13; mov [rax + 32], r14; mov [rax + 40], r15; mov [rax + 48], rsp",
    "mov eax, {sched_yield}; syscall",
    "3: mov byte ptr [r9 + r8 + {was_read}], 1; mov rax, [r9 + 8 * r8]",
    "xor edx, edx; mov ecx, 1000000000; div rcx; ret",
    // The bit sets hold the IDs of the wall clocks and of the monotonic ones.
    ".org steadfast_host_stub + {clock_gettime}",
    "cmp edi, 11; ja 5f",
    "mov r8d, 1; mov eax, 0x921; bt eax, edi; jc 4f",
    "xor r8d, r8d; mov eax, 0x2d2; bt eax, edi; jnc 5f",
    "4: call 2b; mov [rsi], rax; mov [rsi + 8], rdx; xor eax, eax; ret",
    "5: mov eax, {sys_clock_gettime}; syscall; ret",
    ".org steadfast_host_stub + {gettimeofday}",
    "test rsi, rsi; jz 6f; mov qword ptr [rsi], 0",
    "6: test rdi, rdi; jz 7f; mov r8d, 1; call 2b; mov [rdi], rax",
    "mov eax, edx; xor edx, edx; mov ecx, 1000; div ecx; mov [rdi + 8], rax",
    "7: xor eax, eax; ret",
    ".org steadfast_host_stub + {time}",
    "mov r8d, 1; call 2b; test rdi, rdi; jz 8f; mov [rdi], rax",
    "8: ret",
    ".org steadfast_host_stub + {getcpu}",
    "xor eax, eax; test rdi, rdi; jz 9f; mov [rdi], eax",
    "9: test rsi, rsi; jz 22f; mov [rsi], eax",
    "22: ret",
    // Callers fall back to the system call.
    ".org steadfast_host_stub + {getrandom}",
    "mov rax, -{enosys}; ret",
    // Injected calls, which the filter exempts.
    ".org steadfast_host_stub + {call}",
    "syscall; int3",
    // Opens the path rdi with the flags rsi, and maps r13 bytes of it at r12.
    ".org steadfast_host_stub + {map_file}",
    "mov eax, {open}; syscall; test rax, rax; js 23f",
    "mov r8, rax; mov rdi, r12; mov rsi, r13; mov eax, {mmap}; syscall",
    "mov r12, rax; mov rdi, r8; mov eax, {close}; syscall; mov rax, r12",
    "23: int3",
    ".org steadfast_host_stub + {len}",
    ".popsection",
    data = const DATA,
    readings = const offset_of!(Clocks, readings),
    was_read = const offset_of!(Clocks, was_read),
    preserved = const offset_of!(Clocks, preserved),
    readings_max = const READINGS_MAX,
    sched_yield = const libc::SYS_sched_yield,
    sys_clock_gettime = const libc::SYS_clock_gettime,
    open = const libc::SYS_open,
    mmap = const libc::SYS_mmap,
    close = const libc::SYS_close,
    enosys = const libc::ENOSYS,
    call = const pages::CALL - CODE,
    map_file = const pages::MAP_FILE - CODE,
    signal_return = const SIGNAL_RETURN - CODE,
    clock_gettime = const pages::CLOCK_GETTIME_OFFSET,
    gettimeofday = const pages::GETTIMEOFDAY_OFFSET,
    time = const pages::TIME_OFFSET,
    getcpu = const pages::GETCPU_OFFSET,
    getrandom = const pages::GETRANDOM_OFFSET,
    len = const STUB_LEN,
);

unsafe extern "C" {
    #[link_name = "steadfast_host_stub"]
    pub(super) safe static STUB: [u8; STUB_LEN];
}

/// Starts a process that the calling thread traces, and that dies with that thread.
pub(super) fn spawn_traced(command: &mut Command) -> io::Result<Pid> {
    let (_, stack_max) = getrlimit(Resource::RLIMIT_STACK)?;
    let prepare = move || {
        setrlimit(Resource::RLIMIT_CORE, 0, 0)?;
        // The limit decides where mappings start.
        setrlimit(
            Resource::RLIMIT_STACK,
            STACK_LIMIT.min(stack_max),
            stack_max,
        )?;
        // The simulator stops threads with real signals, and a mask is inherited.
        SigSet::empty().thread_set_mask()?;
        prctl::set_pdeathsig(Signal::SIGKILL)?;
        Ok(ptrace::traceme()?)
    };
    // SAFETY: the closure only makes system calls.
    let child = unsafe { command.pre_exec(prepare) }.spawn()?;
    Ok(Pid::from_raw(child.id() as i32))
}

/// Returns the offset of a function in the vDSO, which is the same in every process.
pub(super) fn vdso_offset(name: &CStr) -> Option<u64> {
    // SAFETY: the names are C strings, nothing is loaded, and the handle is checked.
    unsafe {
        let vdso = libc::dlopen(
            c"linux-vdso.so.1".as_ptr(),
            libc::RTLD_LAZY | libc::RTLD_NOLOAD,
        );
        let function = NonNull::new(libc::dlsym(NonNull::new(vdso)?.as_ptr(), name.as_ptr()))?;
        Some(function.as_ptr() as u64 - libc::getauxval(libc::AT_SYSINFO_EHDR))
    }
}

/// Returns the vector and floating-point registers of a stopped thread, in the `xsave` format.
pub(super) fn float_registers(thread: Pid) -> nix::Result<Vec<u8>> {
    let mut bytes = vec![0; XSTATE_MAX];
    let len = transfer_floats(libc::PTRACE_GETREGSET, thread, &mut bytes)?;
    bytes.truncate(len);
    Ok(bytes)
}

pub(super) fn set_float_registers(thread: Pid, bytes: &mut [u8]) -> nix::Result<()> {
    transfer_floats(libc::PTRACE_SETREGSET, thread, bytes).map(drop)
}

fn transfer_floats(request: u32, thread: Pid, bytes: &mut [u8]) -> nix::Result<usize> {
    let mut buffer = libc::iovec {
        iov_base: bytes.as_mut_ptr().cast(),
        iov_len: bytes.len(),
    };
    // SAFETY: the kernel accesses only the buffer, which outlives the call.
    let result = unsafe { libc::ptrace(request, thread.as_raw(), NT_X86_XSTATE, &raw mut buffer) };
    Errno::result(result).map(|_| buffer.iov_len)
}

/// Returns the `siginfo_t` of the signal that has stopped a thread.
pub(super) fn signal_information(thread: Pid) -> nix::Result<[u8; 128]> {
    let mut bytes = [0_u8; size_of::<libc::siginfo_t>()];
    // SAFETY: the kernel writes one `siginfo_t`.
    let result = unsafe {
        libc::ptrace(
            libc::PTRACE_GETSIGINFO,
            thread.as_raw(),
            0_usize,
            &raw mut bytes,
        )
    };
    Errno::result(result).map(|_| bytes)
}

/// Sends a real signal to one thread.
pub(super) fn signal_thread(process: Pid, thread: Pid, signal: Signal) -> nix::Result<()> {
    let (process, thread) = (process.as_raw(), thread.as_raw());
    // SAFETY: the call accesses no memory.
    let result = unsafe { libc::syscall(libc::SYS_tgkill, process, thread, signal as i32) };
    Errno::result(result).map(drop)
}

/// Returns the registers in the kernel's order.
pub(super) fn words_of(registers: &Registers) -> [u64; 27] {
    // SAFETY: the structure consists of these integers.
    unsafe { transmute::<Registers, [u64; 27]>(*registers) }
}

/// Returns the real CPU time of a process. The C library's function would read simulated time.
pub(super) fn cpu_time(process: Pid) -> Duration {
    // The encoding of `clock_getcpuclockid`.
    let clock = (!process.as_raw() << 3) | 2;
    let mut time = [0_u64; 2];
    // SAFETY: the kernel writes one `timespec`, which has the layout of `time`.
    unsafe { libc::syscall(libc::SYS_clock_gettime, clock, &raw mut time) };
    Duration::new(time[0], time[1] as u32)
}

/// The action for `SIGSEGV` that [`on_own_fault`] has replaced.
static FAULT_ACTION: OnceLock<nix::Result<SigAction>> = OnceLock::new();

/// Traps `cpuid` in the calling thread, as in its tracees, until that thread next executes it.
///
/// A switch between threads that differ in this setting writes a register of the CPU, which a
/// hypervisor must emulate. That can be a third of the cost of a stop. The process must run no
/// code of the user, which could replace the handler of `SIGSEGV`.
pub(in crate::platform) fn trap_own_cpuid() {
    let replaced = FAULT_ACTION.get_or_init(|| {
        let handler = SigHandler::Handler(on_own_fault);
        let action = SigAction::new(handler, SaFlags::SA_ONSTACK, SigSet::empty());
        // SAFETY: the handler only makes system calls.
        unsafe { sigaction(Signal::SIGSEGV, &action) }
    });
    if replaced.is_ok() {
        allow_cpuid(false);
    }
}

/// Removes the likeliest cause of a fault, after which the instruction is repeated. Any other
/// fault thus reaches the original action, at the latest when it is raised for the third time.
extern "C" fn on_own_fault(_signal: i32) {
    if is_cpuid_trapped() {
        allow_cpuid(true);
    } else if let Some(Ok(original)) = FAULT_ACTION.get() {
        // SAFETY: the process had this action before.
        let _ = unsafe { sigaction(Signal::SIGSEGV, original) };
    }
}

/// Lets `work` execute `cpuid`, without ending the trap of the calling thread for good.
pub(super) fn with_cpuid<T>(work: impl FnOnce() -> T) -> T {
    if !is_cpuid_trapped() {
        return work();
    }
    allow_cpuid(true);
    let result = work();
    allow_cpuid(false);
    result
}

fn is_cpuid_trapped() -> bool {
    // SAFETY: the call accesses no memory.
    unsafe { libc::syscall(libc::SYS_arch_prctl, ARCH_GET_CPUID, 0) == 0 }
}

/// Has no effect on a machine that cannot trap `cpuid`.
fn allow_cpuid(is_allowed: bool) {
    // SAFETY: the call accesses no memory, and `on_own_fault` handles the trap.
    unsafe { libc::syscall(libc::SYS_arch_prctl, ARCH_SET_CPUID, u64::from(is_allowed)) };
}

/// [`Clocks`] in shared memory.
pub(super) struct SharedClocks(NonNull<Clocks>);

impl SharedClocks {
    const LEN: NonZeroUsize = NonZeroUsize::new(size_of::<Clocks>()).expect("it has fields");

    /// Maps the page of a file at `offset`.
    pub(super) fn new(file: impl AsFd, offset: i64) -> nix::Result<Self> {
        let access = ProtFlags::PROT_READ | ProtFlags::PROT_WRITE;
        // SAFETY: the kernel chooses the address, so no existing mapping is replaced.
        let start = unsafe { mmap(None, Self::LEN, access, MapFlags::MAP_SHARED, file, offset) }?;
        Ok(Self(start.cast()))
    }
}

impl Deref for SharedClocks {
    type Target = Clocks;

    fn deref(&self) -> &Clocks {
        // SAFETY: the mapping is page-aligned and lives as long as `self`. The structure consists
        // of atomics, for which zeros are valid and which another process may change.
        unsafe { self.0.as_ref() }
    }
}

impl Drop for SharedClocks {
    fn drop(&mut self) {
        // SAFETY: no reference outlives `self`.
        unsafe { munmap(self.0.cast(), Self::LEN.get()) }.unwrap_or_default();
    }
}

#[cfg(test)]
mod tests {
    use std::arch::x86_64::__cpuid;

    use super::*;

    #[test]
    fn thread_that_traps_its_own_cpuid_can_still_execute_it() {
        let expected = __cpuid(0);
        trap_own_cpuid();
        let was_trapped = is_cpuid_trapped();
        assert_eq!(with_cpuid(|| __cpuid(0)), expected);
        assert_eq!(is_cpuid_trapped(), was_trapped);
        assert_eq!(__cpuid(0), expected);
        assert!(!is_cpuid_trapped());
    }
}
