//! Open files and directories on the simulated disk.

use std::cell::{Cell, RefCell};
use std::ffi::OsString;
use std::path::PathBuf;

use nix::errno::Errno;
use nix::libc;
use steadfast_sim::files::SimFile;

use super::call::{Call, Outcome, fail};
use super::descriptor::{Description, Object};
use super::locks::Holder;
use crate::platform::memory::Buffers;

/// An open file or directory.
pub(super) struct File {
    pub(super) file: SimFile,
    /// The path by which it was opened.
    pub(super) path: PathBuf,
    /// The owner of its `flock` and its open file description locks.
    pub(super) holder: Holder,
    /// The position in the bytes of a file, or in the entries of a directory.
    offset: Cell<u64>,
    /// The entries of a directory as of the first read, with their inodes and types.
    entries: RefCell<Vec<(OsString, u64, u8)>>,
}

impl File {
    pub(super) const fn new(file: SimFile, path: PathBuf, holder: Holder) -> Self {
        Self {
            file,
            path,
            holder,
            offset: Cell::new(0),
            entries: RefCell::new(Vec::new()),
        }
    }

    /// Returns the file of a description, or `error` if it is something else.
    pub(super) const fn of(description: &Description, error: Errno) -> nix::Result<&Self> {
        if let Object::File(file) = &description.object {
            return Ok(file);
        }
        Err(error)
    }

    pub(super) const fn inode(&self) -> u64 {
        self.file.inode()
    }

    pub(super) fn len(&self) -> u64 {
        self.file.status().len
    }

    pub(super) const fn offset(&self) -> u64 {
        self.offset.get()
    }
}

/// Waits for exclusive use of the file's offset, unless the call has its own.
async fn lock_offset(description: &Description, at: Option<u64>) -> Outcome<impl Sized> {
    match at {
        Some(at) if (at as i64) < 0 => fail(Errno::EINVAL),
        Some(_) => Ok(None),
        None => Ok(Some(description.enter(1).await)),
    }
}

pub(super) async fn read(
    call: Call<'_>,
    description: &Description,
    file: &File,
    buffers: &Buffers,
    at: Option<u64>,
) -> Outcome {
    let _offset = lock_offset(description, at).await?;
    let bytes = file
        .file
        .read_at(at.unwrap_or(file.offset()), buffers.len())
        .await?;
    call.memory.scatter(buffers, 0, &bytes)?;
    if at.is_none() {
        file.offset.update(|offset| offset + bytes.len() as u64);
    }
    Ok(bytes.len() as i64)
}

pub(super) async fn write(
    call: Call<'_>,
    description: &Description,
    file: &File,
    buffers: &Buffers,
    at: Option<u64>,
) -> Outcome {
    let _offset = lock_offset(description, at).await?;
    let bytes = call.memory.gather(buffers, 0, usize::MAX)?;
    if bytes.is_empty() {
        return Ok(0);
    }
    let end = file
        .file
        .write_at(at.unwrap_or(file.offset()), &bytes)
        .await?;
    if at.is_none() {
        file.offset.set(end);
    }
    if description.has(libc::O_DSYNC) {
        file.file.sync().await?;
    }
    Ok(bytes.len() as i64)
}

pub(super) async fn seek(call: Call<'_>, descriptor: i32, distance: i64, whence: i32) -> Outcome {
    let description = call.description(descriptor)?;
    let file = File::of(&description, Errno::ESPIPE)?;
    let _offset = lock_offset(&description, None).await?;
    let is_inside = (distance as u64) < file.len();
    let offset = match whence {
        libc::SEEK_SET => Some(distance),
        libc::SEEK_CUR => distance.checked_add(file.offset() as i64),
        libc::SEEK_END => distance.checked_add(file.len() as i64),
        // No file has holes.
        libc::SEEK_DATA if is_inside => Some(distance),
        libc::SEEK_HOLE if is_inside => Some(file.len() as i64),
        libc::SEEK_DATA | libc::SEEK_HOLE => return fail(Errno::ENXIO),
        _ => None,
    };
    let offset = offset.filter(|offset| *offset >= 0).ok_or(Errno::EINVAL)?;
    file.offset.set(offset as u64);
    Ok(offset)
}

pub(super) async fn sync(call: Call<'_>, descriptor: i32) -> Outcome {
    let description = call.description(descriptor)?;
    File::of(&description, Errno::EINVAL)?.file.sync().await?;
    Ok(0)
}

pub(super) async fn truncate(call: Call<'_>, descriptor: i32, len: i64) -> Outcome {
    let description = call.description(descriptor)?;
    let file = File::of(&description, Errno::EINVAL)?;
    if len < 0 || !description.is_writable() {
        return fail(Errno::EINVAL);
    }
    file.file.set_len(len as u64).await?;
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
    let (file, end) = (
        File::of(&description, Errno::ESPIPE)?,
        at.saturating_add(len),
    );
    match mode {
        _ if !description.is_writable() => fail(Errno::EBADF),
        _ if at < 0 || len <= 0 => fail(Errno::EINVAL),
        0 if end as u64 > file.len() => truncate(call, descriptor, end).await,
        0 | libc::FALLOC_FL_KEEP_SIZE => Ok(0),
        _ => fail(Errno::EOPNOTSUPP),
    }
}

/// Implements `getdents64`.
pub(super) async fn list(call: Call<'_>, descriptor: i32, address: u64, room: u32) -> Outcome {
    /// The length of the fields before the name.
    const HEADER: usize = 19;
    let description = call.description(descriptor)?;
    let (directory, files) = (
        File::of(&description, Errno::ENOTDIR)?,
        call.kernel.runtime.files(),
    );
    let _offset = lock_offset(&description, None).await?;
    if directory.offset() == 0 {
        let names = files
            .list_unordered(&directory.path)
            .await?
            .into_iter()
            .map(|it| it.0);
        let entries = [".".into(), "..".into()]
            .into_iter()
            .chain(names)
            .filter_map(|name: OsString| {
                let (inode, status) = files.peek(&directory.path.join(&name))?;
                Some((
                    name,
                    inode,
                    if status.is_folder {
                        libc::DT_DIR
                    } else {
                        libc::DT_REG
                    },
                ))
            });
        directory.entries.replace(entries.collect());
    }
    let mut bytes = Vec::new();
    for (name, inode, kind) in directory
        .entries
        .borrow()
        .iter()
        .skip(directory.offset() as usize)
    {
        let len = (HEADER + name.len() + 1).next_multiple_of(8);
        let end = bytes.len() + len;
        match end > room as usize {
            true if bytes.is_empty() => return fail(Errno::EINVAL),
            true => break,
            false => directory.offset.update(|offset| offset + 1),
        }
        bytes.extend(inode.to_ne_bytes());
        bytes.extend(directory.offset().to_ne_bytes());
        bytes.extend((len as u16).to_ne_bytes());
        bytes.push(*kind);
        bytes.extend(name.as_encoded_bytes());
        bytes.resize(end, 0);
    }
    call.memory.write(address, &bytes)?;
    Ok(bytes.len() as i64)
}
