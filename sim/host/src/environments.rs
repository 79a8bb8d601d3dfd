//! The virtual environments of Python and conda that are active in the test's `PATH`.

use std::env;
use std::path::{Path, PathBuf};

/// The entries that mark the prefix of an environment.
const MARKS: [&str; 2] = ["pyvenv.cfg", "conda-meta"];

/// Returns the `bin` directories of the active environments.
pub(crate) fn active() -> Vec<PathBuf> {
    let is_environment = |bin: &PathBuf| {
        let is_marked = |prefix: &Path| MARKS.iter().any(|mark| prefix.join(mark).exists());
        bin.is_absolute()
            && bin.ends_with("bin")
            && bin.is_dir()
            && prefix(bin).is_some_and(is_marked)
    };
    let search_path = env::var_os("PATH").unwrap_or_default();
    env::split_paths(&search_path)
        .filter(is_environment)
        .collect()
}

/// Returns the real directories that the programs in `bin` need: their environment, and the
/// installation of Python that it links to.
pub(crate) fn directories(bin: &Path) -> Vec<PathBuf> {
    let python = bin.join("python").canonicalize().unwrap_or_default();
    let bins = [bin]
        .into_iter()
        .chain(python.parent().filter(|folder| folder.ends_with("bin")));
    bins.filter_map(prefix).map(Path::to_owned).collect()
}

/// Returns the parent of a directory, unless that is the root.
fn prefix(bin: &Path) -> Option<&Path> {
    bin.parent().filter(|prefix| prefix.parent().is_some())
}
