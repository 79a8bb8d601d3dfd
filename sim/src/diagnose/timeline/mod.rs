//! The records of a run, merged with its [annotations](crate::trace::annotation).

mod application;
mod calls;
mod dropped;
mod exits;
mod faults;
mod losses;
mod objects;
mod order;
mod output;
mod retries;
mod selection;
mod spelling;
#[cfg(test)]
mod tests;
mod unsaved;
mod waits;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io::{self, Write};

use steadfast_base::label::Label;

use self::exits::final_exits;
use crate::record::Outcome;
use crate::trace::annotation::{Annotation, CrashKind, ProgramEvent, ProgramNames};
use crate::trace::conventions::is_tokio_task;
use crate::trace::render::{OneLine, Options, Renderer, time};
use crate::trace::{Record, TaskEvent, TraceEvent};

pub(crate) use selection::{cause_time, relevant_entries, relevant_lines};

/// One event of a timeline.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Entry<'a> {
    Record(&'a Record),
    Annotation(&'a Annotation),
}

impl Entry<'_> {
    /// Returns the index of the record, or of the next one.
    pub(crate) const fn index(self) -> u64 {
        match self {
            Self::Record(record) => record.index,
            Self::Annotation(annotation) => annotation.index,
        }
    }

    pub(crate) const fn time(self) -> u64 {
        match self {
            Self::Record(record) => record.time,
            Self::Annotation(annotation) => annotation.time,
        }
    }
}

/// The events of a run in order, without the records that annotations describe better.
pub(crate) struct Timeline<'a> {
    pub(crate) records: &'a [Record],
    /// The annotations that are entries.
    pub(crate) annotations: Vec<&'a Annotation>,
    pub(crate) entries: Vec<Entry<'a>>,
    pub(crate) names: ProgramNames,
    /// The position of each TCP write, and of the read that returned its first byte.
    pub(crate) reads: BTreeMap<usize, usize>,
    /// The consequences that records do not state, by their indexes.
    remarks: BTreeMap<u64, &'static str>,
    /// The `NAME` of each cluster actor, by its Rust type.
    actor_types: BTreeMap<&'a str, &'a str>,
}

impl<'a> Timeline<'a> {
    pub(crate) fn new(records: &'a [Record], all: &'a [Annotation]) -> Self {
        let annotations: Vec<&Annotation> = all
            .iter()
            .filter(|annotation| annotation.event.has_line())
            .collect();
        let mut entries = Vec::new();
        let mut pending = annotations.iter().copied().peekable();
        let mut tokio_tasks = BTreeSet::new();
        for record in records {
            let mut is_replaced = false;
            while let Some(annotation) = pending.next_if(|next| next.index <= record.index) {
                is_replaced = annotation.event.replaces_record();
                entries.push(Entry::Annotation(annotation));
            }
            if let TraceEvent::Task(TaskEvent::Spawned { task, name, .. }) = &record.event {
                // Annotations describe the spawn and the end of a tokio task.
                is_replaced = !annotations.is_empty() && is_tokio_task(name);
                if is_replaced {
                    tokio_tasks.insert(*task);
                }
            } else if let TraceEvent::Task(TaskEvent::Ended { task, .. }) = &record.event {
                is_replaced = tokio_tasks.remove(task);
            }
            if !is_replaced {
                entries.push(Entry::Record(record));
            }
        }
        entries.extend(pending.map(Entry::Annotation));
        let mut remarks = final_exits(records);
        let mut actor_types = BTreeMap::new();
        for annotation in all {
            if let ProgramEvent::Crashed(kind) = annotation.event {
                let remark = match kind {
                    CrashKind::PowerFailure => ", power failure: peers get no reset",
                    CrashKind::Killed => ", connections closed",
                };
                // An annotation has the index of the next record.
                remarks.insert(annotation.index.saturating_sub(1), remark);
            } else if let ProgramEvent::ActorType { rust_type, name } = &annotation.event {
                actor_types.insert(&**rust_type, &**name);
            }
        }
        Self {
            records,
            remarks,
            actor_types,
            annotations,
            reads: match_reads(&entries),
            entries,
            names: ProgramNames::new(records, all),
        }
    }

    /// Returns the application's steps, if the outcome can be explained in the terms of the user's programs.
    pub(crate) fn program_steps(&self, outcome: &Outcome) -> Option<Vec<application::Step<'a>>> {
        let steps = application::steps(self, outcome);
        (!self.annotations.is_empty() || !steps.is_empty()).then_some(steps)
    }

    /// Returns the position of the entry that shows a record.
    pub(crate) fn position(&self, index: u64) -> Option<usize> {
        let position = self
            .entries
            .partition_point(|entry| entry.index() <= index)
            .checked_sub(1)?;
        (self.entries[position].index() == index).then_some(position)
    }

    /// Returns a remark if the record with this index is a crash, or a child's last exit.
    pub(crate) fn record_remark(&self, index: u64) -> &'static str {
        self.remarks.get(&index).copied().unwrap_or_default()
    }

    /// Returns the remark on a record, or on a TCP write that no program has read.
    pub(crate) fn remark(&self, position: usize) -> &'static str {
        if let Entry::Record(record) = self.entries[position] {
            return self.record_remark(record.index);
        }
        let is_write = matches!(
            self.entries[position],
            Entry::Annotation(Annotation {
                event: ProgramEvent::Wrote { .. },
                ..
            })
        );
        if is_write && !self.reads.contains_key(&position) {
            ", never read"
        } else {
            ""
        }
    }

    /// Writes one line per entry. Those of records start with their index.
    pub(crate) fn write(&self, out: &mut dyn Write) -> io::Result<()> {
        let mut renderer = Renderer::new(Options::FULL).with_programs(&self.names);
        for (position, entry) in self.entries.iter().enumerate() {
            match entry {
                Entry::Record(record) => {
                    writeln!(
                        out,
                        "{:>7} {}{}",
                        record.index,
                        renderer.line(record).unwrap_or_default(),
                        self.remark(position)
                    )?;
                }
                Entry::Annotation(annotation) => {
                    let text = format!("{annotation:#}{}", self.remark(position));
                    writeln!(out, "{:>7} {}", "", line(annotation, &text))?;
                }
            }
        }
        Ok(())
    }

    /// Returns the names of all hosts and clients, unless none has logged or printed anything.
    pub(crate) fn log_names(&self) -> BTreeSet<&'a Label> {
        let annotations = self.annotations.iter().copied();
        let has_log = |annotation: &Annotation| is_log(&annotation.event);
        if !annotations.clone().any(has_log) {
            return BTreeSet::new();
        }
        annotations
            .filter(|annotation| has_log(annotation) || annotation.event == ProgramEvent::Started)
            .map(|annotation| &annotation.source.name)
            .collect()
    }

    /// Writes the log of one host or client, across its restarts.
    pub(crate) fn write_log(&self, name: &Label, out: &mut dyn Write) -> io::Result<()> {
        for annotation in &self.annotations {
            let event = &annotation.event;
            let is_own = annotation.source.name == *name
                && (is_log(event) || *event == ProgramEvent::Started);
            if is_own || matches!(event, ProgramEvent::Truncated(_)) {
                writeln!(out, "{} {annotation:#}", time(annotation.time))?;
            }
        }
        Ok(())
    }
}

const fn is_log(event: &ProgramEvent) -> bool {
    matches!(event, ProgramEvent::Log(_) | ProgramEvent::Output { .. })
}

fn line(annotation: &Annotation, text: &str) -> String {
    let name = OneLine(&annotation.source.name);
    format!("{} {name} {text}", time(annotation.time))
}

/// One direction of a TCP connection.
#[derive(Default)]
struct Stream {
    written: u64,
    read: u64,
    /// The offset and the position of each write that has yet to be read.
    unread: VecDeque<(u64, usize)>,
}

fn match_reads(entries: &[Entry<'_>]) -> BTreeMap<usize, usize> {
    let mut streams = BTreeMap::<u64, Stream>::new();
    let mut reads = BTreeMap::new();
    for (position, entry) in entries.iter().enumerate() {
        let Entry::Annotation(annotation) = entry else {
            continue;
        };
        if let ProgramEvent::Wrote { endpoint, len, .. } = annotation.event {
            let stream = streams.entry(endpoint).or_default();
            stream.unread.push_back((stream.written, position));
            stream.written += len;
        } else if let ProgramEvent::Read { sender, len, .. } = annotation.event {
            let stream = streams.entry(sender).or_default();
            stream.read += len;
            while let Some((_, write)) = stream
                .unread
                .pop_front_if(|(offset, _)| *offset < stream.read)
            {
                reads.insert(write, position);
            }
        }
    }
    reads
}
