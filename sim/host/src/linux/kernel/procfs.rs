//! `/proc`, and the links in `/dev` that lead there.
//!
//! A file's contents are fixed by each read from its start. They describe the simulated machine, so
//! the use of memory is a constant.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use nix::errno::Errno;
use nix::libc;

use super::Kernel;
use super::descriptor::{Description, Object};
use super::device::Device;
use super::family::Zombie;
use super::file::File;
use super::identity::{MEMORY, RELEASE, USER};
use super::image::{Installed, Node};
use super::metadata::installed_inode;
use super::paths::{Follow, Place};
use super::thread::Thread;
use super::time::{self, SECOND};
use crate::platform::memory::field;
use crate::platform::tracer::{STACK_LIMIT, mappings};

/// The unit of times, in nanoseconds.
const TICK: u64 = SECOND / 100;

/// The memory that each process appears to use, in bytes and in pages.
const RESIDENT: u64 = 64 << 20;
const RESIDENT_PAGES: u64 = RESIDENT / 4_096;

const MOUNTS: &str = "/dev/vda / ext4 rw 0 0\nproc /proc proc rw 0 0\n";
const MOUNT_DETAILS: &str =
    "1 1 0:1 / / rw - ext4 /dev/vda rw\n2 1 0:3 / /proc rw - proc proc rw\n";

const MACHINE_ENTRIES: [&str; 9] = [
    "cpuinfo", "loadavg", "meminfo", "mounts", "self", "stat", "sys", "uptime", "version",
];
const KERNEL_ENTRIES: [&str; 3] = ["hostname", "osrelease", "ostype"];
const PROCESS_ENTRIES: [&str; 16] = [
    "auxv",
    "cmdline",
    "comm",
    "cwd",
    "environ",
    "exe",
    "fd",
    "limits",
    "maps",
    "mountinfo",
    "mounts",
    "root",
    "stat",
    "statm",
    "status",
    "task",
];

enum Entry {
    File(Vec<u8>),
    Directory(Vec<String>),
    Link(PathBuf),
    Descriptor(Rc<Description>),
}

fn directory(names: impl IntoIterator<Item: ToString>) -> Option<Entry> {
    let names = names.into_iter().map(|name| name.to_string());
    Some(Entry::Directory(names.collect()))
}

/// Locates a normalized path.
pub(super) fn find(kernel: &Kernel, path: &Path, follow: Follow) -> Option<Place> {
    let follows = follow == Follow::Always;
    Some(Place::Installed(match look_up(kernel, path)? {
        // It stays in normalized paths, so that `Process::file` can provide files below it.
        _ if path == "/proc/self" && !follows => Node::Link(kernel.id.to_string().into()),
        Entry::File(bytes) => Node::Generated(bytes.into()),
        Entry::Directory(_) => Node::Directory,
        Entry::Link(target) => Node::Link(target),
        Entry::Descriptor(description) if follows => return Some(Place::Open(description)),
        Entry::Descriptor(description) => Node::Link(describe(kernel, &description)),
    }))
}

/// Generates the contents of an open file again, if it is one of `/proc`.
pub(super) fn refresh(kernel: &Kernel, file: &Installed) -> nix::Result<()> {
    if let Node::Generated(contents) = &file.node
        && file.path.starts_with("/proc")
    {
        let Some(Entry::File(bytes)) = look_up(kernel, &file.path) else {
            return Err(Errno::ESRCH);
        };
        contents.replace(bytes);
    }
    Ok(())
}

/// Returns the path that a link stands for. A descriptor stands for one only if it `is_entered`.
pub(super) fn link_target(kernel: &Kernel, path: &Path, is_entered: bool) -> Option<PathBuf> {
    match look_up(kernel, path)? {
        Entry::Link(target) => Some(target),
        Entry::Descriptor(description) if is_entered => description.path(),
        Entry::Descriptor(_) | Entry::Directory(_) | Entry::File(_) => None,
    }
}

/// Returns the names in a directory.
pub(super) fn list(kernel: &Kernel, path: &Path) -> Vec<OsString> {
    let Some(Entry::Directory(names)) = look_up(kernel, path) else {
        return Vec::new();
    };
    names.into_iter().map(OsString::from).collect()
}

fn look_up(kernel: &Kernel, path: &Path) -> Option<Entry> {
    let link = |target: &str| Some(Entry::Link(target.into()));
    let names: Vec<&str> = match path.to_str()? {
        "/dev/fd" => return link("/proc/self/fd"),
        "/dev/stdin" => return link("/proc/self/fd/0"),
        "/dev/stdout" => return link("/proc/self/fd/1"),
        "/dev/stderr" => return link("/proc/self/fd/2"),
        "/proc" => Vec::new(),
        other => other.strip_prefix("/proc/")?.split('/').collect(),
    };
    if kernel.program.process.has_minimal_proc
        && !matches!(names[..], ["self", "exe"] | ["self", "fd", _])
    {
        return None;
    }
    let text = match names[..] {
        [] => {
            let processes = kernel.machine.processes.borrow();
            let zombies = zombies(kernel).into_iter().map(|zombie| zombie.id);
            let ids = processes
                .keys()
                .copied()
                .chain(zombies)
                .map(|id| id.to_string());
            return directory(ids.chain(MACHINE_ENTRIES.map(String::from)));
        }
        ["cpuinfo"] => processors(kernel),
        ["loadavg"] => format!("0.00 0.00 0.00 1/1 {}\n", kernel.id),
        ["meminfo"] => memory(),
        ["mounts"] => MOUNTS.to_owned(),
        ["stat"] => activity(kernel),
        ["sys"] => return directory(["kernel"]),
        ["sys", "kernel"] => return directory(KERNEL_ENTRIES),
        ["sys", "kernel", "hostname"] => format!("{}\n", kernel.program.name),
        ["sys", "kernel", "osrelease"] => format!("{RELEASE}\n"),
        ["sys", "kernel", "ostype"] => "Linux\n".to_owned(),
        ["uptime"] => {
            let ticks = time::now(kernel).monotonic / TICK;
            format!("{}.{:02} 0.00\n", ticks / 100, ticks % 100)
        }
        ["version"] => format!("Linux version {RELEASE} (Steadfast)\n"),
        ["self", ref rest @ ..] => return of_process(kernel, rest),
        [id, ref rest @ ..] => {
            let id = id.parse().ok()?;
            return match kernel.machine.process(id) {
                Some(process) => of_process(&process, rest),
                None => of_zombie(zombies(kernel).iter().find(|zombie| zombie.id == id)?, rest),
            };
        }
    };
    Some(Entry::File(text.into()))
}

fn zombies(kernel: &Kernel) -> Vec<Zombie> {
    kernel.machine.zombies.borrow().clone()
}

fn of_zombie(zombie: &Zombie, names: &[&str]) -> Option<Entry> {
    let Zombie {
        id, parent, group, ..
    } = *zombie;
    let name = String::from_utf8_lossy(&zombie.name);
    let name = name.trim_end_matches('\0');
    let text = match names {
        [] => return directory(["cmdline", "comm", "stat", "status"]),
        ["cmdline"] => String::new(),
        ["comm"] => format!("{name}\n"),
        ["stat"] => format!("{id} ({name}) Z {parent} {group}{}\n", " 0".repeat(47)),
        ["status"] => {
            format!("Name:\t{name}\nState:\tZ (zombie)\nTgid:\t{id}\nPid:\t{id}\nPPid:\t{parent}\n")
        }
        _ => return None,
    };
    Some(Entry::File(text.into()))
}

fn of_process(process: &Kernel, names: &[&str]) -> Option<Entry> {
    let threads = process.threads.borrow();
    match names {
        ["task"] => directory(threads.keys()),
        ["task", id, rest @ ..] => of_thread(process, threads.get(&id.parse().ok()?)?, rest),
        _ => of_thread(process, threads.get(&process.id)?, names),
    }
}

fn of_thread(process: &Kernel, thread: &Thread, names: &[&str]) -> Option<Entry> {
    let descriptors = process.descriptors.borrow();
    let real = |name: &str| std::fs::read(format!("/proc/{}/{name}", thread.tracee.process())).ok();
    let text = match *names {
        [] => return directory(PROCESS_ENTRIES),
        ["auxv"] => return Some(Entry::File(with_simulated_user(real("auxv")?))),
        // These are parts of the process's memory.
        [name @ ("cmdline" | "environ")] => return real(name).map(Entry::File),
        ["comm"] => format!("{}\n", name(process, thread)),
        ["cwd"] => return Some(Entry::Link(process.directory.borrow().clone())),
        ["exe"] => return Some(Entry::Link(process.executable.borrow().path.clone())),
        ["fd"] => return directory(descriptors.numbers()),
        ["fd", number] => {
            return Some(Entry::Descriptor(
                descriptors.get(number.parse().ok()?).ok()?,
            ));
        }
        ["limits"] => limits(process),
        ["maps"] => memory_map(process, thread)?,
        ["mountinfo"] => MOUNT_DETAILS.to_owned(),
        ["mounts"] => MOUNTS.to_owned(),
        ["root"] => return Some(Entry::Link("/".into())),
        ["stat"] => statistics(process, thread),
        ["statm"] => format!("{RESIDENT_PAGES} {RESIDENT_PAGES} 0 0 0 {RESIDENT_PAGES} 0\n"),
        ["status"] => status(process, thread),
        _ => return None,
    };
    Some(Entry::File(text.into()))
}

/// Returns the text of a descriptor's link.
fn describe(kernel: &Kernel, description: &Description) -> PathBuf {
    let numbered = |kind: &str| format!("{kind}:[{}]", description.anonymous_inode(kernel)).into();
    let named = |file: &File| {
        let removed = || format!("{} (deleted)", file.path().display()).into();
        file.linked_path(kernel).unwrap_or_else(removed)
    };
    match &description.object {
        Object::File(file) => named(file),
        Object::Installed(file) => file.path.clone(),
        Object::Device(Device::Null) => "/dev/null".into(),
        Object::Device(Device::Zero) => "/dev/zero".into(),
        Object::Device(Device::Random) => "/dev/urandom".into(),
        Object::Device(Device::Output(_)) => numbered("pipe"),
        Object::Pipe(pipe) => pipe.file().map_or_else(|| numbered("pipe"), named),
        Object::Socket(_) => numbered("socket"),
        Object::Counter(_) => "anon_inode:[eventfd]".into(),
        Object::Epoll(_) => "anon_inode:[eventpoll]".into(),
        Object::Signals(_) => "anon_inode:[signalfd]".into(),
        Object::Timer(_) => "anon_inode:[timerfd]".into(),
        Object::Watcher(_) => "anon_inode:inotify".into(),
    }
}

/// Returns the real mappings, with the paths and inodes that the process sees.
fn memory_map(process: &Kernel, thread: &Thread) -> Option<String> {
    let real = thread.tracee.process();
    let real_executable = std::fs::read_link(format!("/proc/{real}/exe")).ok()?;
    let executable = &process.executable.borrow().path;
    let mut text = String::new();
    for mapping in mappings(real).ok()? {
        let path = if mapping.path == real_executable {
            executable
        } else {
            &mapping.path
        };
        let inode = if mapping.inode == 0 {
            0
        } else {
            installed_inode(path)
        };
        text += &format!(
            "{:08x}-{:08x} {} {:08x} 00:00 {inode} {}\n",
            mapping.range.start,
            mapping.range.end,
            mapping.access,
            mapping.offset,
            path.display()
        );
    }
    Some(text)
}

/// Replaces the IDs in the real kernel's copy of an auxiliary vector.
fn with_simulated_user(mut vector: Vec<u8>) -> Vec<u8> {
    // Each entry is a word with its type, and a word with its value.
    for entry in vector.as_chunks_mut::<16>().0 {
        if (libc::AT_UID..=libc::AT_EGID).contains(&u64::from_ne_bytes(field(entry, 0))) {
            entry[8..].copy_from_slice(&u64::from(USER).to_ne_bytes());
        }
    }
    vector
}

fn name(process: &Kernel, thread: &Thread) -> String {
    let mut name = thread.name.get().to_vec();
    name.retain(|byte| *byte != 0);
    if name.is_empty() {
        name.extend(
            process
                .executable
                .borrow()
                .name
                .as_encoded_bytes()
                .iter()
                .take(15),
        );
    }
    String::from_utf8_lossy(&name).into_owned()
}

fn statistics(process: &Kernel, thread: &Thread) -> String {
    // The numbers of the fields in proc_pid_stat(5). The first three are not numeric.
    const PPID: usize = 4;
    const PGRP: usize = 5;
    const SESSION: usize = 6;
    const UTIME: usize = 14;
    const PRIORITY: usize = 18;
    const NUM_THREADS: usize = 20;
    const STARTTIME: usize = 22;
    const VSIZE: usize = 23;
    const RSS: usize = 24;
    const RSSLIM: usize = 25;
    const LAST: usize = 52;

    let mut fields = [0; LAST + 1];
    fields[PPID] = process.family.parent.get() as u64;
    fields[PGRP] = process.family.group.get() as u64;
    fields[SESSION] = process.family.session.get() as u64;
    fields[UTIME] = process.cpu_time.get() / TICK;
    fields[PRIORITY] = 20;
    fields[NUM_THREADS] = process.threads.borrow().len() as u64;
    fields[STARTTIME] = process.started / TICK;
    fields[VSIZE] = RESIDENT;
    fields[RSS] = RESIDENT_PAGES;
    fields[RSSLIM] = libc::RLIM_INFINITY;
    let numbers = fields.map(|field| field.to_string())[PPID..].join(" ");
    format!("{} ({}) R {numbers}\n", thread.id, name(process, thread))
}

fn status(process: &Kernel, thread: &Thread) -> String {
    let ids = format!("{USER}\t{USER}\t{USER}\t{USER}");
    let mut fields = vec![
        ("Name", name(process, thread)),
        ("Umask", format!("{:04o}", process.umask.get())),
        ("State", "R (running)".to_owned()),
        ("Tgid", process.id.to_string()),
        ("Pid", thread.id.to_string()),
        ("PPid", process.family.parent.get().to_string()),
        ("TracerPid", "0".to_owned()),
        ("Uid", ids.clone()),
        ("Gid", ids),
    ];
    let sizes = ["VmPeak", "VmSize", "VmHWM", "VmRSS"];
    fields.extend(sizes.map(|name| (name, format!("{:8} kB", RESIDENT / 1_024))));
    fields.push(("Threads", process.threads.borrow().len().to_string()));
    fields
        .iter()
        .map(|(name, value)| format!("{name}:\t{value}\n"))
        .collect()
}

fn limits(process: &Kernel) -> String {
    let limit = process.descriptor_limit.get();
    let soft = limit.soft.to_string();
    let hard = limit.hard.to_string();
    let stack = STACK_LIMIT.to_string();
    let rows = [
        ["Limit", "Soft Limit", "Hard Limit", "Units"],
        ["Max stack size", &stack, &stack, "bytes"],
        ["Max processes", "unlimited", "unlimited", "processes"],
        ["Max open files", &soft, &hard, "files"],
        ["Max address space", "unlimited", "unlimited", "bytes"],
    ];
    rows.map(|[name, soft, hard, unit]| format!("{name:26}{soft:21}{hard:21}{unit:10}\n"))
        .concat()
}

fn processors(kernel: &Kernel) -> String {
    let count = kernel.program.process.cpus;
    let describe = |cpu| {
        format!(
            "processor\t: {cpu}\nvendor_id\t: Steadfast\nmodel name\t: Simulated CPU\n\
             cpu MHz\t\t: 1000.000\nphysical id\t: 0\nsiblings\t: {count}\ncore id\t\t: {cpu}\n\
             cpu cores\t: {count}\nflags\t\t: fpu tsc cx8 cmov mmx fxsr sse sse2 syscall lm\n\n"
        )
    };
    (0..count).map(describe).collect()
}

fn memory() -> String {
    let line = |name: &str, bytes: u64| format!("{name:16}{:8} kB\n", bytes / 1_024);
    let free = ["MemTotal:", "MemFree:", "MemAvailable:"];
    let unused = [
        "Buffers:",
        "Cached:",
        "Active:",
        "Inactive:",
        "SwapTotal:",
        "SwapFree:",
        "Shmem:",
    ];
    free.map(|name| line(name, MEMORY)).concat() + &unused.map(|name| line(name, 0)).concat()
}

/// Returns `/proc/stat` for CPUs that have always been idle.
fn activity(kernel: &Kernel) -> String {
    let now = time::now(kernel);
    let idle = now.monotonic / TICK;
    let count = u64::from(kernel.program.process.cpus);
    let mut text = format!("cpu  0 0 0 {} 0 0 0 0 0 0\n", idle * count);
    text.extend((0..count).map(|cpu| format!("cpu{cpu} 0 0 0 {idle} 0 0 0 0 0 0\n")));
    let boot = now.wall.saturating_sub(now.monotonic) / SECOND;
    text + &format!("intr 0\nctxt 0\nbtime {boot}\nprocesses 1\nprocs_running 1\nprocs_blocked 0\n")
}
