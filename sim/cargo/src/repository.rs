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
    let read = |path: Utf8PathBuf| fs::read_to_string(&path).map_err(at(&path));
    // Git does not accept a link here.
    write(&copy.join("HEAD"), &read(own.join("HEAD"))?)?;
    let work_tree = top.as_str().replace('\\', "\\\\").replace('"', "\\\"");
    let settings = read(common.join("config"))?;
    let settings = format!("{settings}\n[core]\nbare = false\nworktree = \"{work_tree}\"\n");
    write(&copy.join("config"), &settings)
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
