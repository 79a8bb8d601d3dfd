//! The reachability assertions that the workloads of `steadfast-host` evaluate.

/// Holds if the clients work.
pub const ACKNOWLEDGED: &str = "an operation of a client succeeds";
/// Holds if clients without a history, which may ignore their errors, have the right addresses.
pub const REACHED: &str = "a client reaches a host";
/// Holds if a lost write could be noticed.
pub const OBSERVED: &str = "a read succeeds after a write";
/// Holds if there is something to lose.
pub const WRITTEN: &str = "a write succeeds";
/// Holds if the loss of any value could be noticed.
pub const UNIQUE: &str = "every acknowledged value is unique";
/// Holds if the transactions could conflict.
pub const INTERACTED: &str = "a transaction of a client reads an append of another";
/// Holds if faults affect the clients.
pub const OVERLAPPED: &str = "a fault takes effect while a client is running";
/// Holds if the clients show that the system has recovered.
pub const RESUMED: &str = "every kind of operation succeeds after the last fault";

/// The start of the assertions that end with the name of a selector.
pub const SELECTS: &str = "a host is named by the selector ";
/// The start of those that end with the name of an operation.
pub const SUCCEEDS: &str = "a client completes with `ok` an operation that is named ";

/// The part of its name that marks the assertion that a test file's scheduled fault has an effect.
/// Journals store assertions only by name.
pub const OF_SCHEDULE: &str = " of `schedule` ";

const SEE_ERRORS: &str = "see the clients' errors with `trace FILE.toml --seed N --domain run`";

/// The start of each assertion, with the description of the opposite, and
/// a remedy. A cause precedes its effects.
pub(super) const DESCRIPTIONS: [(&str, &str, &str); 9] = [
    (
        SELECTS,
        "a selector named no host in any run",
        "see its attempts with `trace FILE.toml --seed N --domain run`; if it never ran, run more \
         seeds",
    ),
    (
        ACKNOWLEDGED,
        "no operation of a client succeeded in any run",
        SEE_ERRORS,
    ),
    (WRITTEN, "no write succeeded in any run", SEE_ERRORS),
    (
        OBSERVED,
        "no read succeeded after a write in any run",
        "read a key that the clients have written, before overwriting it; if there is a `check`, \
         only the reads that it prints count",
    ),
    (
        UNIQUE,
        "every run acknowledged a value twice, which would hide its loss",
        "derive distinct values from `{number}`, and print one operation for all retries",
    ),
    (
        INTERACTED,
        "no transaction of a client read an append of another in any run",
        "let the clients read the keys to which they append",
    ),
    (
        SUCCEEDS,
        "some operation of the clients succeeded in no run",
        "the summary names it; print `ok` with a result for a request that the system refuses",
    ),
    (
        OVERLAPPED,
        "the clients always ended before a fault had an effect",
        "pace them to last for `duration`",
    ),
    (
        RESUMED,
        "the clients never showed that the system serves after the last fault",
        "let them run after the faults, or set `allow_unavailability`",
    ),
];
