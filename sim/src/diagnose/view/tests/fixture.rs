//! Runs for diagrams: a short one that fails and has names that need escaping in browsers
//! and diagrams, and a long one.

use std::collections::BTreeMap;
use std::time::Duration;

use steadfast::Label;
use steadfast::coordination::{FencingToken, LockKind};
use steadfast::event::{CoordinationEvent, Event, LockEvent, ProcessEvent, StoreEvent};
use steadfast::process::ExitReason;
use steadfast::runtime::{Incarnation, NodeId, Port};
use steadfast::store::{LeaseId, Revision};

use crate::fault::{Episode, Fault, Target};
use crate::plan::Plan;
use crate::record::Outcome;
use crate::trace::fixture::{delivered, message, pid, spawned, violation};
use crate::trace::{
    DropCause, FaultEvent, MessageId, NetEvent, NodeEvent, Phase, Record, RunEvent, TraceEvent,
};

/// A name that closes its element and corrupts the page unless it is escaped.
pub(super) const HOSTILE: &str =
    "</script><script>harmed=1</script><img src=x onerror=harmed=1>'\"`;#%%";

const FIRST: Incarnation = Incarnation(1);
const CUT: Fault = Fault::Cut { in_flight: true };

/// A run under construction.
pub(super) struct SampleRun {
    pub(super) plan: Plan,
    pub(super) records: Vec<Record>,
    pub(super) outcome: Outcome,
    time: u64,
}

impl SampleRun {
    fn new(nodes: u32) -> Self {
        let mut run = Self {
            plan: Plan::new("run", 7, nodes),
            records: Vec::new(),
            outcome: Outcome::Passed,
            time: 0,
        };
        let phase = Phase::Safety;
        run.push(None, TraceEvent::Run(RunEvent::PhaseStarted { phase }));
        for node in 1..=nodes {
            let incarnation = FIRST;
            run.push(node, TraceEvent::Node(NodeEvent::Started { incarnation }));
        }
        run
    }

    /// Appends an event 0.1 ms after the previous one, and returns its index.
    fn push(&mut self, node: impl Into<Option<u32>>, event: TraceEvent) -> u64 {
        let index = self.records.len() as u64;
        self.records.push(Record {
            index,
            time: self.time,
            node: node.into().map(NodeId),
            event,
        });
        self.time += 100_000;
        index
    }

    fn core(&mut self, node: u32, event: Event) -> u64 {
        self.push(node, TraceEvent::Core(event))
    }

    fn note(&mut self, node: u32, text: String) -> u64 {
        let text = text.into();
        self.push(node, TraceEvent::Run(RunEvent::Note { text }))
    }

    fn invoke(&mut self, node: u32, process: &str, op: &str, key: &str) -> u64 {
        let fields = [
            ("process", process),
            ("type", "invoke"),
            ("op", op),
            ("key", key),
        ];
        self.note(node, line(&fields))
    }

    fn send(&mut self, from: u32, to: u32, ordinal: u64) -> MessageId {
        let message = message(from, to, ordinal);
        let sent = NetEvent::Sent {
            message,
            port: Port(700),
            len: 64,
            hash: ordinal,
        };
        self.push(from, TraceEvent::Net(sent));
        message
    }

    fn deliver(&mut self, message: MessageId, copy: u8) {
        self.push(message.to.0, delivered(message, copy));
    }

    fn lock(&mut self, node: u32, session: u64, name: &str) {
        let granted = LockEvent::Granted {
            lock: name.into(),
            kind: LockKind::Write,
            session: LeaseId(session),
            token: FencingToken(Revision(session)),
            waited: Duration::from_millis(1),
            queue: 1,
        };
        self.core(node, Event::Coordination(CoordinationEvent::Lock(granted)));
    }

    fn lead(&mut self, node: u32, term: u64) {
        let store = Label::from("store");
        self.core(node, Event::Store(StoreEvent::Led { store, term }));
    }
}

fn line(fields: &[(&str, &str)]) -> String {
    let fields: BTreeMap<&str, &str> = fields.iter().map(|(name, value)| (*name, *value)).collect();
    let json = serde_json::to_string(&fields).expect("strings always serialize");
    format!("history registers {json}")
}

/// A read that misses a write, after a lock with two holders, messages of every kind, a fault
/// and a crash.
pub(super) fn failed() -> SampleRun {
    let mut run = SampleRun::new(3);
    let time = Duration::from_millis(1)..Duration::from_millis(4);
    let cut = Episode::during(CUT, Target::Node(NodeId(3)), time.clone());
    let never = Episode::during(Fault::Pause, Target::Node(NodeId(1)), time);
    run.plan.episodes = vec![cut, never];
    run.push(1, spawned(1, None, "top"));
    run.push(1, spawned(2, Some(1), &format!("top/{HOSTILE}")));
    run.lead(3, 1);
    run.lock(1, 5, HOSTILE);
    let fired = FaultEvent::Fired {
        episode: 0,
        fault: CUT,
        target: Target::Node(NodeId(3)),
    };
    run.push(None, TraceEvent::Fault(fired));
    let message = run.send(1, 3, 1);
    let cause = DropCause::Cut;
    let dropped = NetEvent::Dropped { message, cause };
    run.push(1, TraceEvent::Net(dropped));
    let episode = 0;
    run.push(None, TraceEvent::Fault(FaultEvent::Effective { episode }));
    run.lead(2, 2);
    let twice = run.send(1, 2, 1);
    run.deliver(twice, 0);
    run.deliver(twice, 1);
    let late = run.send(2, 1, 1);
    run.time += 5_000_000;
    run.deliver(late, 0);
    run.lock(2, 6, HOSTILE);
    let exited = ProcessEvent::Exited {
        process: pid(1, 2),
        reason: ExitReason::Panic(HOSTILE.into()),
    };
    run.core(1, Event::Process(exited));
    let incarnation = FIRST;
    let wiped = false;
    let crashed = NodeEvent::Crashed { incarnation, wiped };
    run.push(1, TraceEvent::Node(crashed));
    let [write, read] = ["write", "read"].map(|op| {
        let invoked = run.invoke(2, op, op, HOSTILE);
        let completion = [("process", op), ("type", "ok"), ("value", "old")];
        (invoked, run.note(2, line(&completion)))
    });
    run.push(None, TraceEvent::Run(RunEvent::Finished));
    let (read_invoked, read_completed) = read;
    let (write_invoked, write_completed) = write;
    let detail = format!(
        "key {HOSTILE:?}: no order of the operations explains what was seen up to record {}\n\
         {:>6} to {:<6}  process read: read -> old\n\
         what it contradicts:\n\
         {:>6} to {:<6}  process write: write -> done\n",
        read_completed, read_invoked, read_completed, write_invoked, write_completed
    );
    let last = run.records.len() as u64 - 1;
    run.outcome = violation("registers", "linearizable", &detail, last, run.time);
    run
}

/// A run with a client history. Each entry has the client, event kind, operation and
/// value, each of which may be empty.
pub(super) fn with_history(events: &[(&str, &str, &str, &str)]) -> SampleRun {
    let mut run = SampleRun::new(1);
    for (process, kind, op, value) in events {
        let all = [
            ("process", *process),
            ("type", *kind),
            ("op", *op),
            ("value", *value),
        ];
        let fields = Vec::from_iter(all.into_iter().filter(|(_, text)| !text.is_empty()));
        run.note(1, line(&fields));
    }
    run
}

/// Operations of every outcome during the fault of [`failed`], whose last operations they follow.
/// They take 0.1 ms, 1 ms, 10 ms and no time, and the last one never completes.
pub(super) fn with_outcomes() -> SampleRun {
    let mut run = failed();
    let completions = [
        ("ok", 100_000),
        ("fail", 1_000_000),
        ("info", 10_000_000),
        ("ok", 0),
    ];
    let invocation = line(&[("process", HOSTILE), ("type", "invoke"), ("op", HOSTILE)]);
    for (kind, latency) in completions {
        let invoked = run.time;
        run.note(2, invocation.clone());
        run.time = invoked + latency;
        // A result must not be mistaken for an outcome.
        let completion = [("process", HOSTILE), ("type", kind), ("value", "failed")];
        run.note(2, line(&completion));
        run.time += 1_000_000;
    }
    run.note(2, invocation);
    run
}

/// Roughly the requested number of events, of which most are messages, as in real runs.
pub(super) fn long(events: usize) -> SampleRun {
    let mut run = failed();
    let outcome = run.outcome.clone();
    let mut ordinal = 100;
    while run.records.len() < events {
        ordinal += 1;
        let (from, to) = [(1, 2), (2, 3), (3, 1), (2, 1)][ordinal as usize % 4];
        let message = run.send(from, to, ordinal);
        run.deliver(message, 0);
        if ordinal.is_multiple_of(3) {
            let process = format!("client-{}", ordinal % 5);
            let key = format!("register/{}", ordinal % 9);
            run.invoke(from, &process, "write", &key);
            let completion = [("process", process.as_str()), ("type", "ok")];
            run.note(from, line(&completion));
        }
    }
    run.outcome = outcome;
    run
}
