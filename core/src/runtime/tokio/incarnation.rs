//! Chooses the default incarnation of a node.

use std::path::Path;
use std::time::Duration;
use std::{fs, io};

use super::storage::replace_file;
use crate::runtime::Incarnation;

/// The file that stores the last incarnation. Its name is not a valid
/// [`FileName`](crate::runtime::FileName), so it cannot collide.
const FILE: &str = "~incarnation";

/// The start of 2026 in Unix time.
const EPOCH: Duration = Duration::from_secs(1_767_225_600);

/// Returns an incarnation later than all previous ones, wherever they are recorded: the
/// number of quarter seconds since the start of 2026. The range lasts until 2060.
pub(super) fn from_clock(unix_time: Duration) -> Incarnation {
    let quarters = unix_time.saturating_sub(EPOCH).as_millis() / 250;
    Incarnation(u32::try_from(quarters).unwrap_or(u32::MAX).max(1))
}

/// Returns the incarnation after the directory's last one, and at least `earliest`. The
/// result is durable when this returns.
pub(super) fn next_persisted(root: &Path, earliest: Incarnation) -> io::Result<Incarnation> {
    let path = root.join(FILE);
    let next = match fs::read_to_string(&path) {
        Ok(text) => {
            let last = text.parse().ok();
            let next = last.and_then(|last: u32| last.checked_add(1));
            next.ok_or_else(|| invalid_content(&text))?.max(earliest.0)
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => earliest.0,
        Err(error) => return Err(error),
    };
    replace_file(&path, next.to_string().as_bytes())?;
    Ok(Incarnation(next))
}

fn invalid_content(content: &str) -> io::Error {
    let why = format!("{FILE} should contain the last incarnation, but contains {content:?}");
    io::Error::new(io::ErrorKind::InvalidData, why)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn persisted_incarnation_increases_with_each_start() {
        let root = tempfile::tempdir().unwrap();
        let next = |earliest| next_persisted(root.path(), Incarnation(earliest)).unwrap();
        assert_eq!([1, 1, 7, 1].map(next), [1, 2, 7, 8].map(Incarnation));
        fs::write(root.path().join(FILE), "seven").unwrap();
        let error = next_persisted(root.path(), Incarnation(1)).unwrap_err();
        assert!(error.to_string().contains("seven"), "{error}");
    }

    #[test]
    fn incarnation_from_the_clock_increases_with_time() {
        let at = |millis| from_clock(EPOCH + Duration::from_millis(millis)).0;
        assert_eq!([at(0), at(499), at(500), at(60_000)], [1, 1, 2, 240]);
        assert_eq!(from_clock(Duration::ZERO), Incarnation(1));
    }
}
