//! Annotations: the events of a run in the terms of its programs.
//!
//! They are collected in a replay of the run, beside its records. They therefore change no digest,
//! and cost a passing run nothing.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};
use steadfast_base::__private::audit::Callee;
use steadfast_base::label::Label;
use steadfast_base::runtime::NodeId;
use steadfast_base::types::ProcessId;

use super::render::{OneLine, Style};
use super::{Record, TraceEvent};
use crate::fault::describe_node;

/// The number of bytes of a write that a report shows.
pub(crate) const BRIEF_BYTES_MAX: usize = 80;

/// The length of the caller, request and result of a store call that fits into a line of a report.
const BRIEF_CALL_MAX: usize = 108;

/// One event of a program.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Annotation {
    /// The index of the next record.
    pub(crate) index: u64,
    pub(crate) time: u64,
    pub(crate) source: Source,
    pub(crate) event: ProgramEvent,
}

/// The code that an annotation belongs to.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Source {
    /// The node, or `None` for the machine of the clients.
    pub(crate) node: Option<NodeId>,
    /// The name of the host or client.
    pub(crate) name: Label,
    /// The number and the `spawn` site of the task, unless it is the program's main task.
    pub(crate) task: Option<(u64, Label)>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) enum ProgramEvent {
    /// The host or client has started.
    Started,
    Log(Log),
    /// A line that an operating-system process has printed.
    Output {
        line: String,
    },
    /// A TCP connection has opened or ended.
    Connection {
        peer: String,
        change: String,
        is_error: bool,
    },
    /// The program has written to the TCP endpoint with this number.
    Wrote {
        endpoint: u64,
        /// Whether the program has accepted the connection, rather than opened it.
        is_accepted: bool,
        peer: String,
        len: u64,
        start: Vec<u8>,
    },
    /// The program has read data from `endpoint`, which the endpoint `sender` wrote.
    Read {
        endpoint: u64,
        sender: u64,
        peer: String,
        len: u64,
    },
    TimedOut {
        site: Label,
        wait: String,
    },
    /// A `select!` or a timeout has dropped a pending future that had consumed data of a stream.
    DroppedRead {
        /// Its name and site.
        construct: String,
        read: SocketRead,
    },
    /// The same for this number of messages of a channel, which the program then used again.
    DroppedReceive {
        construct: String,
        count: usize,
    },
    Task(TaskChange),
    Actor {
        /// The name of its Rust type.
        name: String,
        key: Label,
        /// The name of the running task: the actor's, or the caller's if a request has failed.
        caller: Label,
        action: Action,
        step: String,
    },
    /// A cluster actor's Rust type has this `NAME`.
    ActorType {
        rust_type: String,
        name: String,
    },
    StoreCall(StoreCall),
    /// The kind of the crash in the previous record.
    Crashed(CrashKind),
    /// A crash has discarded unsynced data of a file.
    Lost {
        path: String,
        len: u64,
        remainder: Remainder,
        on_ext4: Option<OnExt4>,
    },
    /// A crash has undone a change to a directory.
    Undone(String),
    /// All unsynced changes of a file have survived a crash.
    Survived {
        path: String,
        len: u64,
    },
    /// The program has received a datagram. `start` has its first bytes.
    Datagram {
        peer: String,
        start: Vec<u8>,
    },
    /// A disk fault has failed a call.
    DiskFailed {
        call: String,
        path: String,
        error: String,
    },
    /// Later annotations are missing for the given reason, such as a size limit.
    Truncated(String),
    /// The number of live tasks or actors of a site has changed.
    Count {
        site: Label,
        count: u64,
    },
    /// Collected only for snapshots.
    Snapshot(SnapshotEvent),
}

/// The bytes that a future has read from a TCP endpoint.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct SocketRead {
    pub(crate) endpoint: u64,
    pub(crate) peer: String,
    pub(crate) len: u64,
}

/// A fact that a snapshot needs, and that the trace lacks.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) enum SnapshotEvent {
    /// The name of the task that emits the next record.
    Caller(Label),
    ActorStep(ActorStep),
    /// A host has begun or ceased to move a cluster child for load.
    Rebalancing {
        process: ProcessId,
        is_requested: bool,
    },
    /// A request to the store or to an actor has failed with this message.
    RequestFailed(String),
}

/// A read, a transaction or another call of the library that has ended.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct StoreCall {
    /// The name of the calling task.
    pub(crate) caller: Label,
    /// `None` for the store.
    pub(crate) callee: Option<Callee>,
    pub(crate) keys: Vec<Vec<u8>>,
    pub(crate) request: String,
    pub(crate) result: String,
    pub(crate) is_error: bool,
    /// Whether the code of a test has made it, rather than the library or a scenario.
    pub(crate) is_from_user: bool,
}

/// The meaning of an event for the actor, lock, name or other object that it concerns.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Action {
    /// It gets a holder or a host.
    Acquire,
    /// The holder gives it up.
    Release,
    /// The holder loses it, or a part of its state.
    Lose,
    /// It handles a message, which the event shows.
    Handle,
    /// It replies while its state has unsaved changes.
    ReplyUnsaved,
    /// It stores or deletes its state.
    Save,
    /// A call on it fails.
    Fail,
    Other,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct ActorStep {
    /// The actor's type, and its key if it has one.
    pub(crate) actor: String,
    /// The name of the running task: the actor's, or the caller's if a request has failed.
    pub(crate) task: Option<Label>,
    pub(crate) action: ActorAction,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) enum ActorAction {
    /// The actor has saved this state.
    Saved(String),
    Deleted,
    RequestFailed,
    SaveFailed,
    Starts(String),
    Stops(String),
    /// The actor takes a message or a reminder.
    Takes(String),
    Other(String),
}

/// The effect of a crash on the connections of its host.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum CrashKind {
    /// The operating system closes them.
    Killed,
    /// They vanish without a reset.
    PowerFailure,
}

/// The state of a file that has lost data in a crash.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Remainder {
    /// It has earlier contents.
    Earlier,
    Missing,
    /// It is intact, but has an earlier name.
    Renamed,
    Empty,
    /// It has only zeros from the first lost byte on.
    Zeros,
    /// It has a part of the unsynced changes.
    Torn,
}

impl Remainder {
    pub(crate) const fn of_tail(is_torn: bool) -> Self {
        if is_torn { Self::Torn } else { Self::Earlier }
    }

    /// Describes the loss of `len` bytes that has left this remainder.
    fn write(self, f: &mut fmt::Formatter<'_>, len: u64, path: &str, ext4: &str) -> fmt::Result {
        let left = match self {
            Self::Renamed => {
                return write!(
                    f,
                    "disk lost the name {path} in the crash{ext4}, but not its data"
                );
            }
            Self::Earlier | Self::Missing => "",
            Self::Empty => ", an empty file is left",
            Self::Zeros => ", zeros are left",
            Self::Torn => ", a torn tail is left",
        };
        write!(
            f,
            "disk lost {len} bytes of {path} in the crash{ext4}{left}"
        )
    }
}

/// Whether ext4 with its default options allows a loss.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum OnExt4 {
    Possible,
    /// ext4 can lose data of the file too, but may leave more of it.
    Partly,
    Impossible,
}

impl OnExt4 {
    pub(crate) const fn remark(self) -> &'static str {
        match self {
            Self::Possible => " (possible on ext4)",
            Self::Partly => " (partly possible on ext4)",
            Self::Impossible => " (POSIX only, not on ext4)",
        }
    }
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) enum TaskChange {
    Spawned,
    Returned,
    Failed(String),
    Panicked(String),
    /// It was aborted, or has panicked in a test that ignores lost panics.
    Dropped,
    /// Its handle was awaited, and then dropped.
    Abandoned,
    /// It is still waiting at the end of the run.
    Waiting(String),
    /// The same, for a wait that is unlikely to be that of an idle task.
    Blocked(String),
    /// It has a future in a queue, and no longer polls it.
    Unpolled(String),
    /// It is the first task of the finding that fails the run.
    Reported,
    /// It yields at an operation of tokio, as if its thread had lost its core.
    Preempted,
}

/// An event of `tracing`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Log {
    pub(crate) level: Level,
    pub(crate) target: String,
    /// The line of the macro call, which distinguishes the events of one target.
    pub(crate) line: Option<u32>,
    /// The names and fields of the enclosing spans, outermost first.
    pub(crate) spans: Vec<(String, Fields)>,
    pub(crate) fields: Fields,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Level {
    Trace,
    Debug,
    Info,
    Warn,
    Error,
}

/// The names and values of the fields of an event or span.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Fields(pub(crate) Vec<(String, String)>);

impl ProgramEvent {
    /// Returns `true` if the next record is the same event, in the simulator's terms.
    pub(crate) const fn replaces_record(&self) -> bool {
        matches!(
            self,
            Self::Output { .. }
                | Self::Connection { .. }
                | Self::Lost { .. }
                | Self::Undone(_)
                | Self::DiskFailed { .. }
        )
    }

    /// Returns `true` for traffic, debug logs and the library's store calls, which are the first to be omitted.
    pub(crate) fn is_detail(&self) -> bool {
        matches!(
            self,
            Self::Wrote { .. } | Self::Read { .. } | Self::Datagram { .. }
        ) || matches!(self, Self::Log(log) if log.level < Level::Info)
            || matches!(self, Self::StoreCall(call) if !call.is_from_user)
    }

    /// Returns `true` if the event has a line of its own in reports and traces.
    pub(crate) const fn has_line(&self) -> bool {
        !matches!(
            self,
            Self::Crashed(_) | Self::Count { .. } | Self::Snapshot(_) | Self::ActorType { .. }
        )
    }
}

impl Log {
    /// Returns `true` if the target is `module` or lies within it.
    pub(crate) fn is_within(&self, module: &str) -> bool {
        let rest = self.target.strip_prefix(module);
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with("::"))
    }
}

impl Level {
    pub(crate) const fn word(self) -> &'static str {
        match self {
            Self::Trace => "TRACE",
            Self::Debug => "DEBUG",
            Self::Info => "INFO",
            Self::Warn => "WARN",
            Self::Error => "ERROR",
        }
    }
}

/// Writes one line in the plain style.
impl fmt::Display for Annotation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write(f, Style::PLAIN)
    }
}

impl Annotation {
    /// Displays the annotation with its names in the given style.
    pub(crate) fn styled(&self, style: Style<'_>) -> impl fmt::Display {
        fmt::from_fn(move |f| self.write(f, style))
    }

    /// Writes one line. The alternate form adds the target of a log, and shows more of a text that
    /// was sent.
    fn write(&self, f: &mut fmt::Formatter<'_>, style: Style<'_>) -> fmt::Result {
        match &self.event {
            ProgramEvent::Started => f.write_str("started"),
            ProgramEvent::Log(log) => log.write(f, style),
            ProgramEvent::Output { line } => write!(f, "| {}", OneLine(line)),
            ProgramEvent::Connection { peer, change, .. } => {
                write!(f, "connection with {} {change}", style.name(peer))
            }
            ProgramEvent::Wrote {
                peer, len, start, ..
            } => write_sent(f, &style.name(peer), *len, start),
            ProgramEvent::Datagram { peer, start } => write!(
                f,
                "receives a datagram from {}: {}",
                style.name(peer),
                payload(start)
            ),
            ProgramEvent::Survived { path, len } => write!(
                f,
                "disk kept the unsynced changes of {} in the crash: it has {len} bytes",
                style.name(path)
            ),
            ProgramEvent::Read { peer, len, .. } => {
                write!(f, "reads {len} bytes from {}", style.name(peer))
            }
            ProgramEvent::TimedOut { site, wait } => {
                let (site, wait) = (style.name(site), OneLine(wait));
                write!(f, "timeout at {site} elapsed while waiting for {wait}")
            }
            ProgramEvent::DroppedRead { construct, read } => read.write_drop(f, construct, style),
            ProgramEvent::DroppedReceive { construct, count } => {
                write_dropped_receive(f, construct, *count)
            }
            ProgramEvent::Task(change) => match &self.source.task {
                Some((number, site)) => {
                    write!(f, "task {number} from {} {change}", style.name(site))
                }
                None => write!(f, "{change}"),
            },
            ProgramEvent::Actor {
                name, key, step, ..
            } => {
                let separator = if key.is_empty() { "" } else { "/" };
                let actor = style.name(&format!("{name}{separator}{key}"));
                write!(f, "actor {actor} {}", OneLine(step))
            }
            ProgramEvent::StoreCall(call) => call.write(f, style),
            ProgramEvent::Lost {
                path,
                len,
                remainder,
                on_ext4,
            } => {
                let path = style.name(path);
                let ext4 = on_ext4.map_or("", OnExt4::remark);
                remainder.write(f, *len, &path, ext4)
            }
            ProgramEvent::DiskFailed { call, path, error } => {
                let path = style.name(path);
                write!(f, "disk `{call}` of \"{path}\" failed: {error}")
            }
            ProgramEvent::Undone(text) | ProgramEvent::Truncated(text) => {
                write!(f, "{}", OneLine(text))
            }
            ProgramEvent::Crashed(_)
            | ProgramEvent::Count { .. }
            | ProgramEvent::ActorType { .. }
            | ProgramEvent::Snapshot(_) => Ok(()),
        }
    }
}

fn write_dropped_receive(f: &mut fmt::Formatter<'_>, construct: &str, count: usize) -> fmt::Result {
    let construct = OneLine(construct);
    let noun = if count == 1 { "message" } else { "messages" };
    write!(
        f,
        "{construct} has dropped a future that had received {count} {noun} from a channel"
    )
}

impl SocketRead {
    fn write_drop(
        &self,
        f: &mut fmt::Formatter<'_>,
        construct: &str,
        style: Style<'_>,
    ) -> fmt::Result {
        let (construct, peer, len) = (OneLine(construct), style.name(&self.peer), self.len);
        write!(
            f,
            "{construct} drops a future that has read {len} bytes from {peer}"
        )
    }
}

impl StoreCall {
    fn write(&self, f: &mut fmt::Formatter<'_>, style: Style<'_>) -> fmt::Result {
        let callee = match &self.callee {
            Some(Callee::Name(key)) => format!("the registry for {key}"),
            Some(Callee::Election(name)) => format!("the election {name:?}"),
            Some(_) | None => "the store".to_owned(),
        };
        let start = format!("{} calls {}: ", style.name(&self.caller), OneLine(&callee));
        let mut request = OneLine(&self.request).to_string();
        let result = OneLine(&self.result).to_string();
        // A report truncates long lines, which must not remove the result.
        let room = BRIEF_CALL_MAX.saturating_sub(self.caller.len() + result.len());
        let end = request.floor_char_boundary(room.max(BRIEF_CALL_MAX / 2));
        if !f.alternate() && end < request.len() {
            request.replace_range(end.., "…");
        }
        write!(f, "{start}{request} -> {result}")
    }
}

/// Writes the line of a TCP write of `len` bytes, which begin with `start`.
fn write_sent(f: &mut fmt::Formatter<'_>, peer: &str, len: u64, start: &[u8]) -> fmt::Result {
    let mut shown = start;
    if !f.alternate() || !is_text(shown) {
        shown = &shown[..shown.len().min(BRIEF_BYTES_MAX)];
    }
    write!(f, "sends to {peer}: {}", payload(shown))?;
    if len > shown.len() as u64 {
        write!(f, "… ({len} bytes)")?;
    }
    Ok(())
}

fn is_text(bytes: &[u8]) -> bool {
    let letters = bytes
        .iter()
        .filter(|byte| byte.is_ascii_graphic() || byte.is_ascii_whitespace());
    2 * letters.count() > bytes.len()
}

/// Returns bytes as a string if they are mostly text, and otherwise in hexadecimal.
fn payload(bytes: &[u8]) -> String {
    if is_text(bytes) {
        return format!("\"{}\"", bytes.escape_ascii());
    }
    let digits: Vec<String> = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    format!("0x {}", digits.join(" "))
}

impl fmt::Display for TaskChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Spawned => f.write_str("is spawned"),
            Self::Returned => f.write_str("returns"),
            Self::Failed(error) => write!(f, "returns an error: {}", OneLine(error)),
            Self::Panicked(text) => write!(f, "panics: {}", OneLine(text)),
            Self::Dropped => f.write_str("is aborted or panics"),
            Self::Abandoned => f.write_str("keeps running, although its owner has stopped waiting"),
            Self::Waiting(wait) | Self::Blocked(wait) => {
                write!(f, "is still waiting for {}", OneLine(wait))
            }
            Self::Unpolled(state) => write!(f, "has a future that {}", OneLine(state)),
            Self::Reported => f.write_str("is reported"),
            Self::Preempted => f.write_str("loses its turn at an operation of tokio"),
        }
    }
}

impl fmt::Display for Log {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write(f, Style::PLAIN)
    }
}

impl Log {
    fn write(&self, f: &mut fmt::Formatter<'_>, style: Style<'_>) -> fmt::Result {
        f.write_str(self.level.word())?;
        if f.alternate() {
            write!(f, " {}:", style.name(&self.target))?;
        }
        write!(f, " {}", self.fields)?;
        for (depth, (name, fields)) in self.spans.iter().enumerate() {
            let separator = if depth == 0 { ", in " } else { ":" };
            write!(f, "{separator}{}", OneLine(name))?;
            if !fields.0.is_empty() {
                write!(f, "{{{fields}}}")?;
            }
        }
        Ok(())
    }
}

impl fmt::Display for Fields {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (position, (name, value)) in self.0.iter().enumerate() {
            if position > 0 {
                f.write_str(" ")?;
            }
            if name != "message" {
                write!(f, "{}=", OneLine(name))?;
            }
            OneLine(value).fmt(f)?;
        }
        Ok(())
    }
}

/// The names of the hosts and clients of a run.
#[derive(Debug, Clone, Default)]
pub(crate) struct ProgramNames {
    pub(crate) hosts: BTreeMap<NodeId, Label>,
    pub(crate) clients: Vec<Label>,
    /// Whether a node without a host runs any code.
    pub(crate) has_other_nodes: bool,
}

impl ProgramNames {
    pub(crate) fn new(records: &[Record], annotations: &[Annotation]) -> Self {
        let mut names = Self::default();
        let starts = annotations
            .iter()
            .filter(|annotation| annotation.event == ProgramEvent::Started);
        for Annotation { source, .. } in starts {
            match source.node {
                Some(node) => drop(names.hosts.insert(node, source.name.clone())),
                None => names.clients.push(source.name.clone()),
            }
        }
        names.has_other_nodes = records.iter().any(|record| {
            let is_unnamed = record
                .node
                .is_some_and(|node| !names.hosts.contains_key(&node));
            is_unnamed && !matches!(record.event, TraceEvent::Node(_))
        });
        names
    }

    /// Returns the name of a node's host, or else that of the node.
    pub(crate) fn node(&self, node: NodeId) -> String {
        let host = self.hosts.get(&node);
        host.map_or_else(|| describe_node(node), |name| OneLine(name).to_string())
    }
}
