//! Creates and builds the copy of the repository that contains the mutants.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::error::{ToolError, file_error, output};
use super::mutant::{Mutant, is_planted, module, plant};
use super::mutation::{Mutation, mutations};

/// Maximum number of rounds of removing mutants that do not compile.
const ROUNDS_MAX: usize = 25;

/// Packages that are compiled incrementally: they change while a survivor is worked on.
const INCREMENTAL: [&str; 3] = ["steadfast-sim", "steadfast-cli", "steadfast-scenarios"];

/// The source directories of the mutated crates.
const CRATES: [&str; 2] = ["core/src/", "core/base/src/"];

/// The file of each crate that gets a module for the mutants.
const ROOT: &str = "lib.rs";

/// The generated module of each crate that enables mutants.
const SWITCHES: &str = "mutant.rs";

/// The generated program that runs one seed.
const DRIVER: &str = "scenarios/src/bin/run_seed.rs";

/// Search distance for a mutant around a compiler error, in bytes.
const LOOP_END: usize = 400;

/// Files that are not mutated, with the reason.
const SKIPPED: [(&str, &str); 19] = [
    ("core/base/src/event", "data"),
    ("core/base/src/incident.rs", "log messages"),
    ("core/base/src/lib.rs", "no code"),
    ("core/base/src/types", "data"),
    ("core/src/control", "no simulation runs it"),
    ("core/src/runtime/contract", "tests"),
    ("core/src/runtime/log.rs", "log messages"),
    ("core/src/runtime/tokio", "no simulation runs it"),
    ("core/src/store/contract", "tests"),
    ("core/src/store/etcd/client", "no simulation runs it"),
    ("core/src/status", "no scenario uses it"),
    ("core/src/system/offline.rs", "no simulation runs it"),
    ("core/src/system/production.rs", "no simulation runs it"),
    ("core/src/system/tls.rs", "no simulation runs it"),
    ("core/src/telemetry", "log messages"),
    ("core/src/testing", "tests"),
    ("core/src/store/interceptor.rs", "tests"),
    ("core/src/store/machine/model.rs", "tests"),
    ("core/src/lib.rs", "no code"),
];

/// A copy of the repository that contains the mutants.
pub(crate) struct Workspace {
    root: PathBuf,
    target: PathBuf,
    /// All mutants, including those that are not compiled in.
    pub(crate) mutants: Vec<Mutant>,
    /// Each file's source and the mutations applied to it.
    sources: BTreeMap<PathBuf, (String, Vec<(u32, Mutation)>)>,
    rejected: BTreeMap<PathBuf, Rejected>,
}

/// The mutants of a file that did not compile.
#[derive(Default, Serialize, Deserialize)]
struct Rejected {
    /// A hash of the source file.
    source: u64,
    /// The kind and start offset of each mutant.
    starts: Vec<(u8, usize)>,
}

impl Workspace {
    /// Copies the repository into a folder and finds all mutants.
    pub(crate) fn new(repository: &Path, folder: &Path) -> Result<Self, ToolError> {
        let listed = output(
            Command::new("git")
                .args(["ls-files", "--cached", "--others", "--exclude-standard"])
                .current_dir(repository),
        )?;
        let mut workspace = Self {
            root: folder.join("source"),
            target: folder.join("build"),
            mutants: Vec::new(),
            sources: BTreeMap::new(),
            rejected: fs::read(folder.join("refused.json"))
                .ok()
                .and_then(|bytes| serde_json::from_slice(&bytes).ok())
                .unwrap_or_default(),
        };
        let mut files: Vec<PathBuf> = listed.lines().map(PathBuf::from).collect();
        files.retain(|file| repository.join(file).is_file());
        // git lists untracked files first, and a commit must not change the numbers of mutants.
        files.sort();
        let copies = files.iter().map(|file| workspace.root.join(file));
        let generated = in_crates(SWITCHES).into_iter().chain([DRIVER.into()]);
        let generated = generated.map(|file| workspace.root.join(file));
        remove_others(&workspace.root, &copies.chain(generated).collect())?;
        for file in files {
            // The crate roots are written once, below, to avoid a needless rebuild.
            if in_crates(ROOT).contains(&file) {
                continue;
            }
            let from = repository.join(&file);
            let bytes = fs::read(&from).map_err(file_error(&from))?;
            if let Some(domain) = domain(&file) {
                workspace.read(&domain, &file, String::from_utf8_lossy(&bytes).into_owned())?;
            } else {
                workspace.write(&file, &bytes)?;
                // Cargo runs a script of the repository as its compiler.
                let copy = workspace.root.join(&file);
                let metadata = fs::metadata(&from).map_err(file_error(&from))?;
                fs::set_permissions(&copy, metadata.permissions()).map_err(file_error(&copy))?;
            }
        }
        for root in in_crates(ROOT) {
            let from = repository.join(&root);
            let text = fs::read_to_string(&from).map_err(file_error(&from))?;
            let text = format!("#![allow(warnings)]\n{text}mod mutant;\n");
            workspace.write(&root, text.as_bytes())?;
        }
        workspace.write(Path::new(DRIVER), include_bytes!("run_seed.rs.txt"))?;
        let count = workspace.mutants.len() as u32;
        for switches in in_crates(SWITCHES) {
            workspace.write(&switches, module(count).as_bytes())?;
        }
        Ok(workspace)
    }

    fn read(&mut self, domain: &str, file: &Path, source: String) -> Result<(), ToolError> {
        let found = mutations(&source).map_err(|source| ToolError::Syntax {
            path: file.to_owned(),
            source,
        })?;
        let known = self
            .rejected
            .get(file)
            .filter(|rejected| rejected.source == xxh3_64(source.as_bytes()));
        let rejected = known.map_or(&[][..], |known| &known.starts);
        let mut numbered = Vec::with_capacity(found.len());
        for mutation in found {
            let number = self.mutants.len() as u32 + 1;
            let original: Vec<&str> = source[mutation.range.clone()].split_whitespace().collect();
            self.mutants.push(Mutant {
                number,
                domain: domain.to_owned(),
                file: file.to_owned(),
                line: mutation.line,
                function: mutation.function.clone(),
                kind: mutation.kind,
                original: original.join(" "),
            });
            if !rejected.contains(&(mutation.kind as u8, mutation.range.start)) {
                numbered.push((number, mutation));
            }
        }
        self.sources.insert(file.to_owned(), (source, numbered));
        Ok(())
    }

    /// Writes a file only if its content changed, to minimize rebuilds.
    fn write(&self, file: &Path, bytes: &[u8]) -> Result<(), ToolError> {
        let path = self.root.join(file);
        if fs::read(&path).is_ok_and(|known| known == bytes) {
            return Ok(());
        }
        if let Some(folder) = path.parent() {
            fs::create_dir_all(folder).map_err(file_error(folder))?;
        }
        fs::write(&path, bytes).map_err(file_error(&path))
    }

    /// Keeps only these mutants. Compiling all of them takes several times as long.
    pub(crate) fn retain(&mut self, numbers: &BTreeSet<u32>) {
        for (_, mutations) in self.sources.values_mut() {
            mutations.retain(|(number, _)| numbers.contains(number));
        }
    }

    /// Keeps only the mutants of the last build.
    pub(crate) fn retain_built(&mut self) {
        for (file, (_, mutations)) in &mut self.sources {
            // `built` reports a missing file.
            let text = fs::read_to_string(self.root.join(file)).unwrap_or_default();
            mutations.retain(|(number, mutation)| is_planted(&text, *number, mutation));
        }
    }

    /// Returns whether a mutant is in the copy. Mutants that do not compile are not.
    pub(crate) fn has(&self, mutant: &Mutant) -> bool {
        let (_, mutations) = &self.sources[&mutant.file];
        mutations.iter().any(|(number, _)| *number == mutant.number)
    }

    /// Returns the driver of the last build, if it had the same library and the same mutants.
    pub(crate) fn built(&self) -> Result<PathBuf, ToolError> {
        for (file, (source, mutations)) in &self.sources {
            let built = fs::read_to_string(self.root.join(file));
            if !built.is_ok_and(|built| built == plant(source, mutations).text) {
                return Err(ToolError::Outdated { path: file.clone() });
            }
        }
        Ok(self.driver())
    }

    /// Returns the path of the driver binary.
    fn driver(&self) -> PathBuf {
        self.target.join("sim/run_seed")
    }

    /// Removes mutants that do not compile, builds the driver and returns its path.
    pub(crate) fn build(&mut self) -> Result<PathBuf, ToolError> {
        for round in 1..=ROUNDS_MAX {
            let mut ranges = BTreeMap::new();
            for (file, (source, mutations)) in &self.sources {
                let planted = plant(source, mutations);
                self.write(file, planted.text.as_bytes())?;
                ranges.insert(file.clone(), planted.ranges);
            }
            let errors = self.compile()?;
            if errors.is_empty() {
                return Ok(self.driver());
            }
            let suspects = errors.iter().flat_map(|error| error.suspects(&ranges));
            let invalid: BTreeSet<u32> = suspects.collect();
            eprintln!("round {round}: {} mutants do not compile", invalid.len());
            if invalid.is_empty() {
                return Err(ToolError::Command {
                    operation: "the build of the mutants".to_owned(),
                    text: errors.iter().map(|error| &*error.rendered).collect(),
                });
            }
            self.reject(&invalid)?;
        }
        Err(ToolError::Command {
            operation: "the build of the mutants".to_owned(),
            text: format!("errors are left after {ROUNDS_MAX} rounds"),
        })
    }

    /// Removes mutants and records them so that later builds skip them.
    fn reject(&mut self, invalid: &BTreeSet<u32>) -> Result<(), ToolError> {
        for (file, (source, mutations)) in &mut self.sources {
            let source = xxh3_64(source.as_bytes());
            let rejected = self.rejected.entry(file.clone()).or_default();
            if rejected.source != source {
                *rejected = Rejected {
                    source,
                    starts: Vec::new(),
                };
            }
            for (_, mutation) in mutations.extract_if(.., |(number, _)| invalid.contains(number)) {
                rejected
                    .starts
                    .push((mutation.kind as u8, mutation.range.start));
            }
        }
        let path = self.target.with_file_name("refused.json");
        let text = serde_json::to_vec(&self.rejected).expect("the list is serializable");
        fs::write(&path, text).map_err(file_error(&path))
    }

    /// Builds the driver and the `steadfast` command. Returns the compiler errors.
    fn compile(&self) -> Result<Vec<Message>, ToolError> {
        let mut cargo = Command::new("cargo");
        cargo.args(["build", "--quiet", "--profile=sim", "--message-format=json"]);
        cargo.args(["-p", "steadfast-scenarios", "--bins"]);
        cargo
            .current_dir(&self.root)
            .env("CARGO_TARGET_DIR", &self.target);
        for package in INCREMENTAL {
            let profile = format!("profile.sim.package.{package}.incremental=true");
            cargo.args(["--config", &profile]);
        }
        let result = cargo.output().map_err(|error| ToolError::Command {
            operation: "cargo".to_owned(),
            text: error.to_string(),
        })?;
        let text = String::from_utf8_lossy(&result.stdout);
        let lines = text.lines();
        let lines = lines.filter_map(|line| serde_json::from_str::<Line>(line).ok());
        let messages = lines.filter_map(|line| line.message);
        let errors: Vec<_> = messages
            .filter(|message| message.level == "error" && !message.spans.is_empty())
            .collect();
        if errors.is_empty() && !result.status.success() {
            return Err(ToolError::Command {
                operation: "cargo build".to_owned(),
                text: String::from_utf8_lossy(&result.stderr).into_owned(),
            });
        }
        Ok(errors)
    }
}

/// Removes the files below `folder` that are not in `kept`. A module that has moved would
/// otherwise exist twice in the copy.
fn remove_others(folder: &Path, kept: &BTreeSet<PathBuf>) -> Result<(), ToolError> {
    if !folder.exists() {
        return Ok(());
    }
    for entry in fs::read_dir(folder).map_err(file_error(folder))? {
        let entry = entry.map_err(file_error(folder))?;
        let path = entry.path();
        if entry.file_type().map_err(file_error(&path))?.is_dir() {
            remove_others(&path, kept)?;
        } else if !kept.contains(&path) {
            fs::remove_file(&path).map_err(file_error(&path))?;
        }
    }
    Ok(())
}

#[derive(Deserialize)]
struct Line {
    message: Option<Message>,
}

#[derive(Deserialize)]
struct Message {
    level: String,
    rendered: String,
    spans: Vec<SourceSpan>,
}

#[derive(Deserialize)]
struct SourceSpan {
    file_name: PathBuf,
    byte_start: usize,
    byte_end: usize,
}

/// The byte ranges of the mutants in each file.
type MutantRanges = BTreeMap<PathBuf, Vec<(u32, Range<usize>)>>;

impl Message {
    /// Returns the mutants that may have caused this error: the innermost ones around a
    /// reported span, or else all between the spans, such as an omitted `return`.
    fn suspects(&self, ranges: &MutantRanges) -> Vec<u32> {
        let around = self.spans.iter().filter_map(|span| {
            let around = ranges
                .get(&span.file_name)?
                .iter()
                .filter(|(_, range)| range.start <= span.byte_start && span.byte_end <= range.end);
            around.min_by_key(|(_, range)| range.len())
        });
        let around: Vec<u32> = around.map(|(number, _)| *number).collect();
        if !around.is_empty() {
            return around;
        }
        let file = &self.spans[0].file_name;
        let named = self.spans.iter().filter(|span| span.file_name == *file);
        let first = named
            .clone()
            .map(|span| span.byte_start)
            .min()
            .unwrap_or_default();
        let last = named.map(|span| span.byte_end).max().unwrap_or_default();
        let within = |bounds: Range<usize>| -> Vec<u32> {
            let ranges = ranges.get(file).into_iter().flatten();
            let within = ranges.filter(|(_, range)| bounds.contains(&range.start));
            within.map(|(number, _)| *number).collect()
        };
        // The statement that exits a loop follows the code that must not run twice.
        let between = within(first..last);
        if between.is_empty() {
            within(first.saturating_sub(LOOP_END)..last + LOOP_END)
        } else {
            between
        }
    }
}

/// Returns the domain of a file, or `None` if the file is not mutated.
fn domain(file: &Path) -> Option<String> {
    let name = file.file_name()?.to_str()?;
    let text = file.to_str()?;
    let inner = CRATES.iter().find_map(|folder| text.strip_prefix(folder))?;
    let skipped = SKIPPED.iter().any(|(path, _)| text.starts_with(path))
        || name == "error.rs"
        || name.contains("test")
        || text.contains("/tests/")
        || text.contains("/error/")
        || !name.ends_with(".rs");
    let (domain, rest) = inner
        .split_once('/')
        .unwrap_or((inner.trim_end_matches(".rs"), ""));
    let domain = match rest.split_once('/') {
        Some((engine @ ("raft" | "machine"), _)) if domain == "store" => format!("store/{engine}"),
        _ => domain.to_owned(),
    };
    (!skipped).then_some(domain)
}

/// Returns the path of a file in each of the mutated crates.
fn in_crates(file: &str) -> [PathBuf; 2] {
    CRATES.map(|folder| Path::new(folder).join(file))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn create_crates(repository: &Path) {
        for folder in CRATES.map(|folder| repository.join(folder)) {
            fs::create_dir_all(&folder).unwrap();
            fs::write(folder.join(ROOT), "").unwrap();
        }
    }

    #[test]
    fn file_that_left_the_repository_is_removed_from_the_copy() {
        let [repository, folder] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let [repository, folder] = [repository.path(), folder.path()];
        output(Command::new("git").arg("init").current_dir(repository)).unwrap();
        create_crates(repository);
        let [old, new] = ["core/src/old.md", "core/src/new.md"];
        fs::write(repository.join(old), "").unwrap();
        let copied = || {
            let root = Workspace::new(repository, folder).unwrap().root;
            [old, new].map(|file| root.join(file).exists())
        };
        assert_eq!(copied(), [true, false]);
        fs::rename(repository.join(old), repository.join(new)).unwrap();
        assert_eq!(copied(), [false, true]);
    }

    #[test]
    fn mutants_of_the_last_build_are_recovered_from_the_copy() {
        let [repository, folder] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let [repository, folder] = [repository.path(), folder.path()];
        output(Command::new("git").arg("init").current_dir(repository)).unwrap();
        create_crates(repository);
        let file = Path::new("core/src/a.rs");
        let body = "if a < b { return; }".repeat(12);
        fs::write(repository.join(file), format!("fn f() {{ {body} }}")).unwrap();

        let compiled = BTreeSet::from([2, 11]);
        let mut first = Workspace::new(repository, folder).unwrap();
        first.retain(&compiled);
        let (source, mutations) = &first.sources[file];
        let planted = plant(source, mutations);
        first.write(file, planted.text.as_bytes()).unwrap();

        let mut second = Workspace::new(repository, folder).unwrap();
        second.retain_built();
        second.built().unwrap();
        let found = second.mutants.iter().filter(|mutant| second.has(mutant));
        assert_eq!(
            BTreeSet::from_iter(found.map(|mutant| mutant.number)),
            compiled
        );
    }
}
