//! Open files on the simulated disk, and reads of installed ones.

use std::cell::RefCell;
use std::path::PathBuf;

use nix::errno::Errno;
use nix::libc;
use steadfast_sim::__private::mark_direct;
use steadfast_sim::files::SimFile;

use super::call::{Call, Outcome, fail};
use super::descriptor::{Description, Object};
use super::device::Device;
use super::io::Data;
use super::locks::Holder;
use super::{Kernel, metadata, paths, procfs, space};
use crate::platform::memory::Buffers;
use crate::workload::Stream;

/// The alignment that `O_DIRECT` needs, in bytes.
const SECTOR: u64 = 512;

/// An open file or directory.
pub(super) struct File {
    pub(super) file: SimFile,
    /// The path by which it was opened, after the renames since.
    pub(super) path: RefCell<PathBuf>,
    /// The owner of its `flock` and its open file description locks.
    pub(super) holder: Holder,
}

impl File {
    pub(super) const fn new(file: SimFile, path: PathBuf, holder: Holder) -> Self {
        let path = RefCell::new(path);
        Self { file, path, holder }
    }

    pub(super) fn path(&self) -> PathBuf {
        self.path.borrow().clone()
    }

    /// Returns its path, unless that has been removed or leads to another file.
    pub(super) fn linked_path(&self, kernel: &Kernel) -> Option<PathBuf> {
        let (inode, _) = kernel.runtime.files().peek(&self.path.borrow())?;
        (inode == self.inode()).then(|| self.path())
    }

    /// Returns the file of a description, or `error` if it is something else.
    pub(super) const fn from_description(
        description: &Description,
        error: Errno,
    ) -> nix::Result<&Self> {
        if let Object::File(file) = &description.object {
            return Ok(file);
        }
        Err(error)
    }

    pub(super) const fn inode(&self) -> u64 {
        self.file.inode()
    }

    fn note_modified(&self, call: Call<'_>) {
        metadata::changed(
            call.kernel,
            &self.path.borrow(),
            self.inode(),
            libc::IN_MODIFY,
        );
    }
}

/// Waits for exclusive use of the file's offset, unless the call has its own. Returns the offset.
async fn position(
    description: &Description,
    data: Data<'_>,
    at: Option<u64>,
) -> Outcome<(u64, impl Sized)> {
    let guard = match at {
        Some(_) => None,
        None => Some(description.lock_offset().await),
    };
    let offset = at.unwrap_or(description.offset.get());
    let is_aligned = offset.is_multiple_of(SECTOR) && data.is_aligned(SECTOR as usize);
    if (offset as i64) < 0 || description.has(libc::O_DIRECT) && !is_aligned {
        return fail(Errno::EINVAL);
    }
    Ok((offset, guard))
}

pub(super) async fn read_bytes(
    description: &Description,
    offset: u64,
    max: usize,
) -> Outcome<Vec<u8>> {
    if let Object::Installed(file) = &description.object {
        return file.read_at(offset, max);
    }
    let file = File::from_description(description, Errno::ESPIPE)?;
    Ok(file.file.read_at(offset, max).await?)
}

pub(super) async fn read(
    call: Call<'_>,
    description: &Description,
    buffers: &Buffers,
    at: Option<u64>,
) -> Outcome {
    let (offset, _guard) = position(description, Data::Process(buffers), at).await?;
    if let (0, Object::Installed(file)) = (offset, &description.object) {
        procfs::refresh(call.kernel, file)?;
    }
    let bytes = read_bytes(description, offset, buffers.len()).await?;
    call.memory.scatter(buffers, 0, &bytes)?;
    if at.is_none() {
        description.offset.set(offset + bytes.len() as u64);
    }
    Ok(bytes.len() as i64)
}

/// The durability of one write.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Durability {
    /// The flags of the open file decide.
    AsOpened,
    /// It is synced, as with `O_DSYNC`.
    Synced,
}

/// Writes to a file. `at` is the offset of `pwrite`.
pub(super) async fn write(
    call: Call<'_>,
    description: &Description,
    data: Data<'_>,
    at: Option<u64>,
    durability: Durability,
) -> Outcome {
    let file = File::from_description(description, Errno::ESPIPE)?;
    let (offset, _guard) = position(description, data, at).await?;
    let bytes = data.part(call, 0, usize::MAX)?;
    if bytes.is_empty() {
        return Ok(0);
    }
    let offset = if description.has(libc::O_APPEND) {
        file.file.status().len
    } else {
        offset
    };
    space::extend(call.kernel, file, offset.saturating_add(bytes.len() as u64))?;
    let end = file.file.write_at(offset, &bytes).await?;
    file.note_modified(call);
    if at.is_none() {
        description.offset.set(end);
    }
    let written = end - bytes.len() as u64..end;
    if durability == Durability::Synced || description.has(libc::O_DSYNC) {
        file.file.sync_range(written).await?;
    } else if description.has(libc::O_DIRECT) {
        mark_direct(&file.file, written);
    }
    Ok(bytes.len() as i64)
}

pub(super) async fn seek(call: Call<'_>, descriptor: i32, distance: i64, whence: i32) -> Outcome {
    let description = call.description(descriptor)?;
    if !description.is_seekable() {
        return fail(Errno::ESPIPE);
    }
    let _offset = description.lock_offset().await;
    let len = description.len().unwrap_or(0);
    let is_inside = (distance as u64) < len;
    let offset = match whence {
        libc::SEEK_SET => Some(distance),
        libc::SEEK_CUR => distance.checked_add(description.offset.get() as i64),
        libc::SEEK_END => distance.checked_add(len as i64),
        // No file has holes.
        libc::SEEK_DATA if is_inside => Some(distance),
        libc::SEEK_HOLE if is_inside => Some(len as i64),
        libc::SEEK_DATA | libc::SEEK_HOLE => return fail(Errno::ENXIO),
        _ => None,
    };
    let offset = offset.filter(|offset| *offset >= 0).ok_or(Errno::EINVAL)?;
    description.offset.set(offset as u64);
    Ok(offset)
}

pub(super) async fn sync(call: Call<'_>, descriptor: i32) -> Outcome {
    let description = call.description(descriptor)?;
    let Object::Installed(directory) = &description.object else {
        File::from_description(&description, Errno::EINVAL)?
            .file
            .sync()
            .await?;
        return Ok(0);
    };
    // The first new file in a directory of the image has created that directory on the disk.
    if call.kernel.runtime.files().peek(&directory.path).is_some() {
        let opened =
            paths::open_on_disk(call.kernel, directory.path.clone(), libc::O_RDONLY, 0).await?;
        opened.file.sync().await?;
    }
    Ok(0)
}

/// Implements `sync`, which cannot fail, and with a descriptor `syncfs`.
pub(super) async fn sync_disk(call: Call<'_>, descriptor: Option<i32>) -> Outcome {
    if let Some(descriptor) = descriptor {
        call.description(descriptor)?;
    }
    match call.kernel.runtime.files().sync_disk().await {
        Err(error) if descriptor.is_some() => Err(error.into()),
        Ok(()) | Err(_) => Ok(0),
    }
}

pub(super) async fn truncate(call: Call<'_>, descriptor: i32, len: i64) -> Outcome {
    let description = call.description(descriptor)?;
    // The Go SDK of Antithesis discards its assertions unless it can truncate their file.
    if let Object::Device(Device::Output(Stream::Assertions)) = description.object {
        return Ok(0);
    }
    let file = File::from_description(&description, Errno::EINVAL)?;
    if len < 0 || !description.is_writable() {
        return fail(Errno::EINVAL);
    }
    space::extend(call.kernel, file, len as u64)?;
    file.file.set_len(len as u64).await?;
    file.note_modified(call);
    Ok(0)
}

pub(super) async fn allocate(
    call: Call<'_>,
    descriptor: i32,
    mode: i32,
    at: i64,
    len: i64,
) -> Outcome {
    let description = call.description(descriptor)?;
    let file = File::from_description(&description, Errno::ESPIPE)?;
    match mode {
        _ if !description.is_writable() => return fail(Errno::EBADF),
        _ if at < 0 || len <= 0 => return fail(Errno::EINVAL),
        0 => space::extend(call.kernel, file, at.saturating_add(len) as u64)?,
        libc::FALLOC_FL_KEEP_SIZE => {}
        _ => return fail(Errno::EOPNOTSUPP),
    }
    file.file
        .allocate(at.saturating_add(len) as u64, mode == 0)
        .await?;
    file.note_modified(call);
    Ok(0)
}
