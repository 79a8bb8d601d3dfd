//! `steadfast test`: a sweep of a test file.

use clap::Arg;
use steadfast_sim::__private::{Doubt, Evidence, checks_tasks, doubts};
use steadfast_sim::Scenario;

use super::arguments::RunArguments;
use super::seeds::run_seeds;
use crate::catalogue::Catalogue;
use crate::error::CommandError;
use crate::exit_code::ExitCode;
use crate::output::{Output, note};
use crate::sweep::EMPTY_SHARD;
use crate::sweep::failure_groups::FailureGroup;
use crate::sweep::results::{Findings, Totals, effects_by_kind};
use crate::test_file::{is_optional, is_test_file};

/// The default for test files, whose runs take seconds.
pub(super) const SEEDS: u64 = 20;

/// The arguments of `run` that apply only to scenarios.
const UNSUPPORTED: [&str; 4] = ["compare", "quick", "searches", "specimens"];

/// Adapts an argument of `run` to `test`.
pub(crate) fn adapt(argument: Arg) -> Arg {
    match argument.get_id().as_str() {
        "scenarios" => argument
            .value_name("FILE.toml")
            .num_args(1)
            .action(clap::ArgAction::Set)
            .required(true)
            .help("The test file, as described in docs/test-files.md"),
        "seeds" => argument
            .help("Seeds to run: A..B (excluding B), A..=B, or a single number [default: 0..20]"),
        "time" => argument.help("Keep running new seeds for this long, such as 10m or 8h"),
        "shrink" => argument.help(
            "Time limit for shrinking each distinct failure; 0 disables shrinking [default: up to 50 runs]",
        ),
        id if UNSUPPORTED.contains(&id) => argument.hide(true),
        _ => argument,
    }
}

pub(crate) fn test(
    arguments: &RunArguments,
    catalogue: &Catalogue,
    output: &mut Output,
) -> Result<ExitCode, CommandError> {
    if let Some(name) = arguments.scenarios.iter().find(|name| !is_test_file(name)) {
        return Err(CommandError::usage(
            format!("{name} is not a test file, whose name ends with .toml"),
            "use `run` for a built-in scenario",
        ));
    }
    run(&arguments.resolved(catalogue)?, catalogue, output)
}

/// Sweeps a test file. It is swept alone, so that other runs cannot make it look conclusive.
pub(super) fn run(
    arguments: &RunArguments,
    catalogue: &Catalogue,
    output: &mut Output,
) -> Result<ExitCode, CommandError> {
    if arguments.scenarios.len() > 1 || arguments.quick || arguments.specimens {
        return Err(CommandError::usage(
            "a test file runs alone, as a sweep over seeds",
            "see `test --help` for its options",
        ));
    }
    run_seeds(arguments, catalogue, output)
}

/// Returns the reasons why a sweep has no verdict although no run found a bug, if there are any.
pub(crate) fn inconclusive(totals: &mut Totals) -> Option<CommandError> {
    let doubt = |(reason, remedy)| Doubt::new(reason, remedy);
    let all = if totals.sum().runs == 0 {
        vec![doubt(EMPTY_SHARD)]
    } else if totals.groups.len() == 0 {
        note_unused_kinds(totals);
        doubts(evidence(totals))
    } else {
        // A single real failure decides the sweep.
        let undecided = totals.groups.iter().map(FailureGroup::inconclusive);
        let undecided: Vec<_> = undecided.collect::<Option<_>>()?;
        vec![doubt(undecided.first()?.describe())]
    };
    let (last, earlier) = all.split_last()?;
    for Doubt { reason, remedy } in earlier {
        CommandError::usage(reason, remedy).print();
    }
    let mut error = CommandError::usage(&last.reason, &last.remedy);
    error.code = ExitCode::Unknown;
    totals.findings.doubts = all;
    Some(error)
}

fn evidence(totals: &Totals) -> Evidence {
    let mut unchecked = totals.findings.doubts.clone();
    if totals.findings.is_undecided {
        let reason = "the leaks were not counted, because the sweep has ended early";
        unchecked.push(Doubt::new(reason, "resume the sweep, or run it again"));
    }
    let faults = || totals.faults.values();
    Evidence {
        is_test_file: true,
        planned_faults: faults().map(|figures| figures.planned).sum(),
        effective_faults: faults().map(|figures| figures.effective).sum(),
        never_held: totals.never_held(),
        unchecked,
    }
}

/// Returns the findings of a sweep whose census has not run.
pub(super) fn unexamined(file: &dyn Scenario, arguments: &RunArguments) -> Findings {
    let note = if arguments.no_census {
        "not checked: leaks, because of --no-census"
    } else {
        "not checked: leaks and determinism, because the sweep has ended early"
    };
    Findings {
        is_undecided: checks_tasks(file) && !arguments.no_census,
        doubts: Vec::new(),
        notes: vec![note.to_owned()],
    }
}

/// Mentions each kind of fault that has had no effect.
fn note_unused_kinds(totals: &mut Totals) {
    let effects = effects_by_kind(&totals.faults);
    // Where crashes find no unsynced data, a torn write has nothing to change.
    let has_crashed = effects.get("crash").is_some_and(|count| *count > 0);
    let is_expected = |kind: &str| {
        kind == "torn_tail" && has_crashed || is_optional(kind, |kind| effects.contains_key(kind))
    };
    for (kind, count) in &effects {
        if *count == 0 && !is_expected(kind) {
            let text = format!("no `{kind}` fault had an effect");
            note(&text);
            totals.findings.notes.push(text);
        }
    }
}
