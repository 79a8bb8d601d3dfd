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

/// The expected classification of the errors with one status code.
struct Errors(Expected, Code);

impl Errors {
    /// Checks errors of etcd's `rpctypes`, which are given without their common prefix.
    fn of_etcd(&self, texts: &[&str]) {
        for text in texts {
            self.check(&format!("etcdserver: {text}"));
        }
    }

    fn check(&self, text: &str) {
        let Self(expected, code) = *self;
        let found = classify(&Error::GRpcStatus(Status::new(code, text)));
        assert_eq!(category(&found), expected, "{code:?} {text}");
    }
}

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

/// The errors in etcd's `rpctypes` from 3.4 to 3.7. An error whose code has changed is listed
/// under both codes.
#[test]
fn every_etcd_error_is_classified() {
    use Expected::*;
    Errors(Compacted, OutOfRange).of_etcd(&["mvcc: required revision has been compacted"]);
    Errors(Future, OutOfRange).of_etcd(&["mvcc: required revision is a future revision"]);
    Errors(Full, ResourceExhausted).of_etcd(&["mvcc: database space exceeded"]);
    Errors(LeaseNotFound, NotFound).of_etcd(&["requested lease not found"]);
    Errors(LeaseExists, FailedPrecondition).of_etcd(&["lease already exists"]);
    Errors(Elsewhere, ResourceExhausted).of_etcd(&["too many requests"]);
    // Members do not translate it.
    Errors(Elsewhere, Code::Unknown).of_etcd(&["too many requests"]);
    Errors(Elsewhere, Unavailable).of_etcd(&["no leader"]);
    Errors(Elsewhere, FailedPrecondition).of_etcd(&["not leader"]);
    for code in [Unavailable, FailedPrecondition] {
        Errors(Elsewhere, code).of_etcd(&["not capable", "rpc not supported for learner"]);
    }
    Errors(OldToken, Unauthenticated).of_etcd(&["invalid auth token"]);
    Errors(OldToken, InvalidArgument).of_etcd(&["revision of auth store is old"]);
    Errors(NoToken, InvalidArgument).of_etcd(&["user name is empty"]);
    Errors(Unknown, Unavailable).of_etcd(&[
        "leader changed",
        "server stopped",
        "request timed out",
        "request timed out, possibly due to previous leader failure",
        "request timed out, possibly due to connection lost",
        "request timed out, waiting for the applied index took too long",
        "unhealthy cluster",
    ]);
    Errors(Unknown, Cancelled).of_etcd(&["watch canceled", "request canceled"]);
    Errors(Unknown, DeadlineExceeded).of_etcd(&["context deadline exceeded"]);
    Errors(Final, InvalidArgument).of_etcd(&[
        "key is not provided",
        "key not found",
        "value is provided",
        "lease is provided",
        "ttl is 0",
        "too many operations in txn request",
        "duplicate key given in txn request",
        "request is too large",
        "authentication failed, invalid user ID or password",
        "invalid auth management",
    ]);
    Errors(Final, OutOfRange).of_etcd(&["too large lease TTL"]);
    Errors(Final, DataLoss).of_etcd(&["corrupt cluster"]);
    Errors(Final, PermissionDenied).of_etcd(&["permission denied"]);
    Errors(Final, FailedPrecondition).of_etcd(&["authentication is not enabled"]);
}

/// Errors of requests that this client never sends: users, roles and members.
#[test]
fn errors_of_administrative_requests_are_final() {
    Errors(Expected::Final, NotFound).of_etcd(&["member not found"]);
    Errors(Expected::Final, InvalidArgument).of_etcd(&[
        "role name is empty",
        "permission not given",
        "given member URLs are invalid",
        "wrong downgrade target version format",
        "invalid downgrade target version",
    ]);
    Errors(Expected::Final, FailedPrecondition).of_etcd(&[
        "root user does not exist",
        "root user does not have root role",
        "user name already exists",
        "user name not found",
        "role name already exists",
        "role name not found",
        "role is not granted to the user",
        "permission is not granted to the role",
        "member ID already exist",
        "Peer URLs already exists",
        "re-configuration failed due to not enough started members",
        "can only promote a learner member",
        "can only promote a learner member which is in sync with leader",
        "too many learner members in cluster",
        "bad leader transferee",
        "cluster version not found during downgrade",
        "cluster has a downgrade job in progress",
        "no inflight downgrade job",
    ]);
}

/// Other errors from members and the layers below them.
#[test]
fn errors_without_the_prefix_are_classified() {
    use Expected::*;
    Errors(Elsewhere, Code::Unknown).check("raft proposal dropped");
    Errors(Unknown, Code::Unknown).check("raft: stopped");
    Errors(Unknown, Code::Unknown).check("not a primary lessor");
    Errors(OldToken, Code::Unknown).check("auth: revision in header is old");
    Errors(Final, ResourceExhausted).check("grpc: received message larger than max (9 vs. 8)");
    // Raised by the client while handling the response to an applied request.
    Errors(Unknown, OutOfRange)
        .check("Error, decoded message length too large: found 9 bytes, the limit is: 8 bytes");
    Errors(Unknown, Internal).check("h2 protocol error");
    Errors(Unknown, Unavailable).check("transport is closing");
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
    let found = classify(&Error::GRpcStatus(status));
    assert_eq!(category(&found), Expected::Elsewhere);
}

#[test]
fn watch_cancellations_are_classified_like_errors() {
    let code = "rpc error: code = InvalidArgument desc = etcdserver:";
    let old = format!("{code} revision of auth store is old");
    for (reason, expected) in [
        (old, Expected::OldToken),
        (format!("{code} permission denied"), Expected::Final),
        ("etcdserver: no leader".to_owned(), Expected::Elsewhere),
        (String::new(), Expected::Unknown),
    ] {
        let found = classify_cancellation(&reason);
        assert_eq!(category(&found), expected, "{reason}");
    }
}
