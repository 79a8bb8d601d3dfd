//! Attributes a model's violations to the operation during which they occurred.

use std::collections::VecDeque;

use steadfast::Label;
use steadfast_sim::__private::objects;
use steadfast_sim::check::{Checker, Findings};
use steadfast_sim::trace::{FaultEvent, Record, TraceEvent};

use super::expected_events::Step;

/// Maximum number of library events that are kept for the current operation.
const EVENTS_MAX: usize = 256;

/// Wraps a checker, and starts the detail of each violation with the current operation and
/// the objects of its library events.
#[derive(Default)]
pub(crate) struct Attributed<C> {
    checker: C,
    /// Number of operations that have started.
    count: u64,
    /// The record index and the action of the current operation.
    operation: Option<(u64, Label)>,
    events: VecDeque<Record>,
    ends_at_fault: bool,
    /// A fault can fire before the model begins.
    has_fault: bool,
    /// Whether a [disturbance](super::disturbance) has ended the model's predictions.
    has_ended: bool,
}

impl<C> Attributed<C> {
    /// Describes the current operation. `since record N` makes the report list its events.
    fn headline(&mut self) -> String {
        let (start, operation) = match &self.operation {
            Some((index, action)) => (*index, format!("operation {} ({action})", self.count)),
            None => (0, "the setup".to_owned()),
        };
        let objects = match objects(self.events.make_contiguous()).join(", ") {
            _ if self.events.is_empty() => ", with no library events".to_owned(),
            objects if objects.is_empty() => objects,
            objects => format!(" on {objects}"),
        };
        format!("in {operation}{objects}, since record {start}:")
    }
}

impl<C: Checker> Checker for Attributed<C> {
    fn name(&self) -> &'static str {
        self.checker.name()
    }

    fn reads_traffic(&self) -> bool {
        self.checker.reads_traffic()
    }

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        let step = findings.fact(record);
        self.has_fault |= matches!(record.event, TraceEvent::Fault(FaultEvent::Fired { .. }));
        self.ends_at_fault |= matches!(step, Some(Step::ExactUntilFault));
        self.has_ended |=
            self.has_fault && self.ends_at_fault || matches!(step, Some(Step::Interrupted));
        if self.has_ended {
            return;
        }
        if let Some(Step::Operation(action, _)) = &step {
            self.count += 1;
            self.operation = Some((record.index, action.clone()));
            self.events.clear();
        } else if matches!(record.event, TraceEvent::Core(_)) {
            if self.events.len() == EVENTS_MAX {
                self.events.pop_front();
            }
            self.events.push_back(record.clone());
        }
        let mut found = Findings::new();
        let event = step.map(|step| found.attach(step));
        let fact = event.map(|event| Record { event, ..*record });
        self.checker
            .observe(fact.as_ref().unwrap_or(record), &mut found);
        for violation in found.violations() {
            let detail = format!("{}\n{}", self.headline(), violation.detail);
            findings.violated(&violation.invariant, detail);
        }
    }

    fn finish(&mut self, findings: &mut Findings) {
        self.checker.finish(findings);
    }
}

#[cfg(test)]
mod tests {
    use steadfast::coordination::{Mutex, SessionOptions};
    use steadfast::process::Context;
    use steadfast_sim::__private::isolation::{Ending, on_fresh_thread};
    use steadfast_sim::trace::Capture;
    use steadfast_sim::{Outcome, World, run_plan};

    use crate::common::model::{
        Checked, FaultyStore, LONG, Workload, builder, expect_emitted, expect_eq, operations,
    };

    crate::common::actions! {
        enum Action {
            Lock = "lock",
        }
    }

    /// Takes a different lock in each operation, and has a wrong expectation in the second.
    async fn client(world: World, context: Context, counts_events: bool) -> Checked {
        let (_store, coordinator) = FaultyStore::start(&world, context.node()).await?;
        let session = coordinator.session(SessionOptions::ttl(LONG)).await?;
        for (_, name) in operations(&world).zip(["first", "second"]) {
            let guard = Mutex::new(&session, name).try_lock().await?;
            expect_emitted(&world, 1, "coordination.lock.acquired");
            guard.release().await?;
            match (name, counts_events) {
                ("first", _) => {}
                (_, true) => expect_emitted(&world, 2, "coordination.lock.released"),
                (_, false) => expect_eq!("a guard", guard.is_held(), true)?,
            }
        }
        Ok(())
    }

    #[test]
    fn failure_names_the_operation_its_object_and_its_library_events() {
        let workload = || Workload::<Action>::DEFAULT.operations(2);
        let wrong_value = builder("value", "", workload(), |world, context| {
            client(world, context, false)
        });
        let wrong_count = builder("count", "", workload(), |world, context| {
            client(world, context, true)
        });
        for (scenario, key, observed) in [
            (
                wrong_value.build(),
                "violated/claims/a guard",
                concat!(
                    "`guard.is_held()` was false, expected true\nchecked at ",
                    file!()
                ),
            ),
            (
                wrong_count.build(),
                "violated/expected_events/events_are_announced",
                "the count of `coordination.lock.released` events was 1, expected 2",
            ),
        ] {
            let run = || run_plan(&*scenario, &scenario.plan(0), Capture::All).report;
            let Ending::Returned(report) = on_fresh_thread(run).unwrap() else {
                panic!("the run did not return");
            };
            assert_eq!(report.outcome.key(), key);
            let Outcome::Violated(violation) = &report.outcome else {
                panic!("{:?}", report.outcome);
            };
            let detail = &violation.detail;
            let events = report.tail.join("\n");
            let headline = "in operation 2 (lock) on lock \"second\", session 1, since record ";
            assert!(detail.starts_with(headline), "{detail}");
            assert!(detail.contains(observed), "{detail}");
            for event in ["requested by", "granted to", "released by"] {
                let line = format!("lock \"second\" {event} session 1");
                assert!(events.contains(&line), "{events}");
            }
            assert_eq!(events.matches(" note ").count(), 1, "{events}");
        }
    }
}
