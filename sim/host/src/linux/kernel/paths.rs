//! The calls that look up, create and remove paths.

use std::ffi::OsStr;
use std::future::poll_fn;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Component, Path, PathBuf};
use std::pin::pin;
use std::rc::Rc;

use nix::errno::Errno;
use nix::libc;
use steadfast_sim::__private::host::is_normal;
use steadfast_sim::files::OpenFlags;

use super::call::{Call, Outcome, fail};
use super::descriptor::{self, Description, Object};
use super::device::Device;
use super::file::{self, File};
use super::image::{Installed, Node};
use super::plain::{is_within, plain};
use super::{Kernel, hints, inotify, links, metadata, pipe, procfs};
use crate::workload::Stream;

/// The maximum number of symbolic links in the resolution of one path, as on Linux.
const LINKS_MAX: u32 = 40;

/// The maximum length of a name, in bytes.
const NAME_MAX: usize = 255;

/// The flags of `open` that have an effect together with `O_PATH`.
const PATH_FLAGS: i32 = libc::O_PATH | libc::O_CLOEXEC | libc::O_DIRECTORY | libc::O_NOFOLLOW;

/// The treatment of a symbolic link at the end of a path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Follow {
    Always,
    /// Only if the path ends with a slash, which a normalized one never does.
    IfSlash,
    Never,
}

impl Follow {
    /// Returns the treatment for a call with a flag such as `AT_SYMLINK_NOFOLLOW`.
    pub(super) const fn when(follows: bool) -> Self {
        if follows { Self::Always } else { Self::IfSlash }
    }
}

/// A path argument of a system call.
#[derive(Debug, Clone, Copy)]
pub(super) struct At {
    /// The descriptor of the directory that a relative path starts from.
    pub(super) directory: i32,
    /// The address of the path in the process's memory.
    pub(super) address: u64,
}

impl At {
    pub(super) const fn new(directory: i32, address: u64) -> Self {
        Self { directory, address }
    }

    pub(super) const fn cwd(address: u64) -> Self {
        Self::new(libc::AT_FDCWD, address)
    }

    /// Names the file of a descriptor, for a call that does not accept `O_PATH`.
    pub(super) fn open(call: Call<'_>, descriptor: i32) -> nix::Result<Self> {
        call.description(descriptor)?;
        Ok(Self::new(descriptor, 0))
    }

    /// Returns the absolute path without `.`, `..` and links, except for links between installed
    /// files, which the real kernel resolves.
    pub(super) fn resolve(self, call: Call<'_>, follow: Follow) -> nix::Result<PathBuf> {
        self.resolve_text(call, call.memory.string(self.address)?.as_ref(), follow)
    }

    /// Resolves the path of a new directory. A link at its end is not followed, despite a slash.
    fn resolve_new_directory(self, call: Call<'_>) -> nix::Result<PathBuf> {
        let text = call.memory.string(self.address)?;
        let bytes = text.as_bytes();
        let last = bytes.iter().rposition(|byte| *byte != b'/');
        let trimmed = OsStr::from_bytes(last.map_or(bytes, |last| &bytes[..=last]));
        self.resolve_text(call, trimmed.as_ref(), Follow::IfSlash)
    }

    fn resolve_text(self, call: Call<'_>, path: &Path, follow: Follow) -> nix::Result<PathBuf> {
        if self.directory == libc::AT_FDCWD || path.is_absolute() {
            return normalize(call.kernel, path, follow);
        }
        let description = call.handle(self.directory)?;
        let directory = description.path().ok_or(Errno::ENOTDIR)?;
        normalize_from(call.kernel, directory, path, follow, &mut 0)
    }
}

/// Resolves a path from the working directory.
pub(super) fn normalize(kernel: &Kernel, path: &Path, follow: Follow) -> nix::Result<PathBuf> {
    let directory = kernel.directory.borrow().clone();
    normalize_from(kernel, directory, path, follow, &mut 0)
}

/// Resolves `path` from the directory `whole`. `followed` counts the links of the whole resolution.
fn normalize_from(
    kernel: &Kernel,
    mut whole: PathBuf,
    path: &Path,
    follow: Follow,
    followed: &mut u32,
) -> nix::Result<PathBuf> {
    let bytes = path.as_os_str().as_encoded_bytes();
    if bytes.is_empty() {
        return Err(Errno::ENOENT);
    }
    if is_resolved(kernel, path) {
        return Ok(path.to_owned());
    }
    let names_directory = bytes.ends_with(b"/") || bytes.ends_with(b"/.");
    whole.reserve(bytes.len() + 1);
    let mut components = path.components().peekable();
    while let Some(component) = components.next() {
        if component.as_os_str().len() > NAME_MAX {
            return Err(Errno::ENAMETOOLONG);
        } else if component == Component::ParentDir {
            whole = canonical_directory(kernel, whole)?;
            whole.pop();
        } else if component != Component::CurDir {
            whole.push(component);
        }
        let is_entered = components.peek().is_some() || names_directory && follow != Follow::Never;
        if (is_entered || follow == Follow::Always)
            && let Some(target) = links::target(kernel, &whole, is_entered)
        {
            *followed += 1;
            if *followed > LINKS_MAX {
                return Err(Errno::ELOOP);
            }
            whole.pop();
            whole = normalize_from(kernel, whole, &target, Follow::Always, followed)?;
        }
    }
    if names_directory && canonical_directory(kernel, whole.clone()) == Err(Errno::ENOTDIR) {
        return Err(Errno::ENOTDIR);
    }
    Ok(whole)
}

/// Returns whether a path is absolute and cannot contain anything to resolve, as most are.
fn is_resolved(kernel: &Kernel, path: &Path) -> bool {
    // A longer path may contain a name that is too long.
    path.as_os_str().len() <= NAME_MAX && is_normal(path) && !links::may_be_in(kernel, path)
}

/// Checks that a path is a directory, and resolves the links in an installed one.
fn canonical_directory(kernel: &Kernel, path: PathBuf) -> nix::Result<PathBuf> {
    match Place::locate(kernel, &path, Follow::Always) {
        Place::Installed(Node::Real(real, status)) if status.is_dir() => Ok(real),
        Place::Installed(Node::Directory) => Ok(path),
        Place::Installed(_) | Place::Device(_) => Err(Errno::ENOTDIR),
        Place::Open(open) => canonical_directory(kernel, open.path().ok_or(Errno::ENOTDIR)?),
        Place::Absent => Err(Errno::ENOENT),
        Place::Disk => match kernel.runtime.files().peek(&path) {
            Some((_, status)) if status.is_folder => Ok(path),
            Some(_) => Err(Errno::ENOTDIR),
            None => Err(Errno::ENOENT),
        },
    }
}

/// The part of the file system that a path belongs to.
pub(super) enum Place {
    Device(Device),
    Installed(Node),
    /// An open file, named by its descriptor as in `/dev/fd/3`.
    Open(Rc<Description>),
    /// It would be in a directory of the image. Looking for it does not involve the disk.
    Absent,
    /// It is on the simulated disk, or missing there.
    Disk,
}

impl Place {
    /// Locates a normalized path.
    pub(super) fn locate(kernel: &Kernel, path: &Path, follow: Follow) -> Self {
        // The initial working directory is not normalized.
        let path = &*plain(path);
        let files = kernel.runtime.files();
        let image = &kernel.program.image;
        if let Some(device) = Device::at(path) {
            return Self::Device(device);
        } else if files.peek(path).is_some() {
            return Self::Disk;
        } else if let Some(place) = procfs::find(kernel, path, follow) {
            return place;
        } else if let Some(node) = image.find(kernel, path, follow) {
            return Self::Installed(node);
        }
        // The standard library and `malloc` look there for the machine's limits.
        let is_unsimulated = is_within(path, "/proc") || is_within(path, "/sys");
        let parents = path.ancestors().skip(1);
        let mut off_disk = parents.take_while(|parent| files.peek(parent).is_none());
        if is_unsimulated
            || off_disk.any(|parent| image.find(kernel, parent, Follow::Always).is_some())
        {
            return Self::Absent;
        }
        Self::Disk
    }
}

/// Prepares the creation of a path on the disk. A parent in the image is created there too.
pub(super) fn prepare_creation(kernel: &Kernel, path: &Path) -> Outcome<()> {
    match (Place::locate(kernel, path, Follow::Never), path.parent()) {
        (Place::Device(_) | Place::Installed(_) | Place::Open(_), _) => fail(Errno::EEXIST),
        (Place::Absent, _) if path.starts_with("/proc") => fail(Errno::ENOENT),
        (Place::Absent, Some(parent)) => {
            canonical_directory(kernel, parent.to_owned())?;
            Ok(kernel.runtime.files().install(parent, None)?)
        }
        (Place::Absent | Place::Disk, _) => Ok(()),
    }
}

/// Checks that a path can be changed, and returns its inode if it exists.
pub(super) fn changeable(kernel: &Kernel, path: &Path) -> Outcome<Option<u64>> {
    match Place::locate(kernel, path, Follow::Never) {
        Place::Device(_) | Place::Installed(_) | Place::Open(_) => fail(Errno::EROFS),
        Place::Absent => fail(Errno::ENOENT),
        Place::Disk => Ok(kernel.runtime.files().peek(path).map(|(inode, _)| inode)),
    }
}

pub(super) async fn open(call: Call<'_>, at: At, flags: i32, mode: u32) -> Outcome {
    let kernel = call.kernel;
    let is_handle = flags & libc::O_PATH != 0;
    let flags = if is_handle { flags & PATH_FLAGS } else { flags };
    let has = |flag: i32| flags & flag == flag;
    let is_exclusive = has(libc::O_CREAT | libc::O_EXCL);
    let follow = Follow::when(!has(libc::O_NOFOLLOW) && !is_exclusive);
    let mut path = at.resolve(call, follow)?;
    if has(libc::O_TMPFILE) {
        return fail(Errno::EOPNOTSUPP);
    } else if follow == Follow::Always {
        path = behind_descriptor(kernel, path);
    }
    let object = match Place::locate(kernel, &path, follow) {
        Place::Open(description) => {
            match reopen(call, &description, flags).await? {
                Some(object) => object,
                // The new descriptor is a duplicate.
                None => return descriptor::add(kernel, description, flags, 0),
            }
        }
        Place::Device(device) => {
            if let Device::Output(Stream::Assertions) = device {
                kernel.program.console.open_assertions();
            }
            Object::Device(device)
        }
        Place::Installed(node) => Object::Installed(Installed::open(kernel, path, node, flags)?),
        Place::Absent if !has(libc::O_CREAT) => return fail(Errno::ENOENT),
        Place::Absent => {
            prepare_creation(kernel, &path)?;
            Object::File(open_on_disk(kernel, path, flags, mode).await?)
        }
        Place::Disk => match metadata::special_kind(kernel, &path) {
            Some(libc::S_IFLNK) if has(libc::O_DIRECTORY) => return fail(Errno::ENOTDIR),
            Some(libc::S_IFLNK) if !is_handle && !is_exclusive => {
                return fail(Errno::ELOOP);
            }
            Some(libc::S_IFIFO) if !is_handle => {
                let file = open_on_disk(kernel, path, flags & !libc::O_TRUNC, mode).await?;
                Object::Pipe(pipe::open_fifo(call, file, flags).await?)
            }
            Some(_) | None => Object::File(open_on_disk(kernel, path, flags, mode).await?),
        },
    };
    call.open(object, flags)
}

/// Replaces a path such as `/dev/fd/3` with that of the file on the disk, if it still has one.
pub(super) fn behind_descriptor(kernel: &Kernel, path: PathBuf) -> PathBuf {
    let Some(Place::Open(open)) = procfs::find(kernel, &path, Follow::Always) else {
        return path;
    };
    let linked = open.on_disk().and_then(|file| file.linked_path(kernel));
    linked.unwrap_or(path)
}

/// Reopens the object of a descriptor, with its own offset and flags. Returns `None` for a pipe.
async fn reopen(call: Call<'_>, open: &Description, flags: i32) -> Outcome<Option<Object>> {
    let kernel = call.kernel;
    Ok(Some(match &open.object {
        Object::Device(device) => Object::Device(*device),
        Object::Installed(Installed { path, node, .. }) => {
            Object::Installed(Installed::open(kernel, path.clone(), node.clone(), flags)?)
        }
        Object::File(removed) => {
            let writes = flags & libc::O_ACCMODE != libc::O_RDONLY;
            if writes && !open.is_writable() {
                let feature = "writing to a removed file through a read-only descriptor's link";
                return hints::refuse(call, feature, Errno::EACCES);
            } else if writes && flags & libc::O_TRUNC != 0 {
                removed.file.set_len(0).await?;
            }
            let holder = kernel.machine.locks.holder();
            Object::File(File::new(removed.file.clone(), removed.path(), holder))
        }
        Object::Pipe(_) => return Ok(None),
        Object::Counter(_)
        | Object::Epoll(_)
        | Object::Signals(_)
        | Object::Socket(_)
        | Object::Timer(_)
        | Object::Watcher(_) => return fail(Errno::ENXIO),
    }))
}

/// Opens a file of the simulated disk. `mode` has the permissions and the type of a new one.
pub(super) async fn open_on_disk(
    kernel: &Kernel,
    path: PathBuf,
    flags: i32,
    mode: u32,
) -> Outcome<File> {
    let files = kernel.runtime.files();
    let has = |flag: i32| flags & flag == flag;
    let is_directory = files.peek(&path).map(|(_, status)| status.is_folder);
    if has(libc::O_DIRECTORY) && is_directory == Some(false) {
        return fail(Errno::ENOTDIR);
    }
    // The description enforces the access mode, because Linux accepts more combinations than
    // these flags do. It also applies `O_APPEND`, which can change.
    let writes = flags & libc::O_ACCMODE != libc::O_RDONLY;
    let truncates = has(libc::O_TRUNC) && writes;
    let mut how = OpenFlags::default();
    how.read = true;
    how.create = has(libc::O_CREAT) && is_directory.is_none();
    how.create_new = has(libc::O_CREAT | libc::O_EXCL);
    how.write = writes || has(libc::O_CREAT);
    how.truncate = truncates && !has(libc::O_APPEND);
    let file = files.open(&path, how).await?;
    if truncates && has(libc::O_APPEND) {
        file.set_len(0).await?;
    }
    if how.create {
        metadata::created(kernel, &path, mode);
    } else if truncates {
        metadata::changed(kernel, &path, file.inode(), libc::IN_MODIFY);
    }
    Ok(File::new(file, path, kernel.machine.locks.holder()))
}

pub(super) async fn truncate(call: Call<'_>, at: At, len: i64) -> Outcome {
    let opened = open(call, at, libc::O_WRONLY, 0).await? as i32;
    let truncated = file::truncate(call, opened, len).await;
    descriptor::close(call, opened).and(truncated)
}

pub(super) async fn create_directory(call: Call<'_>, at: At, mode: u32) -> Outcome {
    let path = at.resolve_new_directory(call)?;
    prepare_creation(call.kernel, &path)?;
    call.kernel
        .runtime
        .files()
        .create_folder(&path, false)
        .await?;
    metadata::created(call.kernel, &path, mode & 0o7777);
    Ok(0)
}

pub(super) async fn remove(call: Call<'_>, at: At, flags: i32) -> Outcome {
    let kernel = call.kernel;
    let path = at.resolve(call, Follow::Never)?;
    let inode = changeable(kernel, &path)?;
    if flags & libc::AT_REMOVEDIR == 0 {
        kernel.runtime.files().remove_file(&path).await?;
        inotify::unlinked(kernel, inode, 0);
        metadata::entry_changed(kernel, &path, libc::IN_DELETE, 0);
    } else {
        kernel.runtime.files().remove_folder(&path, false).await?;
        inotify::deleted(kernel, inode);
        metadata::entry_changed(kernel, &path, libc::IN_DELETE | libc::IN_ISDIR, 0);
    }
    Ok(0)
}

pub(super) async fn rename(call: Call<'_>, from: At, to: At, flags: u32) -> Outcome {
    let kernel = call.kernel;
    let files = kernel.runtime.files();
    let from = from.resolve(call, Follow::Never)?;
    let to = to.resolve(call, Follow::Never)?;
    let moved = changeable(kernel, &from)?;
    prepare_creation(kernel, &to)
        .map_err(|failure| failure.replace(Errno::EEXIST, Errno::EROFS))?;
    let replaced = changeable(kernel, &to)?;
    match flags {
        libc::RENAME_NOREPLACE if replaced.is_some() => return fail(Errno::EEXIST),
        0 | libc::RENAME_NOREPLACE => rename_on_disk(kernel, &from, &to).await?,
        // As on a file system that cannot exchange two entries.
        _ => return fail(Errno::EINVAL),
    }
    let is_directory = files.peek(&to).is_some_and(|(_, status)| status.is_folder);
    let kind = if is_directory { libc::IN_ISDIR } else { 0 };
    let cookie = kernel.machine.watchers.next_cookie();
    metadata::entry_changed(kernel, &from, libc::IN_MOVED_FROM | kind, cookie);
    metadata::entry_changed(kernel, &to, libc::IN_MOVED_TO | kind, cookie);
    inotify::moved(kernel, moved);
    // Renaming a file onto one of its own links removes nothing.
    let removed = if replaced == moved { None } else { replaced };
    inotify::unlinked(kernel, removed, kind);
    Ok(0)
}

/// Renames an entry, and with it the working directories and the open files at or below it.
async fn rename_on_disk(kernel: &Kernel, from: &Path, to: &Path) -> Outcome<()> {
    let files = kernel.runtime.files();
    let inode = |path| files.peek(path).map(|(inode, _)| inode);
    // The inode whose paths have yet to be updated. A rename onto one of its own links moves nothing.
    let mut pending = inode(from).filter(|moved| Some(*moved) != inode(to));
    let mut renaming = pin!(files.rename(from, to));
    let follow = |path: &mut PathBuf| {
        if let Ok(rest) = path.strip_prefix(from) {
            *path = to.iter().chain(rest).collect();
        }
    };
    poll_fn(|context| {
        let renamed = renaming.as_mut().poll(context);
        // Other threads see the new name before the call returns.
        if pending.is_some() && pending == inode(to) {
            pending = None;
            for process in kernel.machine.select(|_| true) {
                follow(&mut process.directory.borrow_mut());
            }
            for file in kernel
                .machine
                .descriptions()
                .iter()
                .filter_map(|open| open.on_disk())
            {
                follow(&mut file.path.borrow_mut());
            }
        }
        renamed.map_err(Into::into)
    })
    .await
}

pub(super) async fn change_directory(call: Call<'_>, at: At) -> Outcome {
    metadata::access(call, at, libc::F_OK, 0).await?;
    let path = canonical_directory(call.kernel, at.resolve(call, Follow::Always)?)?;
    call.kernel.directory.replace(path);
    Ok(0)
}

pub(super) fn change_to_open_directory(call: Call<'_>, descriptor: i32) -> Outcome {
    let path = call.handle(descriptor)?.path().ok_or(Errno::ENOTDIR)?;
    call.kernel
        .directory
        .replace(canonical_directory(call.kernel, path)?);
    Ok(0)
}

pub(super) fn current_directory(call: Call<'_>, buffer: u64, room: u64) -> Outcome {
    let directory = call.kernel.directory.borrow();
    let path = [directory.as_os_str().as_encoded_bytes(), &[0]].concat();
    if path.len() as u64 > room {
        return fail(Errno::ERANGE);
    }
    call.memory.write(buffer, &path)?;
    Ok(path.len() as i64)
}
