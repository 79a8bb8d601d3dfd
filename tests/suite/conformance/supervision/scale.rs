//! Many children.

use steadfast::supervision::{DynamicSupervisorSpec, Restart};

use crate::conformance::harness::{Bench, STOP_LIMIT, boxed, cases, on_tokio_counting};

cases! {
    work_is_linear_in_the_number_of_dynamic_children,
}

/// The work done for a number of children.
#[derive(Debug, Clone, Copy)]
struct Work {
    polls: u64,
    events: u64,
}

/// Starts and lists `children` children, terminates every tenth, then stops the supervisor.
async fn start_and_stop(bench: &Bench, children: usize) -> Work {
    let polls = bench.polls();
    let events = bench.event_count();
    let top = bench.supervise_dynamic(DynamicSupervisorSpec::new()).await;
    let mut started = Vec::new();
    for _child in 0..children {
        let child = bench.worker("many").restart(Restart::Temporary);
        started.push(top.start_child(child).await.unwrap().process);
    }
    let listed = top.which_children().await.unwrap();
    let newest_first = started.iter().rev().copied().map(Some);
    assert!(newest_first.eq(listed.iter().map(|child| child.process)));
    for process in started.iter().step_by(10) {
        top.terminate_child(*process).await.unwrap();
    }
    let rest = top.count_children().await.unwrap();
    assert_eq!(rest.active, children - children.div_ceil(10));
    top.stop(STOP_LIMIT).await.unwrap();
    assert_eq!(bench.node().process_count(), 0);
    Work {
        polls: bench.polls() - polls,
        events: bench.event_count() - events,
    }
}

/// Measures task polls and events rather than time. A quadratic supervisor, such as one
/// that wakes or scans all children for each child, would need a hundred times the work for
/// ten times the children.
async fn assert_linear_work(bench: &Bench, few: usize) {
    let base = start_and_stop(bench, few).await;
    let tenfold = start_and_stop(bench, 10 * few).await;
    assert!(
        tenfold.polls <= 11 * base.polls && tenfold.events <= 11 * base.events,
        "{few} children: {base:?}, ten times as many: {tenfold:?}"
    );
}

async fn work_is_linear_in_the_number_of_dynamic_children(bench: Bench) {
    assert_linear_work(&bench, 100).await;
}

#[test]
fn work_is_linear_for_up_to_100_000_dynamic_children() {
    on_tokio_counting(&boxed(|bench| async move {
        assert_linear_work(&bench, steadfast::__private::few_or_all(1_000, 10_000)).await;
    }));
}
