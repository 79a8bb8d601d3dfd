//! All the ways in which a failure can be settled or dropped.

use std::sync::Arc;

use steadfast::failure::Severity;
use steadfast::process::{Context, ExitReason, ProcessSpec};
use steadfast::runtime::BindError;
use steadfast_sim::check::Checker as _;
use steadfast_sim::check::builtin::ErrorAccounting;
use steadfast_sim::{Scenario, World};

use crate::common::actions;
use crate::common::model::{
    Checked, Workload, builder, expect_child_exit, expect_emitted, ms, standard_except,
};

const ERROR: BindError = BindError::NoCapacity;

actions! {
    enum Action {
        Return = "return",
        Escalate = "escalate",
        Report = "report",
        Drop = "drop",
        Panic = "panic",
        Kill = "kill",
        Exit = "exit",
    }
}

const WORKLOAD: Workload<Action> = Workload::DEFAULT.operations(8);

pub(crate) fn scenario() -> Arc<dyn Scenario> {
    let description =
        "processes settle, drop or exit with failures; each outcome emits the matching event";
    builder("failure_model", description, WORKLOAD, run)
        // This scenario drops failures deliberately.
        .checkers(|| standard_except(&[ErrorAccounting::new().name()]))
        .build()
}

async fn hold(context: Context, action: Action) -> ExitReason {
    if let Err(failure) = context.track_failure(Err::<(), _>(ERROR)) {
        match action {
            Action::Return => drop(failure.into_error()),
            Action::Escalate => return failure.escalate(),
            Action::Report => failure.report(Severity::Warning),
            Action::Drop => drop(failure),
            Action::Panic => panic!("injected panic"),
            Action::Kill | Action::Exit => std::future::pending().await,
        }
    }
    ExitReason::Normal
}

async fn run(world: World, context: Context) -> Checked {
    for (action, _) in WORKLOAD.steps(&world) {
        let spec = ProcessSpec::new("holder");
        let holder = context.spawn_child(spec, move |context| hold(context, action))?;
        context.sleep(ms(1)).await;
        if action == Action::Kill {
            context.node().kill(holder);
        } else {
            context.exit(holder, &ExitReason::SHUTDOWN);
        }
        expect_child_exit(&context, holder).await?;
        let event = match action {
            Action::Return => "settled Returned",
            Action::Escalate => "settled Escalated",
            Action::Report => &format!("reported {ERROR}"),
            Action::Drop => &format!("dropped {ERROR}"),
            Action::Panic | Action::Kill | Action::Exit => "settled EndedWithHolder",
        };
        expect_emitted(&world, 1, event);
    }
    Ok(())
}
