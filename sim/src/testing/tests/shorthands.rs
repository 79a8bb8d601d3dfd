//! Faults by name, and the other short forms of a test.

use std::future::pending;
use std::io;
use std::ops::Range;
use std::time::Duration;

use steadfast::failure::Severity;
use steadfast::process::Context;
use steadfast::runtime::NodeId;

use super::{SECOND, assert_contains, assert_starts_with, failure, idle};
use crate::fault::{Episode, Fault, Target};
use crate::testing::this_test;

const TIME: Range<Duration> = SECOND..Duration::from_secs(2);

#[test]
fn named_faults_become_episodes_of_their_nodes() {
    this_test()
        .seeds(0..1)
        .nodes(3)
        .crash("second", TIME)
        .host("first", pending::<()>)
        .host("second", pending::<()>)
        .partition("first", TIME)
        .pause("n3", TIME)
        .restart("leader", TIME)
        .inject(Fault::DiskFull, "n1", TIME)
        .allow_site("idle faults")
        .run(|world| async move {
            let on = |node| Target::Node(NodeId(node));
            let expected = [
                (Fault::Crash { wipe_disk: false }, on(2)),
                (Fault::Cut { in_flight: true }, on(1)),
                (Fault::Pause, on(3)),
                (Fault::Stop, Target::Leader),
                (Fault::DiskFull, on(1)),
            ];
            let expected = expected.map(|(fault, target)| Episode::during(fault, target, TIME));
            assert_eq!(world.plan().episodes, expected);
            world.sleep_until(SECOND * 3 / 2).await;
            assert!(world.is_up(NodeId(1)) && !world.is_up(NodeId(2)));
            Ok(())
        });
}

#[test]
fn fault_with_an_unknown_name_or_a_reversed_time_is_rejected() {
    let server = || this_test().no_faults().host("server", pending::<()>);
    let text = failure(|| server().crash("n2", TIME).run_programs());
    let expected = r#"the crash of "n2" names no host or node: use one of the hosts ["server"]"#;
    assert_contains(&text, &[expected]);
    let reversed = TIME.end..TIME.start;
    let text = failure(|| server().pause("server", reversed).run_programs());
    assert_contains(&text, &["ends before it starts"]);
}

#[test]
fn test_is_named_after_its_function() {
    let text = failure(|| {
        this_test()
            .no_faults()
            .seeds(0..1)
            .run(|_| async { Err("no".into()) });
    });
    assert_starts_with(&text, "test_is_named_after_its_function seed 0");
}

#[test]
fn test_ends_with_its_body_only_on_request() {
    for ends_early in [false, true] {
        let test = this_test()
            .no_faults()
            .seeds(0..1)
            .settle(move |world| async move {
                assert_eq!(world.time() < 2 * SECOND, ends_early);
                Ok(())
            });
        let test = if ends_early { test.end_early() } else { test };
        test.run(|world| idle(world, SECOND));
    }
}

#[test]
fn incidents_of_one_node_remain_after_its_crash() {
    async fn reporter(context: Context) -> io::Result<()> {
        context.sleep(SECOND * 3 / 4).await;
        let failure = context.node().failure(io::Error::other("no space"));
        failure.report(Severity::Warning);
        Err(io::Error::other("gave up"))
    }

    this_test()
        .seeds(0..1)
        .system_per_node(|node, system| match node {
            NodeId(2) => system.worker("reporter", reporter),
            NodeId(_) => system,
        })
        .allow_site("reporter")
        .crash("n2", TIME)
        .run(|world| async move {
            assert_eq!(world.incidents(), []);
            world.sleep_until(TIME.end).await;
            let incidents = world.incidents();
            for (event, what) in [
                ("failure.incident", "no space"),
                ("child.exited", "gave up"),
            ] {
                let found = incidents.iter().find(|incident| incident.event == event);
                let incident = found.unwrap_or_else(|| panic!("{incidents:?}"));
                assert_eq!(incident.node, NodeId(2));
                assert_eq!(incident.severity, Severity::Warning);
                assert!(incident.what.contains(what), "{incident:?}");
                assert!((SECOND * 3 / 4..SECOND).contains(&incident.time));
            }
            Ok(())
        });
}
