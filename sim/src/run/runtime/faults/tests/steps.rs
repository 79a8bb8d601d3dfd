//! Episodes that start at a step, and the delay of some ports.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use steadfast::runtime::{Network as _, NodeId, Observer as _, Port};
use steadfast::supervision::{Strategy, Supervisor, SupervisorSpec};

use super::observed::chatter;
use super::{CRASH, episode, link, ms, plan, runtime, seeded};
use crate::fault::{Aim, Choice, Episode, Fault, FaultKind, Swarm, Target};
use crate::plan::Plan;
use crate::record::Run;
use crate::run::run_plan_reseeded;
use crate::run::script::script;
use crate::trace::{Capture, NetEvent, NodeEvent, TraceEvent};

const PROCEDURE: [&str; 6] = ["a", "b", "c", "d", "e", "f"];

fn crash_at(moment: Choice) -> Episode {
    let aim = Aim {
        node: Aim::ANY_NODE,
        window: Duration::ZERO..ms(1_000),
        moment,
    };
    Episode {
        start: aim.to_start(),
        ..episode(CRASH, Target::Node(Target::EVENT_NODE), 0, 100)
    }
}

fn named(kind: &str) -> Choice {
    Choice::Named(kind.to_owned(), 1)
}

/// Runs a procedure on node 2 from 700 ms, with a step every millisecond, amid hundreds of messages.
/// Returns the run, and the plan that names its moments.
fn run_procedure(mut plan: Plan) -> (Run, Plan) {
    let scenario = chatter().drive(async |world| {
        world.sleep_until(ms(700)).await;
        for step in PROCEDURE {
            if let Some(node) = world.node(NodeId(2)) {
                node.runtime().sometimes(step, true);
            }
            world.sleep(ms(1)).await;
        }
        Ok(())
    });
    let scenario = scenario.build();
    let simulate = || run_plan_reseeded(&*scenario, &plan, Capture::All, None);
    let (run, moments) = std::thread::scope(|scope| scope.spawn(simulate).join().unwrap());
    moments.name_in(&mut plan);
    (run, plan)
}

/// Returns the node and the time in milliseconds of each crash.
fn crashes(run: &Run) -> Vec<(u32, u64)> {
    let records = run.trace.iter();
    let crashes = records
        .filter(|record| matches!(record.event, TraceEvent::Node(NodeEvent::Crashed { .. })));
    Vec::from_iter(crashes.filter_map(|record| Some((record.node?.0, record.time / 1_000_000))))
}

#[test]
fn fault_hits_the_node_of_its_step_before_the_next_one() {
    let (run, _) = run_procedure(plan([crash_at(named("`c`"))]));
    assert_eq!(crashes(&run), [(2, 702)]);
}

#[test]
fn each_step_of_a_rare_procedure_is_hit_and_its_name_repeats_the_run() {
    let swarm = Swarm::of(&[FaultKind::Pause]).calm(1.0).on_steps(2.0);
    let swarm = swarm
        .between(Duration::ZERO, ms(1_000))
        .lengths(ms(1), ms(5));
    let mut hits = BTreeSet::new();
    for seed in 0..60 {
        let (run, named) = run_procedure(seeded(seed, swarm.draw(seed, &plan([]).topology)));
        let aims = named
            .episodes
            .iter()
            .filter_map(|episode| Aim::of(&episode.start));
        for aim in aims {
            if let Choice::Named(kind, _) = aim.moment {
                hits.insert(kind);
            }
        }
        assert_eq!(run_procedure(named).0.report.digest, run.report.digest);
    }
    let is_hit = |step| hits.contains(&format!("`{step}`"));
    assert!(PROCEDURE.into_iter().all(is_hit), "{hits:?}");
}

#[test]
fn fault_in_a_recovery_waits_for_another_aimed_fault() {
    let mut followed = 0;
    for seed in 0..5 {
        let episodes = [crash_at(named("`a`")), crash_at(Choice::Recovery)];
        let crashes = crashes(&run_procedure(seeded(seed, episodes)).0);
        assert_eq!(crashes[0], (2, 700));
        followed += crashes.len() - 1;
    }
    assert!(followed > 0);
}

#[test]
fn transition_of_a_supervisor_is_a_step() {
    let script = script().drive(async |world| {
        world.sleep_until(ms(300)).await;
        let node = world.node(NodeId(3)).unwrap();
        drop(Supervisor::start(&node, "empty", SupervisorSpec::new(Strategy::OneForOne)).await);
        Ok(())
    });
    let run = script.run(&plan([crash_at(named("a supervisor takes Begin"))]));
    assert_eq!(crashes(&run), [(3, 300)]);
}

#[test]
fn port_delay_affects_all_messages_to_some_ports() {
    let script = script().drive(async |world| {
        world.sleep_until(ms(100)).await;
        for port in (1..=16).chain(1..=16) {
            runtime(&world, 1).send(NodeId(2), Port(port), Vec::new())?;
        }
        Ok(())
    });
    let delay = Fault::PortDelay { milliseconds: 300 };
    let run = script.run(&plan([episode(delay, link(1, 2), 0, 200)]));
    let mut ports = BTreeMap::new();
    let mut arrivals = BTreeSet::new();
    for record in &run.trace {
        if let TraceEvent::Net(NetEvent::Sent { message, port, .. }) = record.event {
            ports.insert(message.ordinal, port);
        } else if let TraceEvent::Net(NetEvent::Dropped { message, .. }) = record.event {
            // No port is bound, so a message is dropped when it arrives.
            arrivals.insert((record.time / 100_000_000, ports[&message.ordinal]));
        }
    }
    assert_eq!(arrivals.len(), 16);
    let times = BTreeSet::from_iter(arrivals.iter().map(|(time, _)| *time));
    assert_eq!(Vec::from_iter(times), [1, 4]);
}
