//! Listings of directories.

use std::ffi::OsString;
use std::path::Path;

use nix::errno::Errno;

use super::call::{Call, Outcome, fail};
use super::descriptor::Object;
use super::metadata::Metadata;
use super::paths::Follow;
use super::{Kernel, procfs};

/// The length of the fields before the name in a `dirent64`.
const HEADER: usize = 19;

/// An entry of a directory.
pub(super) struct Entry {
    name: OsString,
    inode: u64,
    /// The `DT_*` constant, which is the type in a mode.
    kind: u8,
}

/// Returns the entries on the disk in an order that the seed chooses, and then those of the image.
async fn entries(kernel: &Kernel, path: &Path, is_on_disk: bool) -> Outcome<Vec<Entry>> {
    let files = kernel.runtime.files();
    let mut names: Vec<OsString> = vec![".".into(), "..".into()];
    let mut installed = kernel.program.image.list(path);
    installed.extend(procfs::list(kernel, path));
    if is_on_disk {
        for (name, _) in files.list_unordered(path).await? {
            installed.remove(&name);
            names.push(name);
        }
    }
    let entry = |name: OsString| {
        let file = match name.to_str() {
            Some(".") => path.to_owned(),
            Some("..") => path.parent().unwrap_or(path).to_owned(),
            Some(_) | None => path.join(&name),
        };
        let Metadata { inode, mode, .. } = Metadata::peek(kernel, &file, Follow::Never)?;
        let kind = (mode >> 12) as u8;
        Some(Entry { name, inode, kind })
    };
    let entries = names.into_iter().chain(installed).filter_map(entry);
    Ok(kernel.program.image.without_notes(|| entries.collect()))
}

/// Implements `getdents64`.
pub(super) async fn list(call: Call<'_>, descriptor: i32, address: u64, room: u32) -> Outcome {
    let description = call.description(descriptor)?;
    let path = &description.path().ok_or(Errno::ENOTDIR)?;
    if matches!(&description.object, Object::Installed(file) if !file.node.is_directory()) {
        return fail(Errno::ENOTDIR);
    }
    let _offset = description.lock_offset().await;
    let offset = &description.offset;
    // Later reads continue in the same listing, so a change cannot repeat or skip other entries.
    if offset.get() == 0 {
        let is_on_disk = matches!(description.object, Object::File(_))
            || call.kernel.runtime.files().peek(path).is_some();
        description
            .entries
            .replace(entries(call.kernel, path, is_on_disk).await?);
    }
    let mut bytes = Vec::new();
    for entry in description
        .entries
        .borrow()
        .iter()
        .skip(offset.get() as usize)
    {
        let len = (HEADER + entry.name.len() + 1).next_multiple_of(8);
        let end = bytes.len() + len;
        if end > room as usize && bytes.is_empty() {
            return fail(Errno::EINVAL);
        } else if end > room as usize {
            break;
        }
        offset.update(|offset| offset + 1);
        // `d_ino`, `d_off`, `d_reclen`, `d_type` and `d_name`.
        bytes.extend(entry.inode.to_ne_bytes());
        bytes.extend(offset.get().to_ne_bytes());
        bytes.extend((len as u16).to_ne_bytes());
        bytes.push(entry.kind);
        bytes.extend(entry.name.as_encoded_bytes());
        bytes.resize(end, 0);
    }
    call.memory.write(address, &bytes)?;
    Ok(bytes.len() as i64)
}
