//! The `.git` directory of a mirror, for build scripts that embed the commit.
//!
//! It shares the objects, references and index of the project's repository, and names the project as
//! its work tree. With a plain link, git would take the mirror for the work tree, and its links for
//! changes that an editor offers to commit.

use std::fs;
use std::process::Command;

use cargo_metadata::camino::{Utf8Path, Utf8PathBuf};

use crate::error::{Error, at};
use crate::files::{remove, write, write_link};

/// The entries that all work trees of a repository have in common.
const SHARED: [&str; 7] = [
    "info",
    "modules",
    "objects",
    "packed-refs",
    "refs",
    "reftable",
    "shallow",
];

/// Brings the repository of a mirror up to date with that of `top`, if there is one.
pub(crate) fn mirror_repository(top: &Utf8Path, mirror: &Utf8Path) -> Result<(), Error> {
    let copy = mirror.join(".git");
    let Some([own, common]) = git_directories(top) else {
        return remove(&copy);
    };
    for name in SHARED {
        write_link(common.join(name).as_std_path(), &copy.join(name))?;
    }
    for name in ["index", "logs"] {
        write_link(own.join(name).as_std_path(), &copy.join(name))?;
    }
    // Git does not accept a link here.
    let head = own.join("HEAD");
    let reference = fs::read_to_string(&head).map_err(at(&head))?;
    write(&copy.join("HEAD"), &reference)?;
    write(
        &copy.join("config"),
        &settings(top, &common.join("config"))?,
    )
}

/// Returns the configuration of the mirror's repository. It refers to the `original` instead of copying
/// it, because that may hold credentials, and a target directory is often cached or shared.
fn settings(top: &Utf8Path, original: &Utf8Path) -> Result<String, Error> {
    // Git reads the format of a repository without following includes.
    let mut command = Command::new("git");
    command.args(["config", "--file", original.as_str(), "--get-regexp"]);
    command.arg(r"^(core\.repositoryformatversion|extensions\.[^.]+)$");
    let output = command.output().map_err(at(original))?;
    // The code is 1 if no name matches.
    if !matches!(output.status.code(), Some(0 | 1)) {
        return Err(Error::GitSettings {
            path: original.to_owned(),
            cause: String::from_utf8_lossy(&output.stderr).trim().to_owned(),
        });
    }

    let mut text = format!("[include]\npath = {}\n", config_value(original.as_str()));
    for line in String::from_utf8_lossy(&output.stdout).lines() {
        let (name, value) = line.split_once(' ').unwrap_or((line, "true"));
        if let Some((section, key)) = name.split_once('.') {
            text += &format!("[{section}]\n{key} = {}\n", config_value(value));
        }
    }
    text += &format!(
        "[core]\nbare = false\nworktree = {}\n",
        config_value(top.as_str())
    );
    Ok(text)
}

/// Quotes a value for git's configuration.
fn config_value(value: &str) -> String {
    let escaped = value.replace('\\', "\\\\").replace('"', "\\\"");
    format!("\"{escaped}\"")
}

/// Returns the directory of the work tree `top`, and the one that it shares with the other work trees.
/// Returns `None` if it is none, or if git is not installed, so that no build script can ask it either.
fn git_directories(top: &Utf8Path) -> Option<[Utf8PathBuf; 2]> {
    if !top.join(".git").exists() {
        return None;
    }
    let mut command = Command::new("git");
    command.args(["rev-parse", "--git-dir", "--git-common-dir"]);
    let output = command.current_dir(top).output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    let folders = Vec::from_iter(text.lines().map(|folder| top.join(folder)));
    folders.try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn git(directory: &Utf8Path, words: &[&str]) -> String {
        let mut command = Command::new("git");
        let output = command.args(words).current_dir(directory).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap().trim().to_owned()
    }

    #[test]
    fn mirror_has_the_settings_of_the_repository_but_no_copy_of_its_credentials() {
        const URL: &str = "https://user:secret@example.invalid/shop";
        let temporary = tempfile::tempdir().unwrap();
        let root = Utf8Path::from_path(temporary.path()).unwrap();
        let (project, mirror) = (root.join("the \"shop\""), root.join("mirror"));
        git(root, &["init", "--object-format=sha256", project.as_str()]);
        git(&project, &["remote", "add", "origin", URL]);

        mirror_repository(&project, &mirror).unwrap();
        assert_eq!(git(&mirror, &["remote", "get-url", "origin"]), URL);
        let format = git(&mirror, &["rev-parse", "--show-object-format"]);
        assert_eq!(format, "sha256");
        let work_tree = git(&mirror, &["rev-parse", "--show-toplevel"]);
        assert_eq!(work_tree, project.canonicalize_utf8().unwrap());
        let settings = fs::read_to_string(mirror.join(".git/config")).unwrap();
        assert!(!settings.contains("secret"), "{settings}");
    }

    #[test]
    fn settings_that_git_cannot_parse_are_an_error() {
        let temporary = tempfile::tempdir().unwrap();
        let root = Utf8Path::from_path(temporary.path()).unwrap();
        let original = root.join("config");
        fs::write(&original, "[core").unwrap();
        let error = settings(root, &original).unwrap_err();
        assert!(matches!(error, Error::GitSettings { .. }), "{error}");
    }
}
