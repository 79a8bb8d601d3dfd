//! Checks whether two runs of one plan were identical.

use crate::run::watchdog::PlannedRun;
use crate::search::capsule::file::Capsule;
use crate::record::outcome::Outcome;
use crate::record::run_report::RunReport;
use crate::record::trace::digest::Digest;
use crate::record::trace::recorder::Recorder;
use crate::record::trace::difference::first_difference;
use crate::record::trace::recorder::first_differing_prefix;

/// Compares two runs. Returns `None` if they have the same digest and outcome, and
/// [`Outcome::Diverged`] otherwise. The outcome identifies the first differing event if
/// both traces are available, or else the first differing block of records.
#[must_use]
pub fn compare(expected: &PlannedRun, found: &PlannedRun) -> Option<Outcome> {
    let (left, right) = (&expected.run.report, &found.run.report);
    if left.known_digest() == right.known_digest() && left.outcome.key() == right.outcome.key() {
        return None;
    }
    let traces = (&expected.run.trace, &found.run.trace);
    if !traces.0.is_empty()
        && !traces.1.is_empty()
        && let Some(difference) = first_difference(traces.0, traces.1)
    {
        return Some(Outcome::Diverged {
            index: difference.index,
            expected: difference.expected,
            found: difference.found,
        });
    }
    let prefixes = (
        expected.run.prefix_digests.as_slice(),
        found.run.prefix_digests.as_slice(),
    );
    Some(diverged(
        prefixes,
        left.records.min(right.records),
        summary(left),
        summary(right),
    ))
}

/// Compares a run with the one recorded in a capsule. Returns `None` if they are identical.
#[must_use]
pub fn compare_with_capsule(capsule: &Capsule, found: &PlannedRun) -> Option<Outcome> {
    let report = &found.run.report;
    if capsule.digest == report.known_digest() && capsule.outcome == report.outcome.key() {
        return None;
    }
    let prefixes = (
        capsule.prefix_digests.as_slice(),
        found.run.prefix_digests.as_slice(),
    );
    Some(diverged(
        prefixes,
        capsule.records.min(report.records),
        format!(
            "{}, according to the capsule",
            text(&capsule.outcome, capsule.digest, capsule.records)
        ),
        summary(report),
    ))
}

fn diverged(
    (left, right): (&[Digest], &[Digest]),
    shorter: u64,
    expected: String,
    found: String,
) -> Outcome {
    // If no block differs, the runs diverge in the final block, which has no digest.
    let common = left.len().min(right.len()) as u64 * Recorder::PREFIX_RECORDS;
    let index = first_differing_prefix(left, right).unwrap_or(common.min(shorter));
    Outcome::Diverged {
        index,
        expected,
        found,
    }
}

fn summary(report: &RunReport) -> String {
    text(&report.outcome.key(), report.known_digest(), report.records)
}

fn text(outcome: &str, digest: Option<Digest>, records: u64) -> String {
    match digest {
        Some(digest) => format!("{outcome}, {records} records, digest {digest}"),
        None => format!("{outcome}, process killed or crashed"),
    }
}
