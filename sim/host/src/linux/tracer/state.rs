//! The registers of a thread between its turns, which are read only when they are needed.

use nix::errno::Errno;
use nix::sys::ptrace;
use nix::sys::signal::Signal;
use syscalls::Sysno;

use super::listener::Notification;
use super::{Registers, Tracee, sys};

/// The call at which a thread has stopped, which can be a
/// [request](crate::platform::linked::request) of a linked program.
#[derive(Clone, Copy)]
pub(in crate::platform) struct SystemCall {
    /// Its number, or -1 if the thread has stopped elsewhere.
    pub(in crate::platform) number: i64,
    pub(in crate::platform) arguments: [u64; 6],
    /// The address of the next instruction.
    pub(in crate::platform) address: u64,
}

impl SystemCall {
    pub(in crate::platform) fn name(self) -> String {
        let known = usize::try_from(self.number).ok().and_then(Sysno::new);
        known.map_or_else(|| self.number.to_string(), |known| known.name().to_owned())
    }
}

/// The way in which a thread waits for its next turn.
#[derive(Clone, Copy)]
pub(super) enum State {
    /// It is in a ptrace stop, and resumes with these registers.
    Stopped(Registers),
    /// It waits for the response to a call, which will have this result.
    Notified(Notification, i64),
    /// It was killed before its registers could be read.
    Killed,
}

impl Tracee {
    pub(in crate::platform) const fn system_call(&self) -> SystemCall {
        match self.state.get() {
            State::Stopped(all) => SystemCall {
                number: all.orig_rax as i64,
                arguments: [all.rdi, all.rsi, all.rdx, all.r10, all.r8, all.r9],
                address: all.rip,
            },
            State::Notified(notification, _) => notification.call,
            State::Killed => SystemCall {
                number: -1,
                arguments: [0; 6],
                address: 0,
            },
        }
    }

    /// Sets the result of the call at which the thread has stopped.
    pub(in crate::platform) fn set_result(&self, result: i64) {
        let rax = result as u64;
        self.state.update(|state| match state {
            State::Stopped(all) => State::Stopped(Registers { rax, ..all }),
            State::Notified(notification, _) => State::Notified(notification, result),
            State::Killed => State::Killed,
        });
    }

    /// Returns the registers with which the thread resumes. It is then in a ptrace stop.
    pub(in crate::platform) fn registers(&self) -> nix::Result<Registers> {
        let (call, result) = match self.state.get() {
            State::Stopped(registers) => return Ok(registers),
            State::Notified(notification, result) if !self.is_reaped.get() => {
                (notification.call, result)
            }
            State::Notified(..) | State::Killed => return Err(Errno::ESRCH),
        };
        // If the wait fails, the thread must not be awaited a second time.
        self.state.set(State::Killed);
        // Resuming the thread discards the signal. Unlike `SIGSTOP`, no other signal cancels it.
        let real = self.ensure_stopped(Some(Signal::SIGURG))?;
        // The kernel may be at any step of restarting the call.
        let registers = Registers {
            rax: result as u64,
            orig_rax: call.number as u64,
            rip: call.address,
            ..real
        };
        self.set_registers(registers);
        Ok(registers)
    }

    /// Returns the real registers. Unless the thread is in a ptrace stop already, this first sends
    /// it `signal` and waits for one.
    pub(super) fn ensure_stopped(&self, signal: Option<Signal>) -> nix::Result<Registers> {
        self.read_registers().or_else(|_| {
            if let Some(signal) = signal {
                sys::signal_thread(self.process, self.id, signal)?;
            }
            self.wait()?;
            self.read_registers()
        })
    }

    /// Replaces the result of [`registers`](Self::registers).
    pub(in crate::platform) fn set_registers(&self, registers: Registers) {
        self.state.set(State::Stopped(registers));
    }

    /// Lets the thread run from its state.
    pub(super) fn release(&self) -> nix::Result<()> {
        if let State::Notified(notification, result) = self.state.get()
            && let Some(listener) = &self.listener
            && listener.respond(&notification, result).is_ok()
        {
            return Ok(());
        }
        let mut registers = self.registers()?;
        // Without a number, the kernel skips the call at which the thread has stopped.
        registers.orig_rax = u64::MAX;
        ptrace::setregs(self.id, registers)?;
        ptrace::cont(self.id, None)
    }
}
