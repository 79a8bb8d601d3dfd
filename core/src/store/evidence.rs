//! Describes the user's reads and transactions for the simulator's failure reports.

use std::fmt::Display;

use super::{
    Compare, Consistency, Engine, Entry, Key, Operand, Operation, Read, Reading, Relation,
    Transacted, Transaction,
};
use crate::runtime::audit::{ExtendedEvidence, STEPS_TARGET};
use crate::runtime::{AnyRuntime, Observer as _};

/// The start of all keys that the library uses by default.
const LIBRARY_PREFIX: &[u8] = b"steadfast";

/// Maximum number of bytes of a value, and of items of a list, in a description.
const BYTES_MAX: usize = 40;
const ITEMS_MAX: usize = 4;

/// A pending call, which is attested when it is dropped. It exists only in a replay for a report, and
/// is boxed to keep the futures of all other calls small.
pub(super) struct Call {
    runtime: AnyRuntime,
    key: Key,
    request: String,
    result: Result<String, String>,
}

impl Call {
    pub(super) fn read(engine: &dyn Engine, read: &Read) -> Option<Box<Self>> {
        Self::start(engine, read.range().start(), &|| describe_read(read))
    }

    pub(super) fn transact(engine: &dyn Engine, transaction: &Transaction) -> Option<Box<Self>> {
        let key = match transaction
            .success()
            .first()
            .or(transaction.failure().first())?
        {
            Operation::Put { key, .. } => key,
            Operation::Delete(range) => range.start(),
            Operation::Read(read) => read.range().start(),
        };
        Self::start(engine, key, &|| describe_transaction(transaction))
    }

    fn start(engine: &dyn Engine, key: &Key, request: &dyn Fn() -> String) -> Option<Box<Self>> {
        let (runtime, _) = engine.audited()?;
        let is_wanted = !key.starts_with(LIBRARY_PREFIX)
            && tracing::enabled!(target: STEPS_TARGET, tracing::Level::TRACE);
        is_wanted.then(|| {
            Box::new(Self {
                runtime: runtime.clone(),
                key: key.clone(),
                request: request(),
                result: Err("cancelled before the response".to_owned()),
            })
        })
    }

    pub(super) fn set_result<T>(
        &mut self,
        result: &Result<T, impl Display>,
        describe: fn(&T) -> String,
    ) {
        self.result = result
            .as_ref()
            .map(describe)
            .map_err(|error| format!("error: {error}"));
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        let (Ok(result) | Err(result)) = &self.result;
        self.runtime.audit_extended(&ExtendedEvidence::StoreCall {
            key: self.key.to_string().into(),
            text: format!("{} -> {result}", self.request),
            is_error: self.result.is_err(),
        });
    }
}

fn describe_read(read: &Read) -> String {
    let range = read.range();
    match (read.revision, read.consistency) {
        (Some(revision), _) => format!("get {range} at {revision}"),
        (None, Consistency::Local) => format!("get {range} locally"),
        (None, Consistency::Linearizable) => format!("get {range}"),
    }
}

fn describe_transaction(transaction: &Transaction) -> String {
    let success = list(transaction.success(), describe_operation);
    let condition = list(transaction.compares(), describe_compare);
    match (transaction.compares(), transaction.failure()) {
        ([], _) => success,
        (_, []) => format!("{success} if {condition}"),
        (_, failure) => format!(
            "{success} if {condition}, else {}",
            list(failure, describe_operation)
        ),
    }
}

fn describe_operation(operation: &Operation) -> String {
    match operation {
        Operation::Put { key, value, lease } => match lease {
            Some(lease) => format!("put {key} = {} under {lease}", quoted(value)),
            None => format!("put {key} = {}", quoted(value)),
        },
        Operation::Delete(range) => format!("delete {range}"),
        Operation::Read(read) => describe_read(read),
    }
}

fn describe_compare(compare: &Compare) -> String {
    let relation = match compare.relation() {
        Relation::Equal => "==",
        Relation::NotEqual => "!=",
        Relation::Less => "<",
        Relation::Greater => ">",
    };
    let (field, operand) = match compare.operand() {
        Operand::Value(value) => ("value", quoted(value)),
        Operand::Version(version) => ("version", version.to_string()),
        Operand::CreateRevision(revision) => ("created", revision.to_string()),
        Operand::ModRevision(revision) => ("modified", revision.to_string()),
        Operand::Lease(Some(lease)) => ("lease", lease.to_string()),
        Operand::Lease(None) => ("lease", "none".to_owned()),
    };
    format!("{field}({}) {relation} {operand}", compare.range())
}

pub(super) fn describe_reading(reading: &Reading) -> String {
    let entry = |it: &Entry| format!("{} = {} of {}", it.key, quoted(&it.value), it.mod_revision);
    let entries = list(&reading.entries, entry);
    match reading.count {
        0 => "nothing".to_owned(),
        count if reading.more => format!("{} of {count} keys: {entries}", reading.entries.len()),
        _ => entries,
    }
}

pub(super) fn describe_transacted(transacted: &Transacted) -> String {
    if transacted.succeeded {
        format!("ok, {}", transacted.revision)
    } else {
        "the condition is false".to_owned()
    }
}

fn quoted(bytes: &[u8]) -> String {
    let rest = if bytes.len() > BYTES_MAX { "…" } else { "" };
    format!(
        "\"{}\"{rest}",
        bytes[..bytes.len().min(BYTES_MAX)].escape_ascii()
    )
}

fn list<T>(items: &[T], describe: fn(&T) -> String) -> String {
    let mut parts: Vec<String> = items.iter().take(ITEMS_MAX).map(describe).collect();
    if items.len() > ITEMS_MAX {
        parts.push(format!("{} more", items.len() - ITEMS_MAX));
    }
    parts.join(", ")
}
