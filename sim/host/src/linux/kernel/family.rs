//! New threads and processes: `clone`, `wait4` and process groups.

use std::cell::Cell;
use std::future::poll_fn;
use std::rc::Rc;
use std::task::{Context, Poll};

use nix::errno::Errno;
use nix::libc;
use steadfast_sim::__private::host::{run_time, spawn_thread};

use super::call::{Call, Failure, NOW, Outcome, fail, unsupported};
use super::signal::{self, Info};
use super::thread::{THREADS_MAX, Thread};
use super::{Exit, Kernel, turn};
use crate::invariants;
use crate::platform::tracer::{Tracee, start_ticks};

/// The ID of the parent of a first process and of orphans.
pub(super) const INIT: i32 = 1;

/// The maximum number of processes on a machine, including those that await their parents.
pub(super) const PROCESSES_MAX: usize = 1_000;

/// The flags of `clone` that the real kernel sees. It writes no IDs and suspends no thread.
const REAL_FLAGS: i32 = libc::CLONE_VM
    | libc::CLONE_FS
    | libc::CLONE_FILES
    | libc::CLONE_SIGHAND
    | libc::CLONE_THREAD
    | libc::CLONE_SYSVSEM
    | libc::CLONE_SETTLS;

const SIMULATED_FLAGS: i32 = libc::CSIGNAL
    | libc::CLONE_PARENT_SETTID
    | libc::CLONE_CHILD_SETTID
    | libc::CLONE_CHILD_CLEARTID
    | libc::CLONE_VFORK;

/// The relations of a process to others.
pub(super) struct Family {
    pub(super) parent: Cell<i32>,
    pub(super) group: Cell<i32>,
    pub(super) session: Cell<i32>,
    /// The signal that it receives when its parent ends, or 0.
    pub(super) death_signal: Cell<i32>,
    /// Whether it is the child of a `vfork` and still uses its parent's memory.
    pub(super) is_borrowing: Cell<bool>,
}

impl Family {
    pub(super) fn new(id: i32, parent: Option<&Kernel>) -> Self {
        Self {
            parent: Cell::new(parent.map_or(INIT, |parent| parent.id)),
            group: Cell::new(parent.map_or(id, |parent| parent.family.group.get())),
            session: Cell::new(parent.map_or(id, |parent| parent.family.session.get())),
            death_signal: Cell::new(0),
            is_borrowing: Cell::new(false),
        }
    }
}

/// A process that has ended, and for which its parent has not waited.
#[derive(Clone, Copy)]
pub(super) struct Zombie {
    pub(super) id: i32,
    pub(super) parent: i32,
    pub(super) group: i32,
    /// The start of the name of its executable, padded with zeros.
    pub(super) name: [u8; 15],
    pub(super) ended_at: u64,
    exit: Exit,
}

impl Zombie {
    const fn info(self) -> Info {
        let (code, status) = match self.exit {
            Exit::Code(code) => (libc::CLD_EXITED, code as i32),
            Exit::Signal(signal) => (libc::CLD_KILLED, signal),
        };
        Info {
            signal: libc::SIGCHLD,
            code,
            process: self.id,
            status,
        }
    }
}

/// Notifies the parent and the children of a process that has ended.
pub(super) fn announce(kernel: &Kernel, exit: Exit) {
    let machine = &kernel.machine;
    kernel.family.is_borrowing.set(false);
    // `init` inherits the children, and reaps those that have ended.
    let is_kept = |zombie: &Zombie| zombie.parent != kernel.id;
    machine.zombies.borrow_mut().retain(is_kept);
    for child in machine.select(|other| other.family.parent.get() == kernel.id) {
        child.family.parent.set(INIT);
        if let signal @ 1.. = child.family.death_signal.get() {
            signal::send(&child, Info::from_kernel(signal));
        }
    }
    if let Some(parent) = machine.process(kernel.family.parent.get()) {
        let executable = kernel.executable.borrow();
        let name = executable.name.as_encoded_bytes();
        let zombie = Zombie {
            name: std::array::from_fn(|index| name.get(index).copied().unwrap_or(0)),
            id: kernel.id,
            parent: parent.id,
            group: kernel.family.group.get(),
            ended_at: run_time(&kernel.runtime),
            exit,
        };
        if !parent.signals.discards_children() {
            machine.zombies.borrow_mut().push(zombie);
        }
        signal::send(&parent, zombie.info());
    }
}

/// Implements `clone`, `fork` and `vfork`.
pub(super) async fn clone(call: Call<'_>, arguments: [u64; 6]) -> Outcome {
    let [flags, stack, parent_word, child_word, storage, _] = arguments;
    let kernel = call.kernel;
    let has = |flag: i32| flags as i32 & flag != 0;
    let is_thread = has(libc::CLONE_THREAD);
    let processes = kernel.machine.processes.borrow().len() + kernel.machine.zombies.borrow().len();
    if has(!(REAL_FLAGS | SIMULATED_FLAGS)) {
        // As on a kernel without namespaces and process descriptors.
        return fail(Errno::EINVAL);
    } else if is_thread && kernel.threads.borrow().len() >= THREADS_MAX {
        return unsupported(format!("more than {THREADS_MAX} threads"));
    } else if !is_thread && processes >= PROCESSES_MAX {
        return unsupported(format!("more than {PROCESSES_MAX} processes"));
    } else if !is_thread && has(libc::CLONE_FS | libc::CLONE_FILES | libc::CLONE_SIGHAND) {
        return unsupported("processes that share descriptors, directories or signal handlers");
    }
    // Every process is a child of the simulator, which reaps it.
    let real_flags = flags as i32 & REAL_FLAGS | if is_thread { 0 } else { libc::CLONE_PARENT };
    let tracee = match clone_real(call, real_flags, stack, storage) {
        Ok(started) => started,
        Err(error) => {
            kernel.fail(
                invariants::THREAD_STARTS,
                &format!("cannot start a thread: {error}"),
            );
            return Err(Failure::Ended);
        }
    };
    let (owner, signals) = if is_thread {
        (kernel.clone(), call.thread.signals.for_thread())
    } else {
        let process = Kernel::add(&kernel.program, Some(kernel));
        (process, call.thread.signals.for_process())
    };
    let thread = Thread::add(&owner, tracee, signals);
    let id = thread.id;
    // Linux ignores invalid addresses here.
    if has(libc::CLONE_PARENT_SETTID) {
        let _ = call.memory.write(parent_word, &id.to_ne_bytes());
    }
    if has(libc::CLONE_CHILD_SETTID) {
        let _ = thread.tracee.memory().write(child_word, &id.to_ne_bytes());
    }
    if has(libc::CLONE_CHILD_CLEARTID) {
        thread.exit_word.set(child_word);
    }
    // Traces contain the line number of `spawn_thread` below, so moving it changes digests.
    let name = match id - owner.id {
        0 => format!("{} process {id}", kernel.program.name),
        ordinal => format!("{} thread {ordinal}", kernel.program.name),
    };
    spawn_thread(&kernel.runtime, name, turn::run(owner.clone(), thread));
    if has(libc::CLONE_VFORK) && !is_thread {
        lend_memory(&owner).await;
    }
    Ok(id.into())
}

/// Creates the real thread or process.
fn clone_real(
    call: Call<'_>,
    flags: i32,
    stack: u64,
    storage: u64,
) -> Result<Tracee, Box<dyn std::error::Error>> {
    let is_thread = flags & libc::CLONE_THREAD != 0;
    let flags = if is_thread {
        flags
    } else {
        flags | libc::SIGCHLD
    };
    let tracee = call.thread.tracee.clone_task(flags, stack, storage)?;
    if !is_thread {
        start_ticks(&tracee, &call.kernel.program.pages)?;
    }
    Ok(tracee)
}

/// Waits until the child of a `vfork` executes a program or ends. No signal interrupts that.
async fn lend_memory(child: &Kernel) {
    child.family.is_borrowing.set(true);
    poll_fn(|context| {
        if !child.family.is_borrowing.get() {
            return Poll::Ready(());
        }
        child.pollers.add(context.waker());
        Poll::Pending
    })
    .await;
}

/// The children that a wait selects.
#[derive(Clone, Copy)]
enum Children {
    All,
    Process(i32),
    Group(i32),
    /// Those in the caller's group, which can change during the wait.
    OwnGroup,
}

/// Waits for a child to end. Returns `None` with `WNOHANG` if all are running.
async fn wait(call: Call<'_>, children: Children, options: i32) -> Outcome<Option<Zombie>> {
    let Kernel {
        machine, family, ..
    } = &**call.kernel;
    let is_selected = |id: i32, parent: i32, group: i32| {
        parent == call.kernel.id
            && match children {
                Children::All => true,
                Children::Process(wanted) => id == wanted,
                Children::Group(wanted) => group == wanted,
                Children::OwnGroup => group == family.group.get(),
            }
    };
    let reap = |_: &mut Context<'_>| {
        let mut zombies = machine.zombies.borrow_mut();
        let mut candidates = zombies.iter();
        match candidates.position(|zombie| is_selected(zombie.id, zombie.parent, zombie.group)) {
            Some(index) if options & libc::WNOWAIT != 0 => return Some(Ok(zombies[index])),
            Some(index) => return Some(Ok(zombies.remove(index))),
            None => {}
        }
        let is_child = |other: &Kernel| {
            is_selected(
                other.id,
                other.family.parent.get(),
                other.family.group.get(),
            )
        };
        machine
            .select(is_child)
            .is_empty()
            .then_some(Err(Errno::ECHILD))
    };
    let deadline = (options & libc::WNOHANG != 0).then_some(NOW);
    Ok(call.wait_for_files(deadline, reap).await?.transpose()?)
}

pub(super) async fn wait4(call: Call<'_>, arguments: [u64; 6]) -> Outcome {
    let [target, address, options, usage, ..] = arguments;
    let children = match target as i32 {
        -1 => Children::All,
        0 => Children::OwnGroup,
        id @ 1.. => Children::Process(id),
        group @ ..-1 => Children::Group(group.wrapping_neg()),
    };
    let Some(zombie) = wait(call, children, options as i32).await? else {
        return Ok(0);
    };
    // The encoding that `WEXITSTATUS` and `WTERMSIG` read.
    let status = match zombie.exit {
        Exit::Code(code) => i32::from(code) << 8,
        Exit::Signal(signal) => signal,
    };
    if address != 0 {
        call.memory.write(address, &status.to_ne_bytes())?;
    }
    call.memory
        .write_optional(usage, &[0; size_of::<libc::rusage>() / 8])?;
    Ok(zombie.id.into())
}

pub(super) async fn waitid(call: Call<'_>, arguments: [u64; 6]) -> Outcome {
    let [kind, id, address, options, ..] = arguments;
    let children = match (kind as u32, id as i32) {
        _ if options as i32 & libc::WEXITED == 0 => return unsupported("job control"),
        (libc::P_ALL, _) => Children::All,
        (libc::P_PID, id @ 1..) => Children::Process(id),
        (libc::P_PGID, 0) => Children::OwnGroup,
        (libc::P_PGID, id @ 1..) => Children::Group(id),
        _ => return fail(Errno::EINVAL),
    };
    let zombie = wait(call, children, options as i32).await?;
    if address != 0 {
        let bytes = zombie.map_or([0; 128], |zombie| zombie.info().bytes());
        call.memory.write(address, &bytes)?;
    }
    Ok(0)
}

/// Returns the process with an ID, where 0 means the caller.
pub(super) fn process(call: Call<'_>, id: i32) -> nix::Result<Rc<Kernel>> {
    let id = if id == 0 { call.kernel.id } else { id };
    call.kernel.machine.process(id).ok_or(Errno::ESRCH)
}

pub(super) fn set_group(call: Call<'_>, id: i32, group: i32) -> Outcome {
    let process = process(call, id)?;
    match group {
        ..0 => return fail(Errno::EINVAL),
        0 => process.family.group.set(process.id),
        1.. => process.family.group.set(group),
    }
    Ok(0)
}

pub(super) fn start_session(kernel: &Kernel) -> Outcome {
    if kernel.family.group.get() == kernel.id {
        return fail(Errno::EPERM);
    }
    kernel.family.group.set(kernel.id);
    kernel.family.session.set(kernel.id);
    Ok(kernel.id.into())
}
