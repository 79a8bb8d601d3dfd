//! The metadata of files. Permissions are stored but not enforced, and a crash undoes no change
//! to permissions or times.

use std::collections::BTreeMap;
use std::mem::offset_of;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::libc::{self, stat, statfs, statx};
use steadfast_base::__private::Mutex;
use steadfast_base::runtime::Identity as _;
use steadfast_sim::SimRuntime;
use steadfast_sim::files::FileStatus;
use xxhash_rust::xxh3::xxh3_64;

use super::call::{Call, Outcome, fail};
use super::descriptor::{Description, Object};
use super::device::Device;
use super::file::File;
use super::identity::USER;
use super::image::Node;
use super::machine::PersistentState;
use super::paths::{At, Follow, Place};
use super::time::{self, Layout, SECOND};
use super::{Kernel, inotify};
use crate::platform::memory::structure;

const BLOCK: u64 = 4_096;

/// The file system that a file belongs to. The discriminant is its device number.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Mount {
    /// Pipes, sockets and other objects without a path.
    Anonymous = 0,
    Disk = 1,
    Image = 2,
    Proc = 3,
    Devices = 4,
}

/// The attributes of the files on one disk. Inodes are never reused.
#[derive(Default)]
pub(super) struct Inodes(BTreeMap<u64, Attributes>);

/// The stored attributes of a file. Times are in nanoseconds since the Unix epoch.
#[derive(Clone, Copy, Default)]
struct Attributes {
    /// The permissions, and the type of a socket or FIFO. `None` stands for the usual ones.
    mode: Option<u32>,
    created: u64,
    modified: u64,
    changed: u64,
}

/// Applies `change` to the attributes of an inode, with the current time. A file that no process
/// has created dates from its first use.
fn update<T>(kernel: &Kernel, inode: u64, change: impl FnOnce(&mut Attributes, u64) -> T) -> T {
    let now = time::now(kernel).wall;
    let mut state = kernel.machine.persistent_state();
    let inodes = state.inodes.entry(kernel.runtime.node().0).or_default();
    let attributes = inodes.0.entry(inode).or_insert(Attributes {
        mode: None,
        created: now,
        modified: now,
        changed: now,
    });
    change(attributes, now)
}

/// Returns `true` if a file of the running host is a FIFO or a socket. Its disk shows an empty file.
pub(crate) fn is_special(runtime: &SimRuntime, inode: u64) -> bool {
    let state = runtime.shared_state::<Mutex<PersistentState>>();
    let state = state.lock();
    let inodes = state.inodes.get(&runtime.node().0);
    let mode = inodes.and_then(|inodes| inodes.0.get(&inode)?.mode);
    mode.is_some_and(|mode| matches!(mode & libc::S_IFMT, libc::S_IFIFO | libc::S_IFSOCK))
}

/// Sets the permissions of a new file, and returns whether it is a directory.
pub(super) fn initialize(kernel: &Kernel, path: &Path, mode: u32) -> bool {
    let Some((inode, status)) = kernel.runtime.files().peek(path) else {
        return false;
    };
    update(kernel, inode, |attributes, _| attributes.mode = Some(mode));
    status.is_folder
}

/// Records that a process has created a file or directory.
pub(super) fn created(kernel: &Kernel, path: &Path, mode: u32) {
    kernel.program.hints.created(path);
    let is_directory = initialize(kernel, path, mode & !kernel.umask.get());
    let kind = if is_directory { libc::IN_ISDIR } else { 0 };
    entry_changed(kernel, path, libc::IN_CREATE | kind, 0);
}

/// Records a change to an entry of a directory, which `event` describes as for `inotify`.
pub(super) fn entry_changed(kernel: &Kernel, path: &Path, event: u32, cookie: u32) {
    if let Some((parent, _)) = path
        .parent()
        .and_then(|parent| kernel.runtime.files().peek(parent))
    {
        update(kernel, parent, |attributes, now| {
            attributes.modified = now;
            attributes.changed = now;
        });
    }
    inotify::announce(kernel, path, None, event, cookie);
}

/// Records a change to the contents or the attributes of a file.
pub(super) fn changed(kernel: &Kernel, path: &Path, inode: u64, event: u32) {
    update(kernel, inode, |attributes, now| {
        attributes.changed = now;
        if event == libc::IN_MODIFY {
            attributes.modified = now;
        }
    });
    inotify::announce(kernel, path, Some(inode), event, 0);
}

/// Returns the `S_IF*` constant of a file on the disk, at least if it is not a regular one. This
/// does not count as a use of the file.
pub(super) fn special_kind(kernel: &Kernel, path: &Path) -> Option<u32> {
    let files = kernel.runtime.files();
    let (inode, _) = files.peek(path)?;
    if files.link_target(inode).is_some() {
        return Some(libc::S_IFLNK);
    }
    let state = kernel.machine.persistent_state();
    let inodes = state.inodes.get(&kernel.runtime.node().0)?;
    Some(inodes.0.get(&inode)?.mode? & libc::S_IFMT)
}

/// Returns the inode of an installed file, by which the dynamic loader identifies a library.
pub(super) fn installed_inode(path: &Path) -> u64 {
    xxh3_64(path.as_os_str().as_encoded_bytes()) >> 8
}

/// The metadata that a process sees.
pub(super) struct Metadata {
    mount: Mount,
    pub(super) inode: u64,
    pub(super) mode: u32,
    len: u64,
    links: u32,
    times: Attributes,
}

impl Metadata {
    fn special(kind: u32, inode: u64) -> Self {
        Self {
            mount: Mount::Anonymous,
            inode,
            mode: kind | 0o666,
            len: 0,
            links: 1,
            times: Attributes::default(),
        }
    }

    fn of_device(device: Device) -> Self {
        // grep prints nothing if its output has the inode of `/dev/null`.
        Self {
            mount: Mount::Devices,
            ..Self::special(libc::S_IFCHR, 1 + device.number())
        }
    }

    fn of_file(kernel: &Kernel, file: &File) -> Self {
        let mut metadata = Self::on_disk(kernel, file.inode(), file.file.status());
        if !file.file.is_linked() {
            metadata.links = 0;
        }
        metadata
    }

    fn on_disk(kernel: &Kernel, inode: u64, status: FileStatus) -> Self {
        let files = kernel.runtime.files();
        let times = update(kernel, inode, |attributes, _| *attributes);
        let target = files.link_target(inode);
        let mode = match times.mode {
            _ if target.is_some() => libc::S_IFLNK | 0o777,
            mode if status.is_folder => libc::S_IFDIR | mode.unwrap_or(0o755),
            Some(mode) if mode & libc::S_IFMT != 0 => mode,
            mode => libc::S_IFREG | mode.unwrap_or(0o644),
        };
        Self {
            mount: Mount::Disk,
            inode,
            mode,
            len: match target {
                Some(target) => target.as_os_str().len() as u64,
                None if status.is_folder => BLOCK,
                None => status.len,
            },
            links: files.hard_links(inode).unwrap_or(1) as u32,
            times,
        }
    }

    fn installed(path: &Path, node: &Node) -> Self {
        let mount = if path.starts_with("/proc") {
            Mount::Proc
        } else {
            Mount::Image
        };
        let mut times = Attributes::default();
        let (path, mode, len) = match node {
            // Python compares the time with that in its compiled files.
            Node::Real(real, status) if status.is_file() => {
                times.modified = (status.mtime() as u64).saturating_mul(SECOND);
                (real.as_path(), status.mode(), status.len())
            }
            Node::Real(real, _) => (real.as_path(), libc::S_IFDIR | 0o755, BLOCK),
            Node::Link(target) => (path, libc::S_IFLNK | 0o777, target.as_os_str().len() as u64),
            Node::Generated(bytes) => (path, libc::S_IFREG | 0o644, bytes.borrow().len() as u64),
            Node::Directory => (path, libc::S_IFDIR | 0o755, BLOCK),
        };
        Self {
            mount,
            inode: installed_inode(path),
            mode,
            len,
            links: 1,
            times,
        }
    }

    fn of_description(kernel: &Kernel, description: &Description) -> Self {
        match &description.object {
            Object::File(file) => Self::of_file(kernel, file),
            Object::Installed(file) => Self::installed(&file.path, &file.node),
            Object::Device(device) => Self::of_device(*device),
            Object::Pipe(pipe) => match pipe.file() {
                Some(file) => Self::of_file(kernel, file),
                None => Self::special(libc::S_IFIFO, description.anonymous_inode(kernel)),
            },
            Object::Socket(_) => Self::special(libc::S_IFSOCK, description.anonymous_inode(kernel)),
            Object::Counter(_)
            | Object::Epoll(_)
            | Object::Signals(_)
            | Object::Timer(_)
            | Object::Watcher(_) => Self::special(0, description.anonymous_inode(kernel)),
        }
    }

    /// Looks up a normalized path without using the disk.
    pub(super) fn peek(kernel: &Kernel, path: &Path, follow: Follow) -> Option<Self> {
        match Place::locate(kernel, path, follow) {
            Place::Device(device) => Some(Self::of_device(device)),
            Place::Open(description) => Some(Self::of_description(kernel, &description)),
            Place::Installed(node) => Some(Self::installed(path, &node)),
            Place::Absent => None,
            Place::Disk => {
                let (inode, status) = kernel.runtime.files().peek(path)?;
                Some(Self::on_disk(kernel, inode, status))
            }
        }
    }

    /// Looks up a path or, with `AT_EMPTY_PATH`, a descriptor. Also returns the path.
    async fn at(call: Call<'_>, at: At, flags: i32) -> Outcome<(Self, PathBuf)> {
        let kernel = call.kernel;
        let is_empty = flags & libc::AT_EMPTY_PATH != 0
            && (at.address == 0 || call.memory.read(at.address, 1)? == [0]);
        if is_empty && at.directory != libc::AT_FDCWD {
            let description = call.handle(at.directory)?;
            let path = description.path();
            return Ok((
                Self::of_description(kernel, &description),
                path.unwrap_or_default(),
            ));
        }
        let follow = Follow::when(flags & libc::AT_SYMLINK_NOFOLLOW == 0);
        let path = if is_empty {
            kernel.directory.borrow().clone()
        } else {
            at.resolve(call, follow)?
        };
        let found = Self::peek(kernel, &path, follow);
        let uses_disk = match &found {
            // The path can also be that of a descriptor.
            Some(found) => {
                found.mount == Mount::Disk && kernel.runtime.files().peek(&path).is_some()
            }
            None => matches!(Place::locate(kernel, &path, Follow::Never), Place::Disk),
        };
        if uses_disk {
            // The result is known, but the lookup is an operation of the disk, which can fail.
            kernel.runtime.files().status(&path).await?;
        }
        Ok((found.ok_or(Errno::ENOENT)?, path))
    }

    const fn owner(&self) -> u32 {
        if matches!(self.mount, Mount::Image) {
            0
        } else {
            USER
        }
    }
}

fn time_bytes(time: u64) -> Vec<u8> {
    Layout::Timespec.words(time).map(u64::to_ne_bytes).concat()
}

pub(super) async fn status(call: Call<'_>, at: At, flags: i32, address: u64) -> Outcome {
    let (file, _) = Metadata::at(call, at, flags).await?;
    let blocks = file.len.div_ceil(512).to_ne_bytes();
    let bytes = structure::<stat>(&[
        (offset_of!(stat, st_dev), &[file.mount as u8]),
        (offset_of!(stat, st_ino), &file.inode.to_ne_bytes()),
        (offset_of!(stat, st_nlink), &file.links.to_ne_bytes()),
        (offset_of!(stat, st_mode), &file.mode.to_ne_bytes()),
        (offset_of!(stat, st_uid), &file.owner().to_ne_bytes()),
        (offset_of!(stat, st_gid), &file.owner().to_ne_bytes()),
        (offset_of!(stat, st_size), &file.len.to_ne_bytes()),
        (offset_of!(stat, st_blksize), &BLOCK.to_ne_bytes()),
        (offset_of!(stat, st_blocks), &blocks),
        (offset_of!(stat, st_atime), &time_bytes(file.times.modified)),
        (offset_of!(stat, st_mtime), &time_bytes(file.times.modified)),
        (offset_of!(stat, st_ctime), &time_bytes(file.times.changed)),
    ]);
    call.memory.write(address, &bytes)?;
    Ok(0)
}

pub(super) async fn extended_status(call: Call<'_>, at: At, flags: i32, address: u64) -> Outcome {
    let (file, _) = Metadata::at(call, at, flags).await?;
    let mask = libc::STATX_BASIC_STATS | libc::STATX_BTIME;
    let mode = (file.mode as u16).to_ne_bytes();
    let block_size = (BLOCK as u32).to_ne_bytes();
    let blocks = file.len.div_ceil(512).to_ne_bytes();
    let created = time_bytes(file.times.created);
    let modified = time_bytes(file.times.modified);
    let changed = time_bytes(file.times.changed);
    let bytes = structure::<statx>(&[
        (offset_of!(statx, stx_mask), &mask.to_ne_bytes()),
        (offset_of!(statx, stx_dev_minor), &[file.mount as u8]),
        (offset_of!(statx, stx_ino), &file.inode.to_ne_bytes()),
        (offset_of!(statx, stx_nlink), &file.links.to_ne_bytes()),
        (offset_of!(statx, stx_mode), &mode),
        (offset_of!(statx, stx_uid), &file.owner().to_ne_bytes()),
        (offset_of!(statx, stx_gid), &file.owner().to_ne_bytes()),
        (offset_of!(statx, stx_size), &file.len.to_ne_bytes()),
        (offset_of!(statx, stx_blksize), &block_size),
        (offset_of!(statx, stx_blocks), &blocks),
        (offset_of!(statx, stx_atime), &modified),
        (offset_of!(statx, stx_btime), &created),
        (offset_of!(statx, stx_mtime), &modified),
        (offset_of!(statx, stx_ctime), &changed),
    ]);
    call.memory.write(address, &bytes)?;
    Ok(0)
}

/// Describes an empty ext4 file system of 64 GiB.
pub(super) async fn file_system(call: Call<'_>, at: At, flags: i32, address: u64) -> Outcome {
    Metadata::at(call, at, flags).await?;
    let blocks = ((64 << 30) / BLOCK).to_ne_bytes();
    let magic = libc::EXT4_SUPER_MAGIC.to_ne_bytes();
    let bytes = structure::<statfs>(&[
        (offset_of!(statfs, f_type), &magic),
        (offset_of!(statfs, f_bsize), &BLOCK.to_ne_bytes()),
        (offset_of!(statfs, f_frsize), &BLOCK.to_ne_bytes()),
        (offset_of!(statfs, f_blocks), &blocks),
        (offset_of!(statfs, f_bfree), &blocks),
        (offset_of!(statfs, f_bavail), &blocks),
        (offset_of!(statfs, f_namelen), &[255]),
    ]);
    call.memory.write(address, &bytes)?;
    Ok(0)
}

/// Implements `access`, and with `F_OK` the calls that only need the file to exist.
pub(super) async fn access(call: Call<'_>, at: At, wanted: i32, flags: i32) -> Outcome {
    let (file, _) = Metadata::at(call, at, flags).await?;
    let is_read_only = matches!(file.mount, Mount::Image | Mount::Proc)
        && file.mode & libc::S_IFMT != libc::S_IFDIR;
    if wanted & libc::W_OK != 0 && is_read_only {
        fail(Errno::EROFS)
    } else if wanted & libc::X_OK != 0 && file.mode & 0o111 == 0 {
        fail(Errno::EACCES)
    } else {
        Ok(0)
    }
}

pub(super) fn check_executable(kernel: &Kernel, path: &Path) -> nix::Result<()> {
    let file = Metadata::peek(kernel, path, Follow::Always).ok_or(Errno::ENOENT)?;
    let is_executable = file.mode & libc::S_IFMT == libc::S_IFREG && file.mode & 0o111 != 0;
    if !is_executable {
        return Err(Errno::EACCES);
    }
    Ok(())
}

async fn change(
    call: Call<'_>,
    at: At,
    flags: i32,
    change: impl FnOnce(&mut Attributes, &Metadata, u64),
) -> Outcome {
    let (file, path) = Metadata::at(call, at, flags).await?;
    if matches!(file.mount, Mount::Image | Mount::Proc) {
        return fail(Errno::EROFS);
    } else if file.mount == Mount::Disk {
        update(call.kernel, file.inode, |attributes, now| {
            change(attributes, &file, now);
        });
        changed(call.kernel, &path, file.inode, libc::IN_ATTRIB);
    }
    Ok(0)
}

pub(super) async fn set_mode(call: Call<'_>, at: At, flags: i32, mode: u32) -> Outcome {
    let set = |attributes: &mut Attributes, file: &Metadata, _| {
        attributes.mode = Some(file.mode & libc::S_IFMT | mode & 0o7777);
    };
    change(call, at, flags, set).await
}

/// Implements `utimensat`. The time of the last access is not stored.
pub(super) async fn set_times(call: Call<'_>, at: At, times: u64, flags: i32) -> Outcome {
    // The time of the modification is the second of two `timespec`s.
    let [seconds, nanoseconds] = match times {
        0 => [0, libc::UTIME_NOW as u64],
        _ => call
            .memory
            .words(times.wrapping_add(size_of::<libc::timespec>() as u64))?,
    };
    if nanoseconds >= SECOND && !matches!(nanoseconds as i64, libc::UTIME_OMIT | libc::UTIME_NOW) {
        return fail(Errno::EINVAL);
    }
    // Times are unsigned here, so one before 1970 becomes the earliest.
    let seconds = (seconds as i64).max(0) as u64;
    let set = |attributes: &mut Attributes, _: &Metadata, now| match nanoseconds as i64 {
        libc::UTIME_OMIT => {}
        libc::UTIME_NOW => attributes.modified = now,
        _ => attributes.modified = seconds.saturating_mul(SECOND).saturating_add(nanoseconds),
    };
    change(call, at, flags | libc::AT_EMPTY_PATH, set).await
}
