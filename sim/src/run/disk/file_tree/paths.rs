//! The form and the order of the paths in a tree.

use std::cmp::Ordering;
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

/// Implements [`Path::cmp`] for [absolute] paths, without parsing their components.
pub(super) fn compare(one: &Path, other: &Path) -> Ordering {
    let (one, other) = (bytes(one), bytes(other));
    match one.iter().zip(other).find(|(one, other)| one != other) {
        // A name precedes the longer ones that start with it.
        Some((b'/', _)) => Ordering::Less,
        Some((_, b'/')) => Ordering::Greater,
        Some((one, other)) => one.cmp(other),
        None => one.len().cmp(&other.len()),
    }
}

fn bytes(path: &Path) -> &[u8] {
    path.as_os_str().as_encoded_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn absolute_paths_have_the_order_of_the_standard_library() {
        let paths = "/ a /a/ //a /a/. /a.b /a\0 /ab /a/b /a//b /a/.b /a/b/.. /b/a";
        let paths = paths.split(' ').map(|path| absolute(Path::new(path)));
        for one in paths.clone() {
            for other in paths.clone() {
                assert_eq!(compare(&one, &other), one.cmp(&other), "{one:?}, {other:?}");
            }
        }
    }
}
