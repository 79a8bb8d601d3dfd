//! Operations on the bytes of paths. A run can make more than 100,000 lookups, and the
//! methods of [`Path`] parse its components each time.

use std::borrow::Cow;
use std::path::Path;

use steadfast_sim::__private::host::is_normal;
use xxhash_rust::xxh3::xxh3_128;

/// Returns a path without `.` and redundant slashes, which can be compared by its bytes.
pub(super) fn plain(path: &Path) -> Cow<'_, Path> {
    if is_normal(path) {
        Cow::Borrowed(path)
    } else {
        Cow::Owned(path.components().collect())
    }
}

/// Implements [`Path::starts_with`] for [plain] absolute paths.
pub(super) fn is_within(path: &Path, directory: impl AsRef<Path>) -> bool {
    let (path, directory) = (bytes(path), bytes(directory.as_ref()));
    let is_at_boundary = matches!(path.get(directory.len()), None | Some(b'/'));
    (is_at_boundary || directory == b"/") && path.starts_with(directory)
}

/// The hash of a path, as the key of a table. The paths themselves have long common prefixes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct PathKey(u128);

impl PathKey {
    pub(super) fn of(path: &Path) -> Self {
        Self(xxh3_128(bytes(path)))
    }
}

fn bytes(path: &Path) -> &[u8] {
    path.as_os_str().as_encoded_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_equal_those_of_the_standard_library() {
        let paths = "/ // /. /a /a/ //a /a/. /ab /a/b /a//b /a/./b /a/.b /a/.. /b/a";
        let paths = paths.split(' ').map(Path::new);
        for path in paths.clone() {
            for other in paths.clone() {
                let (one, two) = (plain(path), plain(other));
                assert_eq!(
                    (PathKey::of(&one) == PathKey::of(&two), is_within(&one, two)),
                    (path == other, path.starts_with(other)),
                    "{path:?} and {other:?}"
                );
            }
        }
    }
}
