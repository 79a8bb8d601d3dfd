//! Mapped files and shared memory.
//!
//! The real kernel does the mapping. For a file on the simulated disk, it maps a copy in real
//! memory, which the disk keeps equal to the file.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fs::File;
use std::mem::offset_of;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::MetadataExt as _;

use nix::errno::Errno;
use nix::libc::{self, ipc_perm, shmid_ds};
use steadfast_sim::files::SimFile;

use super::Kernel;
use super::call::{Call, Outcome, fail, unsupported};
use super::descriptor::Object;
use super::device::Device;
use super::identity::USER;
use crate::platform::memory::structure;
use crate::platform::tracer::{mappings, memory_file};

const PAGE: u64 = 4_096;

/// The maximum number of System V segments, as on Linux.
const SEGMENTS_MAX: usize = 4_096;

/// The shared memory of a machine.
#[derive(Default)]
pub(super) struct SharedMemory {
    /// The files that have been mapped, by the real inodes of their copies.
    files: RefCell<BTreeMap<u64, SimFile>>,
    /// The System V segments by their IDs.
    segments: RefCell<BTreeMap<i32, Segment>>,
    segments_created: Cell<i32>,
}

struct Segment {
    /// The key by which `shmget` finds it.
    key: i32,
    /// Its contents, in real memory.
    file: File,
}

/// Implements `mmap` for everything but private anonymous memory.
pub(super) fn map(call: Call<'_>, arguments: [u64; 6]) -> Outcome {
    let [start, len, access, flags, descriptor, offset] = arguments;
    let has = |flag: i32| flags as i32 & flag != 0;
    let shares_memory = &call.kernel.shares_memory;
    if has(libc::MAP_HUGETLB) {
        return fail(Errno::ENOMEM);
    }
    shares_memory.update(|shares| shares || has(libc::MAP_SHARED));
    if has(libc::MAP_ANONYMOUS) {
        return Ok(call.thread.tracee.call(libc::SYS_mmap, arguments)? as i64);
    }
    let description = call.description(descriptor as i32)?;
    let writes = has(libc::MAP_SHARED) && access as i32 & libc::PROT_WRITE != 0;
    if !description.is_readable() || writes && !description.is_writable() {
        return fail(Errno::EACCES);
    }
    match &description.object {
        Object::Installed(file) => map_real(call, file.real()?, libc::O_RDONLY, arguments),
        Object::File(file) if !file.file.status().is_folder => {
            let copy = file.file.mirror(memory_file)?;
            let mut files = call.kernel.machine.memory.files.borrow_mut();
            files.retain(|_, file| file.is_linked());
            files.insert(copy.metadata()?.ino(), file.file.clone());
            let mode = if description.is_writable() {
                libc::O_RDWR
            } else {
                libc::O_RDONLY
            };
            map_real(call, &copy, mode, arguments)
        }
        Object::Device(Device::Zero) => {
            let flags = flags | libc::MAP_ANONYMOUS as u64;
            let arguments = [start, len, access, flags, descriptor, offset];
            Ok(call.thread.tracee.call(libc::SYS_mmap, arguments)? as i64)
        }
        Object::Counter(_)
        | Object::Device(_)
        | Object::Epoll(_)
        | Object::File(_)
        | Object::Pipe(_)
        | Object::Signals(_)
        | Object::Socket(_)
        | Object::Timer(_)
        | Object::Watcher(_) => fail(Errno::ENODEV),
    }
}

/// Stores the path by which the thread can open a file of the simulator, and returns its address.
fn real_path(call: Call<'_>, file: &File) -> Outcome<u64> {
    let path = format!("/proc/{}/fd/{}", std::process::id(), file.as_raw_fd());
    Ok(call.kernel.program.pages.argument(path.as_bytes())?)
}

/// Makes the thread open a file that the simulator has open, and returns its real descriptor.
pub(super) fn open_real(call: Call<'_>, file: &File, flags: i32) -> Outcome<u64> {
    let arguments = [real_path(call, file)?, flags as u64, 0, 0, 0, 0];
    Ok(call.thread.tracee.call(libc::SYS_open, arguments)?)
}

/// Makes the thread map a file that the simulator has open. `mode` is the access mode of `open`.
fn map_real(call: Call<'_>, file: &File, mode: i32, arguments: [u64; 6]) -> Outcome {
    let path = real_path(call, file)?;
    Ok(call.thread.tracee.map_file(path, mode, arguments)? as i64)
}

/// Implements `msync`. Only `MS_SYNC` has an effect, as on Linux.
pub(super) async fn sync(call: Call<'_>, start: u64, len: u64, flags: i32) -> Outcome {
    if !start.is_multiple_of(PAGE) {
        return fail(Errno::EINVAL);
    }
    let end = len
        .checked_next_multiple_of(PAGE)
        .and_then(|len| start.checked_add(len))
        .ok_or(Errno::ENOMEM)?;
    let mut covered = 0;
    for mapping in mappings(call.thread.tracee.process())? {
        let range = start.max(mapping.range.start)..end.min(mapping.range.end);
        covered += range.end.saturating_sub(range.start);
        if range.is_empty() || !mapping.is_shared() || flags & libc::MS_SYNC == 0 {
            continue;
        }
        let file = call
            .kernel
            .machine
            .memory
            .files
            .borrow()
            .get(&mapping.inode)
            .cloned();
        if let Some(file) = file {
            let offsets = mapping.offset_of(range.start)..mapping.offset_of(range.end);
            file.sync_range(offsets).await?;
        }
    }
    if covered < end - start {
        return fail(Errno::ENOMEM);
    }
    Ok(0)
}

/// Implements `shmget`.
pub(super) fn get_segment(call: Call<'_>, key: i32, len: u64, flags: i32) -> Outcome {
    let memory = &call.kernel.machine.memory;
    let mut segments = memory.segments.borrow_mut();
    let has = |flag: i32| flags & flag == flag;
    let is_private = key == libc::IPC_PRIVATE;
    match segments
        .iter()
        .find(|(_, segment)| segment.key == key && !is_private)
    {
        Some(_) if has(libc::IPC_CREAT | libc::IPC_EXCL) => fail(Errno::EEXIST),
        Some((_, segment)) if len > segment.file.metadata()?.len() => fail(Errno::EINVAL),
        Some((id, _)) => Ok((*id).into()),
        None if !has(libc::IPC_CREAT) && !is_private => fail(Errno::ENOENT),
        None if len == 0 => fail(Errno::EINVAL),
        None if segments.len() >= SEGMENTS_MAX => fail(Errno::ENOSPC),
        None => {
            let file = memory_file()?;
            file.set_len(len)?;
            memory.segments_created.update(|count| count + 1);
            segments.insert(memory.segments_created.get(), Segment { key, file });
            Ok(memory.segments_created.get().into())
        }
    }
}

/// Implements `shmat`.
pub(super) fn attach_segment(call: Call<'_>, id: i32, address: u64, flags: i32) -> Outcome {
    let segments = call.kernel.machine.memory.segments.borrow();
    let Segment { file, .. } = segments.get(&id).ok_or(Errno::EINVAL)?;
    let (mode, access) = match flags & libc::SHM_RDONLY {
        0 => (libc::O_RDWR, libc::PROT_READ | libc::PROT_WRITE),
        _ => (libc::O_RDONLY, libc::PROT_READ),
    };
    let flags = libc::MAP_SHARED
        | if address == 0 {
            0
        } else {
            libc::MAP_FIXED_NOREPLACE
        };
    let arguments = [
        address,
        file.metadata()?.len(),
        access as u64,
        flags as u64,
        0,
        0,
    ];
    call.kernel.shares_memory.set(true);
    map_real(call, file, mode, arguments)
}

/// Implements `shmdt`.
pub(super) fn detach_segment(call: Call<'_>, start: u64) -> Outcome {
    let tracee = &call.thread.tracee;
    let mappings = mappings(tracee.process())?;
    let mut shared = mappings.iter().filter(|mapping| mapping.is_shared());
    let mapping = shared.find(|mapping| mapping.range.start == start);
    let len = mapping.ok_or(Errno::EINVAL)?.range.end - start;
    Ok(tracee.call(libc::SYS_munmap, [start, len, 0, 0, 0, 0])? as i64)
}

/// Implements `shmctl`.
pub(super) fn control_segment(call: Call<'_>, id: i32, command: i32, address: u64) -> Outcome {
    let machine = &call.kernel.machine;
    let mut segments = machine.memory.segments.borrow_mut();
    let Segment { key, file } = segments.get(&id).ok_or(Errno::EINVAL)?;
    match command {
        libc::IPC_RMID => drop(segments.remove(&id)),
        libc::IPC_STAT => {
            let status = file.metadata()?;
            let processes = machine.select(|_| true);
            let attached = processes
                .iter()
                .map(|kernel| attachments(kernel, status.ino()));
            let bytes = structure::<shmid_ds>(&[
                (offset_of!(ipc_perm, __key), &key.to_ne_bytes()),
                (offset_of!(ipc_perm, uid), &USER.to_ne_bytes()),
                (offset_of!(shmid_ds, shm_segsz), &status.len().to_ne_bytes()),
                (
                    offset_of!(shmid_ds, shm_nattch),
                    &attached.sum::<usize>().to_ne_bytes(),
                ),
            ]);
            call.memory.write(address, &bytes)?;
        }
        _ => return unsupported(format!("command {command}")),
    }
    Ok(0)
}

/// Returns how often a process has mapped the real file with `inode`.
fn attachments(kernel: &Kernel, inode: u64) -> usize {
    let threads = kernel.threads.borrow();
    let all = threads
        .values()
        .take(1)
        .flat_map(|thread| mappings(thread.tracee.process()));
    all.flatten()
        .filter(|mapping| mapping.is_shared() && mapping.inode == inode)
        .count()
}
