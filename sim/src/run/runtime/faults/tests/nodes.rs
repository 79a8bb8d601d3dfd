//! Faults on nodes: crash, pause, slowness.

use std::sync::{Arc, Mutex};

use steadfast::process::{Context, ProcessSpec};
use steadfast::runtime::{Clock, Identity, Incarnation, Network, NodeId, Port, Spawner, TaskEnd};

use super::observed::{Effect, Observed, chatter, is_on_link};
use super::{CRASH, MILLISECOND, episode, link, ms, node, on, plan};
use crate::Simulated as _;
use crate::fault::{Episode, Fault, Target, Trigger};
use crate::record::Run;
use crate::run::runtime::SimRuntime;
use crate::run::script::{events, of_node, script};
use crate::trace::NodeEvent::{Paused, Resumed, Stopped, Stopping};
use crate::trace::{DropCause, NetEvent, NodeEvent, Record, TaskEvent, TraceEvent};

fn run(episodes: impl IntoIterator<Item = Episode>) -> Run {
    chatter().run_passing(&plan(episodes))
}

/// Returns a node's events with their times in milliseconds.
fn life_of(run: &Run, id: u32) -> Vec<(u64, NodeEvent)> {
    let is_stop = |event: &NodeEvent| matches!(event, Stopping { .. } | Stopped { .. });
    events!(of_node(&run.trace, id), Node)
        .filter(|(_, event)| !is_stop(event))
        .map(|(time, event)| (time / MILLISECOND, event))
        .collect()
}

const fn started(incarnation: u32) -> NodeEvent {
    NodeEvent::Started {
        incarnation: Incarnation(incarnation),
    }
}

const fn crashed(incarnation: u32, wiped: bool) -> NodeEvent {
    NodeEvent::Crashed {
        incarnation: Incarnation(incarnation),
        wiped,
    }
}

#[test]
fn crashed_node_is_silent_and_restarts_when_the_episode_ends() {
    let run = run([episode(CRASH, node(2), 200, 500)]);
    let expected = [(0, started(1)), (200, crashed(1, false)), (500, started(2))];
    assert_eq!(life_of(&run, 2), expected);
    for other in [1, 3] {
        assert_eq!(life_of(&run, other), [(0, started(1))]);
    }
    let is_meanwhile = |record: &&Record| (201..500).contains(&(record.time / MILLISECOND));
    for record in of_node(&run.trace, 2).filter(is_meanwhile) {
        let TraceEvent::Net(NetEvent::Dropped { cause, .. }) = record.event else {
            panic!("{record:?}");
        };
        assert_eq!(cause, DropCause::NodeDown);
    }
    let report = &run.report.episodes[0];
    assert!(report.armed && report.fired && report.effective && report.healed);
}

#[test]
fn crash_of_a_node_that_is_down_is_not_effective_and_delays_the_restart() {
    let run = run([
        episode(CRASH, node(2), 200, 400),
        episode(CRASH, node(2), 300, 600),
    ]);
    let expected = [(0, started(1)), (200, crashed(1, false)), (600, started(2))];
    assert_eq!(life_of(&run, 2), expected);
    assert!(run.report.episodes[0].effective);
    assert!(!run.report.episodes[1].effective);
}

#[test]
fn simultaneous_crashes_cause_one_restart() {
    let run = run([
        episode(CRASH, node(2), 200, 400),
        episode(CRASH, Target::All, 200, 400),
    ]);
    let expected = [(0, started(1)), (200, crashed(1, false)), (400, started(2))];
    assert_eq!(life_of(&run, 2), expected);
    assert_eq!(life_of(&run, 1), expected);
}

#[test]
fn message_to_a_node_that_is_down_is_refused_but_lost_if_the_link_is_cut() {
    let cut = Fault::Cut { in_flight: false };
    let run = run([
        episode(CRASH, node(2), 200, 500),
        episode(cut, link(1, 2), 200, 500),
    ]);
    let observed = Observed::new(&run);
    let lost = observed.link_during(1, 2, 201..500);
    for (at, effects) in &lost {
        assert_eq!(*effects, [Effect::Dropped(DropCause::Cut, 0)], "{at}");
    }
    assert!(lost.len() >= 29, "{}", lost.len());
    let all = observed.effects.iter();
    let on_link = all.filter(|(id, _)| is_on_link(id, 3, 2));
    let refused = on_link.filter(|(_, effects)| effects[..] == [Effect::Refused]);
    assert!((29..=31).contains(&refused.count()));
}

/// Attempts every operation available to a destructor and records the results.
struct ProbeOnDrop {
    runtime: SimRuntime,
    results: Arc<Mutex<Vec<DropResults>>>,
}

#[derive(Debug, Clone, PartialEq)]
struct DropResults {
    could_send: bool,
    could_bind: bool,
    /// The end of the task that the destructor spawned.
    task_end: Option<TaskEnd>,
}

impl Drop for ProbeOnDrop {
    fn drop(&mut self) {
        let runtime = &self.runtime;
        let could_send = runtime.send(NodeId(1), Port(1), vec![1]).is_ok();
        let could_bind = runtime.bind(Port(9), 1).is_ok();
        let task = runtime.spawn("late".into(), async {});
        self.results.lock().unwrap().push(DropResults {
            could_send,
            could_bind,
            task_end: task.end(),
        });
    }
}

#[test]
fn operations_of_a_dead_incarnation_have_no_effect() {
    let results = Arc::new(Mutex::new(Vec::new()));
    let kept = results.clone();
    let script = script().process(move |context| {
        let last = ProbeOnDrop {
            runtime: context.simulator().clone(),
            results: kept.clone(),
        };
        async move {
            context.runtime().sleep(ms(600_000)).await;
            drop(last);
        }
    });
    let mut plan = plan([
        episode(CRASH, node(1), 200, 500),
        episode(CRASH, node(2), 200, 500),
        episode(Fault::Pause, node(2), 100, 400),
    ]);
    plan.topology.nodes = 2;
    let run = script.run_passing(&plan);
    let dead = DropResults {
        could_send: false,
        could_bind: false,
        task_end: Some(TaskEnd::Aborted),
    };
    let results = results.lock().unwrap();
    assert_eq!(results[..2], [dead.clone(), dead]);
    for record in &run.trace {
        let silent = (200..500).contains(&(record.time / MILLISECOND));
        if silent && record.node.is_some() {
            assert!(matches!(record.event, TraceEvent::Node(_)), "{record:?}");
        }
    }
}

#[test]
fn paused_node_does_nothing_until_it_resumes() {
    let run = run([episode(Fault::Pause, node(2), 200, 500)]);
    let expected = [(0, started(1)), (200, Paused), (500, Resumed)];
    assert_eq!(life_of(&run, 2), expected);
    let observed = Observed::new(&run);
    let sent = |from, to| observed.link_during(from, to, 201..500).len();
    assert_eq!((sent(2, 1), sent(2, 3)), (0, 0));
    assert!(sent(1, 2) >= 29 && sent(3, 1) >= 29);
    // Work that became due in the meantime is delayed, not lost.
    assert!(observed.link_during(2, 1, 500..501).len() >= 29);
    assert!(run.report.episodes[0].effective);
}

#[test]
fn pause_of_an_idle_node_is_not_effective() {
    let script = script().process(|context| async move {
        context.runtime().sleep(ms(600)).await;
    });
    let early = episode(Fault::Pause, node(1), 100, 500);
    let late = episode(Fault::Pause, node(2), 550, 650);
    let run = script.run(&plan([early, late]));
    assert!(!run.report.episodes[0].effective);
    assert!(run.report.episodes[1].effective);
}

#[test]
fn node_that_crashes_during_a_pause_restarts_paused() {
    let run = run([
        episode(Fault::Pause, node(2), 200, 600),
        episode(CRASH, node(2), 300, 400),
    ]);
    let expected = [
        (0, started(1)),
        (200, Paused),
        (300, crashed(1, false)),
        (400, started(2)),
        (400, Paused),
        (600, Resumed),
    ];
    assert_eq!(life_of(&run, 2), expected);
    assert_eq!(Observed::new(&run).link_during(2, 1, 201..600), []);
}

#[test]
fn overlapping_pauses_end_with_the_last() {
    let run = run([
        episode(Fault::Pause, node(2), 200, 400),
        episode(Fault::Pause, node(2), 300, 500),
    ]);
    let expected = [(0, started(1)), (200, Paused), (500, Resumed)];
    assert_eq!(life_of(&run, 2), expected);
}

#[test]
fn slow_node_delays_its_timers_and_messages_by_the_factor() {
    let ticks = Arc::new(Mutex::new(Vec::new()));
    let seen = ticks.clone();
    let script = script().process(move |context| {
        let seen = seen.clone();
        async move {
            let runtime = context.runtime();
            loop {
                let before = runtime.now();
                runtime.sleep(ms(10)).await;
                let took = runtime.now().since(before);
                seen.lock().unwrap().push((runtime.node(), before, took));
            }
        }
    });
    let slow = episode(Fault::Slow { factor: 5.0 }, node(2), 200, 800);
    let run = script.run(&plan([slow.clone()]));
    assert!(run.report.episodes[0].effective);
    let mut late = 0;
    for (node, _, took) in ticks.lock().unwrap().iter() {
        if *node == NodeId(2) && took.as_millis() > 10 {
            // The factor holds for a part of the first and of the last.
            assert!(took.as_millis() <= 50, "{took:?}");
            late += 1;
        } else {
            assert_eq!(took.as_millis(), 10);
        }
    }
    assert!((10..=12).contains(&late), "{late}");
    let observed = Observed::new(&chatter().run(&plan([slow])));
    for after in observed.delays(2, 1, 210..800) {
        assert!((2_500_000..=10_000_000).contains(&after), "{after}");
    }
    for after in observed.delays(1, 2, 210..800) {
        assert!(after <= 2_000_000, "{after}");
    }
}

#[test]
fn episode_begins_at_the_counted_occurrence_of_its_trigger() {
    let on = |event, count| on(event, count, CRASH, node(2));
    let started_node = |id| Trigger::NodeStarted(NodeId(id));
    let sent = Trigger::MessageSent {
        from: NodeId(1),
        to: NodeId(3),
    };
    let crash_times = |episode: Episode| {
        let run = run([episode]);
        let report = run.report.episodes[0].clone();
        let life = life_of(&run, 2).into_iter();
        let crashes = life.filter(|(_, event)| matches!(event, NodeEvent::Crashed { .. }));
        let crashes = Vec::from_iter(crashes.map(|(at, _)| at));
        (crashes, report.armed, report.fired)
    };
    assert_eq!(crash_times(on(started_node(2), 1)), (vec![0], true, true));
    assert_eq!(crash_times(on(started_node(3), 2)), (vec![], true, false));
    // The first message of n1 is sent at the start, then one every 10 milliseconds.
    assert_eq!(crash_times(on(sent, 21)), (vec![200], true, true));
    let abnormal = on(Trigger::AbnormalExit, 1);
    assert_eq!(crash_times(abnormal), (vec![], true, false));
}

#[test]
fn note_begins_an_episode() {
    let mut plan = plan([on(Trigger::Note("go".into()), 2, CRASH, node(1))]);
    plan.topology.nodes = 1;
    let script = script().drive(|world| async move {
        world.note("go once");
        world.note("no");
        world.sleep(ms(300)).await;
        assert!(world.is_up(NodeId(1)));
        world.note("go twice");
        world.sleep(ms(1)).await;
        assert!(!world.is_up(NodeId(1)) && world.node(NodeId(1)).is_none());
        world.sleep(ms(100)).await;
        assert_eq!(world.incarnation(NodeId(1)), Some(Incarnation(2)));
        Ok(())
    });
    script.run_passing(&plan);
}

#[test]
fn tasks_have_an_owner_and_a_location_and_foreign_tasks_are_detected() {
    #[expect(clippy::disallowed_methods, reason = "the wrong way to start a task")]
    fn stray() {
        drop(madsim::task::spawn(std::future::pending::<()>()));
    }
    let script = script().boot(|node, _| async move {
        let start = |context: Context| async move {
            let runtime = context.runtime();
            let inner = runtime.spawn("inner".into(), std::future::pending());
            inner.ended().await;
        };
        stray();
        node.start(ProcessSpec::new("outer"), start)?;
        Ok(())
    });
    let mut plan = plan([]);
    plan.topology.nodes = 1;
    let run = script.run(&plan);
    let tasks = Vec::from_iter(events!(run.trace.iter(), Task).map(|(_, event)| event));
    let [
        TaskEvent::Foreign { count: 0 },
        TaskEvent::Spawned {
            task: outer,
            owner: None,
            ..
        },
        TaskEvent::Spawned {
            owner: Some(owner),
            name,
            place,
            ..
        },
        ..,
        TaskEvent::Foreign { count: 1 },
    ] = &tasks[..]
    else {
        panic!("{tasks:?}");
    };
    assert_eq!((owner, name.as_str()), (outer, "inner"));
    assert!(place.starts_with(concat!(file!(), ":")), "{place}");
}
