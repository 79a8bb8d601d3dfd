//! Generated manifests: of packages whose dependencies must be redirected, and of the `tokio` that the
//! project and its libraries see.

use std::collections::{BTreeMap, BTreeSet};

use cargo_metadata::camino::{Utf8Path, Utf8PathBuf};
use cargo_metadata::{Dependency, DependencyKind, Package};
use toml_edit::{Array, DocumentMut, InlineTable, Item, value};

use crate::cargo::Platform;
use crate::graph::Graph;
use crate::lock_file::UNLOCKED;
use crate::members::Patch;
use crate::source::{SIMULATED_TOKIO, Source, git_keys};

/// The source of the package that replaces tokio.
pub(crate) const FACADE_SOURCE: &str = "\
#[cfg(madsim)]
pub use steadfast_tokio::__private::whole_project::{sync, test};
pub use steadfast_tokio::*;
";

/// The build metadata in its version, which distinguishes it from the real tokio.
pub(crate) const FACADE_BUILD: &str = "simulated";

/// A feature that only generated packages have.
const MARKER: &str = "generated-by-steadfast";

/// Cargo ignores the build dependencies of a package without this script.
pub(crate) const FACADE_SCRIPT: &str =
    "fn main() {\n    println!(\"cargo::rerun-if-changed=build.rs\");\n}\n";

/// The name of the package that [`requirements`] returns.
pub(crate) const REQUIREMENTS: &str = "steadfast-patches";

/// Returns a manifest with the fields that every generated package has.
fn package(name: &str, version: &str, edition: &str) -> DocumentMut {
    let mut manifest = DocumentMut::new();
    manifest["package"]["name"] = value(name);
    manifest["package"]["version"] = value(version);
    manifest["package"]["edition"] = value(edition);
    // Cargo hides warnings only for the packages of registries and repositories. An editor builds
    // without the wrapper that does so for these.
    manifest["lints"]["rust"]["warnings"] = value("allow");
    manifest["features"][MARKER] = value(Array::new());
    manifest
}

/// Returns the manifest of a workspace that depends on these Steadfast packages, with these features.
pub(crate) fn simulator(source: &Source, packages: &BTreeMap<&str, Vec<&str>>) -> DocumentMut {
    let mut manifest = package("simulator", "0.0.0", "2024");
    manifest["workspace"] = toml_edit::table();
    manifest["lib"]["path"] = value("lib.rs");
    manifest["dependencies"][UNLOCKED] = value("*");
    for (name, features) in packages {
        let mut entry = source.dependency(name);
        entry.insert("default-features", false.into());
        entry.insert("features", Array::from_iter(features.clone()).into());
        manifest["dependencies"][name] = value(entry);
    }
    manifest
}

/// Returns the manifest of a package that only the patches satisfy. Without it, Cargo avoids a conflict
/// with a locked version by selecting the registry's package instead of its patch.
pub(crate) fn requirements(patches: &[Patch<'_>]) -> DocumentMut {
    let mut manifest = package(REQUIREMENTS, "0.0.0", "2024");
    manifest["lib"]["path"] = value("lib.rs");
    for (number, patch) in patches.iter().enumerate() {
        let entry = &mut manifest["dependencies"][format!("patch-{number}")];
        let version = patch.version.split('+').next().unwrap_or_default();
        entry["package"] = value(patch.name);
        entry["version"] = value(format!("={version}"));
        entry["features"] = value(Array::from_iter([MARKER]));
    }
    manifest
}

pub(crate) fn facade_version(locked: &Package) -> String {
    format!("{}+{FACADE_BUILD}", locked.version)
}

/// Returns the manifest that replaces `locked`. It has that version and its features, so it satisfies
/// every requirement of the project, even if the simulator's own tokio is newer.
pub(crate) fn facade(locked: &Package, simulated: &Package, folder: &Utf8Path) -> DocumentMut {
    let mut manifest = package("tokio", &facade_version(locked), "2024");
    manifest["lib"]["path"] = value("lib.rs");
    manifest["dependencies"][SIMULATED_TOKIO]["path"] = value(folder.as_str());
    for name in locked.features.keys() {
        let is_known = simulated.features.contains_key(name);
        let forwarded = is_known.then(|| format!("{SIMULATED_TOKIO}/{name}"));
        manifest["features"][name] = value(Array::from_iter(forwarded));
    }
    manifest
}

/// Returns a manifest for the library of `original`, with the directories that `redirect` returns for
/// its dependencies. The sources keep their paths, by which reports recognize a library.
///
/// It is generated rather than edited, because the original may inherit from its workspace.
pub(crate) fn copy(
    graph: &Graph,
    original: &Package,
    platform: &Platform,
    redirect: impl Fn(&Package) -> Option<Utf8PathBuf>,
) -> DocumentMut {
    let version = original.version.to_string();
    let mut manifest = package(&original.name, &version, original.edition.as_str());
    manifest["package"]["build"] = value(false);
    for key in ["autobins", "autoexamples", "autotests", "autobenches"] {
        manifest["package"][key] = value(false);
    }
    // The sources can read most of these through `env!`.
    manifest["package"]["authors"] = value(Array::from_iter(&original.authors));
    for (key, text) in [
        ("description", &original.description),
        ("homepage", &original.homepage),
        ("license", &original.license),
        ("links", &original.links),
        ("repository", &original.repository),
    ] {
        manifest["package"][key] = text.as_ref().map_or(Item::None, value);
    }
    for target in &original.targets {
        if target.is_custom_build() {
            manifest["package"]["build"] = value(target.src_path.as_str());
        } else if target.is_lib() || target.is_rlib() || target.is_proc_macro() {
            manifest["lib"]["name"] = value(&target.name);
            manifest["lib"]["path"] = value(target.src_path.as_str());
            manifest["lib"]["proc-macro"] = value(target.is_proc_macro());
        }
    }
    // The spellings in which a feature can refer to the remaining dependencies.
    let mut keys = BTreeSet::new();
    for dependency in &original.dependencies {
        let section = match dependency.kind {
            DependencyKind::Normal => "dependencies",
            DependencyKind::Build => "build-dependencies",
            DependencyKind::Development | DependencyKind::Unknown => continue,
        };
        // Cargo resolves the dependencies of other platforms too, and they can lead back to the patch.
        if !platform.uses(dependency) {
            continue;
        }
        let resolved = graph.resolved(original, dependency);
        let table = match &dependency.target {
            Some(condition) => &mut manifest["target"][condition.to_string()][section],
            None => &mut manifest[section],
        };
        let key = dependency.rename.as_ref().unwrap_or(&dependency.name);
        table[key] = value(entry(dependency, resolved.and_then(&redirect).as_ref()));
        keys.insert(key.clone());
        keys.extend(
            dependency
                .optional
                .then(|| [format!("dep:{key}"), format!("{key}?")])
                .into_iter()
                .flatten(),
        );
    }
    for (name, effects) in &original.features {
        let is_kept = |effect: &&String| {
            let key = effect
                .split_once('/')
                .map_or(effect.as_str(), |(key, _)| key);
            original.features.contains_key(*effect) || keys.contains(key)
        };
        manifest["features"][name] = value(Array::from_iter(effects.iter().filter(is_kept)));
    }
    manifest
}

/// Returns the keys of a dependency on a package in a repository, or on this `version` in a registry.
pub(crate) fn source_keys(source: &cargo_metadata::Source, version: &str) -> Vec<(String, String)> {
    let mut keys = git_keys(&source.repr);
    if !keys.is_empty() {
        return keys;
    }
    keys.push(("version".to_owned(), version.to_owned()));
    if !source.is_crates_io() {
        let index = source.repr.trim_start_matches("registry+");
        keys.push(("registry-index".to_owned(), index.to_owned()));
    }
    keys
}

fn entry(dependency: &Dependency, folder: Option<&Utf8PathBuf>) -> InlineTable {
    let mut entry = InlineTable::new();
    if dependency.rename.is_some() {
        entry.insert("package", dependency.name.as_str().into());
    }
    if let Some(folder) = folder.or(dependency.path.as_ref()) {
        entry.insert("path", folder.as_str().into());
    } else {
        let version = dependency.req.to_string();
        match &dependency.source {
            Some(source) => entry.extend(source_keys(source, &version)),
            None => entry.extend([("version", version)]),
        }
    }
    entry.insert("optional", dependency.optional.into());
    entry.insert("default-features", dependency.uses_default_features.into());
    entry.insert("features", Array::from_iter(&dependency.features).into());
    entry
}
