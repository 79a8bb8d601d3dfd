//! All the ways in which a failure can be settled or dropped.

use std::sync::Arc;

use steadfast::failure::Severity;
use steadfast::process::{Context, ExitReason, ProcessSpec};
use steadfast::runtime::BindError;
use steadfast_sim::check::{Checker as _, ErrorAccounting};
use steadfast_sim::{Scenario, World};

use crate::common::model::{
    Checked, Workload, builder, expect_emitted, ms, operations, standard_except, unknown,
};

const ERROR: BindError = BindError::NoCapacity;

const WORKLOAD: Workload = Workload {
    nodes: 1,
    operations: 8,
    actions: &[
        "return", "escalate", "report", "drop", "panic", "kill", "exit",
    ],
};

pub(crate) fn scenario() -> Arc<dyn Scenario> {
    let description =
        "processes settle, drop or exit with failures; each outcome emits the matching event";
    builder("failure_model", description, WORKLOAD, run)
        // This scenario drops failures deliberately.
        .checkers(|| standard_except(&[ErrorAccounting::new().name()]))
        .build()
}

async fn hold(context: Context, action: String) -> ExitReason {
    if let Err(failure) = context.track_failure(Err::<(), _>(ERROR)) {
        match &*action {
            "return" => drop(failure.into_error()),
            "escalate" => return failure.escalate(),
            "report" => failure.report(Severity::Warning),
            "drop" => drop(failure),
            "panic" => panic!("told to panic"),
            _ => std::future::pending().await,
        }
    }
    ExitReason::Normal
}

async fn run(world: World, context: Context) -> Checked {
    for (action, _) in operations(&world) {
        let spec = ProcessSpec::new("holder");
        let holder = context.spawn_child(spec, |context| hold(context, action.to_owned()))?;
        context.sleep(ms(1)).await;
        match action {
            "kill" => context.node().kill(holder),
            _ => context.exit(holder, &ExitReason::SHUTDOWN),
        }
        drop(context.signal().await);
        let event = match action {
            "return" => "settled Returned",
            "escalate" => "settled Escalated",
            "report" => &format!("reported {ERROR}"),
            "drop" => &format!("dropped {ERROR}"),
            "panic" | "kill" | "exit" => "settled EndedWithHolder",
            other => return unknown(other),
        };
        expect_emitted(&world, 1, event);
    }
    Ok(())
}
