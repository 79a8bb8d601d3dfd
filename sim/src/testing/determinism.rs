//! Checks that a seed produces the same trace in two processes.

use std::sync::Arc;

use super::runs::Runs;
use crate::record::{LostRun, Outcome};
use crate::run::Scenario;
use crate::run::isolation::{OTHER_ENVIRONMENT, Separation, relay_with_digest, with_environment};
use crate::run::runtime::noting_payloads;
use crate::search::try_compare;
use crate::sweep::{Keep, PlannedRun, Source, run_isolated};
use crate::trace::render::{Options, Renderer};

/// The maximum number of traced reruns used to locate a divergence.
const ATTEMPTS_MAX: usize = 3;

/// The number of common lines shown before the first difference.
const COMMON_LINES: usize = 5;

/// The source of nondeterminism that a process host cannot intercept.
const RDRAND: &str = "  on a process host, the usual cause is the `rdrand` or `rdseed` instruction: \
                      configure the library that uses it to take its randomness from the \
                      operating system. OpenSSL and aws-lc do unless `OPENSSL_ia32cap` is changed";

/// A check that has found no difference, because a run has no trace to compare.
#[derive(Debug, thiserror::Error)]
#[error("cannot check determinism, because seed {seed} has no trace: {cause}")]
pub(super) struct Undecided {
    seed: u64,
    cause: LostRun,
}

/// Runs every seed in two processes if the test requests that.
///
/// # Panics
///
/// Panics with a report of the first divergence.
#[track_caller]
pub(super) fn check_determinism(runs: &Runs) -> Result<(), Undecided> {
    if !runs.checks.check_determinism {
        return Ok(());
    }
    let unused = [("check_determinism", runs.checks.seeds.is_none())];
    runs.test.refuse("the replay of a capsule", &unused);
    match compare_seeds(runs) {
        Ok(result) => result,
        Err(error) => panic!("the seeds could not be run twice: {error}"),
    }
}

#[track_caller]
fn compare_seeds(runs: &Runs) -> Result<Result<(), Undecided>, String> {
    let digest = runs.digest();
    let repeat = || -> Result<Vec<PlannedRun>, String> {
        let relayed = relay_with_digest(digest, |separation| {
            with_payloads(separation, || runs.run_all(separation))
        });
        relayed.map_err(|error| error.to_string())?
    };
    let first = repeat()?;
    let second = with_environment(OTHER_ENVIRONMENT, repeat)?;
    for (left, right) in first.iter().zip(&second) {
        let seed = left.plan.seed;
        match try_compare(left, right) {
            Ok(None) => {}
            Ok(Some(difference)) => panic!("\n{}\n", describe(runs, digest, seed, difference)?),
            Err(cause) => return Ok(Err(Undecided { seed, cause })),
        }
    }
    Ok(Ok(()))
}

/// Runs `work` with traces that also cover the packets of clients and those within a host.
/// The setting is process-wide, so it is left off if other tests may share the process.
fn with_payloads<T>(separation: Separation, work: impl FnOnce() -> T) -> T {
    match separation {
        Separation::Process => noting_payloads(work),
        Separation::Thread => work(),
    }
}

/// Describes the first event that differs. A rerun may diverge elsewhere or not at all.
fn describe(
    runs: &Runs,
    digest: u128,
    seed: u64,
    mut difference: Outcome,
) -> Result<String, String> {
    let mut common = Vec::new();
    for _ in 0..ATTEMPTS_MAX {
        let first = traced(runs, digest, seed)?;
        let second = with_environment(OTHER_ENVIRONMENT, || traced(runs, digest, seed))?;
        let Ok(Some(found)) = try_compare(&first, &second) else {
            continue;
        };
        if !first.run.trace.is_empty() && !second.run.trace.is_empty() {
            common = last_common_lines(&first, &second);
        }
        difference = found;
        break;
    }
    let Outcome::Diverged {
        index,
        expected,
        found,
    } = difference
    else {
        unreachable!("a comparison only returns `Outcome::Diverged`");
    };
    let mut lines = vec![
        format!(
            "{} seed {seed}: not deterministic",
            runs.test.scenario.name()
        ),
        format!("  the traces of two processes diverge at record {index}"),
        format!("  first process:  {expected}").replace('\n', "\n  "),
        format!("  second process: {found}").replace('\n', "\n  "),
    ];
    if !common.is_empty() {
        lines.push("  last common events:".to_owned());
        lines.extend(common.iter().map(|line| format!("    {line}")));
    }
    lines.push(
        "  the code depends on something that the seed does not control, such as an address, the \
         process id, an environment variable, a file or a thread"
            .to_owned(),
    );
    if runs.test.policy.has_processes {
        lines.push(RDRAND.to_owned());
    }
    lines.push("reproduce with:".to_owned());
    lines.push(runs.test.id.command(Some(seed)));
    Ok(lines.join("\n"))
}

/// Runs one seed in its own process and captures its trace.
fn traced(runs: &Runs, digest: u128, seed: u64) -> Result<PlannedRun, String> {
    let scenario: Arc<dyn Scenario> = runs.test.scenario.clone();
    let watchdog = runs.watchdog;
    let run = relay_with_digest(digest, |separation: Separation| {
        let watchdog = watchdog.with_separation(separation);
        with_payloads(separation, || {
            run_isolated(&*scenario, Source::Seed(seed), Keep::Trace, watchdog)
        })
        .map_err(|error| error.to_string())
    });
    run.map_err(|error| error.to_string())?
}

fn last_common_lines(first: &PlannedRun, second: &PlannedRun) -> Vec<String> {
    let first = &first.run.trace;
    let second = &second.run.trace;
    let common = first
        .iter()
        .zip(second)
        .take_while(|(left, right)| left == right);
    let mut renderer = Renderer::new(Options::FULL);
    let lines: Vec<_> = common
        .filter_map(|(record, _)| renderer.line(record))
        .collect();
    lines[lines.len().saturating_sub(COMMON_LINES)..].to_vec()
}
