//! The kernel of a process host: system calls implemented on the simulator.
//!
//! Each thread is a task of its node. The task lets the thread run until its next system call,
//! and then awaits the call's result. The seed therefore chooses the order of threads, and pauses
//! and crashes apply as they do to any task.
//!
//! A [`Program`] is one host or client with its descendants, each of which has a [`Kernel`]. The
//! programs on one node share a [`Machine`].

mod address;
mod aio;
mod calibration;
mod call;
mod census;
mod console;
mod container;
mod control;
mod dependencies;
mod descriptor;
mod device;
mod directory;
mod dispatch;
mod epoll;
mod execution;
mod family;
mod file;
mod frame;
mod futex;
mod hints;
mod identity;
mod image;
mod inotify;
mod interfaces;
mod io;
mod lines;
mod links;
mod local;
mod locks;
mod lookups;
mod machine;
mod mapping;
mod metadata;
mod moment;
mod netlink;
mod options;
mod paths;
mod pipe;
mod plain;
mod procfs;
mod program;
mod report;
mod resolver;
mod signal;
mod socket;
mod space;
mod stop;
mod tcp;
mod thread;
mod time;
mod turn;
mod udp;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::rc::Rc;

use nix::libc;
use nix::sys::signal::Signal;
use steadfast_base::runtime::{Entropy as _, EntropyStream};
use steadfast_sim::__private::host::{clocks, is_alive};
use steadfast_sim::SimRuntime;

use self::aio::Contexts;
use self::census::Record;
use self::descriptor::{DESCRIPTORS_MAX, Descriptors, Pollers};
use self::family::Family;
use self::identity::Limit;
use self::locks::Owner;
use self::machine::Machine;
use self::program::{Executable, Program};
use self::signal::ProcessSignals;
use self::thread::Thread;
use self::time::Timer;
use crate::workload::{Contact, Contacts, report_unrunnable};

pub(super) use self::dependencies::Dependencies;
pub(super) use self::metadata::is_special;
pub(crate) use self::program::run;

/// The way in which a process has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Exit {
    Code(u8),
    Signal(i32),
}

impl Exit {
    const KILLED: Self = Self::Signal(libc::SIGKILL);

    /// Returns whether a signal that does not request an exit has ended the process. A shell reports
    /// the abort of its command as an exit code.
    fn is_abort(self) -> bool {
        match self {
            Self::Code(code) => i32::from(code) == 128 + libc::SIGABRT,
            Self::Signal(signal) => ![libc::SIGINT, libc::SIGKILL, libc::SIGTERM].contains(&signal),
        }
    }
}

impl fmt::Display for Exit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Code(code) => write!(f, "exit code {code}"),
            Self::Signal(signal) => match Signal::try_from(signal) {
                Ok(name) => write!(f, "killed by {name}"),
                Err(_) => write!(f, "killed by signal {signal}"),
            },
        }
    }
}

/// The state of one process.
struct Kernel {
    runtime: SimRuntime,
    program: Rc<Program>,
    machine: Rc<Machine>,
    pollers: Rc<Pollers>,
    /// The simulated process ID. The program never sees the real one.
    id: i32,
    family: Family,
    executable: RefCell<Executable>,
    /// The threads by their IDs. The first is the main thread.
    threads: RefCell<BTreeMap<i32, Rc<Thread>>>,
    threads_started: Cell<i32>,
    /// The number of tasks of its threads. They can outlast the threads.
    tasks: Cell<u32>,
    descriptors: RefCell<Descriptors>,
    descriptor_limit: Cell<Limit>,
    signals: ProcessSignals,
    alarm: Timer,
    aio: Contexts,
    directory: RefCell<PathBuf>,
    umask: Cell<u32>,
    /// Whether any of its mappings may be shared with another process.
    shares_memory: Cell<bool>,
    /// The simulated CPU time, in nanoseconds.
    cpu_time: Cell<u64>,
    /// The monotonic clock's reading at its start.
    started: u64,
    random: RefCell<EntropyStream>,
    /// The location of the most recent panic.
    panic_place: RefCell<Option<String>>,
    record: Record,
    exit: Cell<Option<Exit>>,
}

impl Kernel {
    /// Registers a process without threads: a copy of `parent`, or the first of its program.
    fn add(program: &Rc<Program>, parent: Option<&Self>) -> Rc<Self> {
        let machine = program.machine.clone();
        let id = machine.next_process_id();
        let kernel = Self {
            runtime: machine.runtime.clone(),
            program: program.clone(),
            pollers: machine.pollers.clone(),
            id,
            family: Family::new(id, parent),
            executable: RefCell::default(),
            threads: RefCell::default(),
            threads_started: Cell::new(0),
            tasks: Cell::new(0),
            descriptors: RefCell::new(Descriptors::standard(&machine.pollers)),
            descriptor_limit: Cell::new(Limit {
                soft: DESCRIPTORS_MAX as u64,
                hard: 1 << 20,
            }),
            signals: parent
                .map(|parent| parent.signals.inherited())
                .unwrap_or_default(),
            alarm: Timer::default(),
            aio: Contexts::default(),
            directory: RefCell::new(program.process.current_dir.clone()),
            umask: Cell::new(0o022),
            shares_memory: Cell::new(false),
            cpu_time: Cell::new(0),
            started: clocks(&machine.runtime).0,
            random: RefCell::new(machine.runtime.stream(&format!("process {id}"))),
            panic_place: RefCell::default(),
            record: Record::new(&machine.runtime, parent),
            exit: Cell::new(None),
            machine,
        };
        if let Some(parent) = parent {
            kernel
                .executable
                .replace(parent.executable.borrow().clone());
            kernel
                .descriptors
                .replace(parent.descriptors.borrow().clone());
            kernel.descriptor_limit.set(parent.descriptor_limit.get());
            kernel.directory.replace(parent.directory.borrow().clone());
            kernel.umask.set(parent.umask.get());
            kernel.shares_memory.set(parent.shares_memory.get());
        }
        let kernel = Rc::new(kernel);
        let mut processes = program.machine.processes.borrow_mut();
        processes.insert(id, kernel.clone());
        kernel
    }

    /// Records a note of the program in the trace.
    fn note(&self, text: &str) {
        self.program.console.note(self, text);
    }

    /// Returns the record of the program's contacts, if it is the client of a workload.
    fn contacts(&self) -> Option<Contacts> {
        let reader = self.program.process.reader.as_ref()?;
        reader.contacts(&self.runtime)
    }

    /// Notes a step of such a client towards a host.
    fn on_contact(&self, contact: Contact) {
        if let Some(contacts) = self.contacts() {
            contacts.note(contact);
        }
    }

    fn wake_main_thread(&self) {
        if let Some(thread) = self.threads.borrow().get(&self.id) {
            thread.wake();
        }
    }

    fn has_ended(&self) -> bool {
        self.exit.get().is_some() || !is_alive(&self.runtime)
    }

    /// Kills the process, releases its resources and notifies its parent. Only the first call
    /// has an effect.
    fn end(&self, exit: Exit) {
        if self.exit.get().is_some() {
            return;
        }
        self.exit.set(Some(exit));
        self.machine.futexes.forget(self.id);
        let threads = self.threads.take();
        if self.shares_memory.get() {
            for thread in threads.values() {
                self.machine.futexes.abandon_mutexes(self, thread);
            }
        }
        // Linux reports the end of the main thread only after that of the others.
        for thread in threads.values().rev() {
            thread.tracee.kill();
            thread.wake();
        }
        drop(self.record.tasks.take());
        drop(self.descriptors.take());
        self.machine.locks.release(Owner::Process(self.id), None);
        self.announce_if_released();
    }

    /// Makes the end of the process visible, once none of its calls holds a file open.
    fn announce_if_released(&self) {
        if let (Some(exit), 0) = (self.exit.get(), self.tasks.get()) {
            self.machine.processes.borrow_mut().remove(&self.id);
            family::announce(self, exit);
            self.pollers.wake();
        }
    }

    /// Fails the run, even if faults are active, and ends the process.
    fn fail(&self, invariant: &str, detail: &str) {
        self.program.console.flush(self);
        let name = self.program.name;
        let subject = match self.executable.borrow().path.file_name() {
            Some(file) if file != name => format!("{name} ({})", file.display()),
            Some(_) | None => name.to_owned(),
        };
        report_unrunnable(
            &self.runtime,
            name,
            invariant,
            format!("{subject} {detail}"),
        );
        self.end(Exit::KILLED);
    }
}
