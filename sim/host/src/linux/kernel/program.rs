//! The start and the end of a host's or a client's program.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::env;
use std::ffi::OsString;
use std::future::poll_fn;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::process::Command;
use std::rc::Rc;
use std::sync::Arc;
use std::task::Poll;

use nix::unistd::Pid;
use steadfast_base::runtime::{Entropy as _, EntropyStream};
use steadfast_sim::__private::host::{
    asked_to_end, record_external_kill, remark_once, unmonitored,
};
use steadfast_sim::SimRuntime;

use super::console::Console;
use super::hints::Hints;
use super::identity::USER;
use super::image::{Image, OWN_EXECUTABLE};
use super::machine::Machine;
use super::signal::ThreadSignals;
use super::stop::Stopping;
use super::thread::Thread;
use super::{Exit, Kernel, container, dependencies, metadata, signal, space, stop, turn};
use crate::platform::linked::{HIDDEN_VARIABLES, MARKER};
use crate::platform::tracer::{self, Pages, Startup, Tracee, mappings};
use crate::process::Source;
use crate::workload::{Reader, report_abort, report_unrunnable};
use crate::{Process, invariants};

/// Hides `rdrand` and `rdseed` from OpenSSL, BoringSSL and aws-lc. A process cannot trap them.
const NO_HARDWARE_RANDOMNESS: (&str, &str) = ("OPENSSL_ia32cap", "~0x4000000000000000:~0x40000");

/// The reason why a program could not be started.
#[derive(Debug, thiserror::Error)]
enum StartError {
    #[error("cannot create {0:?}: {1}")]
    File(PathBuf, io::Error),
    #[error("cannot create shared memory: {0}")]
    Memory(io::Error),
    #[error(transparent)]
    Process(#[from] tracer::StartError),
}

/// A host or a client: its first process and all descendants.
pub(super) struct Program {
    pub(super) name: &'static str,
    pub(super) process: Arc<Process>,
    pub(super) machine: Rc<Machine>,
    pub(super) image: Image,
    pub(super) hints: Hints,
    pub(super) pages: Pages,
    pub(super) console: Console,
    /// The number of turns of its threads.
    pub(super) turns: Cell<u64>,
    /// The last reading of the time stamp counter.
    pub(super) time_stamp: Cell<u64>,
    /// The randomness that does not come from a system call.
    pub(super) noise: RefCell<EntropyStream>,
}

impl Program {
    pub(super) fn processes(self: &Rc<Self>) -> Vec<Rc<Kernel>> {
        self.machine
            .select(|kernel| Rc::ptr_eq(&kernel.program, self))
    }
}

/// The file that a process is executing.
#[derive(Clone, Default)]
pub(super) struct Executable {
    /// Its path, as the process sees it.
    pub(super) path: PathBuf,
    /// The file name by which it was started, which can be that of a link or a script.
    pub(super) name: OsString,
    /// Whether it is the test's own.
    pub(super) is_linked: bool,
    /// The address of the function that sends a backtrace, once a linked program is loaded.
    pub(super) backtrace: Option<u64>,
    /// The address of the function that replaces the test harness, until it is called.
    pub(super) diversion: Option<u64>,
    /// Whether it has made a system call, by which time the C library has examined the CPU.
    pub(super) has_called: bool,
}

impl Executable {
    /// Returns whether the dynamic loader is still starting a linked program. Its calls take no
    /// simulated time, so that the run does not depend on the machine's C library.
    pub(super) const fn is_loading(&self) -> bool {
        self.is_linked && self.backtrace.is_none()
    }
}

/// Takes control of a process that has just executed `path` by the name `command`.
pub(super) fn enter(
    kernel: &Kernel,
    tracee: &Tracee,
    path: PathBuf,
    command: &Path,
) -> Result<(), tracer::StartError> {
    let program = &kernel.program;
    let is_linked = program.image.is_own_executable(&path);
    let high = program.noise.borrow_mut().next_u64();
    let low = program.noise.borrow_mut().next_u64();
    let startup = Startup {
        random: (u128::from(high) << 64 | u128::from(low)).to_le_bytes(),
        user: USER,
        flags: if is_linked { MARKER } else { 0 },
    };
    kernel.executable.replace(Executable {
        path,
        name: command.file_name().unwrap_or_default().to_owned(),
        is_linked,
        ..Executable::default()
    });
    tracer::prepare(tracee, &startup)
}

/// The progress of the request that ends a program.
enum Termination {
    /// The program has never listened for a signal to exit, so the simulator does not wait for it.
    Ignored,
    /// It has done so at some time.
    Listening,
    /// These processes have received the request.
    Requested(Vec<Stopping>),
}

/// A guard that kills all processes of a program, also when its node crashes.
struct Running(Rc<Kernel>);

impl Drop for Running {
    fn drop(&mut self) {
        let program = &self.0.program;
        for kernel in program.processes() {
            kernel.end(Exit::KILLED);
        }
        program.console.flush(&self.0);
        dependencies::report(program);
        program.hints.report(program);
    }
}

fn start(
    runtime: &SimRuntime,
    name: &'static str,
    process: Arc<Process>,
) -> Result<(Running, Rc<Thread>), StartError> {
    let libraries = match process.source {
        Source::Linked(_) => library_directories(),
        Source::Command(_) => Vec::new(),
    };
    let program = Rc::new(Program {
        name,
        machine: Machine::get_or_create(runtime),
        image: Image::new(name, &process, &libraries, runtime.shared_state()),
        hints: Hints::default(),
        pages: Pages::new().map_err(StartError::Memory)?,
        console: Console::default(),
        turns: Cell::new(0),
        time_stamp: Cell::new(0),
        noise: RefCell::new(runtime.stream(&format!("noise of {name}"))),
        process,
    });
    let running = Running(Kernel::add(&program, None));
    let kernel = &running.0;
    provide_files(kernel)?;
    let shares_cpu = tracer::share_cpu();
    let mut tracee = tracer::spawn(command(&program), &program.pages)?;
    let started_as = match &program.process.source {
        Source::Linked(_) => Path::new(name),
        Source::Command(path) => path,
    };
    enter(
        kernel,
        &tracee,
        program.image.first_executable(),
        started_as,
    )?;
    let may_listen = shares_cpu && program.process.is_from_test_file;
    let refused = container::refused_calls(&program);
    tracer::confine(&mut tracee, &program.pages, &refused, may_listen)?;
    let thread = Thread::add(kernel, tracee, ThreadSignals::default());
    Ok((running, thread))
}

/// Returns the directories of the shared libraries that the test has loaded.
fn library_directories() -> Vec<PathBuf> {
    let mappings = mappings(Pid::this()).unwrap_or_default();
    let is_library = |path: &&PathBuf| path.to_string_lossy().contains(".so");
    let paths = mappings.iter().map(|mapping| &mapping.path);
    let mut directories: Vec<PathBuf> = paths
        .filter(is_library)
        .filter_map(|path| path.parent())
        .map(Path::to_owned)
        .collect();
    directories.sort();
    directories.dedup();
    directories
}

/// Returns the environment variables that a process needs, unless the program sets them.
pub(super) fn required_variables(is_linked: bool) -> BTreeMap<OsString, OsString> {
    let (name, value) = NO_HARDWARE_RANDOMNESS;
    let mut variables = BTreeMap::from([(name.into(), value.into())]);
    // The search path shifts the process's addresses, so it is passed on only if needed.
    if is_linked && let Some(search_path) = env::var_os("LD_LIBRARY_PATH") {
        let libraries = library_directories();
        let is_used = |path: &PathBuf| {
            path.canonicalize()
                .is_ok_and(|real| libraries.contains(&real))
        };
        let used = env::join_paths(env::split_paths(&search_path).filter(is_used));
        if let Some(used) = used.ok().filter(|used| !used.is_empty()) {
            variables.insert("LD_LIBRARY_PATH".into(), used);
        }
    }
    variables
}

fn command(program: &Program) -> Command {
    let source = &program.process.source;
    let mut defaults = required_variables(matches!(source, Source::Linked(_)));
    let mut command = match source {
        Source::Command(path) => Command::new(path),
        Source::Linked(_) => {
            defaults.retain(|name, _| !program.process.environment.contains_key(name));
            let hidden: Vec<OsString> = defaults.keys().cloned().collect();
            defaults.insert(HIDDEN_VARIABLES.into(), hidden.join(" ".as_ref()));
            let mut command = Command::new(OWN_EXECUTABLE);
            command.arg0(program.name);
            command
        }
    };
    command.args(&program.process.arguments).env_clear();
    command.envs(defaults).envs(&program.process.environment);
    command
}

fn provide_files(kernel: &Kernel) -> Result<(), StartError> {
    let process = &kernel.program.process;
    let files = kernel.runtime.files();
    files.serve_processes();
    if let Some(file_system) = process.file_system {
        files.set_file_system(file_system);
    }
    for (real, path) in &process.copies {
        if files.peek(path).is_none() {
            copy(kernel, real, path).map_err(|error| StartError::File(path.clone(), error))?;
        }
    }
    for (path, contents) in &process.files {
        let is_script = contents
            .as_ref()
            .is_some_and(|bytes| bytes.starts_with(b"#!"));
        let is_new_script = is_script && files.peek(path).is_none();
        let installed = files.install(path, contents.as_deref());
        installed.map_err(|error| StartError::File(path.clone(), error))?;
        if is_new_script {
            metadata::initialize(kernel, path, 0o755);
        }
    }
    Ok(())
}

/// Copies a real file or directory to the simulated disk, with its permissions.
fn copy(kernel: &Kernel, real: &Path, path: &Path) -> io::Result<()> {
    let files = kernel.runtime.files();
    let explain = |error: io::Error| io::Error::other(format!("cannot read {real:?}: {error}"));
    let status = real.metadata().map_err(explain)?;
    if status.is_dir() {
        files.install(path, None)?;
        kernel.program.image.note_search(real);
        let entries = real.read_dir().map_err(explain)?;
        let mut names = entries
            .map(|entry| Ok(entry?.file_name()))
            .collect::<io::Result<Vec<_>>>()
            .map_err(explain)?;
        names.sort();
        for name in names {
            copy(kernel, &real.join(&name), &path.join(&name))?;
        }
    } else if status.is_file() {
        space::reserve(&kernel.machine, status.len()).map_err(io::Error::other)?;
        files.install(path, Some(&std::fs::read(real).map_err(explain)?))?;
        kernel.program.image.depend_on(real);
    }
    metadata::initialize(kernel, path, status.mode());
    Ok(())
}

async fn remove_lock_files(runtime: &SimRuntime, process: &Process) {
    for path in process.lock_files.iter().map(Path::new) {
        if runtime.files().peek(path).is_some() {
            // If the disk fails, the program finds the file and decides for itself.
            drop(runtime.files().remove_file(path).await);
        }
    }
}

/// Runs a program on the current node until its first process exits.
pub(crate) async fn run(name: &'static str, process: Arc<Process>) -> Result<(), String> {
    let runtime = SimRuntime::current().ok_or("a process runs only in a simulation")?;
    remove_lock_files(&runtime, &process).await;
    // The command warns when it loads a test file.
    if !process.is_from_test_file
        && let Some(warning) = tracer::randomization_warning()
    {
        remark_once("addresses", || warning);
    }
    let started = unmonitored(|| start(&runtime, name, process));
    let (running, thread) = started.map_err(|error| {
        if matches!(&error, StartError::Process(error) if error.is_killed()) {
            record_external_kill(name);
        }
        let invariant = invariants::PROCESS_STARTS;
        report_unrunnable(&runtime, name, invariant, format!("{name}: {error}"));
        error.to_string()
    })?;
    let kernel = &running.0;
    let stopping = run_until_exit(&runtime, kernel, thread).await;
    let is_in_workload = kernel.program.process.reader.is_some();
    let console = &kernel.program.console;
    let is_killed = matches!(kernel.exit.get(), Some(Exit::Signal(_)));
    if is_in_workload && is_killed && console.may_hold_assertions() {
        Reader::suspect_lost_assertions(&runtime);
    }
    console.flush(kernel);
    if is_in_workload && let Some(exit) = stop::first_abort(&stopping) {
        let error = console.with_last_errors(exit.to_string());
        report_abort(&runtime, name, &error);
        return Err(error);
    }
    let expected = stopping.first().map(|first| first.expected);
    match kernel.exit.get() {
        Some(exit) if exit != Exit::Code(0) && Some(exit) != expected => {
            Err(console.with_last_errors(exit.to_string()))
        }
        Some(_) | None => Ok(()),
    }
}

/// Runs the main thread, and passes a request to end the program on to its processes. Returns those
/// processes once they have ended, or none if the program has ended by itself.
async fn run_until_exit(
    runtime: &SimRuntime,
    kernel: &Rc<Kernel>,
    thread: Rc<Thread>,
) -> Vec<Stopping> {
    let mut main = pin!(turn::run(kernel.clone(), thread));
    let mut request = pin!(asked_to_end(runtime));
    // In a workload, the listener may be any command of a shell.
    let mut state = match kernel.program.process.reader {
        Some(_) => Termination::Listening,
        None => Termination::Ignored,
    };
    poll_fn(|context| {
        if matches!(state, Termination::Ignored) && signal::termination_signal(kernel).is_some() {
            state = Termination::Listening;
        }
        if matches!(state, Termination::Listening) && request.as_mut().poll(context).is_ready() {
            state = Termination::Requested(stop::request(kernel));
        }
        main.as_mut().poll(context)
    })
    .await;
    let Termination::Requested(stopping) = state else {
        return Vec::new();
    };
    poll_fn(|context| {
        if stopping.iter().all(|process| process.kernel.has_ended()) {
            return Poll::Ready(());
        }
        kernel.pollers.add(context.waker());
        Poll::Pending
    })
    .await;
    stopping
}
