//! Reads the lines that the programs of a workload print.

use serde_json::{Map, Value};
use steadfast_sim::{__host, SimRuntime};

use super::assertion::{self, Assertion};
use super::history::{Event, Judgement, QUOTED_MAX, Role, is_event, qualify_process};
use super::progress::{Progress, Violation, incarnation};
use crate::invariants;

/// The device that receives assertions. The fallback protocol of Antithesis prescribes its name.
pub(crate) const ASSERTIONS: &str = "/dev/sdk.jsonl";

/// The name of the history, and of its checker.
pub(super) const HISTORY: &str = "history";

/// The maximum length of a line of JSON, in bytes.
pub(crate) const JSON_LINE_MAX: usize = 1 << 20;

/// The maximum number of bytes that the programs of a run print.
const OUTPUT_MAX: usize = 64 << 20;

/// The maximum number of distinct reachability assertions.
const ASSERTIONS_MAX: usize = 1_000;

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
            && __host::is_alive(runtime)
            && let Some(incarnation) = incarnation(runtime, name)
        {
            Progress::with(runtime, |progress| {
                progress.announced.insert(name, incarnation)
            });
        }
        tail.drain(..tail.len().saturating_sub(text.len()));
    }

    /// Returns whether the unfinished last line of a program is JSON that a signal has cut short.
    pub(crate) fn is_truncated(&self, line: &[u8]) -> bool {
        self.role == Role::Host
            && serde_json::from_slice::<Value>(line).is_err_and(|error| error.is_eof())
    }

    /// Processes a line of the program `name`. Returns `false` if it is ordinary output.
    pub(crate) fn consume(
        &self,
        runtime: &SimRuntime,
        name: &'static str,
        stream: Stream,
        line: &str,
    ) -> bool {
        // A crash can leave half a line.
        if !__host::is_alive(runtime) {
            return false;
        }
        let result = self.interpret(runtime, name, stream, line);
        result.unwrap_or_else(|reason| {
            let quoted: String = line.chars().take(QUOTED_MAX).collect();
            let violation = Violation {
                invariant: invariants::VALID_OUTPUT,
                detail: format!("{name} printed a line that cannot be used: {reason}\n{quoted}"),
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
        let printed = Progress::with(runtime, |progress| {
            progress.bytes_printed += line.len();
            progress.bytes_printed
        });
        if printed > OUTPUT_MAX {
            return Err(format!("a run may print at most {} MiB", OUTPUT_MAX >> 20));
        }
        // The assertions of a client need not hold for the state that its first run has left.
        if self.role == Role::Client && Progress::with(runtime, |it| it.repeats_clients) {
            if let (Stream::Output, Ok(mut fields)) = (stream, serde_json::from_str(line)) {
                let event = self.event(runtime, name, &mut fields);
                Progress::with(runtime, |progress| progress.history.add_repeated(event));
            }
            return Ok(false);
        }
        let may_be_event = stream == Stream::Output && self.role != Role::Host;
        let judgement = if may_be_event { self.judgement } else { None };
        let is_object = line.trim_start().starts_with('{');
        let must_parse = stream == Stream::Assertions || judgement.is_some() && is_object;
        if !is_object && !must_parse {
            // Ignoring such a line could hide an acknowledged write.
            if judgement.is_some() && line.contains("\"type\"") && line.contains("\"invoke\"") {
                return Err("an event must start its line".to_owned());
            }
            return Ok(false);
        }
        let fields: Map<String, Value> = match serde_json::from_str(line) {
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
        if stream == Stream::Assertions || fields.keys().any(|key| key.starts_with("antithesis_")) {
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
            time: __host::world(runtime).time(),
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
        __host::set_operation_counts(counts);
        runtime.note(format!("history {HISTORY} {}", Value::Object(fields)));
        Ok(())
    }
}

fn evaluate(runtime: &SimRuntime, program: &str, fields: &Value) -> Result<(), String> {
    let assertion = Assertion::parse(fields)?;
    if assertion.is_violated {
        let detail = assertion::describe(program, fields);
        __host::fail(runtime, "assertion", assertion.message, detail);
    } else if let Some(is_reached) = assertion.is_reached {
        let message = Progress::with(runtime, |progress| intern(progress, assertion.message))?;
        __host::sometimes(runtime, message, is_reached);
    }
    Ok(())
}

fn intern(progress: &mut Progress, message: &str) -> Result<&'static str, String> {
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
