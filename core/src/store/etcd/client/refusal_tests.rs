//! Tests of how each etcd error message is classified.

use Code::{
    Cancelled, DataLoss, DeadlineExceeded, FailedPrecondition, Internal, InvalidArgument, NotFound,
    OutOfRange, PermissionDenied, ResourceExhausted, Unauthenticated, Unavailable,
};

use super::*;

/// The classification of an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Is {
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
const ERRORS: &[(Is, &[(Code, &str)])] = &[
    (
        Is::Compacted,
        &[(OutOfRange, "mvcc: required revision has been compacted")],
    ),
    (
        Is::Future,
        &[(OutOfRange, "mvcc: required revision is a future revision")],
    ),
    (
        Is::Full,
        &[(ResourceExhausted, "mvcc: database space exceeded")],
    ),
    (
        Is::LeaseNotFound,
        &[(NotFound, "requested lease not found")],
    ),
    (
        Is::LeaseExists,
        &[(FailedPrecondition, "lease already exists")],
    ),
    (
        Is::Elsewhere,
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
        Is::OldToken,
        &[
            (Unauthenticated, "invalid auth token"),
            (InvalidArgument, "revision of auth store is old"),
        ],
    ),
    (Is::NoToken, &[(InvalidArgument, "user name is empty")]),
    (
        Is::Unknown,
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
        Is::Final,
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
const OTHERS: &[(Is, Code, &str)] = &[
    (Is::Elsewhere, Code::Unknown, "raft proposal dropped"),
    (Is::Unknown, Code::Unknown, "raft: stopped"),
    (Is::Unknown, Code::Unknown, "not a primary lessor"),
    (
        Is::OldToken,
        Code::Unknown,
        "auth: revision in header is old",
    ),
    (
        Is::Final,
        ResourceExhausted,
        "grpc: received message larger than max (9 vs. 8)",
    ),
    // Raised by the client while handling the response to an applied request.
    (
        Is::Unknown,
        OutOfRange,
        "Error, decoded message length too large: found 9 bytes, the limit is: 8 bytes",
    ),
    (Is::Unknown, Internal, "h2 protocol error"),
    (Is::Unknown, Unavailable, "transport is closing"),
];

fn is(failure: &Failure) -> Is {
    match failure {
        Failure::Error(WireError::Refused(refusal)) => match refusal {
            WireRefusal::LeaseNotFound => Is::LeaseNotFound,
            WireRefusal::LeaseExists => Is::LeaseExists,
            WireRefusal::Compacted => Is::Compacted,
            WireRefusal::Future => Is::Future,
            WireRefusal::Full => Is::Full,
            WireRefusal::Other { .. } => Is::Final,
        },
        Failure::Error(WireError::NotTaken { .. }) => Is::Elsewhere,
        Failure::Error(WireError::Lost { .. }) => Is::Unknown,
        Failure::Token(WireError::NotTaken { .. }) => Is::OldToken,
        Failure::Token(_) => Is::NoToken,
    }
}

#[test]
fn every_error_of_etcd_says_what_was_done() {
    let listed = ERRORS.iter().flat_map(|(expected, errors)| {
        let errors = errors.iter();
        errors.map(|(code, text)| (*expected, *code, format!("etcdserver: {text}")))
    });
    let others = OTHERS.iter();
    let others = others.map(|(expected, code, text)| (*expected, *code, (*text).to_owned()));
    for (expected, code, text) in listed.chain(others) {
        let status = Status::new(code, text.as_str());
        let found = failed(&Error::GRpcStatus(status));
        assert_eq!(is(&found), expected, "{code:?} {text}");
    }
}

#[test]
fn no_text_has_two_meanings() {
    for (index, (text, _)) in MEANINGS.iter().enumerate() {
        let first = MEANINGS.iter().position(|(part, _)| text.contains(part));
        assert_eq!(first, Some(index), "{text}");
    }
}

#[test]
fn what_found_no_connection_was_not_taken() {
    let refused = ConnectError("connection refused".into());
    let status = Status::from_error(Box::new(refused));
    assert_eq!(is(&failed(&Error::GRpcStatus(status))), Is::Elsewhere);
}

#[test]
fn watches_are_ended_in_the_same_words() {
    let code = "rpc error: code = InvalidArgument desc = etcdserver:";
    for (reason, expected) in [
        (
            format!("{code} revision of auth store is old"),
            Is::OldToken,
        ),
        (format!("{code} permission denied"), Is::Final),
        ("etcdserver: no leader".to_owned(), Is::Elsewhere),
        (String::new(), Is::Unknown),
    ] {
        assert_eq!(is(&ended(&reason)), expected, "{reason}");
    }
}
