//! Classification of etcd errors by whether the request may have been applied.
//!
//! Errors are classified by the messages in etcd's `rpctypes`, not by gRPC code: codes vary
//! between releases, and errors that a member does not translate have the code "unknown".
//! [`CLASSES`] lists every message whose class differs from that of its code.

use std::error::Error as StdError;

use etcd_client::Error;
use tonic::{Code, ConnectError, Status};

use crate::store::etcd::wire::{WireError, WireRefusal};

/// The implication of an error message for the request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Class {
    LeaseNotFound,
    LeaseExists,
    Compacted,
    Future,
    /// Possibly applied: some members detect only afterwards that they are over quota.
    Full,
    /// Not applied, and any member would reject it. Carries a remedy if the message has
    /// none.
    Refused(&'static str),
    /// Not applied. Another member may accept it, or this one later.
    NotTaken,
    /// Not applied. The auth token must be refreshed.
    OldToken,
    /// Not applied. An auth token is required.
    NoToken,
}

/// Known error messages, each identified by a unique substring.
const CLASSES: &[(&str, Class)] = &[
    ("lease not found", Class::LeaseNotFound),
    ("lease already exists", Class::LeaseExists),
    ("revision has been compacted", Class::Compacted),
    ("is a future revision", Class::Future),
    ("database space exceeded", Class::Full),
    (
        "corrupt cluster",
        Class::Refused("replace the member whose data differs, then disarm the alarm CORRUPT"),
    ),
    (
        "too many operations in txn",
        Class::Refused("raise --max-txn-ops of the members, or lower `transaction_len_max`"),
    ),
    (
        "request is too large",
        Class::Refused(
            "raise --max-request-bytes of the members, or lower `transaction_bytes_max`",
        ),
    ),
    (
        "received message larger than max",
        Class::Refused(
            "raise --max-request-bytes of the members, or lower `transaction_bytes_max`",
        ),
    ),
    ("too large lease TTL", Class::Refused("")),
    // Rejected before the request is proposed to the cluster.
    ("too many requests", Class::NotTaken),
    ("raft proposal dropped", Class::NotTaken),
    // Rejected before the request is read.
    ("no leader", Class::NotTaken),
    ("not leader", Class::NotTaken),
    ("not capable", Class::NotTaken),
    ("not supported for learner", Class::NotTaken),
    ("invalid auth token", Class::OldToken),
    ("revision of auth store is old", Class::OldToken),
    // The same, untranslated.
    ("revision in header is old", Class::OldToken),
    ("user name is empty", Class::NoToken),
];

fn class(text: &str) -> Option<Class> {
    let mut known = CLASSES.iter();
    known
        .find(|(part, _)| text.contains(part))
        .map(|(_, class)| *class)
}

/// The cause of a failed call.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Failure {
    /// A new token would not help.
    Error(WireError),
    /// The member requires a new token. Carries the error to return if the retry also
    /// fails.
    Token(WireError),
}

impl From<Failure> for WireError {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::Error(error) | Failure::Token(error) => error,
        }
    }
}

impl From<WireRefusal> for Failure {
    fn from(refusal: WireRefusal) -> Self {
        Self::Error(refusal.into())
    }
}

impl Class {
    fn into_failure(self, text: &str) -> Failure {
        let not_taken = || WireError::NotTaken {
            reason: text.to_owned(),
        };
        match self {
            Self::LeaseNotFound => WireRefusal::LeaseNotFound.into(),
            Self::LeaseExists => WireRefusal::LeaseExists.into(),
            Self::Compacted => WireRefusal::Compacted.into(),
            Self::Future => WireRefusal::Future.into(),
            Self::Full => WireRefusal::Full.into(),
            Self::Refused("") => refused(text),
            Self::Refused(advice) => refused(&format!("{text}: {advice}")),
            Self::NotTaken => Failure::Error(not_taken()),
            // A new token is accepted unless users are modified concurrently.
            Self::OldToken => Failure::Token(not_taken()),
            Self::NoToken => {
                let reason = format!(
                    "{text}: set `etcd_user` and `etcd_password`, or call `EtcdCluster::user`"
                );
                Failure::Token(WireRefusal::Other { reason }.into())
            }
        }
    }
}

fn refused(text: &str) -> Failure {
    let reason = text.to_owned();
    WireRefusal::Other { reason }.into()
}

fn lost(reason: String) -> Failure {
    Failure::Error(WireError::Lost { reason })
}

/// Returns the error for a response that does not match the request.
pub(super) fn unexpected(what: &str) -> WireError {
    let reason = format!("unexpected response from etcd: {what}");
    WireError::Lost { reason }
}

/// Classifies the error of a call.
pub(super) fn classify(error: &Error) -> Failure {
    match error {
        Error::GRpcStatus(status) => of_status(status),
        // The crate returns this for a response without a TTL.
        Error::LeaseKeepAliveError(reason) if reason == "lease not found" => {
            WireRefusal::LeaseNotFound.into()
        }
        Error::InvalidArgs(_)
        | Error::InvalidUri(_)
        | Error::InvalidMetadataValue(_)
        | Error::EndpointsNotManaged
        | Error::EndpointError(_) => refused(&error.to_string()),
        Error::IoError(_)
        | Error::TransportError(_)
        | Error::WatchError(_)
        | Error::Utf8Error(_)
        | Error::LeaseKeepAliveError(_)
        | Error::ElectError(_)
        | Error::Internal(_) => lost(error.to_string()),
    }
}

/// Classifies a connection or authentication error, which occurs before the request is
/// sent.
pub(super) fn not_connected(error: &Error) -> WireError {
    match classify(error).into() {
        WireError::Lost { reason } => WireError::NotTaken { reason },
        certain @ (WireError::NotTaken { .. } | WireError::Refused(_)) => certain,
    }
}

/// Returns `true` if the error indicates that authentication is disabled.
pub(super) fn is_auth_disabled(error: &Error) -> bool {
    matches!(error, Error::GRpcStatus(status)
        if status.message().contains("authentication is not enabled"))
}

/// Returns `true` if etcd denied the request to an authenticated user.
pub(super) fn is_permission_denied(error: &Error) -> bool {
    matches!(error, Error::GRpcStatus(status)
        if matches!(status.message(), "etcdserver: permission denied" | "auth: permission denied"))
}

/// Returns `true` if the client discarded a response because of its size.
pub(super) fn is_oversized(error: &Error) -> bool {
    matches!(error, Error::GRpcStatus(status)
        if status.code() == Code::OutOfRange && status.message().contains("length too large"))
}

/// Returns `true` if the request failed before a member read it.
pub(super) fn is_unread(error: &Error) -> bool {
    matches!(error, Error::GRpcStatus(status)
        if never_sent(status) || status.message().contains("no leader"))
}

/// Classifies the reason for which a member canceled a watch.
pub(super) fn classify_cancellation(reason: &str) -> Failure {
    match class(reason) {
        Some(class) => class.into_failure(reason),
        None if reason.is_empty() => lost("the member canceled the watch".to_owned()),
        None => refused(reason),
    }
}

fn of_status(status: &Status) -> Failure {
    let text = status.message();
    if never_sent(status) {
        let reason = text.to_owned();
        return Failure::Error(WireError::NotTaken { reason });
    }
    if let Some(class) = class(text) {
        return class.into_failure(text);
    }
    match status.code() {
        Code::InvalidArgument
        | Code::NotFound
        | Code::AlreadyExists
        | Code::PermissionDenied
        | Code::FailedPrecondition
        | Code::Unimplemented
        | Code::Unauthenticated => refused(text),
        // The client itself returns the last two for an oversized response.
        Code::Ok
        | Code::Cancelled
        | Code::Unknown
        | Code::DeadlineExceeded
        | Code::Aborted
        | Code::Internal
        | Code::Unavailable
        | Code::DataLoss
        | Code::OutOfRange
        | Code::ResourceExhausted => lost(status.to_string()),
    }
}

/// Returns `true` if connecting failed, so the request was never sent.
fn never_sent(status: &Status) -> bool {
    let mut source = status.source();
    while let Some(error) = source {
        if error.is::<ConnectError>() {
            return true;
        }
        source = error.source();
    }
    false
}

#[cfg(test)]
#[path = "errors_tests.rs"]
mod tests;
