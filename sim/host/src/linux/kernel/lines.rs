//! Assembles the lines of a stream that several threads write to.
//!
//! Two threads can interleave the writes of their lines, as with Python's `print`. But one line can
//! also come from several threads, as with a goroutine or a shell script. The thread therefore
//! decides only if the bytes in their order are not JSON, or if another thread of the same process
//! has written into a value of an event that is complete without those bytes.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Deserializer, Value};

use crate::workload::{JSON_LINE_MAX, Objects};

/// The ID of a thread.
pub(super) type Writer = i32;

/// The distance below which two stack pointers can be in one stack. A thread has at least 16 KiB.
const STACK_DISTANCE: u64 = 8 << 10;

/// The place from which a thread writes.
#[derive(Clone, Copy)]
pub(super) struct Origin {
    pub(super) process: i32,
    /// The stack pointer.
    pub(super) stack: u64,
}

impl Origin {
    /// Returns whether two threads write unrelated lines. A shell's children continue its line, and
    /// so does a goroutine that has moved to another thread with its stack.
    const fn is_unrelated(self, other: Self) -> bool {
        self.process == other.process && self.stack.abs_diff(other.stack) >= STACK_DISTANCE
    }
}

/// A line of output, without its newline.
pub(super) struct Line {
    pub(super) bytes: Vec<u8>,
    /// Whether it is only the rest of a line of text, whatever it starts with.
    pub(super) is_rest: bool,
}

/// Consecutive bytes of one thread.
#[derive(Clone, Copy)]
struct Run {
    writer: Writer,
    len: usize,
}

/// The unfinished lines of a stream.
#[derive(Default)]
pub(super) struct Lines {
    bytes: Vec<u8>,
    /// The threads that have written those bytes, in order.
    runs: Vec<Run>,
    /// The origins of their last writes.
    origins: BTreeMap<Writer, Origin>,
    /// The threads whose lines were ended early, by their length or by another thread.
    interrupted: BTreeSet<Writer>,
}

impl Lines {
    pub(super) const fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    /// Notes the origin of a thread's next write.
    pub(super) fn locate(&mut self, writer: Writer, origin: Origin) {
        if self.is_empty() {
            self.origins.clear();
        }
        self.origins.insert(writer, origin);
    }

    /// Adds the bytes of a write, and returns the lines that they complete. `is_evidence` selects
    /// the JSON objects that must be separated from the text of other threads.
    pub(super) fn write(
        &mut self,
        writer: Writer,
        bytes: &[u8],
        is_evidence: &dyn Fn(&[u8]) -> bool,
    ) -> Vec<Line> {
        let mut lines = Vec::new();
        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            let text = piece.strip_suffix(b"\n");
            self.push(writer, text.unwrap_or(piece));
            if text.is_some() {
                self.end(Some(writer), is_evidence, &mut lines);
                self.interrupted.remove(&writer);
            } else if self.bytes.len() >= JSON_LINE_MAX {
                lines.extend(self.flush(is_evidence));
            }
        }
        lines
    }

    /// Returns all unfinished lines.
    pub(super) fn flush(&mut self, is_evidence: &dyn Fn(&[u8]) -> bool) -> Vec<Line> {
        let mut lines = Vec::new();
        self.end(None, is_evidence, &mut lines);
        lines
    }

    fn push(&mut self, writer: Writer, bytes: &[u8]) {
        self.bytes.extend_from_slice(bytes);
        match self.runs.last_mut() {
            Some(last) if last.writer == writer => last.len += bytes.len(),
            _ if bytes.is_empty() => {}
            _ => self.runs.push(Run {
                writer,
                len: bytes.len(),
            }),
        }
    }

    /// Ends the line of `ender`, or all lines.
    fn end(
        &mut self,
        ender: Option<Writer>,
        is_evidence: &dyn Fn(&[u8]) -> bool,
        lines: &mut Vec<Line>,
    ) {
        if self.bytes.is_empty() {
            return;
        }
        let is_own = matches!(self.runs[..], [only] if Some(only.writer) == ender);
        let is_whole = |objects: Objects<'_>| objects.unfinished.is_empty() || ender.is_none();
        let is_mixed = || {
            let is_changed = |writer| self.has_foreign_value(writer, is_evidence);
            self.writers().into_iter().any(is_changed)
        };
        if is_own || Objects::split(&self.bytes).is_some_and(is_whole) && !is_mixed() {
            return self.take_line(is_evidence, lines);
        }
        // The bytes are interleaved. A thread's complete evidence becomes a line of its own, its
        // unfinished object waits for its next write, and all other bytes stay together as text.
        let mut unfinished = Vec::new();
        for writer in self.writers() {
            let (mut own, others) = self.partition(writer);
            match Objects::split(&own.bytes) {
                Some(objects) if is_all_evidence(&objects, is_evidence) => {
                    own.take_line(is_evidence, lines);
                }
                Some(objects) if !objects.unfinished.is_empty() && ender != Some(writer) => {
                    unfinished.push((writer, own.bytes));
                }
                Some(_) | None => continue,
            }
            self.bytes = others.bytes;
            self.runs = others.runs;
        }
        self.take_line(is_evidence, lines);
        for (writer, bytes) in unfinished {
            self.push(writer, &bytes);
            if ender.is_none() {
                self.take_line(is_evidence, lines);
            }
        }
    }

    /// Returns the threads that have unfinished bytes, in the order of their first ones.
    fn writers(&self) -> Vec<Writer> {
        let mut writers = Vec::new();
        for run in &self.runs {
            if !writers.contains(&run.writer) {
                writers.push(run.writer);
            }
        }
        writers
    }

    /// Returns whether the bytes of `writer` are evidence, into whose strings or numbers unrelated
    /// threads have written. Whole elements belong to it: a pool of threads can flush one buffer.
    fn has_foreign_value(&self, writer: Writer, is_evidence: &dyn Fn(&[u8]) -> bool) -> bool {
        let is_foreign = |run: &&Run| run.writer != writer;
        // The runs from the first to the last one of `writer`.
        let first = self.runs.iter().take_while(is_foreign).count();
        let end = self.runs.len() - self.runs.iter().rev().take_while(is_foreign).count();
        let is_unrelated = |run: &Run| {
            let origins = self.origins.get(&writer).zip(self.origins.get(&run.writer));
            origins.is_some_and(|(own, other)| own.is_unrelated(*other))
        };
        if end - first == 1
            || !self.runs[first..end]
                .iter()
                .filter(is_foreign)
                .all(is_unrelated)
        {
            return false;
        }
        let offset = |index: usize| self.runs[..index].iter().map(|run| run.len).sum::<usize>();
        let mixed = &self.bytes[offset(first)..offset(end)];
        let (own, _) = self.partition(writer);
        // Bytes that add no value have changed one.
        Objects::split(&own.bytes).is_some_and(|objects| is_all_evidence(&objects, is_evidence))
            && count_values(&own.bytes) == count_values(mixed)
    }

    /// Returns the bytes of one thread, and those of the others.
    fn partition(&self, chosen: Writer) -> (Self, Self) {
        let (mut own, mut others) = (Self::default(), Self::default());
        let mut start = 0;
        for &Run { writer, len } in &self.runs {
            let side = if writer == chosen {
                &mut own
            } else {
                &mut others
            };
            side.push(writer, &self.bytes[start..start + len]);
            start += len;
        }
        (own, others)
    }

    /// Takes all bytes as one line, or as one line for each of their JSON objects.
    fn take_line(&mut self, is_evidence: &dyn Fn(&[u8]) -> bool, lines: &mut Vec<Line>) {
        if self.bytes.is_empty() {
            return;
        }
        let is_rest = self
            .runs
            .iter()
            .any(|run| self.interrupted.contains(&run.writer));
        let bytes = std::mem::take(&mut self.bytes);
        // Most lines need not be parsed here.
        let is_simple = !is_rest && self.runs.len() == 1 && !has_adjacent_objects(&bytes);
        if !is_simple && let Some(objects) = Objects::split(&bytes) {
            let all = objects.complete.into_iter().chain([objects.unfinished]);
            lines.extend(all.filter(|object| !object.is_empty()).map(|object| Line {
                bytes: object.to_vec(),
                is_rest: is_rest && !is_evidence(object),
            }));
            if objects.unfinished.is_empty() {
                return self.runs.clear();
            }
        } else {
            lines.push(Line { bytes, is_rest });
        }
        // Their lines continue, until their own newlines.
        while let Some(Run { writer, .. }) = self.runs.pop() {
            self.interrupted.insert(writer);
        }
    }
}

fn has_adjacent_objects(line: &[u8]) -> bool {
    line.starts_with(b"{") && String::from_utf8_lossy(line).contains("}{")
}

fn is_all_evidence(objects: &Objects<'_>, is_evidence: &dyn Fn(&[u8]) -> bool) -> bool {
    objects.unfinished.is_empty() && objects.complete.iter().all(|object| is_evidence(object))
}

/// Returns the number of JSON values in a text, at all depths.
fn count_values(text: &[u8]) -> usize {
    let values = Deserializer::from_slice(text).into_iter::<Value>();
    let mut pending: Vec<_> = values.map_while(Result::ok).collect();
    let mut count = 0;
    while let Some(value) = pending.pop() {
        count += 1;
        match value {
            Value::Array(elements) => pending.extend(elements),
            Value::Object(fields) => pending.extend(fields.into_values()),
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
        }
    }
    count
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_within_an_event_belong_to_it_unless_an_unrelated_thread_changes_a_value() {
        let far = 1 << 20;
        for (process, stack, middle, expected) in [
            (1, far, "7", r#"{"v":[1]}"#),
            (1, far, ",7", r#"{"v":[1,7]}"#),
            (1, 64, "7", r#"{"v":[17]}"#),
            (2, far, "7", r#"{"v":[17]}"#),
        ] {
            let mut lines = Lines::default();
            let mut write = |writer, process, stack, text: &str| {
                lines.locate(writer, Origin { process, stack });
                lines.write(writer, text.as_bytes(), &|_| true)
            };
            write(1, 1, 0, r#"{"v":[1"#);
            write(2, process, stack, middle);
            let written = write(1, 1, 0, "]}\n");
            assert_eq!(String::from_utf8_lossy(&written[0].bytes), expected);
        }
    }
}
