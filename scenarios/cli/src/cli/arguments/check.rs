//! Arguments of `check`.

use std::path::PathBuf;

use clap::{Args, ValueEnum};

use super::Format;

/// Long help text that describes the history formats and models.
pub(super) const HELP: &str = "\
A history is a list of events in real-time order. Supported formats:

  jepsen   Jepsen log lines, with or without the prefix before the process; other
           loggers and continuation lines are ignored:
             INFO  jepsen.util - 0  :invoke  :cas  [1 4]
             INFO  jepsen.util - 0  :info    :cas  :timed-out
  edn      maps on one or more lines each, at the top level or in a vector or list:
             {:process 0, :type :invoke, :f :append, :key \"k\", :value \"x\"}
             {:process 0, :type :ok, :f :append, :key \"k\", :value \"x\"}
  json     objects, laid out like edn; an optional first line is {\"history_version\":1}:
             {\"process\":0,\"type\":\"invoke\",\"op\":\"write\",\"key\":\"k\",\"value\":3,\"time\":120}
             {\"process\":0,\"type\":\"ok\",\"time\":340}
           If Jepsen's f field replaces op, Jepsen's conventions apply.

The file may be gzip-compressed, be encoded as UTF-8 or UTF-16, and use any line
endings. Other fields and nemesis events are ignored.

Event types: invoke; ok (the operation took effect, and value is its result); fail (it
did not and never will); info (indeterminate: it may take effect at any later time, or
never). Operations still pending at the end are also indeterminate. A process runs one
operation at a time. Each key is an independent object. Times are in nanoseconds and
for display only; the order of the lines determines the order of events.

Models and their operations, as (value of invoke; value of ok):

  register   read (null; the value read), write (value; null), cas ([old,new]; true,
             or false if the value was not old); starts as null or --initial
  counter    read (null; the number), add (number; null, or the sum), write (number;
             null), cas ([old,new]; true or false); starts as 0 or --initial;
             64-bit, and an add that would overflow never takes effect
  kv         get (null; the string, or null if missing), put, append (string; null),
             delete (null; null), cas; every operation requires a key
  lock       acquire (null; true, an increasing fencing token, or false if held),
             release (null; true, or false if not held by this process)

By Jepsen's convention, an ok that repeats its invocation's value carries no result.

The verdict is linearizable (exit code 0), not linearizable (10, with a witness) or
unknown (14: a search limit was reached, so the check is inconclusive). If the file
cannot be read, the command prints the line and the reason and exits with 2.

Exit codes:
  0   linearizable
  10  not linearizable
  14  unknown
  2   usage error or unreadable file
  1   internal error";

#[derive(Debug, Args)]
pub(crate) struct CheckArguments {
    /// History file, or - for standard input.
    #[arg(value_name = "FILE")]
    pub(crate) file: PathBuf,
    /// Model to check the history against.
    #[arg(long, value_enum, value_name = "register|counter|kv|lock")]
    pub(crate) model: ModelName,
    /// Initial value of each object, as JSON [default: null; 0 for counters; missing keys
    /// for kv].
    #[arg(long, value_name = "VALUE", allow_hyphen_values = true)]
    pub(crate) initial: Option<String>,
    /// With kv: treat a get that returns an empty string as "missing or empty", even if the
    /// history has a separate value for a missing key.
    #[arg(long)]
    pub(crate) empty_is_missing: bool,
    /// Format of the history [default: detected from the first line].
    #[arg(long, value_enum, value_name = "FORMAT")]
    pub(crate) input: Option<InputFormat>,
    /// Output format.
    #[arg(long, value_enum, default_value_t = Format::Text)]
    pub(crate) format: Format,
    /// Memory limit per key, in MiB.
    #[arg(long, value_name = "MIB", default_value_t = 256, value_parser = clap::value_parser!(u64).range(1..=1_048_576))]
    pub(crate) memory: u64,
    /// Maximum number of search steps per key.
    #[arg(long, value_name = "N", default_value_t = 100_000_000, value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) steps: u64,
}

/// The model that a history is checked against.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum ModelName {
    /// A register: read, write, cas.
    Register,
    /// A counter: read, add, write, cas.
    Counter,
    /// A key-value store of strings: get, put, append, delete, cas.
    Kv,
    /// A lock: acquire, release.
    Lock,
}

/// The format of a history file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum InputFormat {
    /// Jepsen log lines.
    Jepsen,
    /// EDN maps.
    Edn,
    /// JSON objects.
    Json,
}
