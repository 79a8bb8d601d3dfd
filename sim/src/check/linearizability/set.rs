//! A checker that compares the additions to a set with its final reads.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use steadfast_base::label::Label;

use super::recorded::Recorded;
use crate::check::framework::{Checker, Findings, checker_metadata, invariants};
use crate::history::{Invocation, Moment, Operation, Outcome, Value, Vocabulary};
use crate::trace::Record;

invariants! {
    NO_LOST_VALUE = "every acknowledged value is in the final read":
        "every acknowledged value is in the final read";
    NO_EXTRA_VALUE = "no value is read more often than it was added":
        "no value is read more often than it was added";
    pub(in crate::check) FINAL_READ = "a read follows the last acknowledged addition":
        "a read follows the last acknowledged addition";
}

/// The number of values, and of operations, that a violation lists.
const VALUES_MAX: usize = 10;
const OPERATIONS_MAX: usize = 3;

/// Checks the history of a set, which a run [records](crate::history::HistoryRecorder) under one
/// name. Its operations are `add` (value → null) and `read` (null → list), and each key is a set of
/// its own. The successful reads of one process, the *reader*, are final. Other reads may be stale.
///
/// - A final read of each set was invoked after its last acknowledged addition.
/// - Every final read contains all values that were acknowledged before it, and no value more often
///   than that value may have been added.
/// - No other read contains a value that cannot have been added.
///
/// Values should be unique, because a second addition hides the loss of the first. Like
/// [`Linearizable`](super::Linearizable), the checker rejects an invalid or empty history.
pub struct FinalRead {
    recorded: Recorded<Set>,
    reader: &'static str,
}

impl FinalRead {
    /// Creates a checker for the history with the given name, which is also the checker's name.
    /// The process `reader` can have threads, which are named `reader/THREAD`.
    #[must_use]
    pub const fn new(name: &'static str, reader: &'static str) -> Self {
        Self {
            recorded: Recorded::new(name),
            reader,
        }
    }
}

impl Checker for FinalRead {
    checker_metadata!(name: self.recorded.name, reads_traffic: false);

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        self.recorded.observe(&Set, record, findings);
    }

    fn finish(&mut self, findings: &mut Findings) {
        let Some(history) = self.recorded.finish(findings) else {
            return;
        };
        for violation in check(history.operations(), Some(self.reader), "record") {
            findings.violated(violation.invariant, violation.detail);
        }
    }
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::check) enum Call {
    Add(Value),
    Read,
}

impl fmt::Display for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Add(value) => write!(f, "add {value}"),
            Self::Read => f.write_str("read"),
        }
    }
}

pub(in crate::check) struct Set;

impl Vocabulary for Set {
    type Call = Call;
    type Answer = Value;

    fn op(&self, call: &Call) -> &str {
        match call {
            Call::Add(_) => "add",
            Call::Read => "read",
        }
    }

    fn call(&self, invocation: Invocation<'_>) -> Result<Call, String> {
        match invocation.op {
            "add" if invocation.value.is_null() => Err("add needs a value".to_owned()),
            "add" => Ok(Call::Add(invocation.value.clone())),
            "read" => Ok(Call::Read),
            op => Err(format!("a set has the operations add and read, not {op:?}")),
        }
    }

    fn answer(&self, call: &Call, value: &Value) -> Result<Value, String> {
        match (call, value) {
            (Call::Add(_), _) => Ok(Value::Null),
            (Call::Read, Value::List(_)) => Ok(value.clone()),
            (Call::Read, _) => Err(format!("read returns a list, not {value}")),
        }
    }

    fn returns_list(&self, call: &Call) -> bool {
        *call == Call::Read
    }
}

type SetOperation = Operation<Call, Value>;

pub(in crate::check) struct Violation {
    pub(in crate::check) invariant: &'static str,
    pub(in crate::check) detail: String,
}

/// The rule that selects the final reads.
enum Finality<'a> {
    /// All reads of this process.
    Reader(&'a str),
    /// A file does not mark them, so they follow from the order of its operations.
    Inferred {
        /// The processes that have read before the additions to all sets were over.
        early_readers: BTreeSet<&'a Label>,
    },
}

impl<'a> Finality<'a> {
    fn infer(operations: &'a [SetOperation]) -> Self {
        let end = end_of_additions(operations.iter());
        let is_early = |op: &&SetOperation| op.call == Call::Read && Some(op.invoked) < end;
        let early = operations.iter().filter(is_early);
        Self::Inferred {
            early_readers: early.map(|read| &read.process).collect(),
        }
    }

    /// Returns the invocations of the final reads among the operations of one set.
    fn select(&self, operations: &[&SetOperation]) -> BTreeSet<Moment> {
        let mut reads = operations.to_vec();
        reads.retain(|op| op.call == Call::Read && matches!(op.outcome, Outcome::Ok(_)));
        match self {
            Self::Reader(reader) => reads.retain(|read| read.is_by(reader)),
            Self::Inferred { early_readers } => {
                let end = end_of_additions(operations.iter().copied());
                let last = reads.last().map(|read| read.invoked);
                let mut processes = BTreeSet::new();
                reads.reverse();
                // A process may poll until its replica has converged.
                reads.retain(|read| processes.insert(&read.process));
                reads.retain(|read| {
                    // The workload may end with a stale read, well before the final ones.
                    let is_workload =
                        early_readers.contains(&read.process) && read.completed < last;
                    Some(read.invoked) == last || Some(read.invoked) > end && !is_workload
                });
            }
        }
        reads.iter().map(|read| read.invoked).collect()
    }
}

/// Returns the last moment at which an addition was invoked or acknowledged.
fn end_of_additions<'a>(operations: impl Iterator<Item = &'a SetOperation>) -> Option<Moment> {
    let ends = operations.filter_map(|operation| match (&operation.call, &operation.outcome) {
        (Call::Add(_), Outcome::Ok(_)) => operation.completed,
        (Call::Add(_), _) => Some(operation.invoked),
        (Call::Read, _) => None,
    });
    ends.max()
}

/// Returns the first violation of each set. Without a `reader`, the final reads are inferred. `unit`
/// is that of the history's positions.
pub(in crate::check) fn check(
    operations: &[SetOperation],
    reader: Option<&str>,
    unit: &str,
) -> Vec<Violation> {
    let mut sets = BTreeMap::<&Label, Vec<&SetOperation>>::new();
    for operation in operations {
        sets.entry(&operation.key).or_default().push(operation);
    }
    let finality = reader.map_or_else(|| Finality::infer(operations), Finality::Reader);
    let violations = sets.values().map(|set| check_set(set, &finality, unit));
    violations.filter_map(Result::err).collect()
}

/// Returns the reason why a history could hide a loss, if there is one.
pub(in crate::check) fn weakness(operations: &[SetOperation]) -> Option<&'static str> {
    let mut added = BTreeSet::new();
    for operation in operations {
        if let (Call::Add(value), Outcome::Ok(_)) = (&operation.call, &operation.outcome) {
            let is_new = added.insert((&operation.key, value));
            if !is_new {
                return Some("a value was acknowledged twice, which would hide its loss");
            }
        }
    }
    added.is_empty().then_some("no addition was acknowledged")
}

/// Checks the operations of one set, which are in the order of their invocations.
fn check_set(
    operations: &[&SetOperation],
    finality: &Finality<'_>,
    unit: &str,
) -> Result<(), Violation> {
    let mut additions = Vec::new();
    let mut reads = Vec::new();
    // The number of additions of each value that may have taken effect.
    let mut possible = BTreeMap::<&Value, usize>::new();
    for operation in operations.iter().copied() {
        match (&operation.call, &operation.outcome) {
            (Call::Add(value), outcome) => {
                additions.push((value, operation));
                *possible.entry(value).or_default() += usize::from(*outcome != Outcome::Failed);
            }
            (Call::Read, Outcome::Ok(Value::List(values))) => reads.push((operation, values)),
            (Call::Read, _) => {}
        }
    }
    let final_reads = finality.select(operations);
    let is_final = |read: &SetOperation| final_reads.contains(&read.invoked);
    let mut acknowledged = additions.clone();
    acknowledged.retain(|(_, addition)| matches!(addition.outcome, Outcome::Ok(_)));
    let last_read = reads.iter().rfind(|(read, _)| is_final(read));
    let unread = acknowledged.iter().find(|(_, addition)| {
        last_read.is_none_or(|(read, _)| addition.completed > Some(read.invoked))
    });
    for (read, values) in reads {
        let is_final = is_final(read);
        let mut counts = BTreeMap::<&Value, usize>::new();
        for value in values.iter() {
            let count = counts.entry(value).or_default();
            // A scan during additions may return a value twice.
            *count = if is_final { *count + 1 } else { 1 };
        }
        if is_final {
            check_losses(&counts, &acknowledged, read, unit)?;
        }
        counts.retain(|value, count| *count > possible.get(value).copied().unwrap_or(0));
        if let Some((first, _)) = counts.first_key_value() {
            let text = format!(
                "{} read has values that are repeated, failed or were never added: {}",
                if is_final { "the final" } else { "a" },
                list(counts.keys().copied())
            );
            let of_first = additions.iter().filter(|(value, _)| value == first);
            return Err(Violation {
                invariant: NO_EXTRA_VALUE,
                detail: describe(
                    &text,
                    unit,
                    of_first.map(|(_, addition)| *addition),
                    Some(read),
                ),
            });
        }
    }
    // This comes last, so that it hides no loss: for a file, it only makes the verdict unknown.
    if let Some((_, addition)) = unread {
        let text = "no final read starts after this addition, so its loss would go unnoticed";
        return Err(Violation {
            invariant: FINAL_READ,
            detail: describe(text, unit, [*addition].into_iter(), None),
        });
    }
    Ok(())
}

/// Checks that `read`, which has returned `counts`, contains the values acknowledged before it.
fn check_losses(
    counts: &BTreeMap<&Value, usize>,
    acknowledged: &[(&Value, &SetOperation)],
    read: &SetOperation,
    unit: &str,
) -> Result<(), Violation> {
    let mut expected = acknowledged.to_vec();
    expected.retain(|(_, addition)| addition.completed < Some(read.invoked));
    let mut lost = expected.clone();
    lost.retain(|(value, _)| !counts.contains_key(value));
    let Some((_, first)) = lost.first() else {
        return Ok(());
    };
    let text = format!(
        "the final read lacks {} of {} acknowledged values: {}",
        lost.len(),
        expected.len(),
        list(lost.iter().map(|(value, _)| *value))
    );
    Err(Violation {
        invariant: NO_LOST_VALUE,
        detail: describe(&text, unit, [*first].into_iter(), Some(read)),
    })
}

fn list<'a>(mut values: impl Iterator<Item = &'a Value>) -> String {
    let listed = values.by_ref().take(VALUES_MAX);
    let mut words: Vec<String> = listed.map(Value::to_string).collect();
    words.extend(values.next().map(|_| "…".to_owned()));
    words.join(", ")
}

/// Appends operations to `text`, in the form of a witness, from which a report selects their records.
fn describe<'a>(
    text: &str,
    unit: &str,
    additions: impl Iterator<Item = &'a SetOperation>,
    read: Option<&'a SetOperation>,
) -> String {
    let mut lines = vec![text.to_owned(), format!("operations, by {unit} number:")];
    for operation in additions.take(OPERATIONS_MAX).chain(read) {
        let (process, call) = (operation.process.escape_debug(), &operation.call);
        let start = operation.invoked.position;
        let end = operation.completed.map(|end| end.position.to_string());
        let end = end.as_deref().unwrap_or("end");
        let key = if operation.key.is_empty() {
            String::new()
        } else {
            format!(" of {:?}", operation.key.as_str())
        };
        let result = match &operation.outcome {
            Outcome::Ok(Value::List(values)) => format!("[{}]", list(values.iter())),
            Outcome::Ok(_) => "acknowledged".to_owned(),
            Outcome::Failed => "failed".to_owned(),
            Outcome::Unknown => "indeterminate".to_owned(),
        };
        lines.push(format!(
            "  {start} to {end} process {process}: {call}{key} -> {result}"
        ));
    }
    lines.join("\n")
}
