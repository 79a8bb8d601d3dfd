//! The kernel of a process host: system calls implemented on the simulator.
//!
//! Each thread of the process is a task of its node. The task lets the thread run until its
//! next system call, and then awaits the call's result. The seed therefore chooses the order of
//! threads, and pauses and crashes apply as they do to any task.

mod address;
mod call;
mod descriptor;
mod device;
mod dispatch;
mod epoll;
mod file;
mod futex;
mod identity;
mod io;
mod locks;
mod options;
mod paths;
mod pipe;
mod signal;
mod socket;
mod tcp;
mod thread;
mod time;
mod udp;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::path::PathBuf;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;

use steadfast::runtime::{Entropy as _, EntropyStream};
use steadfast_sim::__host::{asked_to_end, is_alive, violate};
use steadfast_sim::SimRuntime;

use self::descriptor::{Descriptors, Pollers};
use self::device::Console;
use self::futex::Futexes;
use self::locks::Locks;
use self::signal::Actions;
use self::thread::Thread;
use super::child::Child;
use crate::Process;

/// The state of one process.
struct Kernel {
    runtime: SimRuntime,
    name: &'static str,
    /// The simulated process ID.
    id: i32,
    child: Child,
    /// The threads by their slots in the mailbox.
    threads: RefCell<BTreeMap<usize, Rc<Thread>>>,
    threads_started: Cell<i32>,
    descriptors: RefCell<Descriptors>,
    pollers: Rc<Pollers>,
    futexes: Futexes,
    actions: Actions,
    locks: Locks,
    console: Console,
    directory: RefCell<PathBuf>,
    random: RefCell<EntropyStream>,
    /// The location of the most recent panic.
    panic_place: RefCell<Option<String>>,
    /// The result of the program, once it has ended.
    exit: RefCell<Option<Result<(), String>>>,
}

impl Kernel {
    fn start(runtime: &SimRuntime, name: &'static str, process: &Process) -> Result<Self, String> {
        for (path, contents) in &process.files {
            let installed = runtime.files().install(path, contents.as_deref());
            installed.map_err(|error| format!("cannot create {path:?}: {error}"))?;
        }
        let child = Child::start(name, process).map_err(|error| {
            format!(
                "{error}\nprocess hosts need seccomp filters, process_vm_readv, \
                 process_vm_writev and a writable /proc/self/mem, which a container may forbid"
            )
        })?;
        let (locks, pollers) = (Locks::of_new_process(runtime), Rc::<Pollers>::default());
        let id = locks.process();
        Ok(Self {
            runtime: runtime.clone(),
            name,
            id,
            child,
            threads: RefCell::default(),
            threads_started: Cell::new(0),
            descriptors: RefCell::new(Descriptors::standard(&pollers)),
            pollers,
            futexes: Futexes::default(),
            actions: Actions::default(),
            locks,
            console: Console::default(),
            directory: RefCell::new("/".into()),
            random: RefCell::new(runtime.stream(&format!("process {id}"))),
            panic_place: RefCell::default(),
            exit: RefCell::default(),
        })
    }

    fn has_ended(&self) -> bool {
        self.exit.borrow().is_some() || !is_alive(&self.runtime)
    }

    /// Kills the process and ends the tasks of its threads. Only the first result counts.
    fn end(&self, result: Result<(), String>) {
        if self.exit.borrow().is_some() {
            return;
        }
        self.child.kill();
        self.console.flush(self);
        let result = result.map_err(|error| self.console.with_last_errors(error));
        self.exit.replace(Some(result));
        self.threads
            .borrow()
            .values()
            .for_each(|thread| thread.wake());
    }

    /// Fails the run, even if faults are active, and ends the process.
    fn fail(&self, invariant: &str, detail: &str) {
        self.console.flush(self);
        violate(&self.runtime, invariant, format!("{} {detail}", self.name));
        self.end(Err("failed the run".to_owned()));
    }
}

/// A guard that kills the process and releases its resources, also when its node crashes.
struct Running(Rc<Kernel>);

impl Drop for Running {
    fn drop(&mut self) {
        self.0.end(Err("was killed".to_owned()));
        drop(self.0.descriptors.take());
        self.0.locks.release_process();
    }
}

/// Runs a process on the current node until it exits.
pub(crate) async fn run(name: &'static str, process: Arc<Process>) -> Result<(), String> {
    let runtime = SimRuntime::current().ok_or("a process runs only in a simulation")?;
    let kernel = Kernel::start(&runtime, name, &process).inspect_err(|error| {
        violate(
            &runtime,
            "every process can be started",
            format!("{name}: {error}"),
        );
    })?;
    let running = Running(Rc::new(kernel));
    let kernel = &running.0;
    let mut main = pin!(thread::run_main(kernel));
    let mut termination = Some(Box::pin(asked_to_end(&runtime)));
    poll_fn(|context| {
        // The simulator waits for the exit only of a program that listens for the signal.
        if let Some(signal) = kernel.actions.termination_signal()
            && termination
                .take_if(|it| it.as_mut().poll(context).is_ready())
                .is_some()
        {
            signal::send(kernel, signal);
        }
        main.as_mut().poll(context)
    })
    .await;
    kernel.exit.borrow().clone().unwrap_or(Ok(()))
}
