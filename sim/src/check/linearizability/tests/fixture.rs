//! Helpers for writing histories compactly.

use crate::check::linearizability::{Bounds, CheckResult, Model, Verdict, Witness, check};
use crate::history::{Format, History, HistoryLimits, read};

/// Parses Jepsen log lines separated by newlines or bars.
pub(super) fn history<M: Model>(model: &M, text: &str) -> History<M::Call, M::Answer> {
    let (lines, limits) = (text.replace('|', "\n"), HistoryLimits::default());
    let parsed = read(lines.as_bytes(), Some(Format::Jepsen), model, limits);
    parsed.unwrap().0
}

pub(super) fn checked<M: Model>(model: &M, text: &str) -> CheckResult {
    check(model, &history(model, text), Bounds::default())
}

/// Returns the default bounds with another step limit.
pub(super) fn at_most(steps: u64) -> Bounds {
    Bounds {
        steps,
        ..Bounds::default()
    }
}

/// Returns the verdict as a short string.
pub(super) fn verdict<M: Model>(model: &M, text: &str) -> &'static str {
    checked(model, text).verdict.word()
}

/// Returns the witness of a result that must be illegal.
pub(super) fn witness_of(result: CheckResult) -> Witness {
    let Verdict::Illegal(witness) = result.verdict else {
        panic!("{result:?}");
    };
    *witness
}
