//! The threads of a host, as the simulator controls them with ptrace.
//!
//! A seccomp filter stops a thread at every system call except those for private memory. The
//! simulator keeps the registers of a stopped thread, so it can return from the call, enter a
//! signal handler, or make the thread perform a real call in between. No real signal reaches
//! the program.
//!
//! Where possible, the calls that need no registers arrive as notifications (`listener.rs`), which
//! are faster. The program cannot observe the difference.
//!
//! A signal handler inside the process would be faster still, but misses static executables and the
//! dynamic loader, and cannot run on Go's stacks.

mod core_file;
mod cpuid;
mod cycle;
mod filter;
mod listener;
mod maps;
mod pages;
mod start;
mod state;
mod sys;
mod wait;

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use nix::errno::Errno;
use nix::libc;
use nix::sys::ptrace;
use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, getpgid};
use steadfast_sim::__private::host::unmonitored;

pub(super) use self::core_file::write_core_file;
use self::cpuid::{CPUID, identify_cpu};
pub(super) use self::cycle::Cycle;
pub(super) use self::filter::Refusal;
use self::listener::Listener;
pub(super) use self::maps::{Mapping, mappings};
pub(super) use self::pages::{
    ARGUMENT_MAX, Pages, READINGS_MAX, SIGNAL_RETURN, is_stub, memory_file,
};
pub(crate) use self::start::randomization_warning;
pub(super) use self::start::{
    StartError, Startup, confine, prepare, share_cpu, spawn, start_ticks,
};
use self::state::State;
pub(super) use self::state::SystemCall;
pub(super) use self::sys::trap_own_cpuid;
use self::wait::Event;
use super::memory::Memory;

pub(super) type Registers = libc::user_regs_struct;

/// The size limit of the main thread's stack.
pub(super) const STACK_LIMIT: u64 = 8 << 20;

/// The trap and resume flags, which depend on how the thread was stopped.
const DEBUG_FLAGS: u64 = 0x1_0100;

/// The encodings of the instructions that read the time stamp counter.
const RDTSC: &[u8] = &[0x0f, 0x31];
const RDTSCP: &[u8] = &[0x0f, 0x01, 0xf9];

/// The result of an interrupted call that the real kernel is about to restart: `-ERESTARTSYS`.
const RESTARTS: i64 = -512;

/// The signals that the CPU raises.
const FAULTS: [Signal; 5] = [
    Signal::SIGBUS,
    Signal::SIGFPE,
    Signal::SIGILL,
    Signal::SIGSEGV,
    Signal::SIGTRAP,
];

/// The reason why a running thread has stopped.
pub(super) enum Stop {
    /// It is about to make a system call.
    Call,
    /// It has read the time stamp counter, and expects the result in `rax` and `rdx`.
    TimeStamp,
    /// The CPU has raised a signal, with this `siginfo_t`.
    Fault(Signal, [u8; 128]),
    /// It is in a loop that only another thread can end.
    Cycle(Cycle),
    /// It has used up its CPU time.
    Timeout,
}

/// A traced thread. It is stopped, except inside these methods, which fail with `ESRCH` once it
/// has ended. Dropping it kills its process.
pub(super) struct Tracee {
    id: Pid,
    process: Pid,
    /// The real process group, which all processes of its program share.
    group: Pid,
    /// The receiver of that program's notifications, if it has any.
    listener: Option<Rc<Listener>>,
    state: Cell<State>,
    /// Whether it has been reaped, after which its ID can come to mean another thread.
    is_reaped: Cell<bool>,
    /// Whether it has tried to create another thread of its process.
    has_cloned: Cell<bool>,
    /// Whether it has ever been found in a cycle.
    has_cycled: Cell<bool>,
}

impl Tracee {
    /// Takes over a new thread of `process`, or a new process, and waits for its first stop.
    fn adopt(id: Pid, process: Option<Pid>) -> nix::Result<Self> {
        let tracee = Self {
            id,
            process: process.unwrap_or(id),
            group: getpgid(Some(id))?,
            listener: None,
            state: Cell::new(State::Killed),
            is_reaped: Cell::new(false),
            has_cloned: Cell::new(false),
            has_cycled: Cell::new(false),
        };
        // The wait for its creator may have consumed that stop.
        tracee.set_registers(tracee.ensure_stopped(None)?);
        Ok(tracee)
    }

    /// Makes the thread call `clone`, and takes over the new thread or process, in which the
    /// program's own call returns 0.
    pub(super) fn clone_task(&self, flags: i32, stack: u64, storage: u64) -> nix::Result<Self> {
        let is_thread = flags & libc::CLONE_THREAD != 0;
        self.has_cloned.update(|has_cloned| has_cloned || is_thread);
        let id = self.call(libc::SYS_clone, [flags as u64, stack, 0, 0, storage, 0])?;
        let mut new = Self::adopt(Pid::from_raw(id as i32), is_thread.then_some(self.process))?;
        new.listener.clone_from(&self.listener);
        let real = new.registers()?;
        new.set_registers(Registers {
            rax: 0,
            rsp: real.rsp,
            fs_base: real.fs_base,
            ..self.registers()?
        });
        Ok(new)
    }

    /// Returns the real ID of its process.
    pub(super) const fn process(&self) -> Pid {
        self.process
    }

    pub(super) const fn has_listener(&self) -> bool {
        self.listener.is_some()
    }

    pub(super) const fn memory(&self) -> Memory {
        Memory::new(self.id)
    }

    /// Lets the thread run for at most `limit` of CPU time.
    pub(super) fn resume(&self, limit: Duration) -> nix::Result<Stop> {
        let mut ticks = 0_u32;
        let mut cpu_start = None;
        let mut event = self.run_program(|| self.release())?;
        let stop = loop {
            match event {
                Event::Notified(notification) => {
                    // This is also the result with which a thread enters a ptrace stop.
                    let result = -i64::from(libc::ENOSYS);
                    self.state.set(State::Notified(notification, result));
                    return Ok(Stop::Call);
                }
                Event::Call => break Stop::Call,
                Event::Signal(signal) if FAULTS.contains(&signal) => {
                    let mut registers = self.read_registers()?;
                    if let Some(stop) = self.fault(signal, &mut registers)? {
                        self.set_registers(registers);
                        return Ok(stop);
                    }
                    ptrace::setregs(self.id, registers)?;
                }
                Event::Signal(Signal::SIGVTALRM) => {
                    ticks += 1;
                    if let Some(steps) = cycle::search_len(ticks, limit, self.has_cycled.get())
                        && !self.restarts_call()?
                        && let Some(cycle) = Cycle::search(self, steps)?
                    {
                        self.has_cycled.set(true);
                        break Stop::Cycle(cycle);
                    }
                    // The limit counts from the first tick, so a short turn reads no clock.
                    let cpu = sys::cpu_time(self.process);
                    let start = *cpu_start.get_or_insert(cpu);
                    if cpu.saturating_sub(start) > limit {
                        break Stop::Timeout;
                    }
                }
                Event::Signal(_) | Event::Other => {}
            }
            event = self.run_program(|| ptrace::cont(self.id, None))?;
        };
        self.set_registers(self.read_registers()?);
        Ok(stop)
    }

    /// Returns whether a signal has withdrawn a notification. A single step would send it again, and
    /// never end.
    fn restarts_call(&self) -> nix::Result<bool> {
        let registers = self.read_registers()?;
        Ok(registers.orig_rax != u64::MAX && registers.rax as i64 == RESTARTS)
    }

    /// Distinguishes trapped instructions from other faults. Returns `None` if the thread can continue.
    fn fault(&self, signal: Signal, registers: &mut Registers) -> nix::Result<Option<Stop>> {
        let code = self
            .memory()
            .read(registers.rip, RDTSCP.len())
            .unwrap_or_default();
        let is_at = |instruction: &[u8]| signal == Signal::SIGSEGV && code.starts_with(instruction);
        if is_at(RDTSC) {
            registers.rip += RDTSC.len() as u64;
            Ok(Some(Stop::TimeStamp))
        } else if is_at(RDTSCP) {
            registers.rip += RDTSCP.len() as u64;
            // It also returns the number of the CPU.
            registers.rcx = 0;
            Ok(Some(Stop::TimeStamp))
        } else if is_at(CPUID) {
            identify_cpu(registers);
            Ok(None)
        } else {
            Ok(Some(Stop::Fault(signal, sys::signal_information(self.id)?)))
        }
    }

    /// Makes the thread perform a real system call.
    pub(super) fn call(&self, number: i64, arguments: [u64; 6]) -> nix::Result<u64> {
        self.call_at(pages::CALL, number, arguments)
    }

    /// Makes the thread open the path at an address with the `flags` of `open`, map the file with
    /// the `arguments` of `mmap`, and close it. The three calls take one stop.
    pub(super) fn map_file(&self, path: u64, flags: i32, arguments: [u64; 6]) -> nix::Result<u64> {
        let [start, len, rdx, r10, _, r9] = arguments;
        self.run_injected(Registers {
            rip: pages::MAP_FILE,
            rdi: path,
            rsi: flags as u64,
            r12: start,
            r13: len,
            rdx,
            r10,
            r9,
            ..self.registers()?
        })
    }

    /// Runs a `syscall` instruction at `address`, which `int3` must follow.
    fn call_at(&self, address: u64, number: i64, arguments: [u64; 6]) -> nix::Result<u64> {
        let [rdi, rsi, rdx, r10, r8, r9] = arguments;
        self.run_injected(Registers {
            rip: address,
            rax: number as u64,
            rdi,
            rsi,
            rdx,
            r10,
            r8,
            r9,
            ..self.registers()?
        })
    }

    /// Runs code of the simulator up to its `int3`, and returns the result of a call in `rax`.
    fn run_injected(&self, mut registers: Registers) -> nix::Result<u64> {
        registers.orig_rax = u64::MAX;
        ptrace::setregs(self.id, registers)?;
        loop {
            ptrace::cont(self.id, None)?;
            match self.wait_after_resuming()? {
                // A successful `execve` raises it too.
                Event::Signal(Signal::SIGTRAP) => break,
                Event::Signal(signal) if FAULTS.contains(&signal) => return Err(Errno::ENOEXEC),
                Event::Call | Event::Notified(_) | Event::Signal(_) | Event::Other => {}
            }
        }
        match self.read_registers()?.rax as i64 {
            error @ -4_095..0 => Err(Errno::from_raw(-error as i32)),
            result => Ok(result as u64),
        }
    }

    /// Runs one instruction. Returns `false` if it raises a signal instead.
    fn step(&self) -> nix::Result<bool> {
        loop {
            ptrace::step(self.id, None)?;
            if let Event::Signal(signal) = self.wait_after_resuming()?
                && FAULTS.contains(&signal)
            {
                return Ok(signal == Signal::SIGTRAP);
            }
        }
    }

    /// Ends and reaps a thread other than the main one.
    pub(super) fn exit(&self) {
        // Both fail, because the thread does not return from the call.
        let _ = self.call(libc::SYS_exit, [0; 6]);
        while !self.is_reaped.get() {
            drop(self.wait());
        }
    }

    /// Kills the process and reaps the thread. The main thread must be the last.
    pub(super) fn kill(&self) {
        // A failure means that the process is ending already.
        while !self.is_reaped.get() {
            let _ = kill(self.id, Signal::SIGKILL);
            if self.id == self.process {
                self.reap_other_threads();
            }
            drop(self.wait());
        }
    }

    /// Reaps the other threads of a process that is killed. One remains if the process was killed
    /// from outside while it created that thread.
    fn reap_other_threads(&self) {
        let entries = unmonitored(|| std::fs::read_dir(format!("/proc/{}/task", self.process)));
        let entries = entries.into_iter().flatten().flatten();
        let ids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
        for id in ids.map(Pid::from_raw).filter(|id| *id != self.id) {
            drop(Self::adopt(id, Some(self.process)));
        }
    }

    /// Returns the real registers of a thread in a ptrace stop.
    fn read_registers(&self) -> nix::Result<Registers> {
        let mut registers = ptrace::getregs(self.id)?;
        registers.eflags &= !DEBUG_FLAGS;
        Ok(registers)
    }

    /// Returns the vector and floating-point registers, in the `xsave` format.
    pub(super) fn float_registers(&self) -> nix::Result<Vec<u8>> {
        sys::float_registers(self.id)
    }

    pub(super) fn set_float_registers(&self, bytes: &mut [u8]) -> nix::Result<()> {
        sys::set_float_registers(self.id, bytes)
    }
}

impl Drop for Tracee {
    fn drop(&mut self) {
        self.kill();
    }
}
