//! Arguments of `check`.

use std::path::PathBuf;

use clap::{Args, ValueEnum};

use super::Format;

/// Long help text that describes the history formats and models.
pub(super) const HELP: &str = "\
A history is a list of events in the order of real time. Its formats:

  jepsen   lines of Jepsen's log, with or without what comes before the process; other
           loggers and further lines of messages are passed over:
             INFO  jepsen.util - 0  :invoke  :cas  [1 4]
             INFO  jepsen.util - 0  :info    :cas  :timed-out
  edn      maps, one a line or over several, by themselves or in a vector or a list:
             {:process 0, :type :invoke, :f :append, :key \"k\", :value \"x\"}
             {:process 0, :type :ok, :f :append, :key \"k\", :value \"x\"}
  json     objects, in the same ways; an optional first line is {\"history_version\":1}:
             {\"process\":0,\"type\":\"invoke\",\"op\":\"write\",\"key\":\"k\",\"value\":3,\"time\":120}
             {\"process\":0,\"type\":\"ok\",\"time\":340}
           With Jepsen's f in place of op, the rest is taken in Jepsen's way, too.

The file may be packed by gzip, be in UTF-8 or UTF-16, and have the line ends of any
system. Other fields, and the nemesis, are passed over.

Types: invoke; ok (it took effect, with the value as its answer); fail (it certainly
did not and never will); info (nobody knows: it may take effect at any later time, or
never). What has not ended when the history does is unknown, too. A process has one
operation at a time. Keys are objects of their own. Times are nanoseconds and only
shown; the order of the lines counts.

Models and their operations, with the value of the invocation and that of ok:

  register   read (null; what was read), write (value; null), cas ([old,new]; true,
             or false: it was not old); begins as null, or as --initial says
  counter    read (null; the number), add (number; null, or the sum), write (number;
             null), cas ([old,new]; true or false); begins as 0, or as --initial says;
             64 bits, and an add that would go beyond them never takes effect
  kv         get (null; the text, null for missing), put, append (text; null),
             delete (null; null), cas; every operation names a key
  lock       acquire (null; true, or a fencing token that must rise, or false: held),
             release (null; true, or false: not held by this process)

In Jepsen's way, an ok that repeats the value of its invocation has no other answer.

The verdict is one of three: linearizable (exit code 0), not linearizable (10, with
a witness), unknown (14: a bound was hit, which says nothing about the history). A
file that cannot be read ends with 2, and with the line and the reason.

Exit codes:
  0   linearizable
  10  not linearizable
  14  unknown
  2   wrong usage, or a file that cannot be read
  1   the harness itself failed";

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
