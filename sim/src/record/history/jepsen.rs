//! Parses Jepsen log lines.

use super::edn::read_value;
use super::entry::{Entry, Kind};
use super::format::{Line, SyntaxError};
use super::value::Value;

/// The log levels that a line can start with.
const LEVELS: [&str; 5] = ["INFO", "WARN", "ERROR", "DEBUG", "TRACE"];

/// The name of the logger that records operations.
const LOGGER: &str = "jepsen.util";

/// The forms in which syslog, JSON and `cat -A` write the tabs between the fields of an event.
const ESCAPED_TABS: [&str; 3] = ["#011", "\\t", "^I"];

/// Returns whether the line comes from any logger.
pub(super) fn is_log(line: &str) -> bool {
    logged(line).is_some()
}

/// Returns whether the line is an event, that is, starts with a process and a type.
pub(super) fn is_event(line: &str) -> bool {
    let (_, event) = relative_time(line);
    let (process, rest) = word(event);
    let (kind, _) = word(rest);
    let is_process = process == ":nemesis" || is_number(process);
    is_process && kind.starts_with(':')
}

/// A line from a logger.
enum Logged<'a> {
    /// A message of [`LOGGER`].
    Operations(&'a str),
    Other,
}

/// Parses a log line in one of these layouts:
///
/// ```text
/// INFO  jepsen.util - 0  :invoke  :read  nil
/// INFO [2017-03-30 15:28:17,423] jepsen worker 0 - jepsen.util 0  :invoke  :read  nil
/// 2021-02-26 23:39:01,300{GMT}  INFO  [jepsen worker 0] jepsen.util: 0  :invoke  :read  nil
/// ```
fn logged(line: &str) -> Option<Logged<'_>> {
    let mut words = line.split_whitespace();
    let first = words.next()?;
    let is_level = |word: &str| LEVELS.contains(&word);
    let level = if is_date(first) { words.nth(1)? } else { first };
    if !is_level(level) {
        return None;
    }
    let of_operations = line.split_once(LOGGER).filter(|(_, rest)| {
        // Exclude source locations that contain the logger's name.
        rest.starts_with(|next: char| next == ':' || next.is_whitespace())
    });
    let Some((_, message)) = of_operations else {
        return Some(Logged::Other);
    };
    let message = message.trim_start_matches(':').trim_start();
    Some(Logged::Operations(
        message.strip_prefix("- ").unwrap_or(message),
    ))
}

/// Returns whether a word is a date, such as `2021-02-26`.
fn is_date(word: &str) -> bool {
    let parts: Vec<&str> = word.split('-').collect();
    parts.iter().map(|part| part.len()).eq([4, 2, 2]) && parts.iter().all(|part| is_number(part))
}

fn is_number(word: &str) -> bool {
    !word.is_empty() && word.bytes().all(|byte| byte.is_ascii_digit())
}

/// Parses a line. If `in_log` is set, a logger line preceded it, and a line that is not an
/// event is treated as a continuation line.
pub(super) fn parse(line: &str, in_log: bool) -> Result<Line, SyntaxError> {
    let event = match logged(line) {
        // This logger also writes messages that are not events.
        Some(Logged::Operations(message)) if is_event(message) => message,
        Some(_) => return skip(line, line),
        None if in_log && !is_event(line) => return skip(line, line),
        None => line,
    };
    let (time, event) = relative_time(event);
    let (process, after_process) = word(event);
    let (kind, after_kind) = word(after_process);
    let (op, rest) = word(after_kind);
    if process == ":nemesis" {
        return skip(line, rest);
    }
    if !is_number(process) {
        let reason = format!("a process must be an integer, not {process:?}");
        return Err(SyntaxError::at(line, event.trim_start(), reason));
    }
    let Some(kind) = keyword(kind).and_then(Kind::parse) else {
        let reason = format!("a type is :invoke, :ok, :fail or :info, not {kind:?}");
        return Err(SyntaxError::at(line, after_process.trim_start(), reason));
    };
    let Some(op) = keyword(op) else {
        let reason = format!("an operation must start with a colon, not {op:?}");
        return Err(SyntaxError::at(line, after_kind.trim_start(), reason));
    };
    // A failed or indeterminate completion may have an error in place of the value.
    let value = match kind {
        Kind::Invoke | Kind::Ok => value(line, rest)?,
        Kind::Fail | Kind::Info => skip(line, rest).map(|_| Value::Null)?,
    };
    let entry = Entry {
        process: process.into(),
        kind,
        op: Some(op.into()),
        key: None,
        value,
        time,
        by_jepsen: true,
        key_in_value: None,
    };
    Ok(Line::Event(entry.untuple()))
}

/// Skips `text`, which is the end of `line`, unless it contains an event or may have replaced one. A
/// history without that event could pass although the whole one fails.
fn skip(line: &str, text: &str) -> Result<Line, SyntaxError> {
    // If UTF-8 is appended to a file in UTF-16, its bytes are decoded in pairs.
    let has_paired_event = |order: fn(u16) -> [u8; 2]| {
        let bytes: Vec<u8> = text.encode_utf16().flat_map(order).collect();
        contains_event(&String::from_utf8_lossy(&bytes))
    };
    let orders = [u16::to_le_bytes, u16::to_be_bytes];
    let reason = if text.contains('\0') {
        "the line has NUL bytes: use a complete copy of the log, in one encoding"
    } else if !text.is_ascii() && orders.into_iter().any(has_paired_event) {
        "UTF-8 follows UTF-16: save the whole log in one encoding"
    } else if contains_event(text) {
        "this event would be skipped: give it a line of its own, from the logger jepsen.util, \
         without color codes, escaped tabs or a byte-order mark"
    } else {
        return Ok(Line::Skipped);
    };
    Err(SyntaxError::at(line, text, reason.to_owned()))
}

/// Returns whether a process, a type and an operation follow each other anywhere in `text`.
fn contains_event(text: &str) -> bool {
    // A color code extends from an escape character to the next letter.
    let mut parts = text.split('\x1b');
    let first = parts.next();
    let after_codes = parts.filter_map(|part| Some(part.split_once(char::is_alphabetic)?.1));
    let plain: String = first.into_iter().chain(after_codes).collect();
    let plain = (ESCAPED_TABS.iter()).fold(plain, |plain, tab| plain.replace(tab, " "));
    let words: Vec<&str> = plain.split_whitespace().collect();
    words.array_windows().any(|[process, kind, op]| {
        process.ends_with(|last: char| last.is_ascii_digit())
            && keyword(process).is_none()
            && keyword(kind).and_then(Kind::parse).is_some()
            && keyword(op).is_some()
    })
}

/// Splits off the optional bracketed prefix with the nanoseconds since the start of the
/// test.
fn relative_time(event: &str) -> (Option<u64>, &str) {
    let time = event
        .trim_start()
        .strip_prefix('[')
        .and_then(|rest| rest.split_once(']'));
    match time {
        Some((time, rest)) if is_number(time.trim()) => (time.trim().parse().ok(), rest),
        _ => (None, event),
    }
}

/// Parses the value, which may be followed by an error.
fn value(line: &str, text: &str) -> Result<Value, SyntaxError> {
    let text = text.trim_start();
    if text.is_empty() {
        return Ok(Value::Null);
    }
    let (value, rest) =
        read_value(text).map_err(|(reason, rest)| SyntaxError::at(line, rest, reason))?;
    let rest = rest.trim_start();
    if rest.is_empty() || rest.starts_with(':') {
        Ok(value)
    } else {
        let reason = format!("{rest:?} comes after the value");
        Err(SyntaxError::at(line, rest, reason))
    }
}

fn keyword(word: &str) -> Option<&str> {
    word.strip_prefix(':').filter(|name| !name.is_empty())
}

/// Splits off the first word.
fn word(text: &str) -> (&str, &str) {
    let text = text.trim_start();
    let end = text.find(char::is_whitespace).unwrap_or(text.len());
    text.split_at(end)
}
