//! Takes control of a program before its first instruction.

use std::io;
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Stdio};
use std::rc::Rc;
use std::time::Duration;

use nix::libc;
use nix::sched::{CpuSet, sched_getcpu, sched_setaffinity};
use nix::sys::personality::{self, Persona};
use nix::sys::ptrace::{self, Options};
use nix::unistd::Pid;

use super::listener::{Listener, copy_descriptor};
use super::pages::{CODE, EXEMPT, EXEMPT_LEN, LEN, SCRATCH, VDSO};
use super::{Pages, Refusal, Tracee, filter, sys};

/// The CPU time after which a running thread is interrupted, which it cannot observe.
const TICK: Duration = Duration::from_millis(4);

/// `syscall; int3`
const INJECTED_CALL: u64 = 0xcc_050f;

/// A step of a process's setup that the system refused.
#[derive(Debug, thiserror::Error)]
#[error("cannot {step}: {source}{}", remedy(source))]
pub(in crate::platform) struct StartError {
    step: &'static str,
    source: io::Error,
}

impl StartError {
    /// Returns whether the process was killed during its setup.
    pub(in crate::platform) fn is_killed(&self) -> bool {
        self.source.raw_os_error() == Some(libc::ESRCH)
    }
}

fn remedy(error: &io::Error) -> &'static str {
    match error.raw_os_error() {
        Some(libc::EPERM | libc::ENOSYS) => {
            "\nprocess hosts need ptrace, seccomp filters, process_vm_readv and \
             process_vm_writev. Run the test without `strace -f` or a debugger that follows \
             children, with `kernel.yama.ptrace_scope` at 0 or 1, and in a container with \
             `--cap-add SYS_PTRACE`"
        }
        _ => "",
    }
}

fn step<T>(step: &'static str, result: Result<T, impl Into<io::Error>>) -> Result<T, StartError> {
    result.map_err(|error| {
        let source = error.into();
        StartError { step, source }
    })
}

/// The values that a new program finds in its auxiliary vector.
pub(in crate::platform) struct Startup {
    /// It seeds Go's maps and scheduler, and the stack canary of the C library.
    pub(in crate::platform) random: [u8; 16],
    pub(in crate::platform) user: u32,
    pub(in crate::platform) flags: u64,
}

/// Executes a command, and returns before its first instruction.
pub(in crate::platform) fn spawn(
    mut command: Command,
    pages: &Pages,
) -> Result<Tracee, StartError> {
    // The program never sees its real descriptors, so the first stays valid across `execve`.
    command
        .stdin(step("share memory", pages.file.try_clone())?)
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .current_dir("/")
        .process_group(0);
    // `randomization_warning` reports a refusal.
    let (spawned, _) = without_address_randomization(|| sys::spawn_traced(&mut command));
    let id = step("execute and trace the program", spawned)?;
    let tracee = step("wait for the program", Tracee::adopt(id, None))?;
    let options = Options::PTRACE_O_TRACESECCOMP
        | Options::PTRACE_O_EXITKILL
        | Options::PTRACE_O_TRACEEXIT
        | Options::PTRACE_O_TRACECLONE
        | Options::PTRACE_O_TRACEFORK;
    step("trace the program", ptrace::setoptions(id, options))?;
    Ok(tracee)
}

/// Prepares a program that has just been executed.
pub(in crate::platform) fn prepare(tracee: &Tracee, startup: &Startup) -> Result<(), StartError> {
    let registers = step("read the registers", tracee.read_registers())?;
    tracee.set_registers(registers);
    step("map the shared pages", map_pages(tracee, registers.rip))?;
    let replaced = replace_auxiliary_values(tracee, registers.rsp, startup);
    step("access the process's memory", replaced)
}

/// Borrows the program's first instruction for the call that maps the shared pages.
fn map_pages(tracee: &Tracee, entry: u64) -> nix::Result<()> {
    let original = ptrace::read(tracee.id, entry as ptrace::AddressType)?;
    poke(tracee, entry, INJECTED_CALL)?;
    let access = libc::PROT_READ | libc::PROT_WRITE | libc::PROT_EXEC;
    let flags = libc::MAP_SHARED | libc::MAP_FIXED_NOREPLACE;
    let arguments = [CODE, LEN, access as u64, flags as u64, 0, 0];
    tracee.call_at(entry, libc::SYS_mmap, arguments)?;
    poke(tracee, entry, original as u64)
}

fn replace_auxiliary_values(tracee: &Tracee, stack: u64, startup: &Startup) -> nix::Result<()> {
    let memory = tracee.memory();
    // The stack holds the number of arguments, their pointers and those of the environment, each
    // list with a null pointer at its end, and then the vector's pairs of type and value.
    let [count] = memory.words(stack)?;
    let mut variable = stack + 8 * (count + 2);
    while memory.words(variable)? != [0] {
        variable += 8;
    }
    for entry in (variable + 8..).step_by(16) {
        match memory.words(entry)? {
            [libc::AT_NULL, _] => break,
            [libc::AT_RANDOM, address] => memory.write(address, &startup.random)?,
            [libc::AT_FLAGS, _] => memory.write_optional(entry + 8, &[startup.flags])?,
            [libc::AT_UID..=libc::AT_EGID, _] => {
                memory.write_optional(entry + 8, &[startup.user.into()])?;
            }
            [libc::AT_SYSINFO_EHDR, base] => redirect_vdso(tracee, base)?,
            _ => {}
        }
    }
    Ok(())
}

/// Overwrites the functions of the vDSO with jumps to the shared pages.
fn redirect_vdso(tracee: &Tracee, base: u64) -> nix::Result<()> {
    for (name, replacement) in VDSO {
        if let Some(offset) = sys::vdso_offset(name) {
            // `mov rax, target; jmp rax`. Functions are aligned to 16 bytes, so it fits.
            let target = CODE + replacement;
            poke(tracee, base + offset, 0xb848 | target << 16)?;
            poke(tracee, base + offset + 8, target >> 48 | 0xe0ff << 16)?;
        }
    }
    Ok(())
}

/// Writes a word, even to memory that is not writable.
fn poke(tracee: &Tracee, address: u64, word: u64) -> nix::Result<()> {
    ptrace::write(tracee.id, address as ptrace::AddressType, word as i64)
}

/// Installs what all descendants inherit: the filter, and the trap on the time stamp counter.
///
/// `may_listen` permits a [`Listener`], which takes over `SIGCHLD` in the simulator's process.
/// It requires that [`share_cpu`] has succeeded: Linux repeats a notified call if it gets its
/// response while a real signal is withdrawing it, which is likely only if both happen in parallel.
pub(in crate::platform) fn confine(
    tracee: &mut Tracee,
    pages: &Pages,
    refused: &[Refusal],
    may_listen: bool,
) -> Result<(), StartError> {
    let prctl = |option: i32, value: i32| {
        tracee.call(libc::SYS_prctl, [option as u64, value as u64, 0, 0, 0, 0])
    };
    step("drop privileges", prctl(libc::PR_SET_NO_NEW_PRIVS, 1))?;
    step(
        "trap `rdtsc`",
        prctl(libc::PR_SET_TSC, libc::PR_TSC_SIGSEGV),
    )?;
    let listening = libc::SECCOMP_FILTER_FLAG_NEW_LISTENER;
    // The copy needs Linux 5.6. A container may forbid it, or have a listener itself.
    if may_listen
        && copy_descriptor(tracee.process, 0).is_ok()
        && let Ok(descriptor) = install(
            tracee,
            pages,
            refused,
            libc::SECCOMP_RET_USER_NOTIF,
            listening,
        )
    {
        step("listen to the filter", listen(tracee, descriptor))?;
    } else {
        install(tracee, pages, refused, libc::SECCOMP_RET_TRACE, 0)?;
    }
    start_ticks(tracee, pages)
}

/// Moves the descriptor of a filter from its process to the simulator.
fn listen(tracee: &mut Tracee, descriptor: u64) -> nix::Result<()> {
    let listener = Listener::new(copy_descriptor(tracee.process, descriptor)?)?;
    tracee.call(libc::SYS_close, [descriptor, 0, 0, 0, 0, 0])?;
    tracee.listener = Some(Rc::new(listener));
    Ok(())
}

/// Installs the filter with its usual `action`, and returns the result of `seccomp`.
fn install(
    tracee: &Tracee,
    pages: &Pages,
    refused: &[Refusal],
    action: u32,
    flags: u64,
) -> Result<u64, StartError> {
    let instructions = filter::program(EXEMPT, EXEMPT_LEN, refused, action);
    // A `sock_fprog`: the number of instructions, and their address, which is just behind it.
    let header = [instructions.len() as u64 / 8, SCRATCH + 16].map(u64::to_ne_bytes);
    let program = pages.argument(&[header.as_flattened(), &instructions].concat());
    let program = step("share memory", program)?;
    // Without the flag, kernels before 5.16 turn on costly speculation mitigations.
    let flags = flags | libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW;
    let arguments = [
        libc::SECCOMP_SET_MODE_FILTER.into(),
        flags,
        program,
        0,
        0,
        0,
    ];
    let installed = tracee.call(libc::SYS_seccomp, arguments);
    step("install a seccomp filter", installed)
}

/// Makes a process stop after each [`TICK`] of CPU time, which reveals a thread that spins.
pub(in crate::platform) fn start_ticks(tracee: &Tracee, pages: &Pages) -> Result<(), StartError> {
    // An `itimerval` whose interval and first expiry are the same `timeval`.
    let time = [0, TICK.as_micros() as u64].map(u64::to_ne_bytes).concat();
    let times = step("share memory", pages.argument(&time.repeat(2)))?;
    let arguments = [libc::ITIMER_VIRTUAL as u64, times, 0, 0, 0, 0];
    step("set a timer", tracee.call(libc::SYS_setitimer, arguments)).map(drop)
}

/// Keeps the run's thread, and the processes that it starts, on the current CPU. Only one of
/// them runs at a time, and waking a thread on another CPU costs several times as much.
///
/// Returns whether it has succeeded. A failure only makes the run slower.
pub(in crate::platform) fn share_cpu() -> bool {
    let mut cpus = CpuSet::new();
    let current = sched_getcpu().and_then(|cpu| cpus.set(cpu));
    let pinned = current.and_then(|()| sched_setaffinity(Pid::from_raw(0), &cpus));
    pinned.is_ok()
}

/// Runs `spawn` such that the new process has the same addresses in every execution.
fn without_address_randomization<T>(spawn: impl FnOnce() -> T) -> (T, Option<nix::Error>) {
    let fixed = |flags| personality::set(flags | Persona::ADDR_NO_RANDOMIZE);
    let before = personality::get().and_then(fixed);
    let spawned = spawn();
    (spawned, before.and_then(personality::set).err())
}

/// Returns a warning if the system refuses to turn off address randomization.
pub(crate) fn randomization_warning() -> Option<String> {
    let error = without_address_randomization(|| ()).1?;
    Some(format!(
        "cannot turn off address randomization ({error}), so a seed may not replay if a process \
         depends on addresses, as hashbrown's default hasher does; in a container, allow the \
         `personality` system call"
    ))
}
