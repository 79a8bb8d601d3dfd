//! The packages that get a generated manifest, each in a directory under `crates`.

use std::collections::BTreeSet;

use cargo_metadata::camino::Utf8PathBuf;
use cargo_metadata::{DependencyKind, Package};
use toml_edit::value;

use crate::cargo::Platform;
use crate::error::Error;
use crate::files::{self, link_entries, parent};
use crate::graph::{Graph, is_tokio};
use crate::lock_file::{Edges, series};
use crate::members::{Patch, Replacement};
use crate::source::{SIMULATED_TOKIO, is_steadfast};
use crate::{generated, pins};

/// The package whose comparisons of numbers with its `Value` break type inference in all crates above it,
/// as in `assert_eq!(numbers, vec![])`.
pub(crate) const JSON: &str = "serde_json";

/// Its module with those comparisons.
const JSON_COMPARISONS: &str = "src/value/partial_eq.rs";

pub(crate) struct Crates<'a> {
    pub(crate) folder: Utf8PathBuf,
    pub(crate) original: &'a Graph,
    pub(crate) simulator: &'a Graph,
    /// The simulator's packages that lead to tokio or to `steadfast-base`, or would with the project's
    /// features. They can also include [`JSON`], whose copy then lacks its comparisons.
    pub(crate) inner: Vec<&'a Package>,
    pub(crate) platform: Platform,
}

impl<'a> Crates<'a> {
    fn folder_of(&self, package: &Package) -> Utf8PathBuf {
        (self.folder).join(format!("{}-{}", package.name, package.version))
    }

    /// Copies the simulator's inner packages, and the project's libraries that lead to
    /// Steadfast. Returns the copies that replace their originals in the project.
    pub(crate) fn write_copies(&self) -> Result<Vec<Replacement<'a>>, Error> {
        // madsim defines functions of the C library, so a program cannot have two.
        let is_unique = |package: &Package| is_steadfast(&package.name) || package.name == "madsim";
        let inner = &self.inner;
        let mut outer = self.original.dependents(is_unique);
        outer.retain(|package| !is_unique(package));
        let unique = inner.iter().filter(|package| is_unique(package));
        let replacement = |original: &&'a Package| Replacement {
            original,
            folder: self.folder_of(original),
        };
        let replacements: Vec<_> = unique.chain(&outer).map(replacement).collect();

        for package in inner {
            let redirect = |to: &Package| inner.contains(&to).then(|| self.folder_of(to));
            self.write_copy(self.simulator, package, redirect)?;
        }
        for package in &outer {
            let redirect =
                |to: &Package| (is_unique(to) || outer.contains(&to)).then(|| self.folder_of(to));
            self.write_copy(self.original, package, redirect)?;
        }
        Ok(replacements)
    }

    /// Copies the packages that the simulator depends on, with the project's features too, and that lead
    /// to tokio on another platform, as `getrandom` does on WebAssembly. Cargo would reject that as a cycle.
    pub(crate) fn break_cycles(
        &self,
        edges: &Edges<'a>,
        replacements: &[Replacement<'_>],
    ) -> Result<Vec<Patch<'a>>, Error> {
        let to_tokio = edges.leading_to("tokio");
        let own = self.simulator.packages();
        let reached = edges.reached_from(own.map(|package| package.name.as_str()));
        let closes_cycle = |package: &Package| {
            let leaves_platform = package.dependencies.iter().any(|to| {
                to.kind != DependencyKind::Development
                    && !self.platform.uses(to)
                    && to_tokio.contains(to.name.as_str())
            });
            let name = package.name.as_str();
            leaves_platform && reached.contains(name) && to_tokio.contains(name)
        };
        // A copy has no dependencies for other platforms. The simulator's version of a package, which
        // comes first, also replaces an older one of the project.
        let identity = |package: &'a Package| {
            let version = package.version.to_string();
            (&package.name, series(&version).to_owned())
        };
        let copied = replacements.iter().map(|replacement| replacement.original);
        let mut done = BTreeSet::from_iter(self.inner.iter().copied().map(identity));
        let is_replaced = |package: &Package| copied.clone().any(|other| other.id == package.id);
        let mut patches = Vec::new();
        for graph in [self.simulator, self.original] {
            for package in graph.packages() {
                if closes_cycle(package)
                    && !graph.is_member(package)
                    && !is_replaced(package)
                    && done.insert(identity(package))
                {
                    self.write_copy(graph, package, |_| None)?;
                    patches.push(Patch {
                        name: &package.name,
                        version: package.version.to_string(),
                        folder: self.folder_of(package),
                    });
                }
            }
        }
        Ok(patches)
    }

    fn write_copy(
        &self,
        graph: &Graph,
        package: &Package,
        redirect: impl Fn(&Package) -> Option<Utf8PathBuf>,
    ) -> Result<(), Error> {
        let folder = self.folder_of(package);
        // Build scripts and `include_str!` find other files through the directory of the manifest.
        let source = parent(&package.manifest_path);
        let mut omitted = BTreeSet::from([package.manifest_path.clone()]);
        let is_json = package.name == JSON && self.inner.contains(&package);
        omitted.extend(is_json.then(|| source.join(JSON_COMPARISONS)));
        link_entries(source, &folder, &omitted)?;
        let mut manifest = generated::copy(graph, package, &self.platform, redirect);
        if is_json {
            files::write(&folder.join(JSON_COMPARISONS), &"")?;
            manifest["lib"]["path"] = value("src/lib.rs");
        }
        files::write_manifest(&folder.join("Cargo.toml"), &manifest)
    }

    /// Writes the package that replaces tokio. Once the final graph is `resolved`, it also fixes the
    /// features of the simulator's dependencies.
    pub(crate) fn write_facade(&self, resolved: Option<&Graph>) -> Result<Patch<'a>, Error> {
        let mut packages = self.original.packages().chain(self.simulator.packages());
        let tokio = packages.find(|package| is_tokio(package));
        let simulated = (self.simulator.packages()).find(|package| package.name == SIMULATED_TOKIO);
        let (Some(package), Some(simulated)) = (tokio, simulated) else {
            unreachable!("the simulator's manifest depends on both");
        };
        let folder = self.folder.join("tokio");
        let mut manifest = generated::facade(package, simulated, &self.folder_of(simulated));
        if let Some(graph) = resolved {
            pins::add(&mut manifest, graph, &self.platform);
        }
        files::write(&folder.join("build.rs"), &generated::FACADE_SCRIPT)?;
        files::write(&folder.join("Cargo.toml"), &manifest)?;
        files::write(&folder.join("lib.rs"), &generated::FACADE_SOURCE)?;
        Ok(Patch {
            name: "tokio",
            version: generated::facade_version(package),
            folder,
        })
    }

    /// Returns the manifests that can change the graphs, and the directories of copied packages. Those can
    /// gain a build script, and Cargo can delete them from its cache.
    pub(crate) fn inputs(&self) -> BTreeSet<Utf8PathBuf> {
        let mut files = BTreeSet::from([self.folder.join("tokio/Cargo.toml")]);
        for package in self.original.packages().chain(self.simulator.packages()) {
            let copy = self.folder_of(package).join("Cargo.toml");
            if copy.exists() {
                files.extend([copy, parent(&package.manifest_path).to_owned()]);
            }
            if package.source.is_none() {
                // It may inherit from a workspace in any directory above.
                let folders = parent(&package.manifest_path).ancestors();
                files.extend(folders.map(|folder| folder.join("Cargo.toml")));
            }
        }
        files
    }
}
