//! The operating-system process of a host, as the simulator controls it.

use std::fs::File;
use std::io::{self, Read as _};
use std::os::unix::process::CommandExt as _;
use std::process::{self, Command, Stdio};
use std::sync::atomic::AtomicU32;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use nix::libc;
use nix::sched::{CpuSet, sched_getcpu, sched_setaffinity};
use nix::sys::memfd::{MFdFlags, memfd_create};
use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{Id, WaitPidFlag, WaitStatus, waitid};
use nix::unistd::Pid;
use steadfast_sim::__host::{call_site, warn_once};

use super::mailbox::{MARKER, Mailbox, Reply, Request, request};
use super::memory::Memory;
use super::sys::{Mapping, cpu_time, futex_wait, personality, signal_thread};
use crate::Process;

/// The interval of real time at which a running process is checked for death and spinning.
const CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// The CPU time allowed for starting the process, and for resolving a backtrace.
const OVERHEAD_MAX: Duration = Duration::from_secs(20);

/// The exit code of the dynamic loader when a library is missing.
const LOADER_FAILED: i32 = 127;

/// The reason why a process could not be started.
#[derive(Debug, thiserror::Error)]
pub(super) enum StartError {
    #[error("cannot execute the test's executable: {0}")]
    Spawn(#[from] io::Error),
    #[error("the process {loss} during its setup: {output}")]
    Setup { loss: Loss, output: String },
    #[error("cannot access the process's memory: {0}")]
    Memory(nix::Error),
}

/// The reason why a thread did not make another request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(super) enum Loss {
    #[error("exited with code {0}")]
    Exited(i32),
    #[error("was killed by {0}")]
    Killed(Signal),
    #[error("used {0:?} of CPU time without a system call")]
    Spinning(Duration),
}

/// A process whose threads wait for their turns. Dropping it kills the process.
///
/// The process is not reaped before that, so its ID cannot come to mean another process.
pub(super) struct Child {
    process: process::Child,
    mailbox: Mapping,
    spin_limit: Duration,
}

impl Child {
    /// Starts a process and waits until its main thread, in slot 0, is ready to run.
    pub(super) fn start(name: &str, process: &Process) -> Result<Self, StartError> {
        share_cpu();
        // The search path shifts the process's addresses, so it is passed on only if needed.
        match Self::start_with(name, process, &[]) {
            Err(StartError::Setup {
                loss: Loss::Exited(LOADER_FAILED),
                ..
            }) => Self::start_with(name, process, &["LD_LIBRARY_PATH"]),
            started => started,
        }
    }

    fn start_with(name: &str, process: &Process, inherited: &[&str]) -> Result<Self, StartError> {
        let file = memfd_create(c"mailbox", MFdFlags::MFD_CLOEXEC).map_err(io::Error::from)?;
        let file = File::from(file);
        file.set_len(size_of::<Mailbox>() as u64)?;
        let mailbox = Mapping::new(&file).map_err(io::Error::from)?;
        mailbox.parent.store(Pid::this().as_raw(), Relaxed);
        process.entry.store(&mailbox);

        let inherited = inherited
            .iter()
            .filter_map(|name| Some((name, std::env::var_os(name)?)));
        let mut command = Command::new("/proc/self/exe");
        command.arg0(name).args(&process.arguments);
        command
            .env_clear()
            .envs(&process.environment)
            .envs(inherited);
        // With restartable sequences, the kernel would publish the number of the real CPU.
        command
            .env(MARKER, "1")
            .env("GLIBC_TUNABLES", "glibc.pthread.rseq=0");
        command
            .stdin(file)
            .stdout(Stdio::null())
            .stderr(Stdio::piped());
        let mut child = Self {
            process: without_address_randomization(|| command.spawn())?,
            mailbox,
            spin_limit: process.spin_limit,
        };
        let stderr = child.process.stderr.take();
        match child.next_request(OVERHEAD_MAX) {
            Ok(ready) => {
                let (memory, address) = (child.memory(), ready.arguments[0]);
                let probe = memory
                    .read(address, 1)
                    .and_then(|it| memory.write(address, &it));
                probe.map(|_| child).map_err(StartError::Memory)
            }
            Err(loss) => {
                child.kill();
                let mut output = String::new();
                stderr
                    .map(|mut it| it.read_to_string(&mut output))
                    .transpose()?;
                let output = output.trim().to_owned();
                Err(StartError::Setup { loss, output })
            }
        }
    }

    pub(super) fn id(&self) -> Pid {
        Pid::from_raw(self.process.id() as i32)
    }

    pub(super) fn memory(&self) -> Memory {
        Memory::of(self.id())
    }

    pub(super) fn mailbox(&self) -> &Mailbox {
        &self.mailbox
    }

    /// Lets a thread run until its next request.
    pub(super) fn resume(&self, slot: usize, reply: Reply) -> Result<Request, Loss> {
        self.mailbox.reply(slot, reply);
        self.next_request(self.spin_limit)
    }

    /// Lets a thread exit, and waits until the kernel has cleared its ID in the process's memory.
    /// Until then, the C library would neither join it nor reuse its stack.
    pub(super) fn end_thread(&self, slot: usize, thread: Pid) {
        self.mailbox.reply(slot, Reply::Exit);
        while signal_thread(self.id(), thread, 0) {
            futex_wait(&AtomicU32::new(0), 0, Some(Duration::from_micros(10)));
        }
    }

    /// Returns the call site of a waiting thread. The process cannot continue afterwards.
    pub(super) fn call_site(&self, slot: usize) -> String {
        self.mailbox.reply(slot, Reply::Backtrace);
        self.receive_call_site()
    }

    /// Returns the position of a running thread. The process cannot continue afterwards.
    pub(super) fn interrupt(&self, thread: Pid) -> String {
        signal_thread(self.id(), thread, libc::SIGSYS);
        self.receive_call_site()
    }

    pub(super) fn kill(&self) {
        // This cannot fail, because the process has not been reaped.
        kill(self.id(), Signal::SIGKILL).unwrap_or_default();
    }

    fn receive_call_site(&self) -> String {
        let sent = self.next_request(OVERHEAD_MAX).ok();
        let sent = sent.filter(|sent| sent.number == request::BACKTRACE);
        let text = sent.and_then(|it| self.memory().text(it.arguments[0], it.arguments[1]).ok());
        text.map_or_else(|| "  (no backtrace)".to_owned(), |text| call_site(&text))
    }

    fn next_request(&self, cpu_limit: Duration) -> Result<Request, Loss> {
        let mut cpu_start = None;
        loop {
            if let Some(request) = self.mailbox.request(CHECK_INTERVAL) {
                return Ok(request);
            }
            let flags = WaitPidFlag::WEXITED | WaitPidFlag::WNOHANG | WaitPidFlag::WNOWAIT;
            let status = waitid(Id::Pid(self.id()), flags);
            if let Ok(WaitStatus::Exited(_, code)) = status {
                return Err(Loss::Exited(code));
            } else if let Ok(WaitStatus::Signaled(_, signal, _)) = status {
                return Err(Loss::Killed(signal));
            }
            let cpu = cpu_time(self.id());
            if cpu.saturating_sub(*cpu_start.get_or_insert(cpu)) > cpu_limit {
                return Err(Loss::Spinning(cpu_limit));
            }
        }
    }
}

impl Drop for Child {
    fn drop(&mut self) {
        self.kill();
        drop(self.process.wait());
    }
}

/// Keeps the run's thread, and the processes that it starts, on the current CPU. Only one of
/// them runs at a time, and waking a thread on another CPU costs several times as much.
fn share_cpu() {
    let mut cpus = CpuSet::new();
    let current = sched_getcpu().and_then(|cpu| cpus.set(cpu));
    // A failure only makes the run slower.
    let pinned = current.and_then(|()| sched_setaffinity(Pid::from_raw(0), &cpus));
    pinned.unwrap_or_default();
}

/// Runs `spawn` such that the new process has the same addresses in every execution.
fn without_address_randomization<T>(spawn: impl FnOnce() -> T) -> T {
    let fixed = |flags| personality(Some(flags | libc::ADDR_NO_RANDOMIZE));
    let before = personality(None).and_then(fixed);
    let spawned = spawn();
    if let Err(error) = before.and_then(|flags| personality(Some(flags))) {
        warn_once("addresses", || {
            format!(
                "cannot turn off address randomization ({error}), so a seed may not replay if a \
                 process depends on addresses, as hashbrown's default hasher does; in a \
                 container, allow the `personality` system call"
            )
        });
    }
    spawned
}
