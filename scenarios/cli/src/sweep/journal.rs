//! The journal: a results file from which an interrupted sweep can resume.
//!
//! The format is JSON Lines, with one write per line: a header, then batches of runs in
//! order. A process that is killed during a write leaves an unterminated last line, which
//! is truncated when the journal is reopened.

use std::fmt::Display;
use std::fs::{File, OpenOptions};
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use nix::fcntl::{FcntlArg, fcntl};
use nix::libc;
use serde::{Deserialize, Serialize};
use steadfast_sim::__private::host::InputLog;
use steadfast_sim::Build;
use steadfast_sim::sweep::Seeds;
use steadfast_sim::trace::Digest;

use super::failure_groups::ShrunkRun;
use super::results::{Batch, Results};
use super::runs::{Division, RunSet, Weight};
use super::shard::Shard;
use crate::error::CommandError;

/// Maximum length of a line.
const LINE_BYTES_MAX: u64 = 64 * 1024 * 1024;

/// The prefix of every journal.
const PREFIX: &[u8] = b"{\"header\":{\"journal_version\":";

/// The format version of a sweep without rounds, and of one with rounds.
const VERSION: u32 = 1;
const VERSION_WITH_ROUNDS: u32 = 2;

/// The parameters that a journal's runs depend on. A sweep resumes only if all of them
/// match.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Header {
    journal_version: u32,
    pub(crate) build: Build,
    pub(crate) scenarios: Vec<String>,
    seeds: String,
    pub(crate) shard: Shard,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    weight: Option<Weight>,
    /// Whether the batches have the results of all reachability assertions. Releases up to 0.1.4
    /// did not record them for scenarios.
    #[serde(default)]
    pub(crate) has_assertions: bool,
    /// The digest of the test file, which the build does not cover.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    test_file: Option<Digest>,
}

/// One line of a journal.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Line {
    Header(Header),
    #[serde(rename = "runs")]
    Batch(Batch),
    /// The start of a round, with the total number of runs that each scenario has after it.
    Round(Vec<u64>),
    /// The result of shrinking a failure.
    #[serde(rename = "small")]
    Shrunk(Box<ShrunkRun>),
    /// The sweep stopped before this seed, as requested.
    EndedBefore(u64),
    /// The same for a sweep with rounds, in which the seed does not determine the number of runs.
    Ended {
        before: u64,
        runs: u64,
    },
}

/// The parsed contents of a journal.
pub(crate) struct JournalContents {
    pub(crate) header: Header,
    pub(crate) results: Results,
    /// Total length of the complete lines, in bytes.
    bytes: u64,
}

/// A journal that is open for writing.
pub(crate) struct Journal {
    path: PathBuf,
    file: File,
    inputs: Option<InputLog>,
}

impl Header {
    pub(crate) fn new(
        build: Build,
        scenarios: Vec<String>,
        runs: RunSet,
        test_file: Option<Digest>,
    ) -> Self {
        let (journal_version, weight) = match runs.division {
            Division::Equal => (VERSION, None),
            Division::Weighted(weight) => (VERSION, Some(weight)),
            Division::Rounds => (VERSION_WITH_ROUNDS, None),
        };
        Self {
            journal_version,
            build,
            scenarios,
            seeds: runs.seeds.to_string(),
            shard: runs.shard,
            weight,
            has_assertions: true,
            test_file,
        }
    }

    fn division(&self) -> Division {
        if self.journal_version == VERSION_WITH_ROUNDS {
            return Division::Rounds;
        }
        self.weight.map_or(Division::Equal, Division::Weighted)
    }

    fn runs(&self) -> Result<RunSet, String> {
        let seeds: Seeds = self.seeds.parse().map_err(|error| format!("{error}"))?;
        Ok(RunSet {
            scenarios: self.scenarios.len(),
            seeds,
            shard: self.shard,
            division: self.division(),
        })
    }

    /// Describes the first difference between two headers, referring to them by `names`.
    /// Seeds and shard are not compared.
    pub(crate) fn difference(&self, other: &Self, names: [&str; 2]) -> Option<String> {
        let only = |left: &Self, right: &Self| {
            let mut only = left.scenarios.clone();
            only.retain(|name| !right.scenarios.contains(name));
            match only.as_slice() {
                [] => "none".to_owned(),
                only => only.join(" "),
            }
        };
        if self.build != other.build {
            return Some(describe_mismatch(
                "the build",
                names,
                &self.build,
                &other.build,
            ));
        }
        if self.scenarios == other.scenarios {
            if self.test_file != other.test_file {
                return Some("the test file has changed".to_owned());
            }
            let describe = |header: &Self| match header.division() {
                Division::Equal => "equal",
                Division::Rounds | Division::Weighted(_) => "set by --for",
            };
            let weights =
                describe_mismatch("the weights", names, &describe(self), &describe(other));
            return (self.division() != other.division()).then_some(weights);
        }
        let left = only(self, other);
        let right = only(other, self);
        if left == right {
            return Some("the scenarios are in a different order".to_owned());
        }
        Some(describe_mismatch("scenarios only", names, &left, &right))
    }
}

/// Formats the values that two journals have for the same field.
fn describe_mismatch(
    field: &str,
    names: [&str; 2],
    left: &dyn Display,
    right: &dyn Display,
) -> String {
    let [first, second] = names;
    format!("{field} {first}: {left}; {second}: {right}")
}

impl Journal {
    /// Opens the journal of the sweep that `header` describes and returns it with the
    /// results so far. Creates the file if it is missing. Any other file is rejected and
    /// left unchanged.
    pub(crate) fn open(path: &Path, header: &Header) -> Result<(Self, Results), CommandError> {
        let unusable = |error: io::Error| io_error(path, &error, "choose a writable file");
        let mut options = OpenOptions::new();
        options.read(true).write(true).create(true).truncate(false);
        let mut file = options.open(path).map_err(unusable)?;
        if !lock(&file).map_err(unusable)? {
            return Err(CommandError::usage(
                format!("journal {}: locked by another sweep", path.display()),
                "wait for that sweep to finish, or choose another file",
            ));
        }
        let contents = read_from(path, &file)?;
        let bytes = contents.as_ref().map_or(0, |contents| contents.bytes);
        if let Some(contents) = &contents {
            contents.check(path, header)?;
        }
        // Truncate any partial line that a killed writer left behind.
        file.set_len(bytes)
            .and_then(|()| file.seek(SeekFrom::Start(bytes)))
            .map_err(unusable)?;
        let path = path.to_owned();
        let inputs = match InputLog::collect() {
            Ok(log) => Some(log),
            // A sweep of scenarios needs no temporary directory.
            Err(_) if header.test_file.is_none() => None,
            Err(error) => return Err(inputs_error(&error)),
        };
        let mut journal = Self { path, file, inputs };
        let results = match contents {
            Some(contents) => contents.results,
            None => {
                journal.write(&Line::Header(header.clone()))?;
                let names = header.scenarios.iter().map(String::as_str);
                let runs = header
                    .runs()
                    .map_err(|error| damaged(&journal.path, 1, &error))?;
                Results::new(runs, names)
            }
        };
        Ok((journal, results))
    }

    pub(crate) fn add(&mut self, batch: &Batch) -> Result<(), CommandError> {
        let mut batch = batch.clone();
        if let Some(log) = &mut self.inputs {
            batch
                .inputs
                .add(log.take().map_err(|error| inputs_error(&error))?);
        }
        self.write(&Line::Batch(batch))
    }

    pub(crate) fn start_round(&mut self, round: &[u64]) -> Result<(), CommandError> {
        self.write(&Line::Round(round.to_vec()))
    }

    pub(crate) fn add_shrunk(&mut self, shrunk: &ShrunkRun) -> Result<(), CommandError> {
        self.write(&Line::Shrunk(Box::new(shrunk.clone())))
    }

    /// Records that the sweep stopped before `seed`, as requested. One with rounds passes its `runs`.
    pub(crate) fn end_before(&mut self, seed: u64, runs: Option<u64>) -> Result<(), CommandError> {
        self.write(&match runs {
            Some(runs) => Line::Ended { before: seed, runs },
            None => Line::EndedBefore(seed),
        })
    }

    fn write(&mut self, line: &Line) -> Result<(), CommandError> {
        let context = format!("journal {}", self.path.display());
        let mut bytes =
            serde_json::to_vec(line).map_err(|error| CommandError::internal(&context, &error))?;
        bytes.push(b'\n');
        // Sync each line before writing the next, so that only the last one can be corrupt.
        self.file
            .write_all(&bytes)
            .and_then(|()| self.file.sync_data())
            .map_err(|error| CommandError::internal(&context, &error))
    }
}

impl JournalContents {
    /// Reads a journal without opening it for writing.
    pub(crate) fn read(path: &Path) -> Result<Self, CommandError> {
        let unreadable =
            |error: io::Error| io_error(path, &error, "pass a file written by `run --journal`");
        let file = File::open(path).map_err(unreadable)?;
        read_from(path, &file)?.ok_or_else(|| damaged(path, 1, "the file is empty"))
    }

    /// Returns an error if the journal belongs to a different sweep.
    fn check(&self, path: &Path, header: &Header) -> Result<(), CommandError> {
        let names = ["in the journal", "in this sweep"];
        let difference = self.header.difference(header, names).or_else(|| {
            let existing = &self.header;
            let current = header;
            if existing.seeds != current.seeds {
                return Some(describe_mismatch(
                    "the seeds",
                    names,
                    &existing.seeds,
                    &current.seeds,
                ));
            }
            let differ = existing.shard != current.shard;
            differ.then(|| describe_mismatch("the shard", names, &existing.shard, &current.shard))
        });
        let difference = difference.or_else(|| {
            self.results.inputs.warn_if_incomplete(path);
            let changed = self.results.inputs.first_changed()?;
            Some(format!(
                "{changed:?}, which its runs have used, has changed"
            ))
        });
        match difference {
            None => Ok(()),
            Some(difference) => Err(CommandError::usage(
                format!(
                    "journal {} belongs to a different sweep: {difference}",
                    path.display()
                ),
                "resume with the original command, build and files, or choose a new file",
            )),
        }
    }
}

/// Returns `true` if a regular file begins like a journal.
pub(super) fn is_journal(path: &Path) -> bool {
    let mut start = [0; PREFIX.len()];
    let read = |mut file: File| file.read_exact(&mut start);
    path.is_file() && File::open(path).and_then(read).is_ok() && start == PREFIX
}

/// Reads all complete lines. Returns `None` if the file has no header.
fn read_from(path: &Path, file: &File) -> Result<Option<JournalContents>, CommandError> {
    let failed = |error: io::Error| io_error(path, &error, "pass a readable file");
    let mut reader = BufReader::new(file);
    let mut contents: Option<JournalContents> = None;
    let mut line = Vec::new();
    for number in 1_u64.. {
        line.clear();
        let mut limited = reader.by_ref().take(LINE_BYTES_MAX);
        let bytes = limited.read_until(b'\n', &mut line).map_err(failed)? as u64;
        let is_known = line.starts_with(PREFIX) || PREFIX.starts_with(&line);
        if number == 1 && !is_known {
            return Err(CommandError::usage(
                format!("{} is not a journal file", path.display()),
                "choose a new file, or one written by `run --journal`",
            ));
        }
        if line.last() != Some(&b'\n') {
            if bytes == LINE_BYTES_MAX {
                return Err(damaged(
                    path,
                    number,
                    &format!("longer than {LINE_BYTES_MAX} bytes"),
                ));
            }
            break;
        }
        match serde_json::from_slice(&line) {
            Ok(line) => apply(&mut contents, line).map_err(|why| damaged(path, number, &why))?,
            // After a crash, the end of the last line may be on disk without its beginning.
            Err(_) if number > 1 && reader.fill_buf().map_err(failed)?.is_empty() => break,
            Err(error) => return Err(damaged(path, number, &error.to_string())),
        }
        if let Some(contents) = &mut contents {
            contents.bytes += bytes;
        }
    }
    Ok(contents)
}

fn apply(contents: &mut Option<JournalContents>, line: Line) -> Result<(), String> {
    match (&mut *contents, line) {
        (None, Line::Header(header))
            if matches!(header.journal_version, VERSION | VERSION_WITH_ROUNDS) =>
        {
            let names = header.scenarios.iter().map(String::as_str);
            *contents = Some(JournalContents {
                results: Results::new(header.runs()?, names),
                header,
                bytes: 0,
            });
            Ok(())
        }
        (None, Line::Header(header)) => Err(format!(
            "journal_version is {}, but this build reads {VERSION} and {VERSION_WITH_ROUNDS}",
            header.journal_version
        )),
        (Some(contents), Line::Batch(batch)) => contents.results.add_batch(batch),
        (Some(contents), Line::Round(round)) => contents.results.start_round(round),
        (Some(contents), Line::Shrunk(shrunk)) => {
            contents.results.groups.add_shrunk(*shrunk);
            Ok(())
        }
        (Some(contents), Line::EndedBefore(seed)) => contents.results.end_before(seed),
        (Some(contents), Line::Ended { before, runs }) => match contents.results.done {
            done if done == runs => contents.results.end_before(before),
            done => Err(format!(
                "the sweep had {runs} runs, but the journal has {done}"
            )),
        },
        (None, _) | (Some(_), Line::Header(_)) => {
            Err("the header must be the first line".to_owned())
        }
    }
}

fn io_error(path: &Path, error: &io::Error, hint: &str) -> CommandError {
    CommandError::usage(format!("journal {}: {error}", path.display()), hint)
}

fn inputs_error(error: &io::Error) -> CommandError {
    CommandError::internal("cannot record the files that the runs read", error)
}

fn damaged(path: &Path, line: u64, reason: &str) -> CommandError {
    CommandError::usage(
        format!("journal {}: line {line}: {reason}", path.display()),
        "the file was modified; choose a new file to start over",
    )
}

/// Tries to lock `file` until this process exits, and returns `false` if another process
/// holds the lock. Forked workers, which may briefly outlive a killed sweep, do not inherit
/// it.
fn lock(file: &File) -> io::Result<bool> {
    let whole = libc::flock {
        l_type: libc::F_WRLCK as libc::c_short,
        l_whence: libc::SEEK_SET as libc::c_short,
        l_start: 0,
        l_len: 0,
        l_pid: 0,
    };
    match fcntl(file, FcntlArg::F_SETLK(&whole)) {
        Ok(_) => Ok(true),
        Err(nix::Error::EAGAIN | nix::Error::EACCES) => Ok(false),
        // The file system does not support locks: proceed without one.
        Err(nix::Error::ENOLCK | nix::Error::ENOSYS | nix::Error::EOPNOTSUPP) => Ok(true),
        Err(error) => Err(error.into()),
    }
}
