//! The calls that take paths, and the metadata of files.

use std::mem::offset_of;
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::libc::{self, stat, statfs, statx};
use steadfast_sim::files::{FileStatus, OpenFlags};

use super::call::{Call, Outcome, fail, unsupported};
use super::descriptor::{Description, Object};
use super::device::Device;
use super::file::File;
use super::identity::USER;
use crate::platform::memory::structure;

const BLOCK: u64 = 4_096;

/// The time of every file: the start of the simulated wall clocks.
const FILE_TIME: u64 = 1_640_995_200;

/// A path argument: the descriptor of the directory that it is relative to, and its address.
#[derive(Debug, Clone, Copy)]
pub(super) struct At(pub(super) i32, pub(super) u64);

impl At {
    pub(super) const fn cwd(address: u64) -> Self {
        Self(libc::AT_FDCWD, address)
    }

    /// Returns the absolute path. `/proc` and `/sys` do not exist, and are not worth a trace
    /// record: the standard library and `malloc` look there for the machine's limits.
    fn resolve(self, call: Call<'_>) -> nix::Result<PathBuf> {
        let path = PathBuf::from(call.memory.string(self.1)?);
        if path.as_os_str().is_empty() || path.starts_with("/proc") || path.starts_with("/sys") {
            return Err(Errno::ENOENT);
        }
        if self.0 == libc::AT_FDCWD || path.is_absolute() {
            return Ok(call.kernel.directory.borrow().join(path));
        }
        Ok(File::of(&*call.description(self.0)?, Errno::ENOTDIR)?
            .path
            .join(path))
    }
}

pub(super) async fn open(call: Call<'_>, at: At, flags: i32) -> Outcome {
    let (path, files) = (at.resolve(call)?, call.kernel.runtime.files());
    let has = |flag: i32| flags & flag == flag;
    if let Some(device) = Device::at(&path) {
        return call.open(Object::Device(device), flags);
    }
    let is_directory = files.peek(&path).map(|(_, status)| status.is_folder);
    if has(libc::O_TMPFILE) {
        return fail(Errno::EOPNOTSUPP);
    } else if has(libc::O_DIRECTORY) && is_directory == Some(false) {
        return fail(Errno::ENOTDIR);
    }
    // The description enforces the access mode, because Linux accepts more combinations than
    // these flags do.
    let (mut how, writes) = (
        OpenFlags::default(),
        flags & libc::O_ACCMODE != libc::O_RDONLY,
    );
    let truncates = has(libc::O_TRUNC) && writes;
    how.read = true;
    how.create = has(libc::O_CREAT) && is_directory.is_none();
    how.create_new = has(libc::O_CREAT | libc::O_EXCL);
    how.write = writes || has(libc::O_CREAT);
    how.append = has(libc::O_APPEND) && writes;
    how.truncate = truncates && !how.append;
    let file = files.open(&path, how).await?;
    if truncates && how.append {
        file.set_len(0).await?;
    }
    let holder = call.kernel.locks.holder();
    call.open(Object::File(File::new(file, path, holder)), flags)
}

/// The metadata that distinguishes files.
#[derive(Clone, Copy)]
struct Metadata {
    inode: u64,
    mode: u32,
    len: u64,
}

impl Metadata {
    const fn special(kind: u32) -> Self {
        Self {
            inode: 1,
            mode: kind | 0o666,
            len: 0,
        }
    }

    const fn on_disk(inode: u64, status: FileStatus) -> Self {
        let (mode, len) = match status.is_folder {
            true => (libc::S_IFDIR | 0o755, BLOCK),
            false => (libc::S_IFREG | 0o644, status.len),
        };
        Self { inode, mode, len }
    }

    fn of(description: &Description) -> Self {
        match &description.object {
            Object::File(file) => Self::on_disk(file.inode(), file.file.status()),
            Object::Device(_) => Self::special(libc::S_IFCHR),
            Object::Pipe(pipe) if !pipe.is_socket() => Self::special(libc::S_IFIFO),
            Object::Pipe(_) | Object::Socket(_) => Self::special(libc::S_IFSOCK),
            Object::Counter(_) | Object::Timer(_) | Object::Epoll(_) => Self::special(0),
        }
    }

    /// Looks up a path or, with `AT_EMPTY_PATH`, a descriptor.
    async fn at(call: Call<'_>, at: At, flags: i32) -> Outcome<Self> {
        if flags & libc::AT_EMPTY_PATH != 0 && (at.1 == 0 || call.memory.read(at.1, 1)? == [0]) {
            return Ok(Self::of(&*call.description(at.0)?));
        }
        let (path, files) = (at.resolve(call)?, call.kernel.runtime.files());
        if Device::at(&path).is_some() {
            return Ok(Self::special(libc::S_IFCHR));
        }
        let inode = files.peek(&path).map_or(0, |(inode, _)| inode);
        Ok(Self::on_disk(inode, files.status(&path).await?))
    }
}

pub(super) async fn status(call: Call<'_>, at: At, flags: i32, address: u64) -> Outcome {
    let Metadata { inode, mode, len } = Metadata::at(call, at, flags).await?;
    let bytes = structure::<stat>(&[
        (offset_of!(stat, st_dev), &[1]),
        (offset_of!(stat, st_ino), &inode.to_ne_bytes()),
        (offset_of!(stat, st_nlink), &[1]),
        (offset_of!(stat, st_mode), &mode.to_ne_bytes()),
        (offset_of!(stat, st_uid), &USER.to_ne_bytes()),
        (offset_of!(stat, st_gid), &USER.to_ne_bytes()),
        (offset_of!(stat, st_size), &len.to_ne_bytes()),
        (offset_of!(stat, st_blksize), &BLOCK.to_ne_bytes()),
        (
            offset_of!(stat, st_blocks),
            &len.div_ceil(512).to_ne_bytes(),
        ),
        (offset_of!(stat, st_atime), &FILE_TIME.to_ne_bytes()),
        (offset_of!(stat, st_mtime), &FILE_TIME.to_ne_bytes()),
        (offset_of!(stat, st_ctime), &FILE_TIME.to_ne_bytes()),
    ]);
    call.memory.write(address, &bytes)?;
    Ok(0)
}

pub(super) async fn extended_status(call: Call<'_>, at: At, flags: i32, address: u64) -> Outcome {
    let Metadata { inode, mode, len } = Metadata::at(call, at, flags).await?;
    let bytes = structure::<statx>(&[
        (
            offset_of!(statx, stx_mask),
            &libc::STATX_BASIC_STATS.to_ne_bytes(),
        ),
        (offset_of!(statx, stx_dev_minor), &[1]),
        (offset_of!(statx, stx_ino), &inode.to_ne_bytes()),
        (offset_of!(statx, stx_nlink), &[1]),
        (offset_of!(statx, stx_mode), &(mode as u16).to_ne_bytes()),
        (offset_of!(statx, stx_uid), &USER.to_ne_bytes()),
        (offset_of!(statx, stx_gid), &USER.to_ne_bytes()),
        (offset_of!(statx, stx_size), &len.to_ne_bytes()),
        (
            offset_of!(statx, stx_blksize),
            &(BLOCK as u32).to_ne_bytes(),
        ),
        (
            offset_of!(statx, stx_blocks),
            &len.div_ceil(512).to_ne_bytes(),
        ),
        (offset_of!(statx, stx_atime), &FILE_TIME.to_ne_bytes()),
        (offset_of!(statx, stx_mtime), &FILE_TIME.to_ne_bytes()),
        (offset_of!(statx, stx_ctime), &FILE_TIME.to_ne_bytes()),
    ]);
    call.memory.write(address, &bytes)?;
    Ok(0)
}

/// Describes an empty ext4 file system of 64 GiB.
pub(super) async fn file_system(call: Call<'_>, at: At, flags: i32, address: u64) -> Outcome {
    exists(call, at, flags).await?;
    let blocks = ((64 << 30) / BLOCK).to_ne_bytes();
    let bytes = structure::<statfs>(&[
        (
            offset_of!(statfs, f_type),
            &libc::EXT4_SUPER_MAGIC.to_ne_bytes(),
        ),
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

/// Implements the calls on permissions, owners and times, none of which are stored.
pub(super) async fn exists(call: Call<'_>, at: At, flags: i32) -> Outcome {
    Metadata::at(call, at, flags).await.map(|_| 0)
}

pub(super) async fn create_directory(call: Call<'_>, at: At) -> Outcome {
    let files = call.kernel.runtime.files();
    files.create_folder(&at.resolve(call)?, false).await?;
    Ok(0)
}

pub(super) async fn remove(call: Call<'_>, at: At, flags: i32) -> Outcome {
    let (path, files) = (at.resolve(call)?, call.kernel.runtime.files());
    match flags & libc::AT_REMOVEDIR {
        0 => files.remove_file(&path).await?,
        _ => files.remove_folder(&path, false).await?,
    }
    Ok(0)
}

pub(super) async fn rename(call: Call<'_>, from: At, to: At, flags: u32) -> Outcome {
    let (from, to, files) = (
        from.resolve(call)?,
        to.resolve(call)?,
        call.kernel.runtime.files(),
    );
    match flags {
        libc::RENAME_NOREPLACE if files.peek(&to).is_some() => return fail(Errno::EEXIST),
        0 | libc::RENAME_NOREPLACE => files.rename(&from, &to).await?,
        _ => return unsupported(format!("the flags {flags:#x}")),
    }
    Ok(0)
}

/// Implements `readlink`. The only link is the one to the executable.
pub(super) async fn read_link(call: Call<'_>, at: At, buffer: u64, room: u64) -> Outcome {
    if call.memory.string(at.1)? != "/proc/self/exe" {
        exists(call, at, 0).await?;
        return fail(Errno::EINVAL);
    }
    let target = Path::new("/usr/bin").join(call.kernel.name);
    let target = target.as_os_str().as_encoded_bytes();
    let len = target.len().min(room as usize);
    call.memory.write(buffer, &target[..len])?;
    Ok(len as i64)
}

pub(super) async fn change_directory(call: Call<'_>, at: At) -> Outcome {
    let files = call.kernel.runtime.files();
    let path = files.canonicalize(&at.resolve(call)?).await?;
    if files
        .peek(&path)
        .is_some_and(|(_, status)| !status.is_folder)
    {
        return fail(Errno::ENOTDIR);
    }
    call.kernel.directory.replace(path);
    Ok(0)
}

pub(super) fn current_directory(call: Call<'_>, buffer: u64, room: u64) -> Outcome {
    let path = [
        call.kernel
            .directory
            .borrow()
            .as_os_str()
            .as_encoded_bytes(),
        &[0],
    ]
    .concat();
    if path.len() as u64 > room {
        return fail(Errno::ERANGE);
    }
    call.memory.write(buffer, &path)?;
    Ok(path.len() as i64)
}
