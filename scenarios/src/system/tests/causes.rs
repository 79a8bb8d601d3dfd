//! Near misses of the rules for calls, incidents, settling and revocations.

use steadfast::event::{CoordinationEvent, LogEntry, LogPosition, SessionEvent};
use steadfast::store::LeaseId;

use super::*;
use crate::system::caller::ERROR_EXPLAINED as ERROR;
use crate::system::calm::NO_ERROR;
use crate::system::driver::NODE_RECOVERS;
use crate::system::notes::{Scope, Topic};

const INCIDENT: &str = "every_incident_has_an_excuse";

/// Returns a run in which a call on n1 begins after `before`, and fails after `during`.
fn call(action: &str, before: fn(Run) -> Run, during: fn(Run) -> Run) -> Run {
    let topic = Topic::Call(1, action.into(), process(1, 9));
    let run = during(before(Run::start()).note(Note::Begins(topic.clone())));
    run.note(Note::Called(topic, Some("error".to_owned())))
}

#[test]
fn call_may_fail_only_through_a_node_that_it_needs() {
    let same = |run| run;
    call("cluster.call", same, same).ends(ERROR);
    call("cluster.call", same, |run| run.pause(3)).ends(OK);
    call("supervision.tree", same, |run| run.pause(1)).ends(OK);
    call("supervision.tree", same, |run| run.pause(2)).ends(ERROR);
    call("store.put", same, |run| run.pause(2)).ends(OK);
    call("store.put", same, |run| run.pause(3)).ends(ERROR);
    call("store.put", same, |run| run.pause(3).lead(3)).ends(OK);
}

#[test]
fn store_needs_a_follower_only_for_its_first_write() {
    fn store(run: Run, term: u64, index: u64) -> Run {
        let leader = NodeId(2);
        let entries = vec![LogEntry {
            at: LogPosition {
                term,
                leader,
                index,
            },
            content: 0,
            voters: None,
        }];
        let store = "store".into();
        run.core(2, Event::Store(StoreEvent::Stored { store, entries }))
    }
    let elected = |run| store(run, 1, 1);
    call("store.put", elected, |run| store(run.pause(3), 1, 2)).ends(OK);
    call("store.put", elected, |run| store(run, 2, 2).pause(3)).ends(OK);
    call("store.put", elected, |run| store(run, 1, 2).pause(3)).ends(ERROR);
}

#[test]
fn call_may_fail_in_a_planned_stop_only_without_its_node_or_a_quorum() {
    let same = |run| run;
    let returns = |run: Run| run.stop(2).stop(3).note(Note::Recovered(NodeId(2)));
    let removed = |run: Run| run.note(Note::Removed(NodeId(3)));
    call("cluster.call", same, |run| run.stop(1)).ends(OK);
    call("cluster.call", same, |run| run.stop(2)).ends(ERROR);
    call("cluster.task", same, |run| run.stop(2)).ends(OK);
    let later_incarnation = |run: Run| run.note(Note::Stops(member(1, 2)));
    call("cluster.call", same, later_incarnation).ends(ERROR);
    call("cluster.call", same, returns).ends(OK);
    call("cluster.call", returns, same).ends(ERROR);
    call("cluster.call", removed, |run| run.stop(3)).ends(ERROR);
    call("cluster.call", removed, |run| run.stop(2)).ends(OK);
}

#[test]
fn accident_counts_until_the_system_has_settled_without_a_fault() {
    let same = |run| run;
    let interrupted = |run: Run| {
        run.note(Note::Settling)
            .pause(1)
            .heal(1)
            .note(Note::Settled)
    };
    call("cluster.call", |run| run.pause(1).heal(1), same).ends(OK);
    call("cluster.call", |run| run.pause(1).heal(1), Run::settle).ends(OK);
    call("cluster.call", |run| run.pause(1).heal(1).settle(), same).ends(ERROR);
    call("cluster.call", |run| run.pause(1).settle(), same).ends(OK);
    call("cluster.call", interrupted, same).ends(OK);
    call("cluster.call", same, same).pause(1).ends(ERROR);
}

#[test]
fn system_must_settle_unless_a_fault_is_active() {
    let gives_up = |run: Run| {
        run.note(Note::Settling)
            .note(Note::Unsettled(String::new()))
    };
    gives_up(Run::start().pause(1).heal(1)).ends(NODE_RECOVERS);
    gives_up(Run::start().pause(1)).ends(OK);
    // The last stop is an accident for etcd, but explains no failure of the inspection.
    let etcd = || Run::start().store(Engine::Etcd, &[]).crash(HOST);
    gives_up(etcd().crash(member(2, 1))).ends(NODE_RECOVERS);
    let late = etcd().note(Note::Settling).crash(member(2, 1));
    late.note(Note::Unsettled(String::new())).ends(OK);
}

#[test]
fn incident_needs_its_own_program() {
    let other = process(1, 2);
    let hostile = || {
        Run::start()
            .misbehave("wallets/a")
            .spawn(other, "wallets/b")
    };
    for (name, instance, expected) in [("wallets/a", A, OK), ("wallets/b", other, NO_ERROR)] {
        let mentions = format!("{instance} failed after {A}");
        for concern in [Concern::Child(key(name)), Concern::Process(instance)] {
            hostile().about(concern).error(&mentions).ends(expected);
        }
        hostile().error(&mentions).ends(NO_ERROR);
        let by = FailureEvidence::Settling {
            by: Some(instance),
            panicking: false,
        };
        let reported = hostile().error("failed").evidence(by);
        reported.ends(expected);
    }
    for (on, expected) in [(HOST, OK), (member(1, 2), INCIDENT)] {
        let run = Run::start().note(Note::Misbehaves(Program::Path(on, "app/a".into())));
        let unstarted = Concern::Unstarted("app/a".into());
        run.about(unstarted).warning("failed").ends(expected);
    }
}

#[test]
fn incident_needs_a_disturbance_of_its_peer_and_an_error_needs_an_accident() {
    let unreachable = |run: Run| run.about(Concern::Node(NodeId(3))).warning("unreachable");
    unreachable(Run::start().stop(3)).ends(OK);
    unreachable(Run::start().pause(2)).ends(INCIDENT);
    unreachable(Run::start().pause(3).heal(3).settle()).ends(INCIDENT);
    let error = |run: Run| run.error("failed");
    error(Run::start().stop(3)).ends(NO_ERROR);
    error(Run::start().pause(1)).ends(OK);
    error(Run::start().pause(2)).ends(OK);
    error(Run::start().pause(3)).ends(INCIDENT);
}

#[test]
fn incident_about_a_healthy_program_needs_a_disturbance_of_a_node_that_it_needs() {
    let other = process(1, 2);
    for concern in [Concern::Child(key("wallets/a")), Concern::Process(A)] {
        let warn = |run: Run| run.about(concern.clone()).warning("stuck");
        let start = || Run::start().spawn(other, "wallets/b");
        warn(start().pause(1)).ends(OK);
        warn(start().pause(2)).ends(OK);
        warn(start().pause(3)).ends(INCIDENT);
        warn(start().stop(3)).ends(INCIDENT);
        warn(start().note(Note::CallsOthers(A))).ends(INCIDENT);
        warn(start().note(Note::CallsOthers(A)).pause(3)).ends(OK);
        warn(start().note(Note::CallsOthers(other)).pause(3)).ends(INCIDENT);
    }
    for (name, expected) in [("wallets/a", OK), ("wallets/b", INCIDENT)] {
        let run = Run::start().spawn(process(3, 1), name).pause(3);
        let child = Concern::Child(key("wallets/a"));
        run.about(child).error("given up").ends(expected);
    }
}

#[test]
fn revocation_exempts_only_the_instances_under_its_lease() {
    let session = |run: Run, node, event| {
        run.core(node, Event::Coordination(CoordinationEvent::Session(event)))
    };
    let revoked = |node| {
        let opened = SessionEvent::Opened {
            session: LeaseId(7),
            process: process(node, 8),
            coordinator: "".into(),
            ttl: Duration::ZERO,
        };
        session(Run::start(), node, opened).note(Note::Revokes(LeaseId(7)))
    };
    let stale = |run: Run, process| {
        run.note(Scope::LeaseOf(process).complaint("stale", &Topic::LastRound, ""))
    };
    let later = process(1, 2);
    stale(revoked(1), A).ends(OK);
    stale(revoked(2), A).ends("stale");
    stale(revoked(1).spawn(later, "wallets/b"), later).ends(OK);
    let ended = SessionEvent::Ended {
        session: LeaseId(7),
        end: steadfast::coordination::SessionEnd::Lapsed,
    };
    let after_end = session(revoked(1), 1, ended).spawn(later, "wallets/b");
    stale(after_end, later).ends("stale");
}
