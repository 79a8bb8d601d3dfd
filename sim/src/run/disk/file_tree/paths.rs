//! The form of the paths in a tree.

use std::path::{Component, Path, PathBuf};

/// Returns the absolute path with `.` and `..` resolved. Relative paths start at the root.
pub(crate) fn absolute(path: &Path) -> PathBuf {
    if is_normal(path) {
        return path.to_owned();
    }
    let mut whole = PathBuf::from("/");
    for part in path.components() {
        match part {
            Component::Normal(name) => whole.push(name),
            Component::ParentDir => {
                whole.pop();
            }
            Component::Prefix(_) | Component::RootDir | Component::CurDir => {}
        }
    }
    whole
}

/// Returns whether a path is absolute, and has a name other than `.` and `..` after every slash.
/// Most paths do, and need not be parsed.
pub fn is_normal(path: &Path) -> bool {
    let [b'/', names @ ..] = bytes(path) else {
        return false;
    };
    let is_special = |name: &[u8]| matches!(name, b"" | b"." | b"..");
    !names.split(|byte| *byte == b'/').any(is_special)
}

/// Returns whether an [absolute] path is the root.
pub(super) fn is_root(path: &Path) -> bool {
    bytes(path) == b"/"
}

fn bytes(path: &Path) -> &[u8] {
    path.as_os_str().as_encoded_bytes()
}
