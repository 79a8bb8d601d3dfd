//! The user's workspace, and the layout of the command's directory.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use cargo_metadata::camino::{Utf8Path, Utf8PathBuf};
use cargo_metadata::{Metadata, Package};
use serde::Deserialize;

use crate::arguments::Arguments;
use crate::cargo;
use crate::error::{Error, at};
use crate::files::normalized;

pub(crate) struct Project {
    /// The workspace without its dependencies, which Cargo reads without writing a lock file.
    pub(crate) metadata: Metadata,
    /// The manifest that the current directory or `--manifest-path` selects.
    pub(crate) manifest: Utf8PathBuf,
    /// The directory that a mirror stands for. It is the whole repository, because build scripts read
    /// files such as `../proto`.
    pub(crate) top: Utf8PathBuf,
    pub(crate) configuration_files: Vec<Utf8PathBuf>,
    /// Cargo's target directory for the simulated build. The command writes nowhere else.
    pub(crate) artifacts: Utf8PathBuf,
    /// The directory of this project's mirror and generated files, which is `artifacts` or within it.
    pub(crate) output: Utf8PathBuf,
}

/// The table `steadfast` in the metadata of a package or a workspace.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Settings {
    allow_sites: Vec<String>,
}

impl Settings {
    fn read(metadata: &serde_json::Value, manifest: &Utf8Path) -> Result<Self, Error> {
        let Some(table) = metadata.get("steadfast") else {
            return Ok(Self::default());
        };
        Self::deserialize(table).map_err(|cause| Error::Settings {
            manifest: manifest.to_owned(),
            cause,
        })
    }
}

impl Project {
    pub(crate) fn load(arguments: &Arguments) -> Result<Self, Error> {
        let current = std::env::current_dir().map_err(at(".".into()))?;
        let current = Utf8PathBuf::from_path_buf(current);
        let current = current.map_err(|path| Error::Encoding(path.into()))?;
        let path_of = |option| Some(normalized(&current.join(arguments.values(option).last()?)));
        let manifest = path_of("--manifest-path").or_else(|| {
            let mut manifests = current.ancestors().map(|folder| folder.join("Cargo.toml"));
            manifests.find(|manifest| manifest.is_file())
        });
        let manifest = manifest.unwrap_or_else(|| current.join("Cargo.toml"));

        let mut command = cargo::metadata_command(&manifest, arguments);
        let metadata = cargo::read_metadata(command.arg("--no-deps"), Error::Project)?;
        let root = &metadata.workspace_root;
        let repository = root.ancestors().find(|folder| folder.join(".git").exists());
        let mut top = repository.unwrap_or(root).to_owned();
        for member in &metadata.packages {
            while !member.manifest_path.starts_with(&top) && top.pop() {}
        }
        let target = path_of("--target-dir");
        let target = target.unwrap_or_else(|| normalized(&metadata.target_directory));
        let artifacts = target.join("steadfast");
        let mut output = artifacts.clone();
        // Several projects can share a target directory that is not their own.
        if target != root.join("target") {
            let digest = BuildHasherDefault::<DefaultHasher>::new().hash_one(root);
            output.push(format!(
                "{}-{digest:016x}",
                root.file_name().unwrap_or_default()
            ));
        }
        let files = cargo_config2::Walk::new(current.as_std_path());
        Ok(Self {
            configuration_files: files.flat_map(Utf8PathBuf::from_path_buf).collect(),
            artifacts,
            output,
            metadata,
            manifest,
            top,
        })
    }

    pub(crate) fn root_manifest(&self) -> Utf8PathBuf {
        self.metadata.workspace_root.join("Cargo.toml")
    }

    pub(crate) fn lock_file(&self) -> Utf8PathBuf {
        self.metadata.workspace_root.join("Cargo.lock")
    }

    /// Returns the manifests of the workspace and its members.
    pub(crate) fn manifests(&self) -> BTreeSet<Utf8PathBuf> {
        let members = self.metadata.packages.iter();
        let manifests = members.map(|member| member.manifest_path.clone());
        manifests.chain([self.root_manifest()]).collect()
    }

    /// Returns the files of which a mirror has its own.
    pub(crate) fn cargo_files(&self) -> BTreeSet<Utf8PathBuf> {
        let mut files = self.manifests();
        files.insert(self.lock_file());
        files
    }

    /// Returns the member whose manifest has this path.
    pub(crate) fn member(&self, manifest: &Utf8Path) -> Option<&Package> {
        (self.metadata.packages.iter()).find(|member| member.manifest_path == manifest)
    }

    /// Returns the sites whose findings the `#[tokio::test]`s of each member accept.
    pub(crate) fn allowed_sites(&self) -> Result<BTreeMap<&str, Vec<String>>, Error> {
        let shared = Settings::read(&self.metadata.workspace_metadata, &self.root_manifest())?;
        let mut sites = BTreeMap::new();
        for member in &self.metadata.packages {
            let own = Settings::read(&member.metadata, &member.manifest_path)?;
            let all = [own.allow_sites, shared.allow_sites.clone()].concat();
            sites.insert(member.name.as_str(), all);
        }
        Ok(sites)
    }

    /// Returns the directory of the mirror that is built.
    pub(crate) fn mirror(&self) -> Utf8PathBuf {
        self.output.join("project")
    }

    pub(crate) fn mirrored_lock_file(&self) -> Utf8PathBuf {
        self.within(&self.mirror(), &self.lock_file())
    }

    /// Returns the directory of the packages that have generated manifests.
    pub(crate) fn copies(&self) -> Utf8PathBuf {
        self.output.join("crates")
    }

    /// Returns the specification that selects the same package in the mirror. The ID of a member has
    /// its path, and one of the simulator's dependencies may have its name.
    pub(crate) fn relocate_specification(&self, specification: &str) -> String {
        fn address(id: &str) -> &str {
            let (url, _version) = id.split_once('#').unwrap_or((id, ""));
            url.trim_start_matches("path+").trim_end_matches('/')
        }
        let is_selected = |member: &&Package| {
            member.name == specification || address(&member.id.repr) == address(specification)
        };
        match self.metadata.packages.iter().find(is_selected) {
            Some(member) => format!("{}@{}", member.name, member.version),
            None => specification.to_owned(),
        }
    }

    /// Returns the counterpart in `mirror` of a path in the project.
    pub(crate) fn within(&self, mirror: &Utf8Path, path: &Utf8Path) -> Utf8PathBuf {
        mirror.join(path.strip_prefix(&self.top).unwrap_or(path))
    }

    /// Returns `true` if a source file names `steadfast_host`, which other projects need not build.
    pub(crate) fn mentions_process_hosts(&self) -> bool {
        let members = self.metadata.packages.iter();
        let targets = members.flat_map(|member| &member.targets);
        let targets = targets.filter(|target| !target.is_custom_build());
        let folders: BTreeSet<_> = targets
            .flat_map(|target| target.src_path.parent())
            .collect();
        folders.into_iter().any(|folder| self.mentions_in(folder))
    }

    /// An unreadable file is skipped, because the compiler reports it if it is part of the build.
    fn mentions_in(&self, folder: &Utf8Path) -> bool {
        let mut entries = folder.read_dir_utf8().into_iter().flatten().flatten();
        entries.any(|entry| {
            let path = entry.path();
            if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                return !self.artifacts.starts_with(path) && self.mentions_in(path);
            }
            path.extension() == Some("rs")
                && fs::read_to_string(path).is_ok_and(|text| text.contains("steadfast_host"))
        })
    }
}
