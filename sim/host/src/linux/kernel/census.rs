//! The evidence of leaks and swallowed errors in processes. Collecting it does not affect the run.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};

use nix::errno::Errno;
use nix::libc;
use nix::unistd::Pid;
use steadfast_sim::__private::host::{
    Holding, LastUse, Member, ProcessProblem, ProcessTasks, Resource, Sink, is_alive, node,
    on_disk_error, report_process, run_time, unmonitored,
};
use steadfast_sim::SimRuntime;

use super::call::Call;
use super::descriptor::{DESCRIPTORS_MAX, Description, Object};
use super::family::PROCESSES_MAX;
use super::file::File;
use super::machine::Machine;
use super::signal::Info;
use super::socket::Protocol;
use super::thread::{THREADS_MAX, Thread};
use super::{Exit, Kernel};
use crate::platform::memory::Memory;
use crate::platform::tracer::SystemCall;
use crate::workload::Stream;

/// The maximum size of a task's report.
const REPORT_MAX: usize = 1 << 20;

/// The number of bytes of a write to a file in which a log is looked for.
const LOG_WRITE_MAX: usize = 8_192;

/// The number of bytes of a child's command line that describe it.
const COMMAND_MAX: usize = 100;

/// The time, in nanoseconds, after which a process has survived a panic that it has printed.
const SURVIVAL_TIME: u64 = 1_000_000_000;

/// The number of unjoined threads that are counted. Linux limits the mappings for their stacks.
const UNJOINED_MAX: usize = 1_000;

/// The smallest share of a descriptor limit. A kind with fewer members is not about to exhaust it.
const SHARE_MIN: usize = 16;

/// The start and a further part of the line with which a runtime prints an error that no code has
/// handled: for the threads of Python and the JVM, and for asyncio, Rust and Ruby.
const UNCAUGHT: [(&str, &str); 4] = [
    ("Exception in thread ", ""),
    ("", "Task exception was never retrieved"),
    ("thread '", " panicked at "),
    ("#<Thread:", " terminated with exception"),
];

/// The times of the creation and the last use of a resource.
#[derive(Clone, Default)]
pub(super) struct Usage {
    created_at: u64,
    last_use: Cell<LastUse>,
}

impl Usage {
    pub(super) fn new(runtime: &SimRuntime) -> Self {
        Self {
            created_at: run_time(runtime),
            last_use: Cell::default(),
        }
    }

    pub(super) fn touch(&self, runtime: &SimRuntime) {
        self.last_use.set(LastUse::At(run_time(runtime)));
    }

    const fn member(&self, description: String) -> Member {
        Member {
            created_at: self.created_at,
            last_use: self.last_use.get(),
            has_timeout: false,
            description,
        }
    }
}

/// The evidence about one process.
#[derive(Default)]
pub(super) struct Record {
    pub(super) usage: Usage,
    /// The name of the process that has started it.
    creator: Option<String>,
    /// Present once it has reported through `steadfast-tokio`.
    pub(super) tasks: RefCell<Option<ProcessTasks>>,
    /// Whether its last write without a reader was to a pipe, whose `SIGPIPE` ends a pipeline.
    pub(super) has_broken_pipe: Cell<bool>,
    /// The number of its descriptors and threads at its last disk error, to which an abort is a
    /// correct response.
    at_disk_error: Cell<Option<usize>>,
    /// The threads that have ended and may not have been joined, by their thread pointers.
    ended: RefCell<BTreeMap<u64, EndedThread>>,
    /// An uncaught error on its main thread or after a disk error, which is lost only if the
    /// process keeps running.
    fatal_error: RefCell<Option<String>>,
}

struct EndedThread {
    exit_word: u64,
    member: Member,
}

impl Record {
    pub(super) fn new(runtime: &SimRuntime, parent: Option<&Kernel>) -> Self {
        Self {
            usage: Usage::new(runtime),
            creator: parent.map(name),
            ..Self::default()
        }
    }
}

/// Notes a failed call. A crash may follow a disk error, and would hide a leak on its error path.
pub(super) fn on_error(kernel: &Kernel, error: Errno) {
    if matches!(error, Errno::EIO | Errno::ENOSPC) {
        let count = kernel.descriptors.borrow().usage().count() + kernel.threads.borrow().len();
        let previous = kernel.record.at_disk_error.replace(Some(count));
        if previous.is_none_or(|earlier| earlier < count) {
            on_disk_error(&kernel.runtime);
        }
    }
}

/// Remembers a thread that ends, whose stack remains until it is joined.
pub(super) fn on_thread_exit(Call { kernel, thread, .. }: Call<'_>) {
    if let Some(tasks) = &mut *kernel.record.tasks.borrow_mut() {
        tasks.on_thread_exit(thread.id);
    }
    let mut ended = kernel.record.ended.borrow_mut();
    if let Ok(registers) = thread.tracee.registers()
        && ended.len() < UNJOINED_MAX
    {
        let member = Member {
            created_at: run_time(&kernel.runtime),
            last_use: LastUse::Unobserved,
            has_timeout: false,
            description: "a thread that has ended, and is neither joined nor detached".to_owned(),
        };
        let exit_word = thread.exit_word.get();
        ended.insert(registers.fs_base, EndedThread { exit_word, member });
    }
}

fn name(kernel: &Kernel) -> String {
    kernel.executable.borrow().name.display().to_string()
}

/// Returns a name that is padded with zeros.
pub(super) fn unpadded(name: &[u8]) -> String {
    String::from_utf8_lossy(name)
        .trim_end_matches('\0')
        .to_owned()
}

/// Serves the call with which `steadfast-tokio` reports an event of a task.
pub(super) fn receive_report(
    Call {
        kernel,
        thread,
        memory,
    }: Call<'_>,
) {
    let [address, len, ..] = thread.tracee.system_call().arguments;
    let mut tasks = kernel.record.tasks.borrow_mut();
    let tasks = tasks.get_or_insert_with(|| ProcessTasks::new(&kernel.runtime));
    let bytes = memory.read(address, (len as usize).min(REPORT_MAX)).ok();
    let result = bytes.and_then(|bytes| tasks.receive(thread.id, &bytes));
    (thread.tracee).set_result(result.unwrap_or(-i64::from(libc::ENOSYS)));
}

/// Notes the files that a call accesses at an offset or logs to, and the panics that its process has
/// survived.
pub(super) fn on_call(call: Call<'_>, request: SystemCall) {
    let succeeds = request.number == libc::SYS_exit_group && request.arguments[0] == 0;
    report_panics(call.kernel, if succeeds { 0 } else { SURVIVAL_TIME });
    let descriptor = match request.number {
        libc::SYS_pread64 | libc::SYS_preadv => request.arguments[0],
        libc::SYS_write => return on_write(call, request.arguments),
        libc::SYS_mmap => request.arguments[4],
        _ => return,
    };
    if let Ok(description) = call.handle(descriptor as i32) {
        description.is_indexed.set(true);
    }
}

/// Passes on a line with which a task may log its error.
pub(super) fn on_output(call: Call<'_>, stream: Stream, bytes: &[u8]) {
    let sink = if stream == Stream::Errors {
        Sink::Errors
    } else {
        Sink::Output
    };
    pass_lines(call, sink, bytes);
}

/// Does the same for a write to a file.
fn on_write(call: Call<'_>, [descriptor, address, len, ..]: [u64; 6]) {
    if call.kernel.record.tasks.borrow().is_some()
        && call
            .handle(descriptor as i32)
            .is_ok_and(|handle| handle.on_disk().is_some())
        && let Ok(bytes) = call.memory.read(address, (len as usize).min(LOG_WRITE_MAX))
    {
        pass_lines(call, Sink::File, &bytes);
    }
}

fn pass_lines(call: Call<'_>, sink: Sink, bytes: &[u8]) {
    if let Some(tasks) = &mut *call.kernel.record.tasks.borrow_mut() {
        let read = |address| call.memory.words(address).ok().map(|[word]| word);
        for line in String::from_utf8_lossy(bytes).lines() {
            tasks.on_line(call.thread.id, line, sink, read);
        }
    }
}

/// Reports a line of output that shows an uncaught exception or panic.
pub(super) fn on_line(kernel: &Kernel, line: &str) {
    if !(UNCAUGHT.iter()).any(|(start, part)| line.starts_with(start) && line.contains(part)) {
        return;
    }
    let detail = format!("it printed: {line}");
    let is_main = line.contains("thread 'main'") || line.contains("thread \"main\"");
    if let Some(tasks) = &mut *kernel.record.tasks.borrow_mut() {
        // The program may yet join the task. The limit on its output bounds this list.
        tasks.panics.push((run_time(&kernel.runtime), detail));
    } else if is_main || kernel.record.at_disk_error.get().is_some() {
        kernel.record.fatal_error.replace(Some(detail));
    } else {
        report_process(
            &kernel.runtime,
            &name(kernel),
            ProcessProblem::FailedThread,
            &detail,
        );
    }
}

/// Reports a child that a signal is about to kill, unless that is a way to stop it.
pub(super) fn on_fatal_signal(kernel: &Kernel, info: Info) {
    let record = &kernel.record;
    let is_own = info.process == kernel.id;
    let is_accident = match info.signal {
        // A handler may raise these again.
        libc::SIGHUP | libc::SIGINT | libc::SIGQUIT | libc::SIGTERM => false,
        libc::SIGKILL => is_own,
        libc::SIGPIPE => !record.has_broken_pipe.get(),
        libc::SIGABRT if record.at_disk_error.get().is_some() => false,
        _ => is_own || info.code == libc::SI_KERNEL,
    };
    if is_accident && let Some(child) = describe_child(kernel) {
        let detail = format!(
            "{child}, was {}, which no fault sent",
            Exit::Signal(info.signal)
        );
        report_process(
            &kernel.runtime,
            &name(kernel),
            ProcessProblem::Killed,
            &detail,
        );
    }
}

/// Lists the resources of all processes, and reports the problems of those that still run.
pub(super) fn inventory() -> Vec<Holding> {
    let mut holdings = Vec::new();
    let machines = Machine::all();
    for machine in machines.iter().filter(|machine| is_alive(&machine.runtime)) {
        let mut add = |owner, resource, members, descriptors_max| {
            let limit = match resource {
                Resource::Threads => Some(THREADS_MAX),
                Resource::Unjoined => Some(UNJOINED_MAX),
                Resource::Children | Resource::Zombies => Some(PROCESSES_MAX),
                Resource::LibraryTasks => None,
                Resource::Sockets
                | Resource::Files
                | Resource::Descriptors
                | Resource::Connections => descriptors_max,
            };
            let host = node(&machine.runtime);
            holdings.push(Holding {
                host,
                owner,
                resource,
                limit,
                members,
            });
        };
        let mut descendants = BTreeMap::<_, Vec<_>>::new();
        for kernel in machine.select(|kernel| !kernel.has_ended()) {
            for (resource, members) in resources(&kernel) {
                let limit = kernel.descriptor_limit.get().soft as usize;
                let lowered = Some(limit).filter(|limit| *limit < DESCRIPTORS_MAX as usize);
                // All kinds of descriptor share the limit.
                let all = kernel.descriptors.borrow().usage().count().max(1);
                let share = lowered.map(|max| (max * members.len()).div_ceil(all).max(SHARE_MIN));
                add(name(&kernel), resource, members, share);
            }
            let Record { creator, usage, .. } = &kernel.record;
            if let Some((creator, child)) = creator.clone().zip(describe_child(&kernel)) {
                let children = descendants.entry((creator, Resource::Children));
                let threads = kernel.threads.borrow();
                let has_timeout = threads.values().all(|thread| has_timeout(thread));
                children.or_default().push(Member {
                    has_timeout,
                    ..usage.member(child)
                });
            }
            report_survivor(&kernel);
        }
        for zombie in machine.zombies.borrow().iter() {
            let parent = machine.process(zombie.parent).as_deref().map(name);
            let description = format!(
                "`{}`, for whose exit its parent never waits",
                unpadded(&zombie.name)
            );
            let member = Member {
                created_at: zombie.ended_at,
                description,
                ..Member::default()
            };
            let zombies = descendants.entry((parent.unwrap_or_default(), Resource::Zombies));
            zombies.or_default().push(member);
        }
        for ((owner, resource), members) in descendants {
            add(owner, resource, members, None);
        }
    }
    holdings
}

/// Reports the printed panics of at least this age, which no task of the program has claimed.
fn report_panics(kernel: &Kernel, age: u64) {
    let runtime = &kernel.runtime;
    if let Some(ProcessTasks { panics, .. }) = &mut *kernel.record.tasks.borrow_mut() {
        for (_, detail) in panics.extract_if(.., |(time, _)| *time + age <= run_time(runtime)) {
            report_process(
                runtime,
                &name(kernel),
                ProcessProblem::FailedThread,
                &detail,
            );
        }
    }
}

fn report_survivor(kernel: &Kernel) {
    let report =
        |problem, detail: &str| report_process(&kernel.runtime, &name(kernel), problem, detail);
    report_panics(kernel, 0);
    if let Some(detail) = kernel.record.fatal_error.take() {
        report(ProcessProblem::FailedThread, &detail);
    }
    let has_workers =
        (kernel.threads.borrow().values()).any(|thread| thread.name.get().starts_with(b"tokio-"));
    let has_epoll = (kernel.descriptors.borrow().usage())
        .any(|(handle, _)| matches!(handle.object, Object::Epoll(_)));
    let has_runtime = has_workers || has_epoll && kernel.executable.borrow().is_linked;
    if has_runtime && kernel.record.tasks.borrow().is_none() {
        let remedy = "a process reports its tasks only if it uses `steadfast-tokio` in place of \
                      tokio, and is built with `--cfg madsim`";
        report(ProcessProblem::UnexaminedTasks, remedy);
    }
}

/// Returns the threads, descriptors and library tasks that a process has created.
fn resources(kernel: &Kernel) -> BTreeMap<Resource, Vec<Member>> {
    let threads = kernel.threads.borrow();
    let threads = threads.values().filter(|thread| thread.id != kernel.id);
    let threads = threads.map(|thread| Member {
        has_timeout: has_timeout(thread),
        ..thread.usage.member(describe_thread(thread))
    });
    let mut resources = BTreeMap::from([
        (Resource::Threads, Vec::from_iter(threads)),
        (Resource::Unjoined, unjoined(kernel)),
    ]);
    // A storage engine keeps each of its tables open once, so their number grows with its data.
    let mut tables = BTreeSet::new();
    let mut is_table = |file: &File| {
        let entry = kernel.runtime.files().peek(&file.path());
        entry.is_some_and(|(inode, _)| inode == file.inode() && tables.insert(inode))
    };
    for (description, usage) in kernel.descriptors.borrow().usage() {
        let indexed = description
            .on_disk()
            .filter(|_| description.is_indexed.get());
        if usage.created_at > kernel.record.usage.created_at && !indexed.is_some_and(&mut is_table)
        {
            let (resource, text) = describe_descriptor(description);
            resources
                .entry(resource)
                .or_default()
                .push(usage.member(text));
        }
    }
    if let Some(tasks) = &*kernel.record.tasks.borrow() {
        resources.insert(Resource::LibraryTasks, tasks.library_tasks());
    }
    resources
}

/// Returns the operating system's ID of a process, unless it has ended.
fn real_process(kernel: &Kernel) -> Option<Pid> {
    Some(kernel.threads.borrow().values().next()?.tracee.process())
}

/// Returns the ended threads whose stacks remain. The C library also caches a few for reuse.
fn unjoined(kernel: &Kernel) -> Vec<Member> {
    let Some(process) = real_process(kernel) else {
        return Vec::new();
    };
    let memory = Memory::new(process);
    let mut ended = kernel.record.ended.borrow_mut();
    // The ABI makes a thread's block point to itself. A join or a reuse overwrites the exit word.
    ended.retain(|pointer, thread| {
        memory.words(*pointer) == Ok([*pointer]) && memory.int(thread.exit_word) == Ok(0)
    });
    ended.values().map(|thread| thread.member.clone()).collect()
}

/// Returns whether the call in which a thread waits ends by itself.
fn has_timeout(thread: &Thread) -> bool {
    let SystemCall {
        number, arguments, ..
    } = thread.tracee.system_call();
    match number {
        libc::SYS_nanosleep | libc::SYS_clock_nanosleep => true,
        libc::SYS_poll => arguments[2] as i32 > 0,
        libc::SYS_epoll_wait | libc::SYS_epoll_pwait => arguments[3] as i32 > 0,
        libc::SYS_ppoll => arguments[2] != 0,
        libc::SYS_futex => arguments[3] != 0,
        libc::SYS_select | libc::SYS_pselect6 => arguments[4] != 0,
        _ => false,
    }
}

fn describe_child(kernel: &Kernel) -> Option<String> {
    let creator = kernel.record.creator.as_ref()?;
    let process = real_process(kernel)?;
    let mut line =
        unmonitored(|| std::fs::read(format!("/proc/{process}/cmdline"))).unwrap_or_default();
    line.truncate(COMMAND_MAX);
    let line = unpadded(&line).replace('\0', " ");
    Some(format!("`{line}`, which {creator} started"))
}

fn describe_thread(thread: &Thread) -> String {
    let call = thread.tracee.system_call().name();
    match &*unpadded(&thread.name.get()) {
        "" => format!("a thread without a name, which waits in `{call}`"),
        name => format!("the thread {name:?}, which waits in `{call}`"),
    }
}

fn describe_descriptor(description: &Description) -> (Resource, String) {
    let (resource, text) = match &description.object {
        Object::File(_) | Object::Installed(_) => {
            let path = description.path().unwrap_or_default();
            let mode = if description.is_writable() {
                "writing"
            } else {
                "reading"
            };
            return (
                Resource::Files,
                format!("{}, opened for {mode}", path.display()),
            );
        }
        Object::Socket(socket) => match &socket.protocol {
            Protocol::Tcp(tcp) => return tcp.describe(),
            Protocol::Udp(_) => (Resource::Sockets, "a UDP socket"),
            Protocol::Local(_) => (Resource::Sockets, "a Unix socket"),
            Protocol::Netlink(_) => (Resource::Sockets, "a netlink socket"),
        },
        Object::Device(_) => (Resource::Descriptors, "a device in /dev"),
        Object::Pipe(_) => (Resource::Descriptors, "a pipe"),
        Object::Counter(_) => (Resource::Descriptors, "one from `eventfd`"),
        Object::Timer(_) => (Resource::Descriptors, "one from `timerfd_create`"),
        Object::Epoll(_) => (Resource::Descriptors, "one from `epoll_create`"),
        Object::Signals(_) => (Resource::Descriptors, "one from `signalfd`"),
        Object::Watcher(_) => (Resource::Descriptors, "one from `inotify_init`"),
    };
    (resource, text.to_owned())
}
