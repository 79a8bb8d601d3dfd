//! The entries that a report selects from a run with annotations.

use steadfast::runtime::{Incarnation, NodeId, StorageOperation};

use super::{Timeline, relevant_lines};
use crate::trace::annotation::{Action, Annotation, ProgramEvent, Remainder, Source, StoreCall};
use crate::trace::fixture::{self, violated};
use crate::trace::{DiskEvent, NodeEvent, Record, TraceEvent};

/// The run of one host, with an event every 10 ms.
#[derive(Default)]
struct Run {
    records: Vec<Record>,
    annotations: Vec<Annotation>,
}

impl Run {
    const NODE: Option<NodeId> = Some(NodeId(1));
    const INTERVAL: u64 = 10_000_000;

    fn record(&mut self, event: TraceEvent) {
        let index = self.records.len() as u64;
        self.records.push(Record {
            index,
            time: index * Self::INTERVAL,
            node: Self::NODE,
            event,
        });
    }

    /// Adds an annotation, and the record that it replaces.
    fn annotate(&mut self, event: ProgramEvent) {
        let index = self.records.len() as u64;
        self.annotations.push(Annotation {
            index,
            time: index * Self::INTERVAL,
            source: Source {
                node: Self::NODE,
                name: "db".into(),
                task: None,
            },
            event,
        });
        self.record(fixture::note("replaced"));
    }

    fn print(&mut self, line: &str) {
        let line = line.to_owned();
        self.annotate(ProgramEvent::Output { line });
    }

    /// Prints ten lines that are no repetitions of each other.
    fn print_distinct(&mut self, prefix: &str) {
        for letter in 'g'..='p' {
            self.print(&format!("{prefix} {letter}"));
        }
    }

    fn restart(&mut self, incarnation: u32) {
        let incarnation = Incarnation(incarnation);
        self.record(TraceEvent::Node(NodeEvent::Started { incarnation }));
    }

    fn exit(&mut self, incarnation: u32) {
        self.record(TraceEvent::Node(NodeEvent::Stopped {
            incarnation: Incarnation(incarnation),
            orderly: true,
        }));
    }

    fn lose(&mut self, path: &str, remainder: Remainder) {
        self.annotate(ProgramEvent::Lost {
            path: path.to_owned(),
            len: 1,
            remainder,
            on_ext4: None,
        });
    }

    fn step(&mut self, name: &str, key: &'static str, action: Action, step: &str) {
        self.annotate(ProgramEvent::Actor {
            name: name.to_owned(),
            key: key.into(),
            caller: "workload".into(),
            action,
            step: step.to_owned(),
        });
    }

    /// Adds an operation on a register, and returns its line in the message of a violation.
    fn operate(&mut self, name: &str, argument: &str, result: &str) -> String {
        let invoked = self.records.len();
        for event in [
            format!(r#"{{"process":"a","type":"invoke","op":"{name}","value":{argument}}}"#),
            format!(r#"{{"process":"a","type":"ok","value":{result}}}"#),
        ] {
            self.record(fixture::note(&format!("history history {event}")));
        }
        format!("  {invoked} to {}  process a: {name}", invoked + 1)
    }

    /// Returns at most `max` lines for a violation at the last record.
    fn report(&self, detail: &str, max: usize) -> String {
        let outcome = violated(&self.records, detail);
        let timeline = Timeline::new(&self.records, &self.annotations);
        let steps = timeline.program_steps(&outcome).unwrap();
        relevant_lines(&timeline, &steps, &outcome, max).join("\n")
    }
}

#[test]
fn host_that_stays_down_is_reported_with_the_first_of_its_last_errors() {
    let mut run = Run::default();
    run.restart(2);
    run.print_distinct("[Warning] unusual option");
    run.print("[ERROR] duplicate key");
    for _ in 0..100 {
        run.print("[Note] serving");
    }
    run.print("[Warning] connection closed with an error");
    run.print("[ERROR] page 9 is corrupted");
    run.print_distinct("[Note] page dump");
    run.print_distinct("[ERROR] cannot start plugin");
    run.print("[ERROR] aborting");
    run.exit(2);
    // The restart, one line of output, and the number of the other events.
    let short = run.report("the host has exited", 3);
    assert!(short.contains("page 9 is corrupted"), "{short}");
    let long = run.report("the host has exited", 8);
    assert!(long.contains("aborting"), "{long}");
}

#[test]
fn errors_before_a_restart_are_not_the_cause_of_a_later_exit() {
    let mut run = Run::default();
    run.print("[ERROR] port is in use");
    run.print_distinct("[Warning] unusual option");
    run.exit(1);
    run.restart(2);
    run.print("[ERROR] page 9 is corrupted");
    run.exit(2);
    let report = run.report("the host has exited", 3);
    assert!(report.contains("page 9 is corrupted"), "{report}");
}

#[test]
fn loss_of_the_first_crash_after_a_write_precedes_worse_losses_of_other_crashes() {
    let mut run = Run::default();
    run.lose("/earlier", Remainder::Torn);
    let write = run.operate("write", "1", "null");
    run.lose("/next", Remainder::Missing);
    run.lose("/later", Remainder::Torn);
    for path in ["/earlier", "/later"] {
        run.record(TraceEvent::Disk(DiskEvent::Done {
            operation: StorageOperation::Read,
            file: path.into(),
            len: 1,
        }));
    }
    let read = run.operate("read", "null", "0");
    let detail = format!("{write}\n{read}");
    // One operation, one loss, and the number of the other events.
    let short = run.report(&detail, 3);
    assert_eq!(short.matches("disk lost").count(), 1, "{short}");
    assert!(short.contains("/next"), "{short}");
    let long = run.report(&detail, 20);
    assert_eq!(long.matches("disk lost").count(), 3, "{long}");
}

#[test]
fn pause_next_to_a_lost_write_precedes_later_faults() {
    let mut run = Run::default();
    run.print("serving");
    let write = run.operate("write", "1", "null");
    let deciding = run.records.len();
    for _ in 0..20 {
        run.record(TraceEvent::Node(NodeEvent::Paused));
        run.record(TraceEvent::Node(NodeEvent::Resumed));
    }
    let read = run.operate("read", "null", "0");
    let report = run.report(&format!("{write}\n{read}"), 8);
    assert!(report.contains(&format!(" {deciding} +")), "{report}");
}

#[test]
fn change_of_leader_precedes_later_output() {
    let mut run = Run::default();
    run.print("became Leader at epoch 4");
    run.print_distinct("serving");
    let report = run.report("stale read", 3);
    assert!(report.contains("epoch 4"), "{report}");
}

#[test]
fn polling_does_not_displace_the_write_before_it() {
    let mut run = Run::default();
    for text in ["put k"].into_iter().chain(["get k"; 50]) {
        run.annotate(ProgramEvent::StoreCall(StoreCall {
            callee: None,
            caller: "app/poller".into(),
            keys: vec![b"k".to_vec()],
            request: text.to_owned(),
            result: "ok".to_owned(),
            is_error: false,
            is_from_user: true,
        }));
    }
    let report = run.report("wrong value", 20);
    assert!(
        report.contains("app/poller calls the store: put k"),
        "{report}"
    );
    assert_eq!(report.matches("get k").count(), 2, "{report}");
}

#[test]
fn named_actor_precedes_later_actors_in_every_spelling() {
    let mut run = Run::default();
    run.annotate(ProgramEvent::ActorType {
        rust_type: "Account".to_owned(),
        name: "wallet".to_owned(),
    });
    for (name, key) in [("Account", "sue"), ("Account", "7"), ("Auction", "sue")] {
        run.step(name, key, Action::Other, "replies");
    }
    for _ in 0..50 {
        run.step("Auction", "lamp", Action::Other, "replies");
    }
    for (message, shown) in [
        ("wallet/sue is wrong", "Account/sue"),
        ("wrong: `Account/sue`.", "Account/sue"),
        ("steadfast-actors/wallet/sue", "Account/sue"),
        ("auction \"sue\" is wrong", "Auction/sue"),
        ("(lamp)", "Auction/lamp"),
        ("wallet 7 is wrong", "Account/7"),
        ("the sum is 7", "Auction/lamp"),
    ] {
        let report = run.report(message, 2);
        assert!(report.contains(shown), "{message}: {report}");
    }
    let report = run.report("sue's balance is wrong", 20);
    assert_eq!(report.matches("/sue").count(), 2, "{report}");
    assert!(report.matches("/lamp").count() <= 3, "{report}");
}

#[test]
fn message_that_is_handled_again_after_a_failed_call_precedes_later_ones() {
    let mut run = Run::default();
    run.step("Wallet", "sue", Action::Handle, "handles 0");
    run.step("Wallet", "sue", Action::Fail, "fails a request");
    for credit in 0..50 {
        run.step(
            "Wallet",
            "sue",
            Action::Handle,
            &format!("handles {credit}"),
        );
    }
    let report = run.report("sue has too much", 6);
    assert_eq!(report.matches("handles 0").count(), 2, "{report}");
    assert_eq!(report.matches("(repeated)").count(), 1, "{report}");
}

#[test]
fn call_with_a_number_from_the_message_precedes_later_calls() {
    let mut run = Run::default();
    for balance in 0..50 {
        run.step("Wallet", "sue", Action::Other, &format!("saves {balance}"));
    }
    let report = run.report("sue had 17", 2);
    assert!(report.contains("saves 17"), "{report}");
}
