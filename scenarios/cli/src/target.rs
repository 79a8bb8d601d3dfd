//! The target of `replay`, `trace` and similar commands: a seed, capsule, plan or trace
//! file.

use std::path::Path;
use std::sync::Arc;

use steadfast_sim::__private::{AnnotatedRun, StoredRun, check_actions, try_digest};
use steadfast_sim::report::FailureReport;
use steadfast_sim::sweep::{Keep, PlannedRun, Source, Watchdog, run_isolated};
use steadfast_sim::trace::Digest;
use steadfast_sim::trace::file::{self, DecodedText, TraceFile};
use steadfast_sim::{Capsule, CapsuleError, Run, RunReport, Scenario};

use crate::capsules::current_build;
use crate::catalogue::Catalogue;
use crate::error::CommandError;
use crate::input::{is_compressed, open_input};
use crate::output::note;
use crate::test_file::is_test_file;

/// The prefix of every trace file.
const TRACE_FILE_PREFIX: &[u8] = b"{\"header\":";

/// The run or file that is named on the command line.
pub(crate) enum Target {
    /// A seed of a scenario.
    Seed {
        scenario: Arc<dyn Scenario>,
        seed: u64,
    },
    /// A capsule or a plan.
    Stored {
        scenario: Arc<dyn Scenario>,
        stored: Box<StoredRun>,
        /// Whether this build wrote it as a capsule, in which case the digest must match.
        is_same_build: bool,
    },
    /// A trace file, which is read instead of run.
    TraceFile,
}

impl Target {
    pub(crate) fn stored(&self) -> Option<&StoredRun> {
        match self {
            Self::Stored { stored, .. } => Some(stored),
            Self::Seed { .. } | Self::TraceFile => None,
        }
    }

    /// Returns the scenario and plan source to run, or `None` for a trace file.
    pub(crate) fn source(&self) -> Option<(&dyn Scenario, Source<'_>)> {
        match self {
            Self::Seed { scenario, seed } => Some((&**scenario, Source::Seed(*seed))),
            Self::Stored {
                scenario, stored, ..
            } => Some((&**scenario, Source::Plan(&stored.plan))),
            Self::TraceFile => None,
        }
    }

    /// Like [`Self::source`], but fails for a trace file. `name` is the command-line argument.
    pub(crate) fn runnable(&self, name: &str) -> Result<(&dyn Scenario, Source<'_>), CommandError> {
        self.source().ok_or_else(|| {
            CommandError::usage(
                format!("{name} is a trace file, which cannot be run"),
                "pass the scenario and seed from its first line",
            )
        })
    }

    /// Resolves a command-line argument to a target.
    pub(crate) fn resolve(
        catalogue: &Catalogue,
        name: &str,
        seed: Option<u64>,
        any_build: bool,
    ) -> Result<Self, CommandError> {
        let path = Path::new(name);
        if let Some(seed) = seed {
            let is_recording = path.is_file() && !is_test_file(name);
            if is_recording && catalogue.iter().all(|entry| entry.scenario.name() != name) {
                return Err(CommandError::usage(
                    format!("--seed: {name} is a file, which already determines the run"),
                    "omit --seed",
                ));
            }
            let scenario = catalogue.find(name, "--seed")?.scenario.clone();
            return Ok(Self::Seed { scenario, seed });
        }
        if !path.exists() || is_test_file(name) {
            let entry = catalogue.find(name, "no such file or scenario")?;
            return Err(CommandError::usage(
                format!(
                    "{} is a scenario, but no seed was given",
                    entry.scenario.name()
                ),
                format!("pass a seed: {name} --seed N"),
            ));
        }
        let prefix = read_prefix(path)?;
        if prefix.starts_with(TRACE_FILE_PREFIX) {
            return Ok(Self::TraceFile);
        }
        if prefix.starts_with(b"+") || prefix.starts_with(b" ") {
            return Err(CommandError::usage(
                format!("{name} is a text trace, which cannot be read back"),
                "export the trace with --format json",
            ));
        }
        if is_compressed(path) {
            return Err(CommandError::usage(
                format!("{name} is compressed, but is not a trace file"),
                "decompress a capsule or a plan first",
            ));
        }
        let stored = StoredRun::read(path).map_err(|error| unreadable(path, &error, any_build))?;
        let input = match stored.capsule {
            Some(_) => format!("capsule {name}: plan.scenario"),
            None => format!("plan {name}: scenario"),
        };
        if any_build && let Some(remark) = stored.earlier_simulator() {
            note(&format!("{name}: {remark}"));
        }
        let is_same_build = !any_build && is_of_this_build(path, &stored)?;
        let scenario = catalogue
            .find(&stored.plan.scenario, &input)?
            .scenario
            .clone();
        check_actions(&*scenario, &stored.plan).map_err(|error| {
            let hint = "correct or remove the operation, or record the run again";
            CommandError::usage(format!("{name}: {error}"), hint)
        })?;
        Ok(Self::Stored {
            // The programs of a test file are not part of the build, and change with every fix.
            is_same_build: is_same_build && !is_test_file(&stored.plan.scenario),
            stored: Box::new(stored.for_hosts_of(&*scenario)),
            scenario,
        })
    }
}

/// Returns the error for an invalid file. If another build wrote it, that is the likely cause.
fn unreadable(path: &Path, error: &CapsuleError, any_build: bool) -> CommandError {
    let build = current_build().ok().filter(|_| !any_build);
    let message = match Capsule::read(path, build.as_ref()) {
        Err(other @ CapsuleError::OtherBuild { .. }) => {
            format!("{other}, which cannot read it: {error}")
        }
        Ok(_) | Err(_) => error.to_string(),
    };
    CommandError::usage(message, error.remedy())
}

/// Returns whether this build wrote a capsule. Prints a note if another build did.
fn is_of_this_build(path: &Path, stored: &StoredRun) -> Result<bool, CommandError> {
    let Some(capsule) = &stored.capsule else {
        return Ok(false);
    };
    let mismatch = if let Some(remark) = stored.earlier_simulator() {
        format!("{}: {remark}", path.display())
    } else if let Some(mismatch) = stored.other_build(path, &current_build()?) {
        mismatch.to_string()
    } else {
        return Ok(true);
    };
    note(&format!(
        "{mismatch}. Running its plan with this build: the digest may differ, as may the \
         outcome (recorded: {}).",
        capsule.outcome
    ));
    Ok(false)
}

/// Returns the first bytes of a file's decoded text.
fn read_prefix(path: &Path) -> Result<Vec<u8>, CommandError> {
    let prefix = open_input(path)
        .map(DecodedText::new)
        .and_then(|mut text| Ok(text.peek(TRACE_FILE_PREFIX.len())?.to_vec()));
    match prefix {
        Err(error) if is_compressed(path) => Err(CommandError::usage(
            format!("cannot decompress {}: {error}", path.display()),
            "use the extension .gz only for a file that gzip has compressed",
        )),
        // The reader of capsules reports any other error.
        prefix => Ok(prefix.unwrap_or_default()),
    }
}

/// Executes a run in its own process.
pub(crate) fn run_once(
    scenario: &dyn Scenario,
    source: Source<'_>,
    keep: Keep,
    watchdog: Watchdog,
) -> Result<PlannedRun, CommandError> {
    run_isolated(scenario, source, keep, watchdog)
        .map_err(|error| CommandError::internal("cannot execute the run", &error))
}

/// Returns the digest of a run, for a command that cannot continue without its trace.
pub(crate) fn require_trace(planned: &PlannedRun) -> Result<Digest, CommandError> {
    try_digest(&planned.run.report).map_err(|lost| CommandError::no_trace(&planned.plan, lost))
}

/// A run with its programs' own events, and the differences from Linux that they have met.
#[derive(Debug)]
pub(crate) struct Replay {
    pub(crate) run: AnnotatedRun,
    hints: Vec<String>,
}

impl Replay {
    /// Returns the text of a report, with `more` lines before its last command.
    pub(crate) fn report(
        replay: Option<&Self>,
        report: FailureReport<'_>,
        more: &[String],
    ) -> String {
        match replay {
            Some(replay) => replay.run.report(report, &[&replay.hints, more].concat()),
            None => report.text_with(more),
        }
    }
}

/// Replays a run to collect its programs' own events.
pub(crate) fn annotate(
    scenario: &dyn Scenario,
    run: &PlannedRun,
    watchdog: Watchdog,
) -> Result<Replay, CommandError> {
    // These are the hints of other runs.
    scenario.take_hints();
    let run = AnnotatedRun::replay(scenario, run, watchdog)
        .map_err(|error| CommandError::internal("cannot replay the run", &error))?;
    let hints = scenario.take_hints();
    Ok(Replay { run, hints })
}

/// Reads a trace file.
pub(crate) fn read_trace(path: &Path) -> Result<TraceFile, CommandError> {
    let named = |error: &dyn std::fmt::Display| format!("trace file {}: {error}", path.display());
    let file = open_input(path)
        .map_err(|error| CommandError::usage(named(&error), "pass a readable file"))?;
    file::read(file).map_err(|error| CommandError::usage(named(&error), error.remedy()))
}

/// Returns the run that a trace file records.
pub(crate) fn recorded_run(trace: TraceFile) -> PlannedRun {
    PlannedRun {
        plan: trace.header.plan,
        run: Run {
            report: RunReport {
                digest: trace.footer.digest,
                records: trace.footer.records,
                ..RunReport::lost(trace.footer.outcome)
            },
            trace: trace.records,
            prefix_digests: Vec::new(),
        },
    }
}
