//! Tests of how each etcd error message is classified.

use Code::{
    Cancelled, DataLoss, DeadlineExceeded, FailedPrecondition, Internal, InvalidArgument, NotFound,
    OutOfRange, PermissionDenied, ResourceExhausted, Unauthenticated, Unavailable,
};

use super::*;

/// The classification of an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Expected {
    Compacted,
    Future,
    Full,
    LeaseNotFound,
    LeaseExists,
    /// Not applied, and not retryable.
    Final,
    /// Not applied; retried on another member.
    Elsewhere,
    /// Not applied; retried with a new token, then on another member.
    OldToken,
    /// Not applied; retried with a token, then final.
    NoToken,
    /// Indeterminate.
    Unknown,
}

/// The errors in etcd's `rpctypes` from 3.4 to 3.7, without their common prefix. An error
/// whose code has changed is listed under both codes.
const ERRORS: &[(Expected, &[(Code, &str)])] = &[
    (
        Expected::Compacted,
        &[(OutOfRange, "mvcc: required revision has been compacted")],
    ),
    (
        Expected::Future,
        &[(OutOfRange, "mvcc: required revision is a future revision")],
    ),
    (
        Expected::Full,
        &[(ResourceExhausted, "mvcc: database space exceeded")],
    ),
    (
        Expected::LeaseNotFound,
        &[(NotFound, "requested lease not found")],
    ),
    (
        Expected::LeaseExists,
        &[(FailedPrecondition, "lease already exists")],
    ),
    (
        Expected::Elsewhere,
        &[
            (ResourceExhausted, "too many requests"),
            // Members do not translate it.
            (Code::Unknown, "too many requests"),
            (Unavailable, "no leader"),
            (FailedPrecondition, "not leader"),
            (Unavailable, "not capable"),
            (FailedPrecondition, "not capable"),
            (Unavailable, "rpc not supported for learner"),
            (FailedPrecondition, "rpc not supported for learner"),
        ],
    ),
    (
        Expected::OldToken,
        &[
            (Unauthenticated, "invalid auth token"),
            (InvalidArgument, "revision of auth store is old"),
        ],
    ),
    (
        Expected::NoToken,
        &[(InvalidArgument, "user name is empty")],
    ),
    (
        Expected::Unknown,
        &[
            (Unavailable, "leader changed"),
            (Unavailable, "server stopped"),
            (Unavailable, "request timed out"),
            (
                Unavailable,
                "request timed out, possibly due to previous leader failure",
            ),
            (
                Unavailable,
                "request timed out, possibly due to connection lost",
            ),
            (
                Unavailable,
                "request timed out, waiting for the applied index took too long",
            ),
            (Unavailable, "unhealthy cluster"),
            (Cancelled, "watch canceled"),
            (Cancelled, "request canceled"),
            (DeadlineExceeded, "context deadline exceeded"),
        ],
    ),
    (
        Expected::Final,
        &[
            (InvalidArgument, "key is not provided"),
            (InvalidArgument, "key not found"),
            (InvalidArgument, "value is provided"),
            (InvalidArgument, "lease is provided"),
            (InvalidArgument, "ttl is 0"),
            (InvalidArgument, "too many operations in txn request"),
            (InvalidArgument, "duplicate key given in txn request"),
            (InvalidArgument, "request is too large"),
            (OutOfRange, "too large lease TTL"),
            (DataLoss, "corrupt cluster"),
            (PermissionDenied, "permission denied"),
            (
                InvalidArgument,
                "authentication failed, invalid user ID or password",
            ),
            (FailedPrecondition, "authentication is not enabled"),
            (InvalidArgument, "invalid auth management"),
            // Errors of requests that this client never sends: users, roles and members.
            (FailedPrecondition, "root user does not exist"),
            (FailedPrecondition, "root user does not have root role"),
            (FailedPrecondition, "user name already exists"),
            (FailedPrecondition, "user name not found"),
            (FailedPrecondition, "role name already exists"),
            (FailedPrecondition, "role name not found"),
            (InvalidArgument, "role name is empty"),
            (InvalidArgument, "permission not given"),
            (FailedPrecondition, "role is not granted to the user"),
            (FailedPrecondition, "permission is not granted to the role"),
            (FailedPrecondition, "member ID already exist"),
            (FailedPrecondition, "Peer URLs already exists"),
            (
                FailedPrecondition,
                "re-configuration failed due to not enough started members",
            ),
            (InvalidArgument, "given member URLs are invalid"),
            (NotFound, "member not found"),
            (FailedPrecondition, "can only promote a learner member"),
            (
                FailedPrecondition,
                "can only promote a learner member which is in sync with leader",
            ),
            (FailedPrecondition, "too many learner members in cluster"),
            (FailedPrecondition, "bad leader transferee"),
            (
                FailedPrecondition,
                "cluster version not found during downgrade",
            ),
            (InvalidArgument, "wrong downgrade target version format"),
            (InvalidArgument, "invalid downgrade target version"),
            (
                FailedPrecondition,
                "cluster has a downgrade job in progress",
            ),
            (FailedPrecondition, "no inflight downgrade job"),
        ],
    ),
];

/// Other errors from members and the layers below them.
const OTHERS: &[(Expected, Code, &str)] = &[
    (Expected::Elsewhere, Code::Unknown, "raft proposal dropped"),
    (Expected::Unknown, Code::Unknown, "raft: stopped"),
    (Expected::Unknown, Code::Unknown, "not a primary lessor"),
    (
        Expected::OldToken,
        Code::Unknown,
        "auth: revision in header is old",
    ),
    (
        Expected::Final,
        ResourceExhausted,
        "grpc: received message larger than max (9 vs. 8)",
    ),
    // Raised by the client while handling the response to an applied request.
    (
        Expected::Unknown,
        OutOfRange,
        "Error, decoded message length too large: found 9 bytes, the limit is: 8 bytes",
    ),
    (Expected::Unknown, Internal, "h2 protocol error"),
    (Expected::Unknown, Unavailable, "transport is closing"),
];

fn category(failure: &Failure) -> Expected {
    match failure {
        Failure::Error(WireError::Refused(refusal)) => match refusal {
            WireRefusal::LeaseNotFound => Expected::LeaseNotFound,
            WireRefusal::LeaseExists => Expected::LeaseExists,
            WireRefusal::Compacted => Expected::Compacted,
            WireRefusal::Future => Expected::Future,
            WireRefusal::Full => Expected::Full,
            WireRefusal::Other { .. } => Expected::Final,
        },
        Failure::Error(WireError::NotTaken { .. }) => Expected::Elsewhere,
        Failure::Error(WireError::Lost { .. }) => Expected::Unknown,
        Failure::Token(WireError::NotTaken { .. }) => Expected::OldToken,
        Failure::Token(_) => Expected::NoToken,
    }
}

#[test]
fn every_etcd_error_is_classified() {
    let listed = ERRORS.iter().flat_map(|(expected, errors)| {
        let errors = errors.iter();
        errors.map(|(code, text)| (*expected, *code, format!("etcdserver: {text}")))
    });
    let others = OTHERS.iter();
    let others = others.map(|(expected, code, text)| (*expected, *code, (*text).to_owned()));
    for (expected, code, text) in listed.chain(others) {
        let status = Status::new(code, text.as_str());
        let found = classify(&Error::GRpcStatus(status));
        assert_eq!(category(&found), expected, "{code:?} {text}");
    }
}

#[test]
fn no_message_matches_two_classes() {
    for (index, (text, _)) in CLASSES.iter().enumerate() {
        let first = CLASSES.iter().position(|(part, _)| text.contains(part));
        assert_eq!(first, Some(index), "{text}");
    }
}

#[test]
fn connect_error_is_not_taken() {
    let refused = ConnectError("connection refused".into());
    let status = Status::from_error(Box::new(refused));
    assert_eq!(
        category(&classify(&Error::GRpcStatus(status))),
        Expected::Elsewhere
    );
}

#[test]
fn watch_cancellations_are_classified_like_errors() {
    let code = "rpc error: code = InvalidArgument desc = etcdserver:";
    for (reason, expected) in [
        (
            format!("{code} revision of auth store is old"),
            Expected::OldToken,
        ),
        (format!("{code} permission denied"), Expected::Final),
        ("etcdserver: no leader".to_owned(), Expected::Elsewhere),
        (String::new(), Expected::Unknown),
    ] {
        assert_eq!(
            category(&classify_cancellation(&reason)),
            expected,
            "{reason}"
        );
    }
}
