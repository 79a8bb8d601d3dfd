//! The creation of the mirror.
//!
//! Cargo resolves three graphs, each with a directory of its own: the project as it is in `original`, the
//! simulator alone in `simulator`, and both together in `project`. Only the last is built, and its
//! manifests never lack the patch, so a concurrent run cannot build tests on the real tokio.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, TryLockError};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use cargo_metadata::Package;
use cargo_metadata::camino::{Utf8Path, Utf8PathBuf};
use serde::{Deserialize, Serialize};
use toml_edit::{DocumentMut, value};

use crate::cargo::{Cargo, read_metadata};
use crate::crates::{Crates, JSON};
use crate::error::{Error, at};
use crate::files::{self, link_entries, parent, read_toml};
use crate::graph::{Graph, is_tokio};
use crate::project::Project;
use crate::repository::mirror_repository;
use crate::source::{
    BASE, LIBRARY, LIBRARY_FEATURE, PROCESS_HOSTS, SIMULATED_TOKIO, SIMULATOR, Source, is_steadfast,
};
use crate::{generated, init, lock_file, members};

/// Excludes a directory from backups. Cargo writes it only into those that it creates.
const CACHE_TAG: &str = "Signature: 8a477f597d28d172789f06886806bc55\n";

/// The record of a complete mirror. It is removed before any change, and written after the last.
#[derive(Serialize, Deserialize)]
struct Stamp {
    /// Whether the project's lock file is known to be up to date.
    is_locked: bool,
    /// The digest of the settings and the workspace. It is taken first, so that a later edit counts.
    project: u64,
    /// The other inputs, and the mirror's manifests, with their digest.
    files: BTreeSet<Utf8PathBuf>,
    contents: u64,
}

struct Preparation<'a> {
    project: &'a Project,
    cargo: &'a Cargo<'a>,
    has_process_hosts: bool,
}

/// Brings the mirror up to date.
pub(crate) fn prepare(project: &Project, cargo: &Cargo<'_>) -> Result<(), Error> {
    let preparation = Preparation {
        project,
        cargo,
        has_process_hosts: project.mentions_process_hosts(),
    };
    let _lock = preparation.lock()?;
    let path = project.output.join("stamp.json");
    let stamp = fs::read(&path).ok();
    let stamp = stamp.and_then(|bytes| serde_json::from_slice::<Stamp>(&bytes).ok());
    let project_digest = preparation.project_digest();
    if let Some(stamp) = stamp
        && (stamp.project, stamp.contents) == (project_digest, digest(&stamp.files))
        && (stamp.is_locked || !cargo.arguments.is_locked)
    {
        preparation.link()?;
        // Another tokio can change the result of an ordinary test, so every run names it.
        preparation.print_changes(|change| change.starts_with("tokio "))?;
        return Ok(());
    }
    files::remove(&path)?;
    let files = preparation.run()?;
    let stamp = Stamp {
        is_locked: cargo.arguments.is_locked,
        project: project_digest,
        contents: digest(&files),
        files,
    };
    files::write(&path, &serde_json::json!(stamp))
}

/// Returns the digest of files, and of the names in directories.
fn digest(files: &BTreeSet<Utf8PathBuf>) -> u64 {
    let mut hasher = DefaultHasher::new();
    for path in files {
        let entries = fs::read_dir(path).into_iter().flatten().flatten();
        let names: BTreeSet<_> = entries.map(|entry| entry.file_name()).collect();
        (path, fs::read(path).ok(), names).hash(&mut hasher);
    }
    hasher.finish()
}

impl Preparation<'_> {
    fn status(&self, verb: &str, text: &str) {
        if !self.cargo.arguments.is_quiet {
            eprintln!("{verb:>12} {text}");
        }
    }

    /// Excludes other preparations until the file is dropped, or the process ends.
    fn lock(&self) -> Result<File, Error> {
        let output = &self.project.output;
        fs::create_dir_all(output).map_err(at(output))?;
        let path = output.join("lock");
        let file = File::create(&path).map_err(at(&path))?;
        if matches!(file.try_lock(), Err(TryLockError::WouldBlock)) {
            self.status("Blocking", &format!("waiting for the lock on {path}"));
        }
        file.lock().map_err(at(&path))?;
        Ok(file)
    }

    fn project_digest(&self) -> u64 {
        let mut files = self.project.cargo_files();
        files.extend(self.project.configuration_files.iter().cloned());
        let members = self.project.metadata.packages.iter();
        let first_tests = Vec::from_iter(members.map(|member| init::path(member).exists()));
        let executable = std::env::current_exe().and_then(fs::metadata);
        let installed = executable.and_then(|status| status.modified()).ok();
        let mut hasher = DefaultHasher::new();
        (digest(&files), self.cargo.settings(), first_tests).hash(&mut hasher);
        (installed, self.has_process_hosts, &self.project.top).hash(&mut hasher);
        hasher.finish()
    }

    /// Writes the mirror. Returns the files for the stamp.
    fn run(&self) -> Result<BTreeSet<Utf8PathBuf>, Error> {
        let project = self.project;
        check_workspace(project)?;
        let text = format!("the simulated build in {}", project.output);
        self.status("Preparing", &text);

        let (original, user_lock) = self.resolve_original()?;
        check_runtimes(&original)?;
        let (simulator, simulator_lock) = self.resolve_simulator(&original, &user_lock)?;
        let uses_library = uses_library(&original);
        check_paths_to_members(project, &original)?;
        let to_tokio = original.dependents(is_tokio);
        let shares_json = uses_library || self.has_process_hosts || may_exchange_json(project);
        let is_inner = |package: &Package| {
            let is_same = |other: &&Package| {
                other.name == package.name && other.version.major == package.version.major
            };
            let is_own_json = package.name == JSON && !shares_json;
            is_tokio(package) || package.name == BASE || is_own_json || to_tokio.iter().any(is_same)
        };
        let crates = Crates {
            folder: project.copies(),
            original: &original,
            simulator: &simulator,
            inner: simulator.dependents(is_inner),
            platform: self.cargo.platform()?,
        };
        let replacements = crates.write_copies()?;
        let edges = lock_file::Edges::of(&[&user_lock, &simulator_lock]);
        let mut patches = crates.break_cycles(&edges, &replacements)?;
        patches.push(crates.write_facade(None)?);
        let requirements = crates.folder.join(generated::REQUIREMENTS);
        files::write(
            &requirements.join("Cargo.toml"),
            &generated::requirements(&patches),
        )?;

        let mirror = project.mirror();
        self.write_mirror(|path, manifest| {
            members::replace_dependencies(manifest, &replacements);
            if let Some(member) = project.member(path) {
                members::add_test_dependencies(manifest, member, &replacements, uses_library);
                init::declare(manifest, member);
                // This condition never holds, so the package is resolved but not built.
                let unused = &mut manifest["target"]["cfg(any())"]["dev-dependencies"];
                unused[generated::REQUIREMENTS]["path"] = value(requirements.as_str());
            }
            if path == project.root_manifest() {
                members::patch(manifest, &patches);
                let names = simulator.packages().map(|package| package.name.as_str());
                members::set_profile(manifest, names, uses_library);
            }
        })?;
        let lock = lock_file::unlocked(lock_file::merged(&user_lock, &simulator_lock));
        files::write(
            &project.mirrored_lock_file(),
            &lock_file::with_patches(lock, &patches),
        )?;
        crates.write_facade(Some(&self.resolve_mirror()?))?;
        // The lock file must list the facade's further dependencies.
        self.resolve_mirror()?;
        self.print_changes(|_| true)?;
        let configuration = self.cargo.editor_configuration();
        files::write(&project.output.join(".cargo/config.toml"), &configuration)?;
        files::write(&project.output.join("CACHEDIR.TAG"), &CACHE_TAG)?;

        // With the mirror's own manifests, an edit of them is undone.
        let mut files = crates.inputs();
        let originals = project.cargo_files();
        files.extend(originals.iter().map(|path| project.within(&mirror, path)));
        Ok(files)
    }

    /// Resolves the unchanged project, with a copy of its lock file, which Cargo may have to update.
    fn resolve_original(&self) -> Result<(Graph, DocumentMut), Error> {
        let project = self.project;
        let lock = project.output.join("original/Cargo.lock");
        if project.lock_file().exists() {
            files::write(&lock, &read_toml(&project.lock_file())?)?;
        } else if self.cargo.arguments.is_locked {
            files::remove(&lock)?;
        }
        let mut command = self.cargo.resolve(&project.root_manifest(), &lock);
        command.args(self.cargo.arguments.is_locked.then_some("--locked"));
        let failure = |cause: String| {
            Error::Project(cause.replace(lock.as_str(), project.lock_file().as_str()))
        };
        let metadata = read_metadata(&mut command, failure)?;
        Ok((metadata.into(), read_toml(&lock)?))
    }

    /// Resolves Steadfast's packages, with the features that the project enables.
    fn resolve_simulator(
        &self,
        original: &Graph,
        user_lock: &DocumentMut,
    ) -> Result<(Graph, DocumentMut), Error> {
        let used = original.packages();
        let used = Vec::from_iter(used.filter(|package| is_steadfast(&package.name)));
        let mut packages = BTreeMap::from([(SIMULATED_TOKIO, Vec::new())]);
        packages.extend(
            self.has_process_hosts
                .then_some((PROCESS_HOSTS, Vec::new())),
        );
        for package in &used {
            packages.insert(&package.name, original.features(package).collect());
        }
        if uses_library(original) {
            packages.entry(SIMULATOR).or_default().push(LIBRARY_FEATURE);
        }
        let source = Source::choose(&used)?;
        let mut manifest = generated::simulator(&source, &packages);
        // The project's patches select its fork of tokio, or packages that no registry has.
        let mut root = read_toml(&self.project.root_manifest())?;
        members::relocate_paths(&mut root, &self.project.metadata.workspace_root, |path| {
            path
        });
        manifest.extend(root.remove("patch").map(|patches| ("patch", patches)));

        let path = self.project.output.join("simulator/Cargo.toml");
        files::write(&path, &manifest)?;
        // Prefer the earlier versions, because a change would rebuild the simulator, and then those with
        // which Steadfast was tested.
        let lock = path.with_file_name("Cargo.lock");
        let mut start = lock_file::merged(user_lock, &read_toml(&lock)?);
        if let Source::Checkout(root) = &source {
            start = lock_file::merged(&start, &read_toml(&root.join("Cargo.lock"))?);
        }
        files::write(&lock, &lock_file::unlocked(start))?;
        let metadata = read_metadata(&mut self.cargo.resolve(&path, &lock), |cause| {
            let manifest = path.clone();
            Error::Simulator { cause, manifest }
        })?;
        Ok((metadata.into(), read_toml(&lock)?))
    }

    /// Resolves the final graph.
    fn resolve_mirror(&self) -> Result<Graph, Error> {
        let lock = self.project.mirrored_lock_file();
        let mut command = self
            .cargo
            .resolve(&lock.with_file_name("Cargo.toml"), &lock);
        let graph = Graph::from(read_metadata(&mut command, Error::Combined)?);
        let copies = self.project.copies();
        let is_copy = |package: &Package| package.manifest_path.starts_with(&copies);
        if let Some(other) = graph.packages().find(|one| is_tokio(one) && !is_copy(one)) {
            return Err(Error::OtherTokio(parent(&other.manifest_path).to_owned()));
        }
        Ok(graph)
    }

    /// Prints the locked versions that the mirror has replaced.
    fn print_changes(&self, is_shown: impl Fn(&str) -> bool) -> Result<(), Error> {
        let own = self.project.lock_file();
        let simulated = self.project.mirrored_lock_file();
        let changes = lock_file::changes(&read_toml(&own)?, &read_toml(&simulated)?);
        for change in changes.iter().filter(|change| is_shown(change)) {
            self.status("Differing", &format!("{change}, for the simulator"));
        }
        Ok(())
    }

    fn link(&self) -> Result<(), Error> {
        let project = self.project;
        let mirror = &project.mirror();
        let mut omitted = project.cargo_files();
        omitted.extend([
            project.artifacts.clone(),
            parent(&project.artifacts).to_owned(),
        ]);
        // nextest writes there, whatever the target directory is.
        omitted.insert(project.metadata.workspace_root.join("target"));
        for stray in link_entries(&project.top, mirror, &omitted)? {
            eprintln!(
                "warning: {stray} exists only in the mirror: move it to your project, or delete it"
            );
        }
        mirror_repository(&project.top, mirror)
    }

    /// Writes the mirror of the project, after `edit` has changed each manifest.
    fn write_mirror(&self, edit: impl Fn(&Utf8Path, &mut DocumentMut)) -> Result<(), Error> {
        let project = self.project;
        let mirror = &project.mirror();
        self.link()?;
        for path in project.manifests() {
            let mut manifest = read_toml(&path)?;
            members::relocate_paths(&mut manifest, parent(&path), |folder| {
                match project.member(&folder.join("Cargo.toml")) {
                    Some(_) => project.within(mirror, &folder),
                    None => folder,
                }
            });
            if path == project.root_manifest() {
                // Cargo would otherwise look for a workspace above the target directory.
                manifest["workspace"].or_insert(toml_edit::table());
            }
            edit(&path, &mut manifest);
            let copy = project.within(mirror, &path);
            // On a file system that ignores case, a member can be spelled unlike its directory.
            let mut folders = parent(&copy)
                .ancestors()
                .take_while(|folder| *folder != mirror);
            if folders.any(Utf8Path::is_symlink) {
                return Err(Error::Spelling(path));
            }
            files::write_manifest(&copy, &manifest)?;
        }
        Ok(())
    }
}

fn check_workspace(project: &Project) -> Result<(), Error> {
    if (project.metadata.packages.iter()).any(|member| is_steadfast(&member.name)) {
        return Err(Error::OwnWorkspace);
    }
    let mut dependencies = project
        .metadata
        .packages
        .iter()
        .flat_map(|member| &member.dependencies);
    if dependencies.any(|dependency| dependency.name == generated::REQUIREMENTS) {
        return Err(Error::InMirror);
    }
    if read_toml(&project.root_manifest())?.contains_key("replace") {
        return Err(Error::Replace);
    }
    Ok(())
}

/// Rejects a path to a member that is not in a manifest of the workspace. It would lead out of the mirror,
/// to a second package of the same name.
fn check_paths_to_members(project: &Project, original: &Graph) -> Result<(), Error> {
    let patched = members::patched_names(&read_toml(&project.root_manifest())?);
    for package in original.packages() {
        for dependency in &package.dependencies {
            let resolved = original.resolved(package, dependency);
            let is_mirrored = match dependency.path {
                Some(_) => original.is_member(package),
                None => patched.contains(&dependency.name),
            };
            if !is_mirrored && resolved.is_some_and(|to| original.is_member(to)) {
                let (package, member) = (package.name.to_string(), dependency.name.clone());
                return Err(Error::PathToMember { package, member });
            }
        }
    }
    Ok(())
}

/// Rejects another simulator's tokio, and warns of one that is too old to replace.
fn check_runtimes(original: &Graph) -> Result<(), Error> {
    for package in original.packages() {
        if package.name == "madsim-tokio" {
            return Err(Error::MadsimTokio);
        }
        if package.name == "tokio" && !is_tokio(package) {
            let version = &package.version;
            eprintln!(
                "warning: tokio {version} is not simulated, so the code that uses it cannot run on a node"
            );
        }
    }
    Ok(())
}

/// Returns whether a member may pass its own `serde_json::Value`s to Steadfast, or has chosen Steadfast's
/// features itself. The simulator must then have the original of that package.
fn may_exchange_json(project: &Project) -> bool {
    let members = project.metadata.packages.iter();
    let mut dependencies = members.flat_map(|member| &member.dependencies);
    dependencies.any(|to| to.name == JSON || is_steadfast(&to.name))
}

/// Returns whether a package other than the simulator's depends on the library.
fn uses_library(original: &Graph) -> bool {
    let mut others = (original.packages()).filter(|package| !is_steadfast(&package.name));
    others.any(|package| {
        let mut dependencies = package.dependencies.iter();
        dependencies.any(|to| to.name == LIBRARY && original.resolved(package, to).is_some())
    })
}
