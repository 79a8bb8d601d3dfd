//! Describes reads and transactions for the simulator's failure reports.

use std::fmt::Display;

use super::{
    Compare, Consistency, Engine, Entry, KeyRange, LeaseId, Operand, Operation, Read, Reading,
    Relation, Transacted, Transaction,
};
use crate::runtime::audit::{Detail, Evidence, STEPS_TARGET};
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
    keys: Vec<Vec<u8>>,
    request: String,
    result: Result<String, String>,
}

impl Call {
    pub(super) fn read(engine: &dyn Engine, read: &Read) -> Option<Box<Self>> {
        let key = read.range().start();
        if is_internal(key) {
            return None;
        }
        Self::start(engine, &|| (vec![key.to_vec()], describe_read(read)))
    }

    pub(super) fn transact(engine: &dyn Engine, transaction: &Transaction) -> Option<Box<Self>> {
        Self::start(engine, &|| {
            let operations = transaction.success().iter().chain(transaction.failure());
            let keys = operations.map(|operation| match operation {
                Operation::Put { key, .. } => key,
                Operation::Delete(range) => range.start(),
                Operation::Read(read) => read.range().start(),
            });
            let compares = transaction.compares().iter();
            let keys = keys.chain(compares.map(|compare| compare.range().start()));
            let keys = keys.map(|key| key.to_vec()).collect();
            (keys, describe_transaction(transaction))
        })
    }

    /// Attests a renewal that has failed. The keys of its lease may have expired without an event.
    pub(super) fn failed_renewal(engine: &dyn Engine, lease: LeaseId, error: &dyn Display) {
        if let Some(mut call) = Self::start(engine, &|| (Vec::new(), format!("renew {lease}"))) {
            call.result = Err(format!("error: {error}"));
        }
    }

    /// `describe` returns the keys and the description of the request.
    fn start(
        engine: &dyn Engine,
        describe: &dyn Fn() -> (Vec<Vec<u8>>, String),
    ) -> Option<Box<Self>> {
        let (runtime, _) = engine.audited()?;
        tracing::enabled!(target: STEPS_TARGET, tracing::Level::TRACE).then(|| {
            let (keys, request) = describe();
            Box::new(Self {
                runtime: runtime.clone(),
                keys,
                request,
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
        self.runtime.audit(&Evidence::Detail(Detail::StoreRequest {
            is_internal: self.keys.first().is_some_and(|key| is_internal(key)),
            keys: std::mem::take(&mut self.keys),
            request: std::mem::take(&mut self.request),
            result: result.clone(),
            is_error: self.result.is_err(),
        }));
    }
}

/// Attests an error that a later request may not get.
pub(super) fn attest_outage(engine: &dyn Engine, error: &dyn Display) {
    if let Some((runtime, _)) = engine.audited()
        && tracing::enabled!(target: STEPS_TARGET, tracing::Level::TRACE)
    {
        runtime.audit(&Evidence::Detail(Detail::StoreOutage(error.to_string())));
    }
}

fn is_internal(key: &[u8]) -> bool {
    key.starts_with(LIBRARY_PREFIX)
}

fn describe_read(read: &Read) -> String {
    let range = describe_range(read.range());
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
        Operation::Put { key, value, lease } => {
            // The library's values are binary.
            let put = if is_internal(key) {
                format!("put {} ({} bytes)", readable(key), value.len())
            } else {
                format!("put {key} = {}", quoted(value))
            };
            match lease {
                Some(lease) => format!("{put} under {lease}"),
                None => put,
            }
        }
        Operation::Delete(range) => format!("delete {}", describe_range(range)),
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
    format!(
        "{field}({}) {relation} {operand}",
        describe_range(compare.range())
    )
}

/// Omits the end of a range of the library's keys, which only repeats its prefix.
fn describe_range(range: &KeyRange) -> String {
    if is_internal(range.start()) {
        readable(range.start())
    } else {
        range.to_string()
    }
}

/// Returns a key of the library, with a slash in place of each binary length or number.
fn readable(key: &[u8]) -> String {
    let parts = key.split(|byte| !matches!(byte, b' '..=b'~') || *byte == b'/');
    let parts = parts.filter(|part| !part.is_empty());
    Vec::from_iter(parts.map(String::from_utf8_lossy)).join("/")
}

pub(super) fn describe_reading(reading: &Reading) -> String {
    let entries = list(&reading.entries, |entry: &Entry| {
        let value = quoted(&entry.value);
        format!("{} = {value} of {}", entry.key, entry.mod_revision)
    });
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

pub(crate) fn quoted(bytes: &[u8]) -> String {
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
