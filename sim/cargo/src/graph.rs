//! Queries on a resolved dependency graph.

use std::collections::{BTreeMap, BTreeSet};

use cargo_metadata::{Dependency, DependencyKind, Metadata, Node, Package, PackageId};

pub(crate) struct Graph {
    packages: BTreeMap<PackageId, Package>,
    nodes: BTreeMap<PackageId, Node>,
    members: Vec<PackageId>,
}

pub(crate) fn is_tokio(package: &Package) -> bool {
    package.name == "tokio" && package.version.major == 1
}

impl From<Metadata> for Graph {
    fn from(metadata: Metadata) -> Self {
        let packages = metadata.packages.into_iter();
        let nodes = metadata.resolve.into_iter().flat_map(|graph| graph.nodes);
        Self {
            packages: packages.map(|one| (one.id.clone(), one)).collect(),
            nodes: nodes.map(|node| (node.id.clone(), node)).collect(),
            members: metadata.workspace_members,
        }
    }
}

impl Graph {
    pub(crate) fn packages(&self) -> impl Iterator<Item = &Package> {
        self.packages.values()
    }

    pub(crate) fn is_member(&self, package: &Package) -> bool {
        self.members.contains(&package.id)
    }

    /// Returns the enabled features of a package.
    pub(crate) fn features(&self, package: &Package) -> impl Iterator<Item = &str> {
        let node = self.nodes.get(&package.id).into_iter();
        node.flat_map(|node| &node.features)
            .map(|name| name.as_str())
    }

    /// Returns the package that a dependency selects, unless it is disabled or for another platform.
    pub(crate) fn resolved(&self, from: &Package, dependency: &Dependency) -> Option<&Package> {
        let edges = self.nodes.get(&from.id)?.deps.iter();
        let mut packages = edges.filter_map(|edge| self.packages.get(&edge.pkg));
        packages.find(|package| {
            // `*` stands for a dependency without a version, which a pre-release also satisfies.
            let is_any = dependency.req.comparators.is_empty();
            package.name == dependency.name && (is_any || dependency.req.matches(&package.version))
        })
    }

    /// Returns the packages other than members that are or depend on one for which `is_start` holds.
    /// A path through a member or a development dependency does not count.
    pub(crate) fn dependents(&self, is_start: impl Fn(&Package) -> bool) -> Vec<&Package> {
        let candidates = || self.packages().filter(|package| !self.is_member(package));
        let starts = candidates().filter(|package| is_start(package));
        let mut found: BTreeSet<_> = starts.map(|package| &package.id).collect();
        while let Some(next) = candidates().find(|package| {
            let mut edges = self
                .nodes
                .get(&package.id)
                .into_iter()
                .flat_map(|node| &node.deps);
            !found.contains(&package.id)
                && edges.any(|edge| {
                    let mut kinds = edge.dep_kinds.iter();
                    found.contains(&edge.pkg)
                        && kinds.any(|usage| usage.kind != DependencyKind::Development)
                })
        }) {
            found.insert(&next.id);
        }
        found.into_iter().map(|id| &self.packages[id]).collect()
    }
}
