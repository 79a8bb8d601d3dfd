//! Damage to synced data.

use std::cmp::Reverse;
use std::ops::Range;
use std::path::{Path, PathBuf};

use steadfast_base::runtime::FileName;

use super::Disk;
use super::file_content::{FileContent, PAGE};
use super::file_tree::FileTree;
use crate::fault::Corruption;
use crate::plan::Key;

/// A file of either interface to a disk.
enum File {
    /// A file of the `Storage` capability.
    Named(FileName),
    /// A file of the path-based file system.
    Path(PathBuf),
}

/// Damages one file and describes the damage. Returns `None` if nothing changed.
pub(crate) fn corrupt_file(disk: &mut Disk, key: Key, how: Corruption) -> Option<String> {
    let mut files: Vec<_> = disk.list("").into_iter().map(File::Named).collect();
    add_paths(&disk.tree, Path::new("/"), &mut files);
    let synced = files.into_iter().filter_map(|file| {
        let sequence = with_content(disk, &file, |content| {
            let has_data = content.durable().is_some_and(|bytes| !bytes.is_empty());
            if has_data {
                content.syncs.sequence()
            } else {
                None
            }
        })?;
        Some((sequence, file))
    });
    let mut synced: Vec<_> = synced.collect();
    synced.sort_by_key(|(sequence, _)| Reverse(*sequence));
    let (_, file) = choose_recent(key.with_text("file"), &synced)?;
    let damage = match (file, how) {
        (File::Path(path), Corruption::RemoveFile) => remove_path(&mut disk.tree, path),
        _ => with_content(disk, file, |content| damage(content, key, how)),
    }?;
    disk.damages += 1;
    Some(match file {
        File::Named(name) => format!("corrupted {name}: {damage}"),
        File::Path(path) => format!("corrupted {}: {damage}", path.display()),
    })
}

fn damage(content: &mut FileContent, key: Key, how: Corruption) -> Option<String> {
    let len = content.durable()?.len();
    let ranges = content.syncs.ranges(len);
    let whole = 0..len;
    let recent = choose_recent(key.with_text("sync"), &ranges).unwrap_or(&whole);
    let is_anywhere = key.with_text("anywhere").chance(0.25);
    let Range { start, end } = if is_anywhere { &whole } else { recent };
    let at = start + key.with_text("byte").below((end - start) as u64) as usize;
    content.damage(|durable| {
        let bytes = durable.as_mut()?;
        Some(match how {
            Corruption::FlipBit => {
                let bit = key.with_text("bit").below(8);
                bytes[at] ^= 1 << bit;
                format!("flipped bit {bit} of byte {at} of {len}")
            }
            Corruption::ZeroPage => {
                let start = at / PAGE * PAGE;
                let page = start..len.min(start + PAGE);
                if bytes[page.clone()].iter().all(|byte| *byte == 0) {
                    return None;
                }
                bytes[page.clone()].fill(0);
                format!("zeroed bytes {page:?} of {len}")
            }
            Corruption::Truncate => {
                let is_exact = key.with_text("boundary").chance(0.5);
                bytes.truncate(if is_exact { recent.start } else { at });
                format!("truncated from {len} to {} bytes", bytes.len())
            }
            Corruption::RemoveFile => {
                *durable = None;
                REMOVED.to_owned()
            }
        })
    })
}

/// The description of a missing file.
const REMOVED: &str = "removed the file";

/// Removes a file durably. The other pending changes to its directory become durable with
/// it, as writeback allows at any time.
fn remove_path(tree: &mut FileTree, path: &Path) -> Option<String> {
    let parent = path.parent()?;
    let directory = tree.find(parent).ok()?;
    tree.remove_file(path).ok()?;
    let point = tree.begin_sync(parent, &directory);
    tree.finish_sync(&directory, point);
    Some(REMOVED.to_owned())
}

/// Chooses among items that are ordered latest first: the first one in half of the cases,
/// otherwise any.
fn choose_recent<T>(key: Key, items: &[T]) -> Option<&T> {
    if key.chance(0.5) {
        return items.first();
    }
    items.get(key.with(1).below(items.len() as u64) as usize)
}

/// Adds the files below a directory.
fn add_paths(tree: &FileTree, directory: &Path, files: &mut Vec<File>) {
    for (name, entry) in tree.list(directory).unwrap_or_default() {
        let path = directory.join(name);
        if entry.is_folder() {
            add_paths(tree, &path, files);
        } else {
            files.push(File::Path(path));
        }
    }
}

fn with_content<T>(
    disk: &mut Disk,
    file: &File,
    work: impl FnOnce(&mut FileContent) -> Option<T>,
) -> Option<T> {
    match file {
        File::Named(name) => work(disk.content(name)),
        File::Path(path) => {
            let entry = disk.tree.find(path).ok()?;
            let mut content = entry.content().ok()?;
            work(&mut content)
        }
    }
}
