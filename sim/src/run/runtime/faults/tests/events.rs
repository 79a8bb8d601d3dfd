//! Episodes that begin and end with events.

use std::collections::BTreeSet;

use steadfast::runtime::{FileName, NodeId, Storage};

use super::observed::chatter;
use super::{CRASH, link, ms, node, on, plan, seeded};
use crate::fault::{Episode, Fault, Start, Target, Trigger};
use crate::plan::PlanError;
use crate::record::Run;
use crate::run::script::script;
use crate::trace::{EventKind, FaultEvent, TraceEvent};

const EVENT_NODE: Target = Target::Node(Target::EVENT_NODE);

/// Returns an episode's target and its start and end times in milliseconds.
fn timeline(run: &Run) -> (Option<Target>, Vec<u64>) {
    let mut resolved = None;
    let mut times = Vec::new();
    for record in &run.trace {
        if let TraceEvent::Fault(FaultEvent::Fired { target, .. }) = &record.event {
            resolved = Some(target.clone());
            times.push(record.time / 1_000_000);
        }
        if let TraceEvent::Fault(FaultEvent::Healed { .. }) = &record.event {
            times.push(record.time / 1_000_000);
        }
    }
    (resolved, times)
}

/// Node 2 writes three files, one every 100 ms, and syncs each.
fn writes(episode: Episode) -> Run {
    let script = script().drive(|world| async move {
        for (name, at) in [("log", 100), ("copy/1", 200), ("copy/2", 300)] {
            world.sleep_until(ms(at)).await;
            let Some(node) = world.node(NodeId(2)) else {
                return Ok(());
            };
            let file = FileName::new(name)?;
            node.runtime().replace(&file, b"text").await?;
            node.runtime().sync(&file).await?;
        }
        Ok(())
    });
    script.run(&plan([episode]))
}

#[test]
fn trigger_can_crash_a_node_between_write_and_sync() {
    let event = Trigger::event("disk.replace copy/");
    let run = writes(on(event, 2, CRASH, EVENT_NODE));
    assert_eq!(timeline(&run), (Some(node(2)), vec![300, 400]));
    let kinds = run.trace.iter().map(|record| EventKind::of(&record.event));
    let count = |name| kinds.clone().filter(|kind| kind.name() == name).count();
    let counts = ["disk.replace", "disk.sync", "disk.lost"].map(count);
    assert_eq!(counts, [3, 2, 1]);
}

#[test]
fn domain_trigger_matches_all_its_events() {
    // A replace and a sync for each file.
    let event = Trigger::event("disk.");
    let run = writes(on(event, 5, Fault::Pause, EVENT_NODE));
    let (_, times) = timeline(&run);
    assert_eq!(times, [300, 400]);
}

#[test]
fn end_event_ends_the_episode() {
    let event = Trigger::between("disk.replace log", "disk.sync copy/1");
    let mut hold = on(event, 1, Fault::Pause, node(3));
    // The episode's duration also applies.
    for (duration, end) in [(None, 200), (Some(ms(30)), 130)] {
        hold.duration = duration;
        assert_eq!(timeline(&writes(hold.clone())).1, [100, end]);
    }
}

#[test]
fn sequence_counts_its_first_event_and_waits_for_the_others() {
    let start = |events: &[&str], count| {
        let episode = on(Trigger::sequence(events), count, Fault::Pause, Target::All);
        let (_, times) = timeline(&writes(episode));
        times.first().copied()
    };
    assert_eq!(start(&["disk.sync", "disk.replace"], 1), Some(200));
    assert_eq!(start(&["disk.sync", "disk.replace"], 2), Some(300));
    assert_eq!(start(&["disk.replace copy/", "disk.sync log"], 1), None);
}

#[test]
fn event_peer_is_the_named_node_or_a_random_other() {
    let to_peer = Target::Link {
        from: Target::EVENT_NODE,
        to: Target::EVENT_PEER,
    };
    let cut = Fault::Cut { in_flight: true };
    let event = Trigger::MessageSent {
        from: NodeId(3),
        to: NodeId(1),
    };
    let run = chatter().run(&plan([on(event, 4, cut, to_peer.clone())]));
    assert_eq!(timeline(&run).0, Some(link(3, 1)));
    let mut peers = BTreeSet::new();
    for seed in 0..20 {
        let started = Trigger::NodeStarted(NodeId(2));
        let plan = seeded(seed, [on(started, 1, cut, to_peer.clone())]);
        let Some(Target::Link { from, to }) = timeline(&chatter().run(&plan)).0 else {
            panic!("no link was cut");
        };
        assert_eq!(from, NodeId(2));
        peers.insert(to);
    }
    assert_eq!(Vec::from_iter(peers), [NodeId(1), NodeId(3)]);
}

#[test]
fn unknown_trigger_event_is_rejected() {
    let refused = |episode| plan([episode]).validate().unwrap_err();
    for event in [
        Trigger::event("disk.replaced"),
        Trigger::between("disk.sync", "disk.replaced x"),
        Trigger::sequence(&["disk.sync", "disk.replaced", "disk.sync"]),
    ] {
        let error = refused(on(event, 1, Fault::Pause, Target::All));
        let PlanError::UnknownEvent { episode: 0, name } = &error else {
            panic!("{error:?}");
        };
        assert_eq!(name, "disk.replaced");
        let text = error.to_string();
        assert!(text.contains("there are disk.read, "), "{text}");
    }
    let error = refused(Episode {
        start: Start::At(ms(5)),
        ..on(Trigger::Led, 1, Fault::Pause, EVENT_NODE)
    });
    assert!(matches!(error, PlanError::OutOfRange { .. }), "{error:?}");
}
