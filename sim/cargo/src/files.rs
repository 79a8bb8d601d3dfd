//! Directories of links, and writes that an interruption cannot tear.

use std::collections::BTreeSet;
use std::os::unix::fs::symlink;
use std::{fs, io};

use cargo_metadata::camino::{Utf8Component, Utf8Path, Utf8PathBuf};
use toml_edit::DocumentMut;

use crate::error::{Error, at};

/// Removes `.` and `..` from an absolute path without following links, as Cargo does.
pub(crate) fn normalized(path: &Utf8Path) -> Utf8PathBuf {
    let mut normalized = Utf8PathBuf::new();
    for component in path.components() {
        if component == Utf8Component::ParentDir {
            normalized.pop();
        } else {
            normalized.push(component);
        }
    }
    normalized
}

pub(crate) fn parent(file: &Utf8Path) -> &Utf8Path {
    file.parent().unwrap_or(file)
}

/// Reads a TOML file. A missing one is empty.
pub(crate) fn read_toml(path: &Utf8Path) -> Result<DocumentMut, Error> {
    let text = match fs::read_to_string(path) {
        Err(cause) if cause.kind() == io::ErrorKind::NotFound => String::new(),
        result => result.map_err(at(path))?,
    };
    text.parse().map_err(|cause| Error::Toml {
        path: path.to_owned(),
        cause,
    })
}

/// Replaces a file, or a link without following it. An unchanged file keeps its modification time, so
/// that Cargo rebuilds nothing.
pub(crate) fn write(path: &Utf8Path, contents: &impl ToString) -> Result<(), Error> {
    let text = contents.to_string();
    if !path.is_symlink() && fs::read_to_string(path).is_ok_and(|old| old == text) {
        return Ok(());
    }
    let temporary = Utf8PathBuf::from(format!("{path}.steadfast-new"));
    fs::create_dir_all(parent(path))
        .and_then(|()| fs::write(&temporary, text))
        .and_then(|()| fs::rename(&temporary, path))
        .map_err(at(path))
}

/// Removes a directory, a file or a link, if it exists.
pub(crate) fn remove(path: &Utf8Path) -> Result<(), Error> {
    match path.symlink_metadata() {
        Ok(status) if status.is_dir() => fs::remove_dir_all(path).map_err(at(path)),
        Ok(_) => fs::remove_file(path).map_err(at(path)),
        Err(_) => Ok(()),
    }
}

/// Makes `mirror` show the entries of `source` as links, except for the paths in `omitted`. A directory
/// that contains such a path is mirrored in turn, so that the caller can write a file in its place.
///
/// Returns the entries that only the mirror has, which a test or a build script has created.
pub(crate) fn link_entries(
    source: &Utf8Path,
    mirror: &Utf8Path,
    omitted: &BTreeSet<Utf8PathBuf>,
) -> Result<Vec<Utf8PathBuf>, Error> {
    let mut strays = Vec::new();
    if !mirror
        .symlink_metadata()
        .is_ok_and(|status| status.is_dir())
    {
        remove(mirror)?;
        fs::create_dir_all(mirror).map_err(at(mirror))?;
    }
    for entry in mirror.read_dir_utf8().map_err(at(mirror))?.flatten() {
        let (path, original) = (entry.path(), source.join(entry.file_name()));
        if original.symlink_metadata().is_ok() || omitted.contains(&original) {
            continue;
        }
        if has_own_files(path) {
            strays.push(path.to_owned());
        } else {
            remove(path)?;
        }
    }
    // `flatten` skips the names that are not UTF-8, which Cargo cannot refer to.
    for entry in source.read_dir_utf8().map_err(at(source))?.flatten() {
        let (original, link) = (entry.path(), mirror.join(entry.file_name()));
        // Git would take the mirror for the work tree, and its links for changes.
        if omitted.contains(original) || entry.file_name() == ".git" {
            continue;
        }
        if omitted.iter().any(|path| path.starts_with(original)) {
            strays.extend(link_entries(original, &link, omitted)?);
        } else if !link.read_link().is_ok_and(|target| target == original) {
            // Some editors save by renaming a new file over the link.
            let is_copy = fs::read(&link).is_ok_and(|own| fs::read(original).ok() == Some(own));
            if has_own_files(&link) && !is_copy {
                let original = original.to_owned();
                return Err(Error::EditInMirror { link, original });
            }
            remove(&link)?;
            symlink(original, &link).map_err(at(&link))?;
        }
    }
    Ok(strays)
}

/// Returns `true` if an entry of a mirror is or contains a file that this command has not written.
fn has_own_files(path: &Utf8Path) -> bool {
    match path.symlink_metadata() {
        Ok(status) if status.is_dir() => path.read_dir_utf8().is_ok_and(|mut entries| {
            entries.any(|entry| entry.map_or(true, |entry| has_own_files(entry.path())))
        }),
        Ok(status) => {
            !status.is_symlink() && !matches!(path.file_name(), Some("Cargo.toml" | "Cargo.lock"))
        }
        Err(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mirror_follows_new_members_and_deleted_files_without_writing_to_the_project() {
        let temporary = tempfile::tempdir().unwrap();
        let root = Utf8Path::from_path(temporary.path()).unwrap();
        let (project, mirror) = (root.join("project"), root.join("mirror"));
        let manifest = project.join("member/Cargo.toml");
        write(&manifest, &"original").unwrap();
        write(&project.join("old.rs"), &"").unwrap();
        link_entries(&project, &mirror, &BTreeSet::new()).unwrap();
        assert!(mirror.join("member").is_symlink() && mirror.join("old.rs").is_symlink());

        remove(&project.join("old.rs")).unwrap();
        write(&mirror.join("new/Cargo.toml"), &"").unwrap();
        write(&mirror.join("new/src/lib.rs"), &"").unwrap();
        write(&mirror.join("former/Cargo.toml"), &"").unwrap();
        let strays = link_entries(&project, &mirror, &[manifest.clone()].into()).unwrap();
        assert_eq!(strays, [mirror.join("new")]);
        assert!(mirror.join("new/src/lib.rs").exists() && !mirror.join("former").exists());
        write(&mirror.join("member/Cargo.toml"), &"changed").unwrap();
        assert_eq!(fs::read_to_string(manifest).unwrap(), "original");
        assert!(!mirror.join("old.rs").is_symlink());
    }

    #[test]
    fn file_that_has_replaced_its_link_is_kept() {
        let temporary = tempfile::tempdir().unwrap();
        let root = Utf8Path::from_path(temporary.path()).unwrap();
        write(&root.join("project/build.rs"), &"old").unwrap();
        write(&root.join("mirror/build.rs"), &"edited").unwrap();
        let result = link_entries(
            &root.join("project"),
            &root.join("mirror"),
            &BTreeSet::new(),
        );
        assert!(matches!(result, Err(Error::EditInMirror { .. })));
        assert_eq!(fs::read(root.join("mirror/build.rs")).unwrap(), b"edited");
    }
}
