//! The crates that are not the project's own, according to its `Cargo.lock`.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::LazyLock;

use super::Site;
use crate::check::ownership::{Author, TypeName};

/// The crates from a registry or a Git repository. Without a lock file, all crates are the project's.
static DEPENDENCIES: LazyLock<BTreeSet<String>> = LazyLock::new(|| {
    let directory = std::env::current_dir().unwrap_or_default();
    let nearest = directory.ancestors().map(|path| path.join("Cargo.lock"));
    // A project may have no lock file but the one that `cargo steadfast` has written.
    let written = std::env::var_os("STEADFAST_LOCK_FILE").map(PathBuf::from);
    let mut files = written.into_iter().chain(nearest);
    let lock = files.find_map(|file| std::fs::read_to_string(file).ok());
    external_crates(&lock.unwrap_or_default())
});

/// The crate of the running test. Cargo appends a hash to the name of its executable.
static TEST_CRATE: LazyLock<Option<String>> = LazyLock::new(|| {
    let executable = std::env::current_exe().ok()?;
    let (name, _hash) = executable.file_name()?.to_str()?.rsplit_once('-')?;
    Some(name.to_owned())
});

/// Returns `true` if a dependency has written the future of this type, which was spawned at `site`.
///
/// The caller must hold the simulator's lock, which exempts it from the check for real I/O.
pub(super) fn is_of_dependency(future: &str, site: &Site) -> bool {
    let is_dependency = |name: TypeName<'_>| {
        // The crate of `tests/hyper.rs` has the same name as the dependency that it tests.
        let is_of_test = name.is_closure() && TEST_CRATE.as_deref() == Some(name.crate_name());
        DEPENDENCIES.contains(name.crate_name()) && !is_of_test
    };
    match TypeName(future).author(&is_dependency) {
        Some(author) => author == Author::Dependency,
        None => site.is_in_library(),
    }
}

/// Returns the crates of the packages that have a `source`. Workspace members and path dependencies
/// have none.
fn external_crates(lock: &str) -> BTreeSet<String> {
    let crate_name = |package: &str| {
        let mut lines = package.lines();
        let name = lines.find_map(|line| line.strip_prefix("name = "))?;
        let has_source = lines.any(|line| line.starts_with("source = "));
        has_source.then(|| name.trim_matches('"').replace('-', "_"))
    };
    lock.split("\n[").filter_map(crate_name).collect()
}
