//! Describes requests, responses and changes in the details of violations.

use std::fmt::{Display, Formatter, Result};

use super::call::{Call, Change, Found, Keys, Response, Row, Step, StepResult};
use crate::common::listed;

fn under(lease: Option<u64>) -> String {
    lease.map_or_else(String::new, |lease| format!(" under lease {lease}"))
}

impl Display for Keys {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        match self {
            Self::One(key) => write!(f, "{key:?}"),
            Self::Prefix(prefix) => write!(f, "the prefix {prefix:?}"),
            Self::Between(first, end) => write!(f, "{first:?}..{end:?}"),
            Self::Since(first) => write!(f, "{first:?}.."),
        }
    }
}

impl Display for Row {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        let (key, value, lease) = (&self.key, &self.value, under(self.lease));
        let (version, created, changed) = (self.version, self.created, self.changed);
        write!(
            f,
            "{key:?} = {value:?}{lease} (v{version}, r{created} to r{changed})"
        )
    }
}

impl Display for Found {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        let (rows, more) = (listed(&self.rows), if self.more { " and more" } else { "" });
        write!(f, "{} keys at r{}: {rows}{more}", self.count, self.revision)
    }
}

impl Display for Change {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        match self {
            Self::Put { row, .. } => write!(f, "put {row}"),
            Self::Deleted { key, .. } => write!(f, "delete {key:?}"),
        }
    }
}

impl Display for Step {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        match self {
            Self::Put { key, value, lease } => {
                write!(f, "put {key:?} = {value:?}{}", under(*lease))
            }
            Self::Delete(keys) => write!(f, "delete {keys}"),
            Self::Read(read) => write!(f, "get {}", read.keys),
        }
    }
}

impl Display for StepResult {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        match self {
            Self::Put(previous) => write!(f, "replaced {}", listed(previous)),
            Self::Deleted(count) => write!(f, "deleted {count}"),
            Self::Read(found) => found.fmt(f),
        }
    }
}

impl Display for Call {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        match self {
            Self::Read(read) => match read.at {
                Some(revision) => write!(f, "get {} at r{revision}", read.keys),
                None => write!(f, "get {}", read.keys),
            },
            Self::Change(change) if change.conditions.is_empty() => {
                f.write_str(&listed(&change.then))
            }
            Self::Change(change) => {
                let keys = listed(change.conditions.iter().map(|test| &test.keys));
                let [then, otherwise] = [&change.then, &change.otherwise].map(listed);
                write!(f, "{then} on a condition of {keys}, else {otherwise}")
            }
            Self::Grant { ttl_ms, .. } => write!(f, "grant a lease for {ttl_ms} ms"),
            Self::Renew(lease) => write!(f, "renew lease {lease}"),
            Self::Revoke(lease) => write!(f, "revoke lease {lease}"),
            Self::Lease(lease) => write!(f, "get lease {lease}"),
            Self::Leases => f.write_str("list the leases"),
            Self::Compact(revision) => write!(f, "compact at r{revision}"),
            Self::Watch(keys, revision) => write!(f, "watch {keys} from r{revision}"),
        }
    }
}

/// Describes whether a call was accepted, and at which revision.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "no check of a limit or a revision needs the others"
)]
pub(crate) fn verdict(response: &Response) -> String {
    use super::call::Rejection::{Compacted, Full, Future, Invalid};
    match response {
        Response::Found(found) => format!("returned {found}"),
        Response::Watching(revision) => format!("started at r{revision}"),
        Response::Rejected(Invalid(reason)) => format!("was rejected: {reason}"),
        Response::Rejected(Compacted { requested, oldest }) => {
            format!("was rejected, because r{requested} precedes r{oldest}")
        }
        Response::Rejected(Future { requested, newest }) => {
            format!("was rejected, because r{requested} follows r{newest}")
        }
        Response::Rejected(Full { bytes, .. }) => format!("was rejected at {bytes} bytes in use"),
        Response::Busy => "was rejected, because too many are in flight".to_owned(),
        Response::Unavailable(reason) => format!("had no effect: {reason}"),
        Response::Unknown(reason) => format!("is indeterminate: {reason}"),
        _ => "was not rejected as invalid".to_owned(),
    }
}
