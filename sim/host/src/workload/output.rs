//! Reads the lines that the programs of a workload print.

use serde_json::{Map, Value};
use steadfast_sim::__private::host;
use steadfast_sim::__private::host::printable;
use steadfast_sim::SimRuntime;

use super::assertion::{self, Assertion};
use super::history::{Event, Judgement, QUOTED_MAX, Role, is_event, qualify_process};
use super::interrupted::is_interrupted;
use super::json::{self, Objects};
use super::progress::{Contacts, Progress, Violation, incarnation};
use super::{repetition, selector};
use crate::invariants;

/// The device that receives assertions. The fallback protocol of Antithesis prescribes its name.
pub(crate) const ASSERTIONS: &str = "/dev/sdk.jsonl";

/// The name of the history, and of its checker.
pub(super) const HISTORY: &str = "history";

/// The maximum length of a line of JSON, in bytes.
pub(crate) const JSON_LINE_MAX: usize = 1 << 20;

/// The length at which other lines are split in the trace, in bytes.
const PART_MAX: usize = 1_000;

/// The maximum number of bytes that the programs of a run print.
const OUTPUT_MAX: usize = 64 << 20;

/// The maximum number of distinct reachability assertions.
const ASSERTIONS_MAX: usize = 1_000;

/// The start of the names of the fields that the SDKs of Antithesis write.
const SDK_PREFIX: &str = "antithesis_";

/// The reachability assertion that shows in the summary if a buffer may have held a violation.
const FLUSHED: &str = "a program has flushed its assertions when it is killed";

/// A destination of a program's output.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stream {
    Output,
    Errors,
    Assertions,
}

/// The reader of one program's output.
#[derive(Debug, Clone)]
pub(crate) struct Reader {
    pub(super) role: Role,
    pub(super) judgement: Option<Judgement>,
    /// The text that marks a host as ready.
    pub(super) ready_text: Option<String>,
}

impl Reader {
    /// Looks for the text that marks the host `name` as ready, in `bytes` and the `tail` of the
    /// earlier output.
    pub(crate) fn watch(
        &self,
        runtime: &SimRuntime,
        name: &'static str,
        tail: &mut Vec<u8>,
        bytes: &[u8],
    ) {
        let Some(text) = &self.ready_text else {
            return;
        };
        tail.extend(bytes);
        if String::from_utf8_lossy(tail).contains(text)
            && host::is_alive(runtime)
            && let Some(incarnation) = incarnation(runtime, name)
        {
            Progress::with(runtime, |progress| {
                progress.announced.insert(name, incarnation)
            });
        }
        tail.drain(..tail.len().saturating_sub(text.len()));
    }

    /// Returns the record of the program's contacts, if it is a client.
    pub(crate) fn contacts(&self, runtime: &SimRuntime) -> Option<Contacts> {
        (self.role == Role::Client).then(|| Contacts(runtime.clone()))
    }

    /// Returns `true` if it reads the output of a workload's check.
    pub(crate) fn is_of_check(&self) -> bool {
        self.role == Role::Check
    }

    /// Counts printed bytes. Fails the run and returns `false` if they exceed the limit.
    pub(crate) fn admit(runtime: &SimRuntime, name: &str, len: usize) -> bool {
        let printed = Progress::with(runtime, |progress| {
            progress.bytes_printed += len;
            progress.bytes_printed
        });
        if printed > OUTPUT_MAX {
            Self::refuse_volume(runtime, name, &format!("{} MiB", OUTPUT_MAX >> 20));
        }
        printed <= OUTPUT_MAX
    }

    /// Fails the run because the output of `name` has exceeded `limit`.
    pub(crate) fn refuse_volume(runtime: &SimRuntime, name: &str, limit: &str) {
        let violation = Violation {
            invariant: invariants::VALID_OUTPUT,
            detail: format!(
                "{name} printed too much: a run may print at most {limit}\nlower its log level, \
                 or redirect its output to /dev/null"
            ),
        };
        violation.report(runtime);
    }

    /// Notes that a program was killed while its buffer may have held assertions.
    pub(crate) fn suspect_lost_assertions(runtime: &SimRuntime) {
        host::sometimes(runtime, FLUSHED, false);
    }

    /// Returns whether a JSON object is meant for the simulator, and is no part of a log message.
    pub(crate) fn is_evidence(&self, stream: Stream, object: &[u8]) -> bool {
        let Ok(fields) = json::parse(&String::from_utf8_lossy(object)) else {
            return false;
        };
        let kind = fields.get("type").and_then(Value::as_str);
        stream == Stream::Assertions
            || fields.keys().any(|key| key.starts_with(SDK_PREFIX))
            || self.prints_events(stream) && matches!(kind, Some("invoke" | "ok" | "fail" | "info"))
    }

    fn prints_events(&self, stream: Stream) -> bool {
        stream == Stream::Output && self.role != Role::Host
    }

    /// Returns whether the unfinished last line of a program is JSON that a signal has cut short.
    pub(crate) fn is_truncated(&self, line: &[u8]) -> bool {
        self.role == Role::Host
            && Objects::split(line).is_some_and(|objects| !objects.unfinished.is_empty())
    }

    /// Processes a line of the program `name`. Returns `false` if it is ordinary output.
    pub(crate) fn consume(
        &self,
        runtime: &SimRuntime,
        name: &'static str,
        stream: Stream,
        line: &str,
    ) -> bool {
        if stream == Stream::Output {
            selector::collect(runtime, name, line);
        }
        // The repetitions of a census run are no part of the history.
        if host::is_repeating(runtime) {
            return false;
        }
        if stream != Stream::Assertions && !line.contains(['{', '"']) {
            return false;
        }
        // A crash can leave half a line, or an assertion that lacks only its newline.
        if is_interrupted(runtime, name) && !self.is_evidence(stream, line.as_bytes()) {
            return false;
        }
        let result = self.interpret(runtime, name, stream, line);
        result.unwrap_or_else(|reason| {
            let quoted = printable(&line.chars().take(QUOTED_MAX).collect::<String>());
            let violation = Violation {
                invariant: invariants::VALID_OUTPUT,
                detail: format!(
                    "{name} printed a line that cannot be used: {reason}\nline: {quoted}"
                ),
            };
            violation.report(runtime);
            true
        })
    }

    fn interpret(
        &self,
        runtime: &SimRuntime,
        name: &'static str,
        stream: Stream,
        line: &str,
    ) -> Result<bool, String> {
        // The assertions of a client need not hold for the state that its first run has left.
        if self.role == Role::Client && repetition::with(runtime, |_| ()).is_some() {
            if let (Stream::Output, Ok(mut fields)) = (stream, json::parse(line)) {
                let event = self.event(runtime, name, &mut fields);
                repetition::with(runtime, |repetition| repetition.add(event));
            }
            return Ok(false);
        }
        // Neither need those of a host for requests that the test itself would never repeat.
        if repetition::has_resent(runtime) {
            return Ok(false);
        }
        let may_be_event = self.prints_events(stream);
        let judgement = if may_be_event { self.judgement } else { None };
        let is_object = line.trim_start().starts_with('{');
        let must_parse = stream == Stream::Assertions || judgement.is_some() && is_object;
        if !is_object && !must_parse {
            // Ignoring such a line could hide an acknowledged write.
            let has_event = |part: &str| part.contains("\"type\"") && part.contains("\"invoke\"");
            if judgement.is_some() && parts(line).any(has_event) {
                return Err("an event must start its line".to_owned());
            }
            return Ok(false);
        }
        let fields = match json::parse(line) {
            Ok(fields) => fields,
            Err(_) if !must_parse => return Ok(false),
            Err(_) if line.len() >= JSON_LINE_MAX => {
                return Err(format!("it exceeds {} MiB", JSON_LINE_MAX >> 20));
            }
            Err(error) => return Err(format!("it is not one JSON object ({error})")),
        };
        if let Some(assertion) = fields.get(assertion::FIELD) {
            return evaluate(runtime, name, assertion).map(|()| true);
        }
        if stream == Stream::Assertions || fields.keys().any(|key| key.starts_with(SDK_PREFIX)) {
            if assertion::is_misplaced(&fields) {
                return Err(format!(
                    "an assertion must be the value of `{}`",
                    assertion::FIELD
                ));
            }
            return Ok(true);
        }
        match judgement {
            Some(_) if fields.len() == 1 && fields.contains_key("history_version") => Ok(true),
            Some(judgement) => self.record(runtime, name, fields, judgement).map(|()| true),
            None if !is_event(&fields) => Ok(false),
            None if self.role == Role::Host => match self.judgement {
                Some(_) => Err("only `setup`, clients and `check` can print events".to_owned()),
                None => Ok(false),
            },
            None if may_be_event => Err("it is an event, but no `model` is set".to_owned()),
            None => Err("events belong on standard output".to_owned()),
        }
    }

    fn event<'a>(
        &self,
        runtime: &SimRuntime,
        name: &'static str,
        fields: &'a mut Map<String, Value>,
    ) -> Event<'a> {
        Event {
            program: name,
            role: self.role,
            process: qualify_process(name, fields),
            fields,
            time: host::world(runtime).time(),
        }
    }

    /// Completes the operations that an earlier incarnation of the client `name` has left in flight.
    pub(super) fn abandon_operations(&self, runtime: &SimRuntime, name: &'static str) {
        let Some(judgement) = self.judgement else {
            return;
        };
        let prefix = format!("{name}/");
        for process in Progress::with(runtime, |progress| progress.history.pending_processes()) {
            let own = process.strip_prefix(&prefix);
            if let Some(own) = own.or((process == name).then_some(name)) {
                let error = "a fault ended the client";
                let fields = [("type", "info"), ("process", own), ("error", error)];
                let fields = fields.map(|(key, value)| (key.to_owned(), value.into()));
                // Only an invocation or an `ok` can be rejected.
                drop(self.record(runtime, name, Map::from_iter(fields), judgement));
            }
        }
    }

    /// Adds an event to the history.
    fn record(
        &self,
        runtime: &SimRuntime,
        name: &'static str,
        mut fields: Map<String, Value>,
        judgement: Judgement,
    ) -> Result<(), String> {
        if !fields.contains_key("type") {
            return Err("an event needs a `type`; print other JSON to standard error".to_owned());
        }
        let event = self.event(runtime, name, &mut fields);
        let counts = Progress::with(runtime, |progress| {
            let added = progress.history.add(event, judgement);
            added.map(|()| progress.history.counts)
        })?;
        host::set_operation_counts(counts);
        // The node of a killed client records nothing, but its last event has been counted.
        host::world(runtime).note(format!("history {HISTORY} {}", Value::Object(fields)));
        Ok(())
    }
}

/// Splits a line into parts of at most [`PART_MAX`] bytes.
pub(crate) fn parts(mut line: &str) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        let part;
        (part, line) = line.split_at(line.floor_char_boundary(PART_MAX));
        (!part.is_empty()).then_some(part)
    })
}

fn evaluate(runtime: &SimRuntime, program: &str, fields: &Value) -> Result<(), String> {
    let assertion = Assertion::parse(fields)?;
    if assertion.is_violated {
        let detail = assertion::describe(program, fields);
        host::fail(runtime, "assertion", assertion.message, detail);
    } else if let Some(is_reached) = assertion.is_reached {
        let message = Progress::with(runtime, |progress| {
            intern(progress, &printable(assertion.message))
        })?;
        host::sometimes(runtime, message, is_reached);
    }
    Ok(())
}

pub(super) fn intern(progress: &mut Progress, message: &str) -> Result<&'static str, String> {
    if let Some(known) = progress.assertions.get(message) {
        return Ok(known);
    }
    if progress.assertions.len() == ASSERTIONS_MAX {
        return Err(format!(
            "a run may have at most {ASSERTIONS_MAX} assertions"
        ));
    }
    let message = &*message.to_owned().leak();
    progress.assertions.insert(message);
    Ok(message)
}
