//! Canonical traces of supervision and failures, short enough to read as documentation.

use std::time::Duration;

use steadfast::failure::Severity;
use steadfast::process::{Context, Node};
use steadfast::runtime::{Clock as _, Identity as _, NodeId, Port};
use steadfast::supervision::{ChildSpec, Strategy, Supervisor, SupervisorSpec};
use steadfast_sim::fault::{Episode, Fault, Target};
use steadfast_sim::{TestError, assert_trace_snapshot};

async fn start(node: Node, spec: SupervisorSpec) -> Result<(), TestError> {
    Supervisor::start(&node, "top", spec).await?;
    Ok(())
}

/// Runs until it has lived for `life`, then panics.
async fn panics_after(context: Context, life: Duration) {
    context.runtime().sleep(life).await;
    panic!("out of luck");
}

async fn idle(_context: Context) {
    std::future::pending::<()>().await;
}

#[test]
fn exceeded_restart_limit_stops_the_supervisor() {
    let trace = steadfast_sim::test("escalation")
        .no_faults()
        .nodes(1)
        .plan(|plan| plan.limits.safety = Duration::from_secs(1))
        .boot(|node| {
            let life = Duration::from_millis(300);
            let spec = SupervisorSpec::new(Strategy::RestForOne)
                .intensity(1, Duration::from_secs(5))
                .child(ChildSpec::worker("first", idle))
                .child(ChildSpec::worker("second", move |context| {
                    panics_after(context, life)
                }))
                .child(ChildSpec::worker("third", idle));
            start(node, spec)
        })
        .allow_site("panic at supervision_traces.rs")
        .event_log(1);
    assert_trace_snapshot!(trace);
}

/// Sends a heartbeat every second to a peer that is temporarily down.
async fn heartbeat(context: Context) {
    loop {
        context.runtime().sleep(Duration::from_secs(1)).await;
        if let Err(failure) = context.send(NodeId(2), Port(1), b"alive".to_vec()) {
            failure.report(Severity::Warning);
        }
    }
}

#[test]
fn send_to_a_crashed_node_is_reported() {
    let trace = steadfast_sim::test("crash")
        .nodes(2)
        .plan(|plan| plan.limits.safety = Duration::from_secs(4))
        .faults(|_| {
            let crash = Fault::Crash { wipe_disk: false };
            let time = Duration::from_millis(1_500)..Duration::from_millis(2_500);
            vec![Episode::during(crash, Target::Node(NodeId(2)), time)]
        })
        .boot(|node| {
            let mut spec = SupervisorSpec::new(Strategy::OneForOne);
            if node.runtime().node() == NodeId(1) {
                spec = spec.child(ChildSpec::worker("announcer", heartbeat));
            }
            start(node, spec)
        })
        .event_log(1);
    assert_trace_snapshot!(trace);
}
