//! Verdicts on history files, for `steadfast check`. Not public API.

use std::io::BufRead;

use serde::Serialize;

use super::anomaly::{Anomaly, HIDDEN_LOSS, REUSED_VALUE, UNDRAINED_QUEUE, is_ok};
use super::list_append::{self, Isolation, Transactions};
use super::queue::{self, Delivery, Messages};
use crate::check::linearizability::set::{self, FINAL_READ, Set};
use crate::history::{
    Format, HistoryError, HistoryFile, HistoryLimits, Operation, Outcome, Vocabulary,
};

/// The key of the finding that a history is too weak to show an anomaly.
const VACUOUS: &str = "vacuous";

/// The number of findings that are kept. A history of sets can have one for each key.
const FINDINGS_MAX: usize = 10;

/// A model whose check needs no search.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub enum FileModel {
    /// A set, whose last reads are final.
    Set,
    /// Transactions.
    ListAppend(Isolation),
    /// Queues.
    Queue(Delivery),
}

/// The meaning of a finding, from the least to the most severe.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum FileVerdict {
    /// There is no finding.
    Valid,
    /// The history could hide an anomaly.
    Unknown,
    /// The history has an anomaly.
    Invalid,
    /// The clients have broken a rule of the model.
    Unusable,
}

/// An anomaly, or a reason why there is no verdict.
#[derive(Debug, Serialize)]
#[non_exhaustive]
pub struct FileFinding {
    /// The stored key of the invariant.
    pub invariant: &'static str,
    /// The text for a reader.
    pub explanation: String,
}

/// The result of [`check_file`].
#[derive(Debug, Serialize)]
#[non_exhaustive]
pub struct FileReport {
    /// The verdict of the most severe finding.
    pub verdict: FileVerdict,
    /// The name of the file's format.
    pub input: &'static str,
    /// The number of operations.
    pub operations: usize,
    /// The number of those that have failed.
    pub failed: usize,
    /// The number of those that are indeterminate.
    pub unknown: usize,
    /// The findings, the most severe first.
    pub findings: Vec<FileFinding>,
}

/// Reads a history and checks it.
///
/// # Errors
///
/// See [`HistoryFile::read`].
pub fn check_file(
    input: impl BufRead,
    format: Option<Format>,
    model: FileModel,
) -> Result<FileReport, HistoryError> {
    let limits = HistoryLimits::default();
    Ok(match model {
        FileModel::Set => {
            let file = HistoryFile::read(input, format, &Set, limits)?;
            let operations = file.history.operations();
            let violations = set::check(operations, None, file.place).into_iter();
            let findings = violations.map(|violation| FileFinding {
                invariant: violation.invariant,
                explanation: violation.detail,
            });
            report(&file, findings.collect(), set::weakness(operations))
        }
        FileModel::ListAppend(isolation) => {
            let file = HistoryFile::read(input, format, &Transactions, limits)?;
            let operations = file.history.operations();
            let findings = explain(&list_append::check(operations, isolation, None), file.place);
            report(&file, findings, list_append::weakness(operations))
        }
        FileModel::Queue(delivery) => {
            let file = HistoryFile::read(input, format, &Messages, limits)?;
            let operations = file.history.operations();
            let findings = explain(&queue::check(operations, delivery, None), file.place);
            report(&file, findings, queue::weakness(operations))
        }
    })
}

fn explain(anomalies: &[Anomaly], unit: &str) -> Vec<FileFinding> {
    let explain = |anomaly: &Anomaly| FileFinding {
        invariant: anomaly.invariant,
        explanation: anomaly.text(unit),
    };
    anomalies.iter().map(explain).collect()
}

fn report<V: Vocabulary>(
    file: &HistoryFile<V>,
    mut findings: Vec<FileFinding>,
    weakness: Option<&str>,
) -> FileReport {
    // A weak history matters only if it shows no anomaly.
    if findings.is_empty()
        && let Some(weakness) = weakness
    {
        findings.push(FileFinding {
            invariant: VACUOUS,
            explanation: weakness.to_owned(),
        });
    }
    findings.sort_by_key(|finding| std::cmp::Reverse(verdict(finding)));
    findings.truncate(FINDINGS_MAX);
    let operations = file.history.operations();
    let has_failed = |operation: &&Operation<_, _>| matches!(operation.outcome, Outcome::Failed);
    let failed = operations.iter().filter(has_failed).count();
    FileReport {
        verdict: findings.first().map_or(FileVerdict::Valid, verdict),
        input: file.format.word(),
        operations: operations.len(),
        failed,
        unknown: operations.iter().filter(|op| !is_ok(op)).count() - failed,
        findings,
    }
}

fn verdict(finding: &FileFinding) -> FileVerdict {
    match finding.invariant {
        REUSED_VALUE => FileVerdict::Unusable,
        FINAL_READ | HIDDEN_LOSS | UNDRAINED_QUEUE | VACUOUS => FileVerdict::Unknown,
        _ => FileVerdict::Invalid,
    }
}
