//! The location of Steadfast's packages.

use cargo_metadata::Package;
use cargo_metadata::camino::{Utf8Path, Utf8PathBuf};
use toml_edit::InlineTable;

use crate::VERSION;
use crate::error::Error;
use crate::files::{parent, read_toml};

pub(crate) const BASE: &str = "steadfast-base";
pub(crate) const LIBRARY: &str = "steadfast";
pub(crate) const SIMULATOR: &str = "steadfast-sim";
pub(crate) const SIMULATED_TOKIO: &str = "steadfast-tokio";
pub(crate) const PROCESS_HOSTS: &str = "steadfast-host";

/// The feature of the simulator that depends on the library.
pub(crate) const LIBRARY_FEATURE: &str = "library";

/// The packages of which a build must have only one copy, with their directories in a checkout.
const PACKAGES: [(&str, &str); 5] = [
    (BASE, "core/base"),
    (LIBRARY, "core"),
    (SIMULATOR, "sim"),
    (SIMULATED_TOKIO, "sim/tokio"),
    (PROCESS_HOSTS, "sim/host"),
];

pub(crate) fn is_steadfast(name: &str) -> bool {
    PACKAGES.iter().any(|(known, _)| *known == name)
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Source {
    Checkout(Utf8PathBuf),
    /// The source ID of a commit, such as `git+https://example.com/steadfast#1f2e3d`.
    Git(String),
    Registry,
}

impl Source {
    /// Returns the source of the project's own Steadfast packages, whose types its tests pass to the
    /// simulator. Without any, returns the source of this command.
    pub(crate) fn choose(used: &[&Package]) -> Result<Self, Error> {
        let Some(first) = used.first() else {
            return Self::of_command();
        };
        let source = Self::of_package(first);
        for package in used {
            if package.version.to_string() != VERSION {
                return Err(Error::OtherVersion(package.version.clone()));
            }
            if Self::of_package(package) != source {
                let [one, other] = [first, package].map(|package| parent(&package.manifest_path));
                return Err(Error::TwoSources(one.to_string(), other.to_string()));
            }
        }
        Ok(source)
    }

    /// Cargo checks out the whole repository of a git dependency, so that is a checkout too.
    fn of_package(package: &Package) -> Self {
        let folder = parent(&package.manifest_path);
        let root = folder.ancestors().find(|root| {
            PACKAGES.iter().any(|(_, path)| root.join(path) == folder) && is_checkout(root)
        });
        root.map_or(Self::Registry, |root| Self::Checkout(root.to_owned()))
    }

    fn of_command() -> Result<Self, Error> {
        let Some(root) = env!("CARGO_MANIFEST_DIR").strip_suffix("/sim/cargo") else {
            return Ok(Self::Registry);
        };
        // Cargo deletes the checkout of `cargo install --git` after a month without use.
        if let Some(commit) = installed_commit() {
            return Ok(Self::Git(commit));
        }
        if !is_checkout(root.into()) {
            return Err(Error::MissingCheckout(root.into()));
        }
        Ok(Self::Checkout(root.into()))
    }

    /// Returns the dependency on one of Steadfast's packages.
    pub(crate) fn dependency(&self, name: &str) -> InlineTable {
        let mut entry = InlineTable::from_iter([("version", format!("={VERSION}"))]);
        match self {
            Self::Checkout(root) => {
                let found = PACKAGES.iter().filter(|(known, _)| *known == name);
                entry.extend(found.map(|(_, path)| ("path", root.join(path).into_string())));
            }
            Self::Git(id) => {
                let (repository, commit) = id.split_once('#').unwrap_or((id, "HEAD"));
                entry.extend(git_keys(repository).into_iter().take(1));
                entry.insert("rev", commit.into());
            }
            Self::Registry => {}
        }
        entry
    }
}

fn is_checkout(root: &Utf8Path) -> bool {
    (PACKAGES.iter()).all(|(_, path)| root.join(path).join("Cargo.toml").is_file())
}

/// Returns the source ID that `cargo install` has recorded for this executable, if it is a commit.
fn installed_commit() -> Option<String> {
    let executable = Utf8PathBuf::from_path_buf(std::env::current_exe().ok()?).ok()?;
    let installed = read_toml(&executable.parent()?.parent()?.join(".crates.toml")).ok()?;
    let prefix = format!("cargo-steadfast {VERSION} (");
    let mut packages = installed.get("v1")?.as_table_like()?.iter();
    let id = packages.find_map(|(package, _)| package.strip_prefix(&prefix)?.strip_suffix(')'))?;
    id.starts_with("git+").then(|| id.to_owned())
}

/// Returns the keys of a dependency on a source ID, starting with `git`, or none if it is no repository.
pub(crate) fn git_keys(id: &str) -> Vec<(String, String)> {
    let Some(address) = id.strip_prefix("git+") else {
        return Vec::new();
    };
    let address = address
        .split_once('#')
        .map_or(address, |(address, _)| address);
    let (url, reference) = address.split_once('?').unwrap_or((address, ""));
    let mut keys = vec![("git".to_owned(), url.to_owned())];
    keys.extend(form_urlencoded::parse(reference.as_bytes()).into_owned());
    keys
}
