//! `steadfast check`: checks a recorded history against a model.

use std::io::{self, BufRead};
use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum};
use indicatif::HumanCount;
use serde::Serialize;
use steadfast::Label;
use steadfast_sim::__private::{FileModel, FileReport, FileVerdict, check_file};
use steadfast_sim::check::linearizability::{
    Bound, Bounds, CheckResult, Counter, CounterAnswer, CounterCall, EveryKey, ExactKv, Kv,
    KvState, Lock, Register, RegisterAnswer, RegisterCall, Verdict, WithInitialState, Witness,
    check as check_history, check_every_key,
};
use steadfast_sim::history::{
    Format as HistoryFormat, HistoryError, HistoryFile, HistoryLimits, HistoryOf, Outcome, Value,
    Vocabulary,
};

use crate::error::CommandError;
use crate::exit_code::ExitCode;
use crate::input::open_input;
use crate::model::{DeliveryName, IsolationName, Model, ModelName};
use crate::options::Format;
use crate::output::Output;
use crate::shell::shell_quote;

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

The file may be UTF-8, or UTF-16 with a byte-order mark, and use any line endings. If
its name ends with .gz, it is decompressed.
Other fields and nemesis events are ignored.

Event types: invoke; ok (the operation took effect, and value is its result); fail (it
did not and never will); info (indeterminate: it may take effect at any later time, or
never). Operations still pending at the end are also indeterminate. A process runs one
operation at a time. Each key is an independent object. Times are in nanoseconds and
for display only; the order of the lines determines the order of events. A file whose
times restart is rejected, because that indicates concatenated logs of several clients.

Fields of an event:

  process  the client, as an integer or string; required
  type     the event type; required
  op       the name of the operation; optional in completions
  key      an integer or string; optional in completions. Operations without a key
           share one object.
  value    null (the default), a boolean, an integer, a string, or a list of these
  time     optional, from any origin
  error    an optional message in a completion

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
  set        add (value; null), read (null; list); the last reads are final
  list-append
             txn (steps such as [[\"append\",1,5],[\"r\",2,null]]; the same steps, with
             the list of each read); requires --isolation
  queue      enqueue (message; null), dequeue (null; the message, or null if empty),
             drain (null; list); requires --delivery

By Jepsen's convention, an ok that repeats its invocation's value carries no result,
and a value [k v] without a key belongs to key k. An EDN set is read as a sorted list,
and a transaction may omit f.

Anomalies of transactions have Adya's names, as in Elle. A transaction must precede
another that appended after it (ww), read its append (wr), or appended a value that its
read lacks (rw). Every isolation level forbids these anomalies:

  aborted read (G1a)       a read has a value of a failed transaction
  intermediate read (G1b)  a read ends with a value whose transaction later appended
                           another to that key
  write cycle (G0)         a cycle of transactions has only ww
  circular information flow (G1c)
                           a cycle has only ww and wr
  internal inconsistency   a read does not end with the earlier appends of its own
                           transaction, or has a later one
  reordered appends        a value in a read does not follow the earlier appends of
                           its transaction to that key
  incompatible orders      neither of two reads of a key is a prefix of the other, as
                           when a crash has lost a committed append
  duplicate, garbage       a read has a value twice, or one that was never appended
  lost append              a final read of a test file lacks a committed value

Each level above read-committed forbids more:

  snapshot-isolation   non-repeatable reads, lost updates, read skew (G-single: a cycle
                       with one rw) and long forks (G-nonadjacent: a cycle with several
                       rw, no two of them adjacent)
  serializable         also write skew (G2-item: any other cycle). repeatable-read is
                       the same, because the model has no reads by a predicate.
  strict-serializable  also cycles in which a transaction precedes another because it
                       completed before that was invoked. Only this level requires a
                       client to see its own earlier transactions.

An indeterminate transaction counts as committed if a read has one of its values, and
is ignored otherwise. The report shows the shortest cycle of the kind that the weakest
level forbids; in a large history, the search for a shorter one is cut off. The check
takes about linear time and has no false positives. It can miss only a violation of
snapshot-isolation that depends on the order of two appends that no read contains.

In a set, a value whose add ended with info may be missing from a final read. That
holds even if an earlier read returned it, because reads may see uncommitted data. A
process must not read a value before its own add, unless another process adds it too.
The order between processes is not checked.

In a queue, the message of an enqueue or acknowledgement that ended with info need not
be delivered. Any other such dequeue may have removed one unknown message; print fail
instead if the queue must deliver that message again. Such a drain may have removed any
number. To avoid this, print a dequeue for each message, and then an empty drain.

In a file, transactions have no final reads. Any drain after the last acknowledged
enqueue is final. The last successful read of a set is final, and so is the last read
of each other process if it starts after the last add. If that process also read before
the last add, its read must overlap the set's last read, because a workload may end
with a stale read. A file that reuses an appended or enqueued value is rejected.

For the first four models, the verdict is linearizable, not linearizable (with a
witness) or unknown (a search limit was reached). For the others, it is valid, invalid
(with each anomaly) or unknown (the history could hide an anomaly); see
docs/histories.md. If the file cannot be read, the command prints the line and
the reason.

A history could hide an anomaly if no write was acknowledged, no transaction read
another's append, a final read or drain is missing, a set acknowledged a value twice,
or indeterminate dequeues could account for the missing messages. With --format json,
findings has the key and the explanation of each anomaly and of each such reason.

Exit codes:
  0   linearizable or valid
  10  not linearizable or invalid
  14  unknown
  2   usage error or unreadable file
  1   internal error";

#[derive(Debug, Args)]
pub(crate) struct CheckArguments {
    /// History file, or - for standard input.
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Model to check the history against.
    #[arg(
        long,
        value_enum,
        value_name = "register|counter|kv|lock|set|list-append|queue"
    )]
    model: ModelName,
    /// With list-append: the isolation level that the transactions must have.
    #[arg(long, value_enum, value_name = "LEVEL")]
    isolation: Option<IsolationName>,
    /// With queue: the guarantee for each acknowledged message.
    #[arg(long, value_enum, value_name = "GUARANTEE")]
    delivery: Option<DeliveryName>,
    /// Initial value of each object, as JSON [default: null; 0 for counters; missing keys
    /// for kv].
    #[arg(long, value_name = "VALUE", allow_hyphen_values = true)]
    initial: Option<String>,
    /// With kv: treat a get that returns an empty string as "missing or empty", even if the
    /// history has a separate value for a missing key.
    #[arg(long)]
    empty_is_missing: bool,
    /// Format of the history [default: detected from the first line].
    #[arg(long, value_enum, value_name = "FORMAT")]
    input: Option<InputFormat>,
    /// Output format.
    #[arg(long, value_enum, default_value_t = Format::Text)]
    format: Format,
    /// Memory limit per key, in MiB.
    #[arg(long, value_name = "MIB", default_value_t = 256, value_parser = clap::value_parser!(u64).range(1..=1_048_576))]
    memory: u64,
    /// Maximum number of search steps per key.
    #[arg(long, value_name = "N", default_value_t = 100_000_000, value_parser = clap::value_parser!(u64).range(1..))]
    steps: u64,
}

/// The format of a history file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum InputFormat {
    /// Jepsen log lines.
    Jepsen,
    /// EDN maps.
    Edn,
    /// JSON objects.
    Json,
}

pub(super) fn check(
    arguments: &CheckArguments,
    output: &mut Output,
) -> Result<ExitCode, CommandError> {
    let model = Model::new(arguments.model, arguments.isolation, arguments.delivery);
    let model = model.map_err(|error| {
        let (message, hint) = error.describe("--");
        CommandError::usage(message, hint)
    })?;
    let report = match model {
        Model::Register => register(arguments)?,
        Model::Counter => counter(arguments)?,
        Model::Kv => kv(arguments)?,
        Model::Lock => lock(arguments)?,
        Model::Set => return find_anomalies(arguments, FileModel::Set, output),
        Model::ListAppend(level) => {
            return find_anomalies(arguments, FileModel::ListAppend(level), output);
        }
        Model::Queue(delivery) => {
            return find_anomalies(arguments, FileModel::Queue(delivery), output);
        }
    };
    match arguments.format {
        Format::Json => report.write_json(output)?,
        Format::Text => report.write_text(output),
    }
    Ok(match report.keys.judgement.verdict {
        Verdict::Linearizable => ExitCode::Passed,
        Verdict::Illegal(_) => ExitCode::Violated,
        Verdict::Unknown(_) => ExitCode::Unknown,
    })
}

/// The JSON form of a verdict without a search.
#[derive(Serialize)]
struct JsonAnomalies<'a> {
    model: ModelName,
    #[serde(flatten)]
    report: &'a FileReport,
}

/// Checks a history against a model that needs no search.
fn find_anomalies(
    arguments: &CheckArguments,
    model: FileModel,
    output: &mut Output,
) -> Result<ExitCode, CommandError> {
    if let Some(value) = initial(arguments)? {
        return Err(bad_initial(
            "this model starts empty and takes no initial value",
            &value,
        ));
    }
    let report = &check_file(open(&arguments.file)?, arguments.input.map(format), model)
        .map_err(|error| unreadable(&arguments.file, &error))?;
    let mut explanations = report
        .findings
        .iter()
        .map(|finding| finding.explanation.as_str());
    let (word, code) = match report.verdict {
        FileVerdict::Valid => ("valid", ExitCode::Passed),
        FileVerdict::Invalid => ("invalid", ExitCode::Violated),
        FileVerdict::Unusable => {
            let reason = explanations.next().unwrap_or_default();
            let message = format!("history {}: {reason}", arguments.file.display());
            return Err(CommandError::usage(
                message,
                "correct the client, and record it again",
            ));
        }
        FileVerdict::Unknown | _ => ("unknown", ExitCode::Unknown),
    };
    match arguments.format {
        Format::Json => {
            let model = arguments.model;
            output.json(&JsonAnomalies { model, report }, "the verdict")?;
        }
        Format::Text => {
            output.line(word);
            for explanation in explanations {
                output.line(format!("{explanation}\n"));
            }
            output.line(outcomes(report.operations, report.failed, report.unknown));
        }
    }
    Ok(code)
}

/// A verdict and the details that are reported with it.
struct Report {
    model: &'static str,
    input: HistoryFormat,
    position_unit: &'static str,
    keys: EveryKey,
    /// A hint, if another interpretation of the file would change the verdict.
    hint: Option<String>,
}

impl Report {
    fn new<V: Vocabulary>(model: &'static str, file: &HistoryFile<V>, keys: EveryKey) -> Self {
        Self {
            model,
            input: file.format,
            position_unit: file.place,
            keys,
            hint: None,
        }
    }

    /// Returns the position of the operation that cannot be linearized, if any.
    fn culprit(&self) -> Option<u64> {
        match &self.keys.judgement.verdict {
            Verdict::Illegal(witness) => Some(witness.culprit.invoked),
            Verdict::Linearizable | Verdict::Unknown(_) => None,
        }
    }
}

fn register(arguments: &CheckArguments) -> Result<Report, CommandError> {
    let file = read(arguments, &Register)?;
    let initial = initial(arguments)?.unwrap_or_default();
    let bounds = bounds(arguments);
    let model = WithInitialState::new(Register, initial);
    let keys = check_every_key(&model, &file.history, bounds);
    let mut report = Report::new("register", &file, keys);
    let culprit = report.culprit().and_then(|invoked| {
        let mut operations = file.history.operations().iter();
        operations.find(|operation| operation.invoked.position == invoked)
    });
    // The observed value may have been the register's initial value.
    let observed = culprit.and_then(|operation| match (&operation.call, &operation.outcome) {
        (RegisterCall::Read, Outcome::Ok(RegisterAnswer::Value(value))) => Some(value.clone()),
        (RegisterCall::Cas { old, .. }, Outcome::Ok(RegisterAnswer::Done)) => Some(old.clone()),
        _ => None,
    });
    if let Some(observed) = observed {
        let model = WithInitialState::new(Register, observed.clone());
        if check_history(&model, &file.history, bounds).verdict == Verdict::Linearizable {
            report.hint = Some(format!(
                "the history is linearizable if the registers start as {observed}: pass \
                 --initial {}",
                shell_quote(&to_json(&observed)?)
            ));
        }
    }
    Ok(report)
}

fn counter(arguments: &CheckArguments) -> Result<Report, CommandError> {
    let file = read(arguments, &Counter)?;
    let initial = match initial(arguments)? {
        None => 0,
        Some(Value::Int(number)) => number,
        Some(other) => return Err(bad_initial("a counter requires an integer", &other)),
    };
    let model = WithInitialState::new(Counter, initial);
    let keys = check_every_key(&model, &file.history, bounds(arguments));
    let mut report = Report::new("counter", &file, keys);
    if report.culprit().is_some() && repeats_additions(&file.history) {
        report.hint = Some(
            "every successful add returns its operand, which is read as the sum: if it is not \
             the sum, omit the value of ok"
                .to_owned(),
        );
    }
    Ok(report)
}

/// Returns `true` if there are at least two additions and each returned its own operand.
fn repeats_additions(history: &HistoryOf<Counter>) -> bool {
    let repeats = history.operations().iter().filter_map(|operation| {
        match (&operation.call, &operation.outcome) {
            (CounterCall::Add(by), Outcome::Ok(CounterAnswer::Value(sum))) => Some(by == sum),
            _ => None,
        }
    });
    let repeats: Vec<bool> = repeats.collect();
    repeats.len() > 1 && repeats.into_iter().all(|repeated| repeated)
}

fn kv(arguments: &CheckArguments) -> Result<Report, CommandError> {
    let file = read(arguments, &Kv)?;
    let initial = match initial(arguments)? {
        None | Some(Value::Null) => KvState(None),
        Some(value) => match value.name() {
            Some(text) => KvState(Some(text)),
            None => return Err(bad_initial("the kv model requires a string", &value)),
        },
    };
    let bounds = bounds(arguments);
    let lenient = WithInitialState::new(Kv, initial.clone());
    let exact = !arguments.empty_is_missing && ExactKv::is_meant(&file.history);
    let keys = if exact {
        let model = WithInitialState::new(ExactKv, initial);
        check_every_key(&model, &file.history, bounds)
    } else {
        check_every_key(&lenient, &file.history, bounds)
    };
    let mut report = Report::new("kv", &file, keys);
    if exact
        && report.culprit().is_some()
        && check_history(&lenient, &file.history, bounds).verdict == Verdict::Linearizable
    {
        report.hint = Some(
            "the history is linearizable if an empty string can mean a missing key: pass \
             --empty-is-missing"
                .to_owned(),
        );
    }
    Ok(report)
}

fn lock(arguments: &CheckArguments) -> Result<Report, CommandError> {
    if let Some(value) = initial(arguments)? {
        return Err(bad_initial(
            "a lock starts unlocked and takes no initial value",
            &value,
        ));
    }
    let file = read(arguments, &Lock)?;
    let keys = check_every_key(&Lock, &file.history, bounds(arguments));
    Ok(Report::new("lock", &file, keys))
}

fn bounds(arguments: &CheckArguments) -> Bounds {
    let mebibytes = usize::try_from(arguments.memory).unwrap_or(usize::MAX);
    Bounds {
        memory_bytes: mebibytes.saturating_mul(1 << 20),
        steps: arguments.steps,
    }
}

/// Parses `--initial` as JSON, or else as a bare word.
fn initial(arguments: &CheckArguments) -> Result<Option<Value>, CommandError> {
    let Some(text) = &arguments.initial else {
        return Ok(None);
    };
    match serde_json::from_str(text) {
        Ok(value) => Ok(Some(value)),
        Err(_) if text.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_') => {
            Ok(Some(Value::from(text.as_str())))
        }
        Err(error) => Err(CommandError::usage(
            format!("--initial {text}: {error}"),
            "pass a JSON value or a bare word: 0, true, null, word, or '\"some text\"'",
        )),
    }
}

fn bad_initial(rule: &str, found: &Value) -> CommandError {
    CommandError::usage(
        format!("--initial: {rule}, but got {found}"),
        "correct the value, or omit --initial",
    )
}

fn read<V: Vocabulary>(
    arguments: &CheckArguments,
    vocabulary: &V,
) -> Result<HistoryFile<V>, CommandError> {
    let input = open(&arguments.file)?;
    let format = arguments.input.map(format);
    HistoryFile::read(input, format, vocabulary, HistoryLimits::default())
        .map_err(|error| unreadable(&arguments.file, &error))
}

const fn format(input: InputFormat) -> HistoryFormat {
    match input {
        InputFormat::Jepsen => HistoryFormat::Jepsen,
        InputFormat::Edn => HistoryFormat::Edn,
        InputFormat::Json => HistoryFormat::Json,
    }
}

fn open(path: &Path) -> Result<Box<dyn BufRead>, CommandError> {
    if path == Path::new("-") {
        return Ok(Box::new(io::stdin().lock()));
    }
    let opened = if path.is_dir() {
        Err(io::ErrorKind::IsADirectory.into())
    } else {
        open_input(path)
    };
    opened.map_err(|error| {
        CommandError::usage(
            format!("history {}: {error}", path.display()),
            "pass a readable file, or - for standard input",
        )
    })
}

fn unreadable(path: &Path, error: &HistoryError) -> CommandError {
    CommandError::usage(
        format!("history {}: {error}", path.display()),
        "see `check --help` for the history formats, or select one with --input jepsen|edn|json",
    )
}

/// The JSON form of a verdict.
#[derive(Serialize)]
struct JsonReport<'a> {
    verdict: &'static str,
    model: &'static str,
    input: &'static str,
    operations: usize,
    failed: usize,
    unknown: usize,
    keys: usize,
    steps: u64,
    memory_bytes: usize,
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    hint: Option<&'a str>,
    /// The unit of the positions in a witness.
    #[serde(skip_serializing_if = "Option::is_none")]
    place: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    witness: Option<&'a Witness>,
    /// Witnesses for additional keys.
    #[serde(skip_serializing_if = "<[Witness]>::is_empty")]
    more_witnesses: &'a [Witness],
    /// Additional non-linearizable keys, for which no witness was computed.
    #[serde(skip_serializing_if = "<[Label]>::is_empty")]
    unexplained_keys: &'a [Label],
}

impl Report {
    fn write_text(&self, output: &mut Output) {
        let result = &self.keys.judgement;
        let word = result.verdict.word();
        match &result.verdict {
            Verdict::Linearizable => output.line(word),
            Verdict::Illegal(witness) => {
                output.line(word);
                output.line(witness.text(self.position_unit));
                for witness in &self.keys.others {
                    output.line("");
                    output.line(witness.text(self.position_unit));
                }
                let more = self.keys.unexplained.len();
                if let Some(first) = self.keys.unexplained.first() {
                    output.line(format!(
                        "\nand {more} more non-linearizable keys, starting with {first:?}"
                    ));
                }
            }
            Verdict::Unknown(reason) => {
                output.line(format!("{word}: {reason}"));
                output.line(match reason.bound {
                    Bound::Memory { .. } => "raise the limit with --memory",
                    Bound::Steps { .. } => "raise the limit with --steps",
                });
            }
        }
        if let Some(hint) = &self.hint {
            output.line(format!("hint: {hint}"));
        }
        output.line(counts(result));
    }

    fn write_json(&self, output: &mut Output) -> Result<(), CommandError> {
        let result = &self.keys.judgement;
        let (reason, witness) = match &result.verdict {
            Verdict::Linearizable => (None, None),
            Verdict::Illegal(witness) => (None, Some(&**witness)),
            Verdict::Unknown(reason) => (Some(reason.to_string()), None),
        };
        let json = JsonReport {
            verdict: result.verdict.word(),
            model: self.model,
            input: self.input.word(),
            operations: result.operations,
            failed: result.failed,
            unknown: result.unknown,
            keys: result.keys,
            steps: result.steps,
            memory_bytes: result.memory_bytes,
            reason,
            hint: self.hint.as_deref(),
            place: witness.map(|_| self.position_unit),
            witness,
            more_witnesses: &self.keys.others,
            unexplained_keys: &self.keys.unexplained,
        };
        output.json(&json, "the verdict")
    }
}

fn outcomes(operations: usize, failed: usize, unknown: usize) -> String {
    let [operations, failed, unknown] =
        [operations, failed, unknown].map(|count| HumanCount(count as u64));
    format!("{operations} operations ({failed} failed, {unknown} indeterminate)")
}

fn counts(result: &CheckResult) -> String {
    let count = |count: usize| HumanCount(count as u64);
    format!(
        "{}, {} keys, {} steps, {} KiB",
        outcomes(result.operations, result.failed, result.unknown),
        count(result.keys),
        HumanCount(result.steps),
        count(result.memory_bytes.div_ceil(1 << 10)),
    )
}

fn to_json(value: &Value) -> Result<String, CommandError> {
    serde_json::to_string(value)
        .map_err(|error| CommandError::internal("cannot serialize a value", &error))
}
