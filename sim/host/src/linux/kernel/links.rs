//! Hard links, symbolic links and special files on the simulated disk.

use std::future::poll_fn;
use std::path::{Path, PathBuf};
use std::pin::pin;

use nix::errno::Errno;
use nix::libc;

use super::call::{Call, Outcome, fail};
use super::image::Node;
use super::paths::{self, At, Follow, Place};
use super::plain::is_within;
use super::{Kernel, metadata, procfs};

/// Returns the target of a link on the disk, in `/dev` or in `/proc`. `is_entered` means that the
/// path continues after it.
pub(super) fn target(kernel: &Kernel, path: &Path, is_entered: bool) -> Option<PathBuf> {
    target_on_disk(kernel, path).or_else(|| procfs::link_target(kernel, path, is_entered))
}

/// Returns whether a plain absolute path or one of its ancestors may have a [`target`].
pub(super) fn may_be_in(kernel: &Kernel, path: &Path) -> bool {
    let files = kernel.runtime.files();
    // The disk usually lacks the top directory of an installed file.
    let top = || path.components().take(2).collect::<PathBuf>();
    is_within(path, "/dev")
        || is_within(path, "/proc")
        || files.has_symlinks() && files.peek(&top()).is_some()
}

fn target_on_disk(kernel: &Kernel, path: &Path) -> Option<PathBuf> {
    let files = kernel.runtime.files();
    if !files.has_symlinks() {
        return None;
    }
    files.link_target(files.peek(path)?.0)
}

/// Implements `linkat`.
pub(super) async fn link(call: Call<'_>, from: At, to: At, flags: i32) -> Outcome {
    if flags & !(libc::AT_SYMLINK_FOLLOW | libc::AT_EMPTY_PATH) != 0 {
        return fail(Errno::EINVAL);
    }
    let kernel = call.kernel;
    let follows = flags & libc::AT_SYMLINK_FOLLOW != 0;
    let mut from = from.resolve(call, Follow::when(follows))?;
    if follows {
        from = paths::behind_descriptor(kernel, from);
    }
    let to = to.resolve(call, Follow::Never)?;
    let inode = paths::changeable(kernel, &from)
        .map_err(|failure| failure.replace(Errno::EROFS, Errno::EXDEV))?;
    paths::prepare_creation(kernel, &to)?;
    kernel.runtime.files().hard_link(&from, &to).await?;
    if let Some(inode) = inode {
        // Only the watches of the file itself see its number of links change.
        metadata::changed(kernel, Path::new(""), inode, libc::IN_ATTRIB);
    }
    metadata::entry_changed(kernel, &to, libc::IN_CREATE, 0);
    Ok(0)
}

/// Implements `symlinkat`.
pub(super) async fn symlink(call: Call<'_>, target: u64, at: At) -> Outcome {
    let kernel = call.kernel;
    let target = call.memory.string(target)?;
    if target.is_empty() {
        return fail(Errno::ENOENT);
    }
    let path = at.resolve(call, Follow::Never)?;
    paths::prepare_creation(kernel, &path)?;
    kernel
        .runtime
        .files()
        .symlink(target.as_ref(), &path)
        .await?;
    metadata::created(kernel, &path, 0o777);
    Ok(0)
}

/// Implements `readlinkat`.
pub(super) async fn read(call: Call<'_>, at: At, buffer: u64, room: u64) -> Outcome {
    let path = at.resolve(call, Follow::IfSlash)?;
    let target = if let Place::Installed(Node::Link(target)) =
        Place::locate(call.kernel, &path, Follow::Never)
    {
        target
    } else {
        let target = target_on_disk(call.kernel, &path);
        // A missing path has its own error, and the lookup is an operation of the disk.
        metadata::access(call, at, libc::F_OK, libc::AT_SYMLINK_NOFOLLOW).await?;
        target.ok_or(Errno::EINVAL)?
    };
    let target = target.as_os_str().as_encoded_bytes();
    let len = target.len().min(room as usize);
    call.memory.write(buffer, &target[..len])?;
    Ok(len as i64)
}

/// Implements `mknodat`.
pub(super) async fn create_node(call: Call<'_>, at: At, mode: u32) -> Outcome {
    match mode & libc::S_IFMT {
        0 | libc::S_IFIFO | libc::S_IFREG | libc::S_IFSOCK => {}
        libc::S_IFBLK | libc::S_IFCHR | libc::S_IFDIR => return fail(Errno::EPERM),
        _ => return fail(Errno::EINVAL),
    }
    let kernel = call.kernel;
    let path = at.resolve(call, Follow::Never)?;
    paths::prepare_creation(kernel, &path)?;
    let mut is_new = kernel.runtime.files().peek(&path).is_none();
    let flags = libc::O_CREAT | libc::O_EXCL;
    let mut creating = pin!(paths::open_on_disk(kernel, path.clone(), flags, mode));
    poll_fn(|context| {
        let created = creating.as_mut().poll(context);
        // The file exists from the first poll on, and no other thread may see it without its type.
        if is_new {
            is_new = false;
            metadata::initialize(kernel, &path, mode & !kernel.umask.get());
        }
        created.map_ok(|_| 0)
    })
    .await
}
