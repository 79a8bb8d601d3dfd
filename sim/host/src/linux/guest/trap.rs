//! Forwards the system calls of a host's threads to the simulator.
//!
//! A call may come from inside `malloc`, so nothing here allocates unless the run has failed.

#![expect(
    unsafe_code,
    reason = "handles SIGSYS, starts threads and implements functions that C calls"
)]

use std::arch::naked_asm;
use std::backtrace::Backtrace;
use std::ffi::{c_char, c_int, c_void};
use std::hint::black_box;
use std::mem::{transmute, zeroed};
use std::sync::OnceLock;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU32};

use nix::libc::{self, addrinfo, siginfo_t, timespec, timeval, ucontext_t};

use crate::platform::mailbox::{Mailbox, Reply, WALL, clock_index, request};
use crate::platform::sys::syscall;

/// The `si_code` of a trapped system call.
const SYS_SECCOMP: c_int = 1;

/// The number of clock readings after which a thread yields. Time stands still during a turn,
/// so a loop that waits for the clock would otherwise never end.
const READINGS_MAX: u32 = 200;

const SECOND: u64 = 1_000_000_000;

pub(super) static MAILBOX: OnceLock<&Mailbox> = OnceLock::new();

/// The number of clock readings during this turn.
static READINGS: AtomicU32 = AtomicU32::new(0);

/// Whether the run has failed and a backtrace is being resolved, which reads real files.
static IS_RESOLVING: AtomicBool = AtomicBool::new(false);

type Registers = [i64; 23];

pub(super) fn mailbox() -> &'static Mailbox {
    MAILBOX.get().expect("the process is a host")
}

pub(super) extern "C" fn on_sigsys(_: c_int, info: *mut siginfo_t, context: *mut c_void) {
    // SAFETY: the kernel passes both structures to a handler with `SA_SIGINFO`.
    let (info, context) = unsafe { (&*info, &mut *context.cast::<ucontext_t>()) };
    if info.si_code != SYS_SECCOMP {
        // The simulator has interrupted a thread that makes no system call.
        send_backtrace();
    }
    let registers = &mut context.uc_mcontext.gregs;
    let at = |register: c_int| registers[register as usize];
    let arguments = [
        at(libc::REG_RDI) as u64,
        at(libc::REG_RSI) as u64,
        at(libc::REG_RDX) as u64,
        at(libc::REG_R10) as u64,
        at(libc::REG_R8) as u64,
        at(libc::REG_R9) as u64,
    ];
    registers[libc::REG_RAX as usize] = forward(at(libc::REG_RAX), arguments, Some(registers));
}

/// Makes a request to the simulator and returns its result.
pub(super) fn call(number: i64, arguments: [u64; 6]) -> i64 {
    forward(number, arguments, None)
}

fn forward(number: i64, arguments: [u64; 6], registers: Option<&mut Registers>) -> i64 {
    if IS_RESOLVING.load(Relaxed) {
        return read_only(number, arguments);
    }
    let mut reply = mailbox().exchange(number, arguments);
    loop {
        READINGS.store(0, Relaxed);
        reply = match reply {
            Reply::Return(result) => return result,
            Reply::Signal {
                signal,
                handler,
                result,
            } => {
                run_handler(signal, handler);
                result.map_or_else(|| mailbox().exchange(number, arguments), Reply::Return)
            }
            Reply::Spawn(slot) => {
                let registers = registers.as_deref().expect("`clone` is always trapped");
                let thread = spawn(slot, arguments, registers);
                mailbox().exchange(request::SPAWNED, [thread as u64, 0, 0, 0, 0, 0])
            }
            // SAFETY: the thread has requested this call itself.
            Reply::Exit => return unsafe { syscall(libc::SYS_exit, &arguments) },
            Reply::Backtrace => {
                // glibc's unwind information for `clone` ends before its `syscall` instruction.
                if let (Some(registers), libc::SYS_clone) = (registers, number) {
                    registers[libc::REG_RIP as usize] -= 3;
                    black_box(registers);
                }
                send_backtrace()
            }
        };
    }
}

fn run_handler(signal: c_int, handler: u64) {
    type Handler = extern "C" fn(c_int, *mut siginfo_t, *mut ucontext_t);
    // SAFETY: zeros are valid for both structures. The program has registered `handler` with
    // `sigaction`, and one that takes only the signal ignores the other registers.
    unsafe {
        let (mut info, mut context) = (zeroed::<siginfo_t>(), zeroed::<ucontext_t>());
        info.si_signo = signal;
        transmute::<u64, Handler>(handler)(signal, &raw mut info, &raw mut context);
    }
}

/// Performs a trapped `clone`, and returns its result in the parent.
///
/// The new thread must continue after the trapped instruction, not in this handler. It starts
/// at the `ret` of [`syscall`] on its own stack, which is prepared to lead to [`thread_start`].
fn spawn(slot: usize, mut arguments: [u64; 6], registers: &Registers) -> i64 {
    let at = |register: c_int| registers[register as usize] as u64;
    let frame = [
        thread_start as *const () as u64,
        slot as u64,
        at(libc::REG_R15),
        at(libc::REG_R14),
        at(libc::REG_R13),
        at(libc::REG_R12),
        at(libc::REG_R10),
        at(libc::REG_R9),
        at(libc::REG_R8),
        at(libc::REG_RBP),
        at(libc::REG_RBX),
        at(libc::REG_RDX),
        at(libc::REG_RSI),
        at(libc::REG_RDI),
        at(libc::REG_RIP),
    ];
    arguments[1] -= size_of_val(&frame) as u64;
    // SAFETY: the second argument is the top of an unused stack, so the memory below it is
    // free. Apart from that frame, this is the call that the program made.
    unsafe {
        (arguments[1] as *mut [u64; 15]).write_unaligned(frame);
        syscall(libc::SYS_clone, &arguments)
    }
}

/// Waits for the thread's first turn, restores the registers of the trapped `clone`, and
/// returns 0 from it.
///
/// # Safety
///
/// The stack must hold the frame that [`spawn`] writes.
#[unsafe(naked)]
unsafe extern "C" fn thread_start() {
    extern "C" fn await_first_turn(slot: usize) {
        mailbox().await_turn(slot);
        READINGS.store(0, Relaxed);
    }
    naked_asm!(
        "pop rdi",
        "mov rbx, rsp",
        "and rsp, -16",
        "call {wait}",
        "mov rsp, rbx",
        "pop r15; pop r14; pop r13; pop r12; pop r10; pop r9; pop r8",
        "pop rbp; pop rbx; pop rdx; pop rsi; pop rdi",
        "xor eax, eax",
        "ret",
        wait = sym await_first_turn,
    )
}

/// Sends the calling thread's backtrace. The simulator then kills the process.
fn send_backtrace() -> ! {
    IS_RESOLVING.store(true, Relaxed);
    let text = Backtrace::force_capture().to_string();
    let arguments = [text.as_ptr() as u64, text.len() as u64, 0, 0, 0, 0];
    loop {
        mailbox().exchange(request::BACKTRACE, arguments);
    }
}

/// Passes a call to the real kernel if it only reads files.
fn read_only(number: i64, arguments: [u64; 6]) -> i64 {
    let only_reads = match number {
        libc::SYS_openat => arguments[2] as c_int & !libc::O_CLOEXEC == libc::O_RDONLY,
        libc::SYS_close
        | libc::SYS_fstat
        | libc::SYS_lseek
        | libc::SYS_mmap
        | libc::SYS_read
        | libc::SYS_readlink
        | libc::SYS_statx => true,
        // Debug builds of the standard library check a descriptor before closing it.
        libc::SYS_fcntl => arguments[1] as c_int == libc::F_GETFD,
        // No other thread will run again, so there is nothing to wake or to wait for.
        libc::SYS_futex => return 0,
        _ => false,
    };
    if !only_reads {
        return -i64::from(libc::ENOSYS);
    }
    // SAFETY: this is the call that the standard library made.
    unsafe { syscall(number, &arguments) }
}

/// Returns the reading of a clock as seconds and nanoseconds.
fn read_clock(clock: usize) -> (i64, i64) {
    if READINGS.fetch_add(1, Relaxed) >= READINGS_MAX {
        call(libc::SYS_sched_yield, [0; 6]);
    }
    mailbox().was_read[clock].store(true, Relaxed);
    let reading = mailbox().clocks[clock].load(Relaxed);
    ((reading / SECOND) as i64, (reading % SECOND) as i64)
}

pub(super) extern "C" fn clock_gettime(id: libc::clockid_t, time: &mut timespec) -> c_int {
    (time.tv_sec, time.tv_nsec) = read_clock(clock_index(id));
    0
}

pub(super) extern "C" fn gettimeofday(
    time: Option<&mut timeval>,
    zone: Option<&mut [c_int; 2]>,
) -> c_int {
    if let Some(time) = time {
        let (seconds, nanoseconds) = read_clock(WALL);
        (time.tv_sec, time.tv_usec) = (seconds, nanoseconds / 1_000);
    }
    if let Some(zone) = zone {
        *zone = [0; 2];
    }
    0
}

pub(super) extern "C" fn time(copy: Option<&mut i64>) -> i64 {
    let (seconds, _) = read_clock(WALL);
    if let Some(copy) = copy {
        *copy = seconds;
    }
    seconds
}

pub(super) extern "C" fn getcpu(cpu: Option<&mut u32>, node: Option<&mut u32>) -> c_int {
    cpu.into_iter().chain(node).for_each(|it| *it = 0);
    0
}

pub(super) extern "C" fn getrandom(
    buffer: u64,
    len: u64,
    flags: u32,
    _: u64,
    state_len: u64,
) -> i64 {
    // With this length, the C library queries the layout of the vDSO's state.
    if state_len == u64::MAX {
        return -i64::from(libc::ENOSYS);
    }
    call(libc::SYS_getrandom, [buffer, len, flags.into(), 0, 0, 0])
}

/// Resolves a name in the simulator. The C library sees only the numeric address, so it
/// queries no resolver, and its `freeaddrinfo` fits the result.
///
/// # Safety
///
/// The arguments must be valid for `getaddrinfo`.
pub(super) unsafe extern "C" fn getaddrinfo(
    mut name: *const c_char,
    port: *const c_char,
    hints: *const addrinfo,
    found: *mut *mut addrinfo,
) -> c_int {
    type Original = unsafe extern "C" fn(
        *const c_char,
        *const c_char,
        *const addrinfo,
        *mut *mut addrinfo,
    ) -> c_int;
    let mut address: [c_char; 64] = [0; 64];
    let arguments = [name as u64, address.as_mut_ptr() as u64, 0, 0, 0, 0];
    if !name.is_null() && call(request::RESOLVE, arguments) == 0 {
        name = address.as_ptr();
    }
    // SAFETY: `hints` is null or valid, and zeros are the default hints. The C library defines
    // the function with this signature and contract.
    unsafe {
        let mut hints = hints.as_ref().copied().unwrap_or(zeroed());
        hints.ai_flags &= !libc::AI_ADDRCONFIG;
        hints.ai_flags |= libc::AI_NUMERICHOST | libc::AI_NUMERICSERV;
        let original = libc::dlsym(libc::RTLD_NEXT, c"getaddrinfo".as_ptr());
        transmute::<*mut c_void, Original>(original)(name, port, &raw const hints, found)
    }
}
