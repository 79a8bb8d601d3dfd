//! The calls of Cargo, with the user's configuration and the simulator's flags.

use std::collections::BTreeSet;
use std::process::Command;

use cargo_config2::{Config, Flags, PathAndArgs};
use cargo_metadata::camino::Utf8Path;
use cargo_metadata::cargo_platform::Cfg;
use cargo_metadata::{Dependency, Metadata, MetadataCommand};
use toml_edit::{Array, DocumentMut, Item, TableLike, Value, value};

use crate::RUST_VERSION;
use crate::arguments::Arguments;
use crate::error::Error;
use crate::files::{parent, read_toml};
use crate::project::Project;
use crate::wrappers::Wrappers;

pub(crate) struct Cargo<'a> {
    project: &'a Project,
    pub(crate) arguments: &'a Arguments,
    other_settings: Vec<String>,
    compiler: PathAndArgs,
    target: String,
    rustflags: Vec<String>,
    rustdocflags: Vec<String>,
    wrappers: Wrappers,
}

/// The platform of the simulated build.
pub(crate) struct Platform {
    target: String,
    options: Vec<Cfg>,
}

impl Platform {
    pub(crate) fn uses(&self, dependency: &Dependency) -> bool {
        let condition = dependency.target.as_ref();
        condition.is_none_or(|condition| condition.matches(&self.target, &self.options))
    }
}

/// Returns the Cargo that has started this command. It runs in the user's directory, and so reads the
/// user's configuration.
pub(crate) fn command() -> Command {
    Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()))
}

pub(crate) fn metadata_command(manifest: &Utf8Path, arguments: &Arguments) -> Command {
    let mut command = command();
    command.args(["metadata", "--format-version=1", "--manifest-path"]);
    command.arg(manifest);
    for setting in arguments.values("--config") {
        command.args(["--config", setting]);
    }
    if arguments.is_offline() {
        command.arg("--offline");
    }
    command
}

/// Returns the output of a command. If it fails, `failure` receives its message.
fn output(command: &mut Command, failure: impl FnOnce(String) -> Error) -> Result<String, Error> {
    let output = command.output().map_err(Error::Cargo)?;
    if !output.status.success() {
        let message = String::from_utf8_lossy(&output.stderr);
        return Err(failure(message.trim_end().to_owned()));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

pub(crate) fn read_metadata(
    command: &mut Command,
    failure: impl FnOnce(String) -> Error,
) -> Result<Metadata, Error> {
    let json = output(command.arg("--quiet"), failure)?;
    MetadataCommand::parse(json).map_err(|cause| Error::Project(cause.to_string()))
}

impl<'a> Cargo<'a> {
    pub(crate) fn new(project: &'a Project, arguments: &'a Arguments) -> Result<Self, Error> {
        let other_settings = other_settings(project, arguments)?;
        let config = Config::load()?;
        let compiler = config.rustc_version()?;
        let required = RUST_VERSION.split('.').flat_map(str::parse::<u32>);
        if [compiler.major, compiler.minor].into_iter().lt(required) {
            let version = format!("{}.{}", compiler.major, compiler.minor);
            return Err(Error::OldCompiler(version));
        }
        let targets = config.build_target_for_config(arguments.values("--target"))?;
        let [target] = &targets[..] else {
            return Err(Error::SeveralTargets);
        };
        let flags = |flags: Option<Flags>| flags.unwrap_or_default().flags;
        Ok(Self {
            project,
            arguments,
            other_settings,
            compiler: config.rustc().clone(),
            target: target.triple().to_owned(),
            rustflags: flags(config.rustflags(target)?),
            rustdocflags: flags(config.rustdocflags(target)?),
            wrappers: Wrappers::new(project, &config, config.runner(target)?),
        })
    }

    /// Returns the settings on which the dependency graph depends, apart from files.
    pub(crate) fn settings(&self) -> Vec<String> {
        let mut settings = vec![self.target.clone()];
        settings.extend(self.other_settings.iter().cloned());
        settings.extend(self.rustflags.iter().cloned());
        settings
    }

    pub(crate) fn platform(&self) -> Result<Platform, Error> {
        let mut command = Command::from(self.compiler.clone());
        command.args(["--print=cfg", "--target", &self.target]);
        command.args(with_simulator(&self.rustflags));
        let lines = output(&mut command, Error::Project)?;
        Ok(Platform {
            target: self.target.clone(),
            options: lines.lines().flat_map(str::parse).collect(),
        })
    }

    /// Returns the command that resolves and downloads the dependencies of a manifest, and updates `lock`.
    pub(crate) fn resolve(&self, manifest: &Utf8Path, lock: &Utf8Path) -> Command {
        let mut command = metadata_command(manifest, self.arguments);
        command.arg(format!(
            "--config=resolver.lockfile-path={}",
            value(lock.as_str())
        ));
        command.args(["--all-features", "--filter-platform", &self.target]);
        self.configure(&mut command);
        command
    }

    /// Returns the user's command, for the mirror.
    pub(crate) fn on_mirror(&self, subcommand: &[&str]) -> Result<Command, Error> {
        let project = self.project;
        let mut command = command();
        command.args(subcommand).arg("--manifest-path");
        command.arg(project.within(&project.mirror(), &project.manifest));
        for option in ["--package", "--exclude"] {
            for specification in self.arguments.values(option) {
                command.args([option, &project.relocate_specification(specification)]);
            }
        }
        // Only the prepared graph is known to have no other tokio.
        command.arg("--locked").args(&self.arguments.forwarded);
        self.configure(&mut command);
        self.wrappers.install(&mut command, &self.target)?;
        command.env("STEADFAST_LOCK_FILE", project.mirrored_lock_file());
        command.env(
            "STEADFAST_ALLOW_SITES",
            serde_json::json!(project.allowed_sites()?).to_string(),
        );
        if self.arguments.explores() {
            command.env("STEADFAST_EXPLORE", "1");
        }
        command.env("STEADFAST_TEST_COMMAND", self.arguments.test_command());
        command.env("STEADFAST_ALLOW_RELEASE_SIMULATOR", "1");
        // No seed controls the processor's sources of entropy, so these hide them from TLS libraries.
        command.env("OPENSSL_ia32cap", "~0x4000000000000000:~0x40000");
        command.env("AWS_LC_SYS_NO_JITTER_ENTROPY", "1");
        for (name, default) in [
            (
                "INSTA_WORKSPACE_ROOT",
                project.metadata.workspace_root.as_str(),
            ),
            // nextest would hide the warnings of passing tests.
            ("NEXTEST_SUCCESS_OUTPUT", "final"),
        ] {
            if std::env::var_os(name).is_none() {
                command.env(name, default);
            }
        }
        Ok(command)
    }

    fn configure(&self, command: &mut Command) {
        let encoded = |own: &[String]| with_simulator(own).join("\x1f");
        command.env("CARGO_ENCODED_RUSTFLAGS", encoded(&self.rustflags));
        command.env("CARGO_ENCODED_RUSTDOCFLAGS", encoded(&self.rustdocflags));
        // With an explicit target, build scripts and macros get no flags, and so keep the real tokio.
        command.env("CARGO_BUILD_TARGET", &self.target);
        command.env("CARGO_TARGET_DIR", &self.project.artifacts);
        command.env("CARGO_BUILD_BUILD_DIR", &self.project.artifacts);
    }

    /// Returns the configuration for an editor that runs Cargo inside the mirror.
    pub(crate) fn editor_configuration(&self) -> DocumentMut {
        let mut document = DocumentMut::new();
        document["build"]["target"] = value(&self.target);
        let flags = Array::from_iter(with_simulator(&self.rustflags));
        document["target"][&self.target]["rustflags"] = value(flags);
        document
    }
}

/// Returns the configuration that `cargo_config2` does not read. Fails if it has flags, which the
/// simulator's would displace.
fn other_settings(project: &Project, arguments: &Arguments) -> Result<Vec<String>, Error> {
    let mut settings: Vec<_> = arguments.values("--config").map(str::to_owned).collect();
    for file in &project.configuration_files {
        let configuration = read_toml(file)?;
        // Cargo would apply the flags of these conditions.
        let targets = configuration.get("target").and_then(Item::as_table_like);
        for (condition, table) in targets.into_iter().flat_map(TableLike::iter) {
            let is_missed = ["debug_assertions", "steadfast"]
                .iter()
                .any(|name| condition.contains(name));
            if is_missed && table.get("rustflags").is_some() {
                return Err(Error::HiddenFlags(format!("[target.'{condition}']")));
            }
        }
        settings.extend(included_files(file, &configuration));
    }
    let (mut texts, mut seen) = (Vec::new(), BTreeSet::new());
    while let Some(setting) = settings.pop() {
        // Cargo has rejected a cycle, but two files can include a third.
        if !seen.insert(setting.clone()) {
            continue;
        }
        // A setting is either the path of a file or TOML.
        let text = std::fs::read_to_string(&setting).unwrap_or_else(|_| setting.clone());
        if text.contains("rustflags") || text.contains("rustdocflags") {
            return Err(Error::HiddenFlags(setting));
        }
        if let Ok(configuration) = text.parse() {
            let file = if text == setting { "" } else { &setting };
            settings.extend(included_files(file.into(), &configuration));
        }
        texts.push(text);
    }
    Ok(texts)
}

/// Returns the paths under `include` in the configuration from `file`.
fn included_files(file: &Utf8Path, configuration: &DocumentMut) -> Vec<String> {
    // The list is either an array or an array of tables.
    let list = configuration.get("include").cloned().map(Item::into_value);
    let Some(Ok(Value::Array(entries))) = list else {
        return Vec::new();
    };
    let paths = entries.iter().filter_map(|entry| {
        let path = entry.as_inline_table().and_then(|table| table.get("path"));
        path.unwrap_or(entry).as_str()
    });
    paths
        .map(|path| parent(file).join(path).into_string())
        .collect()
}

fn with_simulator(own: &[String]) -> Vec<&str> {
    let mut flags: Vec<&str> = own.iter().map(String::as_str).collect();
    flags.extend(["--cfg=madsim", "--cfg=steadfast"]);
    flags.push("--check-cfg=cfg(steadfast)");
    flags
}
