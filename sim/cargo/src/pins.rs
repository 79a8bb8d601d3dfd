//! The features of the simulator's dependencies, fixed for a whole workspace.
//!
//! Cargo unifies features among the selected packages only. Another `-p` or `--features` could therefore
//! change a dependency that the simulator shares with the project, and so rebuild the simulator. Instead,
//! the package that replaces tokio requests all the features that any selection can enable there.

use std::collections::BTreeSet;

use cargo_metadata::{Dependency, DependencyKind, Package, Target};
use toml_edit::{Array, DocumentMut, InlineTable, value};

use crate::cargo::Platform;
use crate::files::parent;
use crate::generated::source_keys;
use crate::graph::Graph;
use crate::source::{SIMULATED_TOKIO, is_steadfast};

/// The machine for which a package is built. Cargo unifies the features of each separately.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Side {
    Target,
    Host,
}

/// Returns `true` if a feature changes what a program does, and so must stay as the user has selected.
fn changes_behaviour(feature: &str) -> bool {
    feature.contains("max_level_")
        || ["arbitrary_precision", "log-always", "preserve_order"].contains(&feature)
}

/// Adds the simulator's dependencies in `graph`, with their features there, to the manifest of `facade`.
pub(crate) fn add(facade: &mut DocumentMut, graph: &Graph, platform: &Platform) {
    for (side, package) in closure(graph, platform) {
        let mut entry = InlineTable::from_iter([("package", package.name.as_str())]);
        match &package.source {
            Some(source) => entry.extend(source_keys(source, &format!("={}", package.version))),
            None => entry.extend([("path", parent(&package.manifest_path).as_str())]),
        }
        let features = graph.features(package);
        let features = features.filter(|feature| !changes_behaviour(feature));
        entry.insert("default-features", false.into());
        entry.insert("features", Array::from_iter(features).into());
        if package.name == SIMULATED_TOKIO {
            facade["dependencies"][SIMULATED_TOKIO] = value(entry);
            continue;
        }
        let table = match side {
            // The facade is also built for the build scripts that use tokio, without the simulator.
            Side::Target => &mut facade["target"]["cfg(madsim)"]["dependencies"],
            Side::Host => &mut facade["build-dependencies"],
        };
        // Cargo rejects two names for one package, and a project can have two copies of a version.
        let earlier = graph.packages().take_while(|other| other.id != package.id);
        table[format!("pinned-{}", earlier.count())] = value(entry);
    }
}

/// Returns the packages other than members from which Steadfast's are built.
fn closure<'a>(graph: &'a Graph, platform: &Platform) -> Vec<(Side, &'a Package)> {
    let own = graph
        .packages()
        .filter(|package| is_steadfast(&package.name));
    let mut pending = Vec::from_iter(own.map(|package| (Side::Target, package)));
    let (mut seen, mut found) = (BTreeSet::new(), Vec::new());
    while let Some((side, package)) = pending.pop() {
        if graph.is_member(package) || !seen.insert((side, &package.id)) {
            continue;
        }
        found.push((side, package));
        for dependency in &package.dependencies {
            let is_built = dependency.kind != DependencyKind::Development
                && platform.uses(dependency)
                && is_enabled(graph, package, dependency);
            let Some(next) = graph.resolved(package, dependency).filter(|_| is_built) else {
                continue;
            };
            let is_for_host = dependency.kind == DependencyKind::Build
                || next.targets.iter().any(Target::is_proc_macro);
            pending.push((if is_for_host { Side::Host } else { side }, next));
        }
    }
    found
}

/// The graph also has the optional dependencies that a feature such as `serde?/std` only mentions.
fn is_enabled(graph: &Graph, package: &Package, dependency: &Dependency) -> bool {
    let key = dependency.rename.as_ref().unwrap_or(&dependency.name);
    let enables = |effect: &String| {
        effect.strip_prefix("dep:") == Some(key)
            || effect.split_once('/').is_some_and(|(name, _)| name == key)
    };
    let features = graph.features(package);
    let mut effects = features
        .flat_map(|name| package.features.get(name))
        .flatten();
    !dependency.optional || effects.any(enables)
}
