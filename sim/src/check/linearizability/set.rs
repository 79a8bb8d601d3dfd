//! A checker that compares the additions to a set with its final read.

use std::fmt;

use steadfast::Label;
use steadfast::collections::SortedMap;

use super::recorded::Recorded;
use crate::check::framework::{Checker, Findings, invariants};
use crate::history::{Invocation, Operation, Outcome, Value, Vocabulary};
use crate::trace::Record;

invariants! {
    NO_LOST_VALUE = "every acknowledged value is in the final read":
        "every acknowledged value is in the final read";
    NO_EXTRA_VALUE = "no value is read more often than it was added":
        "no value is read more often than it was added";
    FINAL_READ = "a read follows the last acknowledged addition":
        "a read follows the last acknowledged addition";
}

/// The number of values, and of operations, that a violation lists.
const VALUES_MAX: usize = 10;
const OPERATIONS_MAX: usize = 3;

/// Checks the history of a set, which a run [records](crate::history::HistoryRecorder) under one
/// name. Its operations are `add` (value → null) and `read` (null → list), and each key is a set of
/// its own. Only the last successful read of each set is checked:
///
/// - It was invoked after the last acknowledged addition.
/// - It contains every acknowledged value.
/// - It contains no value more often than that value may have been added.
///
/// Like [`Linearizable`](super::Linearizable), it rejects an invalid or empty history.
pub struct FinalRead(Recorded<Set>);

impl FinalRead {
    /// Creates a checker for the history with the given name, which is also the checker's name.
    #[must_use]
    pub const fn new(name: &'static str) -> Self {
        Self(Recorded::new(name))
    }
}

impl Checker for FinalRead {
    fn name(&self) -> &'static str {
        self.0.name
    }

    fn reads_traffic(&self) -> bool {
        false
    }

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        self.0.observe(&Set, record, findings);
    }

    fn finish(&mut self, findings: &mut Findings) {
        let Some(history) = self.0.finish(findings) else {
            return;
        };
        let mut sets = SortedMap::<&Label, Vec<&SetOperation>>::new();
        for operation in history.operations() {
            sets.entry(&operation.key).or_default().push(operation);
        }
        for violation in sets.values().filter_map(|set| judge(set).err()) {
            findings.violated(violation.invariant, violation.detail);
        }
    }
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Call {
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

struct Set;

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
}

type SetOperation = Operation<Call, Value>;

struct Violation {
    invariant: &'static str,
    detail: String,
}

/// Checks the operations of one set, which are in the order of their invocations.
fn judge(operations: &[&SetOperation]) -> Result<(), Violation> {
    let mut additions = Vec::new();
    let mut last_read = None;
    for operation in operations.iter().copied() {
        match (&operation.call, &operation.outcome) {
            (Call::Add(value), _) => additions.push((value, operation)),
            (Call::Read, Outcome::Ok(Value::List(values))) => last_read = Some((operation, values)),
            (Call::Read, _) => {}
        }
    }
    let mut acknowledged = additions.clone();
    acknowledged.retain(|(_, addition)| matches!(addition.outcome, Outcome::Ok(_)));
    let unread = acknowledged.iter().find(|(_, addition)| {
        last_read.is_none_or(|(read, _)| addition.completed > Some(read.invoked))
    });
    if let Some((_, addition)) = unread {
        let text = "no successful read starts after this addition, so its loss would go unnoticed";
        return Err(Violation {
            invariant: FINAL_READ,
            detail: describe(text, [*addition].into_iter(), None),
        });
    }
    let Some((read, values)) = last_read else {
        return Ok(());
    };
    let mut counts = SortedMap::<&Value, usize>::new();
    for value in values {
        *counts.entry(value).or_default() += 1;
    }
    let mut lost = acknowledged.clone();
    lost.retain(|(value, _)| !counts.contains_key(value));
    if !lost.is_empty() {
        let text = format!(
            "the final read lacks {} of {} acknowledged values: {}",
            lost.len(),
            acknowledged.len(),
            list(lost.iter().map(|(value, _)| *value))
        );
        let first = lost.iter().map(|(_, addition)| *addition).take(1);
        return Err(Violation {
            invariant: NO_LOST_VALUE,
            detail: describe(&text, first, Some(read)),
        });
    }
    check_surplus(counts, &additions, read)
}

/// Checks that an addition accounts for each of the values that `read` has returned.
fn check_surplus<'a>(
    mut counts: SortedMap<&'a Value, usize>,
    additions: &[(&'a Value, &SetOperation)],
    read: &SetOperation,
) -> Result<(), Violation> {
    for (value, addition) in additions {
        if let Some(count) = counts.get_mut(value)
            && addition.outcome != Outcome::Failed
        {
            *count = count.saturating_sub(1);
        }
    }
    counts.retain(|_, count| *count > 0);
    let Some((first, _)) = counts.first_key_value() else {
        return Ok(());
    };
    let text = format!(
        "the final read has values that are repeated, failed or were never added: {}",
        list(counts.keys().copied())
    );
    let of_first = additions.iter().filter(|(value, _)| value == first);
    Err(Violation {
        invariant: NO_EXTRA_VALUE,
        detail: describe(&text, of_first.map(|(_, addition)| *addition), Some(read)),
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
    additions: impl Iterator<Item = &'a SetOperation>,
    read: Option<&'a SetOperation>,
) -> String {
    let mut lines = vec![text.to_owned(), "operations, by record number:".to_owned()];
    for operation in additions.take(OPERATIONS_MAX).chain(read) {
        let Operation { process, call, .. } = operation;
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
