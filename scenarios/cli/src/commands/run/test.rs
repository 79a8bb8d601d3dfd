//! `steadfast test`: a sweep of a test file.

use clap::Arg;
use steadfast_host::__private::{OVERLAPPED, describe_untested};
use steadfast_sim::__private::checks_tasks;
use steadfast_sim::Scenario;

use super::arguments::RunArguments;
use super::seeds::run_seeds;
use crate::catalogue::Catalogue;
use crate::error::CommandError;
use crate::exit_code::ExitCode;
use crate::output::{Output, warn};
use crate::sweep::EMPTY_SHARD;
use crate::sweep::results::{Findings, Totals, effects_by_kind};
use crate::test_file::{is_optional, is_test_file};

/// The default for test files, whose runs take seconds.
pub(super) const SEEDS: u64 = 20;

const UNDECIDED_LEAKS: (&str, &str) = (
    "`check_tasks` could not determine whether the hosts leak",
    "resume the sweep if it was interrupted; otherwise see the warnings, and let the clients run \
     again with new values from $STEADFAST_INCARNATION, or allow the site",
);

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

/// Returns the reason why a sweep has no verdict although no run found a bug, if there is one. Warns
/// about faults that had no effect, or none on the clients.
pub(crate) fn inconclusive(totals: &mut Totals) -> Option<CommandError> {
    let (message, hint) = if totals.groups.len() == 0 {
        untested(totals).or(totals.findings.is_undecided.then_some(UNDECIDED_LEAKS))?
    } else if (totals.groups.iter()).all(|group| group.inconclusive().is_some()) {
        totals.groups.iter().next()?.inconclusive()?.describe()
    } else {
        return None;
    };
    let mut error = CommandError::usage(message, hint);
    error.code = ExitCode::Unknown;
    Some(error)
}

/// Returns the findings of a sweep whose census has not run.
pub(super) fn unexamined(file: &dyn Scenario, arguments: &RunArguments) -> Findings {
    let reason = if arguments.no_census {
        "of --no-census"
    } else {
        "the sweep has ended early"
    };
    Findings {
        is_undecided: checks_tasks(file) && !arguments.no_census,
        warnings: Vec::new(),
        notes: vec![format!("not checked: leaks and orphans, because {reason}")],
    }
}

/// Returns a message and a hint if the runs, which have all passed, have tested nothing.
fn untested(totals: &mut Totals) -> Option<(&'static str, &'static str)> {
    if totals.sum().runs == 0 {
        return Some(EMPTY_SHARD);
    }
    let mut report = |text: &str| {
        warn(text);
        totals.findings.warnings.push(text.to_owned());
    };
    let effects = effects_by_kind(&totals.faults);
    let unused = effects.iter().filter(|(_, count)| **count == 0);
    // Where crashes find no unsynced data, a torn write has nothing to change.
    let has_crashed = effects.get("crash").is_some_and(|count| *count > 0);
    let is_expected = |kind: &str| {
        kind == "torn_tail" && has_crashed || is_optional(kind, |kind| effects.contains_key(kind))
    };
    for (kind, _) in unused.clone().filter(|(kind, _)| !is_expected(kind)) {
        report(&format!("no `{kind}` fault had an effect"));
    }
    if totals.assertions.get(OVERLAPPED) == Some(&false) {
        report(
            "the clients always ended before a fault had an effect: pace them to last for `duration`",
        );
    }
    if let Some(reason) = describe_untested(&totals.never_held()) {
        return Some(reason);
    }
    (!effects.is_empty() && unused.count() == effects.len()).then_some((
        "no fault had an effect in any run",
        "run more seeds, or choose `kinds` and times at which the hosts are busy",
    ))
}
