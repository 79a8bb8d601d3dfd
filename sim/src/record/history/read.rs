//! Reading history files.

use std::collections::BTreeMap;
use std::io::BufRead;

use steadfast_base::label::Label;

use super::entry::{Entry, Kind};
use super::error::{EventError, HistoryError};
use super::format::{Format, Line, SyntaxError};
use super::jepsen;
use super::log::{Completion, History};
use super::operation::{Moment, Outcome};
use super::scanner::{Chunk, Scanner};
use super::value::Value;
use super::vocabulary::{HistoryOf, Invocation, Vocabulary};

/// Number of bytes inspected to detect the format.
const HEAD_BYTES: usize = 4096;

/// Size limits above which a file is rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HistoryLimits {
    /// Maximum size of the decompressed file, in bytes.
    pub file_bytes: u64,
    /// Maximum size of a line or a multi-line event, in bytes.
    pub line_bytes: usize,
    /// Maximum number of operations.
    pub operations: usize,
}

impl Default for HistoryLimits {
    /// Returns 256 MiB per file, 1 MiB per line and one million operations.
    fn default() -> Self {
        Self {
            file_bytes: 256 << 20,
            line_bytes: 1 << 20,
            operations: 1_000_000,
        }
    }
}

/// A history with information about its file.
#[non_exhaustive]
pub struct HistoryFile<V: Vocabulary> {
    /// The history.
    pub history: HistoryOf<V>,
    /// The file's format.
    pub format: Format,
    /// The unit of positions in the history: "line", or "event" if a line contains several
    /// events.
    pub place: &'static str,
}

/// Reads a whole history like [`HistoryFile::read`] and returns it with its format.
///
/// # Errors
///
/// See [`HistoryFile::read`].
pub fn read<V: Vocabulary>(
    input: impl BufRead,
    format: Option<Format>,
    vocabulary: &V,
    limits: HistoryLimits,
) -> Result<(HistoryOf<V>, Format), HistoryError> {
    let file = HistoryFile::read(input, format, vocabulary, limits)?;
    Ok((file.history, file.format))
}

impl<V: Vocabulary> HistoryFile<V> {
    /// Reads a whole history in [any supported encoding](crate::trace::file::DecodedText).
    /// If `format` is `None`, it is detected from the first lines. Does not panic on any
    /// input.
    ///
    /// # Errors
    ///
    /// Returns an error for the first line that is unreadable or inconsistent with earlier
    /// lines, or if there are no operations.
    pub fn read(
        input: impl BufRead,
        format: Option<Format>,
        vocabulary: &V,
        limits: HistoryLimits,
    ) -> Result<Self, HistoryError> {
        let mut scanner = Scanner::new(input, limits);
        let format = match format {
            Some(format) => format,
            None => detect(&mut scanner)?,
        };
        let mut reader = Reader {
            vocabulary,
            history: History::new(limits.operations),
            lines: Vec::new(),
            arguments: BTreeMap::new(),
            repeated: Some(Vec::new()),
            times: TimestampCheck::default(),
        };
        let mut first = true;
        let mut in_log = false;
        loop {
            let chunk = match format {
                Format::Jepsen if scanner.skip_blank()? => Some(scanner.rest_of_line()?),
                Format::Jepsen => None,
                Format::Edn | Format::Json => scanner.map()?,
            };
            let Some(chunk) = chunk else { break };
            let line = format
                .parse(chunk.text, first, in_log)
                .map_err(|error| locate(&chunk, error))?;
            if let Line::Event(entry) = line {
                let result = reader.add(entry, chunk.line);
                result.map_err(|reason| HistoryError::Line {
                    line: chunk.line,
                    reason,
                })?;
            }
            first = false;
            in_log = in_log || (format == Format::Jepsen && jepsen::is_log(chunk.text));
        }
        let lines = scanner.lines();
        let (history, place) = reader.finish()?;
        if history.operations().is_empty() {
            return Err(HistoryError::Empty { lines });
        }
        Ok(Self {
            history,
            format,
            place,
        })
    }
}

/// Detects the format from the first recognizable line. Only a Jepsen log may have
/// unrecognized lines before it.
fn detect(scanner: &mut Scanner<'_>) -> Result<Format, HistoryError> {
    let mut unknown = None;
    while scanner.skip_blank()? {
        let head = String::from_utf8_lossy(scanner.peek(HEAD_BYTES)?).into_owned();
        let found = Format::detect(&head);
        match (found, unknown) {
            (Some(format), None) => return Ok(format),
            (Some(Format::Jepsen), Some(_))
                if jepsen::is_log(head.lines().next().unwrap_or_default()) =>
            {
                return Ok(Format::Jepsen);
            }
            (Some(_), Some(_)) => break,
            (None, _) => {
                let line = scanner.rest_of_line()?.line;
                unknown.get_or_insert(line);
            }
        }
    }
    match unknown {
        Some(line) => Err(HistoryError::Line {
            line,
            reason: EventError::Syntax(
                "unknown format: expected a Jepsen log, EDN or JSON".to_owned(),
            ),
        }),
        None => Err(HistoryError::Empty {
            lines: scanner.lines(),
        }),
    }
}

/// Converts a syntax error in a piece to an error with its location in the file.
fn locate(chunk: &Chunk<'_>, error: SyntaxError) -> HistoryError {
    let (lines, column) = match error.location {
        Some((0, column)) => (0, Some(chunk.column - 1 + column)),
        Some((lines, column)) => (lines, Some(column)),
        None => (0, Some(chunk.column).filter(|column| *column > 1)),
    };
    let reason = match column {
        Some(column) => format!("column {column}: {}", error.reason),
        None => error.reason,
    };
    HistoryError::Line {
        line: chunk.line + lines as u64,
        reason: EventError::Syntax(reason),
    }
}

/// The argument of a pending operation.
struct Argument {
    value: Value,
    /// The error to report for an invalid argument, unless it turns out to be the result.
    error_message: Option<String>,
}

/// A history being read. Positions are event numbers until it is complete.
struct Reader<'a, V: Vocabulary> {
    vocabulary: &'a V,
    history: HistoryOf<V>,
    /// The line of each event.
    lines: Vec<u64>,
    arguments: BTreeMap<Label, Argument>,
    /// Operations whose results may merely echo their arguments. `None` once such a result
    /// differs from its argument.
    repeated: Option<Vec<usize>>,
    times: TimestampCheck,
}

impl<V: Vocabulary> Reader<'_, V> {
    fn add(&mut self, entry: Entry, line: u64) -> Result<(), EventError> {
        self.lines.push(line);
        let moment = Moment {
            position: self.lines.len() as u64,
            time: entry.time,
        };
        self.times.observe(&entry, line);
        let result = match entry.kind {
            Kind::Invoke => self.invoke(entry, moment),
            Kind::Ok => self.complete(&entry, moment),
            Kind::Fail | Kind::Info => {
                add_event(&entry, moment, self.vocabulary, &mut self.history)
            }
        };
        match result {
            Err(EventError::StillOpen { process, since }) => {
                let since = self.lines[since as usize - 1];
                Err(EventError::StillOpen { process, since })
            }
            result => result,
        }
    }

    /// Adds an invocation. In a completed history, it may already contain the result.
    fn invoke(&mut self, mut entry: Entry, moment: Moment) -> Result<(), EventError> {
        let added = add_event(&entry, moment, self.vocabulary, &mut self.history);
        let value = std::mem::take(&mut entry.value);
        let error_message = match added {
            Err(EventError::Meaning(error_message)) if !value.is_null() => {
                let bare = add_event(&entry, moment, self.vocabulary, &mut self.history);
                bare.map_err(|_| EventError::Meaning(error_message.clone()))?;
                Some(error_message)
            }
            added => {
                added?;
                None
            }
        };
        self.arguments.insert(
            entry.process,
            Argument {
                value,
                error_message,
            },
        );
        Ok(())
    }

    fn complete(&mut self, entry: &Entry, moment: Moment) -> Result<(), EventError> {
        let argument = self.arguments.remove(&entry.process);
        if let Some(argument) = argument {
            match argument.error_message {
                Some(error_message) if argument.value != entry.value => {
                    return Err(EventError::Meaning(format!(
                        "{error_message}, and the result is {}",
                        entry.value
                    )));
                }
                None if entry.by_jepsen && !entry.value.is_null() => {
                    self.compare(&entry.process, argument.value == entry.value);
                }
                Some(_) | None => {}
            }
        }
        add_event(entry, moment, self.vocabulary, &mut self.history)
    }

    /// Records whether a result that could be an echo of the argument is one.
    fn compare(&mut self, process: &Label, repeats: bool) {
        let Some((index, open)) = self.history.open_entry(process) else {
            return;
        };
        if self.vocabulary.done(&open.call).is_none() {
            return;
        }
        match &mut self.repeated {
            Some(repeated) if repeats => repeated.push(index),
            repeated => *repeated = None,
        }
    }

    fn finish(mut self) -> Result<(HistoryOf<V>, &'static str), HistoryError> {
        self.times.check()?;
        let operations = self.history.operations_mut();
        for index in self.repeated.unwrap_or_default() {
            let operation = &mut operations[index];
            if let Some(done) = self.vocabulary.done(&operation.call) {
                operation.outcome = Outcome::Ok(done);
            }
        }
        let lines = self.lines;
        if !lines.is_sorted_by(|before, line| before < line) {
            return Ok((self.history, "event"));
        }
        for operation in operations {
            let moments = [Some(&mut operation.invoked), operation.completed.as_mut()];
            for moment in moments.into_iter().flatten() {
                moment.position = lines[moment.position as usize - 1];
            }
        }
        Ok((self.history, "line"))
    }
}

/// Checks that a file's timestamps agree with the order of its lines.
///
/// Clients record timestamps with a small delay, so small inversions are harmless. In
/// concatenated logs of several clients, however, the timestamps restart, and the line
/// order is not the real-time order.
#[derive(Default)]
struct TimestampCheck {
    /// The minimum and maximum timestamps.
    range: Option<(u64, u64)>,
    /// The latest completion time.
    ended: u64,
    /// The largest backward step. Only invocations that follow a completion count, because only
    /// their order matters.
    largest_step: Option<BackwardStep>,
}

/// An invocation whose time precedes that of an earlier completion. Ordered by size.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct BackwardStep {
    size: u64,
    from: u64,
    to: u64,
    line: u64,
}

impl TimestampCheck {
    fn observe(&mut self, entry: &Entry, line: u64) {
        let Some(time) = entry.time else { return };
        let (first, last) = self.range.unwrap_or((time, time));
        self.range = Some((first.min(time), last.max(time)));
        if !entry.is_invocation() {
            self.ended = self.ended.max(time);
        } else if time < self.ended {
            let step = BackwardStep {
                size: self.ended - time,
                from: self.ended,
                to: time,
                line,
            };
            self.largest_step = self.largest_step.max(Some(step));
        }
    }

    fn check(&self) -> Result<(), HistoryError> {
        let (Some(step), Some((first, last))) = (self.largest_step, self.range) else {
            return Ok(());
        };
        if step.size <= (last - first) / 2 {
            return Ok(());
        }
        let reason = EventError::TimeBackwards {
            time: step.to,
            before: step.from,
        };
        Err(HistoryError::Line {
            line: step.line,
            reason,
        })
    }
}

/// Adds an event to a history.
pub(crate) fn add_event<V: Vocabulary>(
    entry: &Entry,
    moment: Moment,
    vocabulary: &V,
    history: &mut HistoryOf<V>,
) -> Result<(), EventError> {
    let process = &entry.process;
    let completion = match entry.kind {
        Kind::Invoke => return invoke(entry, moment, vocabulary, history),
        Kind::Ok => Completion::Ok(parse_result(entry, vocabulary, history)?),
        Kind::Fail | Kind::Info => {
            pending_call(entry, vocabulary, history)?;
            if entry.kind == Kind::Fail {
                Completion::Failed
            } else {
                Completion::Unknown
            }
        }
    };
    history.complete(process, completion, moment)
}

fn invoke<V: Vocabulary>(
    entry: &Entry,
    moment: Moment,
    vocabulary: &V,
    history: &mut HistoryOf<V>,
) -> Result<(), EventError> {
    let invocation = Invocation {
        process: &entry.process,
        op: entry.op.as_deref().unwrap_or_default(),
        key: entry.key.as_ref(),
        value: &entry.value,
    };
    let call = vocabulary.call(invocation).map_err(EventError::Meaning)?;
    let key = entry.key.clone().unwrap_or_else(|| Label::from(""));
    history.invoke(entry.process.clone(), key, call, moment)
}

/// Returns the call that a completion belongs to, if its operation and key match.
fn pending_call<'a, V: Vocabulary>(
    entry: &Entry,
    vocabulary: &V,
    history: &'a HistoryOf<V>,
) -> Result<&'a V::Call, EventError> {
    let process = &entry.process;
    let Some(open) = history.open_operation(process) else {
        let process = process.clone();
        return Err(EventError::NothingOpen { process });
    };
    let differs = |what: &str, actual: &Label, expected: &str| {
        let text =
            format!("process {process} completes {what} {actual:?}, but invoked {expected:?}");
        Err(EventError::Meaning(text))
    };
    let op = vocabulary.op(&open.call);
    match (&entry.op, &entry.key) {
        (Some(actual), _) if *actual != op => differs("operation", actual, op),
        (_, Some(actual)) if *actual != open.key => differs("key", actual, &open.key),
        (_, _) => Ok(&open.call),
    }
}

fn parse_result<V: Vocabulary>(
    entry: &Entry,
    vocabulary: &V,
    history: &HistoryOf<V>,
) -> Result<V::Answer, EventError> {
    let open = history.open_operation(&entry.process);
    let open = open.filter(|open| vocabulary.returns_list(&open.call));
    let list = open.and_then(|open| entry.as_list_result(!open.key.is_empty()));
    let entry = list.as_ref().unwrap_or(entry);
    let call = pending_call(entry, vocabulary, history)?;
    vocabulary
        .answer(call, &entry.value)
        .map_err(EventError::Meaning)
}
