//! Near misses of the rules for the results of drains.

use super::*;
use crate::system::drains::DrainResult::{self, Drained, HandoverFailed, NoOtherNode, Undrained};
use crate::system::drains::{DRAIN_ERROR_HAS_CAUSE as NO_CAUSE, DRAIN_VACATES};
use crate::system::losses::REPORT_IS_TRUE as FALSE_REPORT;
use crate::system::notes::{Route, Topic};
use crate::system::stops::CLEAN_STOP_LOSSLESS as HIDDEN;

fn call(number: u64) -> Topic {
    Topic::Call(number, "cluster.drain".into(), process(2, 9))
}

impl Run {
    /// Begins the drain of a node that is not drained.
    fn drain(self, node: u32) -> Self {
        self.note(Note::Begins(Topic::Drain(NodeId(node))))
            .note(Note::Drains(call(1), NodeId(node)))
            .note(Note::Draining(call(1), NodeId(node)))
    }

    fn undrain(self, node: u32) -> Self {
        self.note(Note::Undrains(call(2), NodeId(node)))
    }

    fn returns(self, result: DrainResult, spare: &[u32]) -> Self {
        let spare = spare.iter().copied().map(NodeId).collect();
        self.note(Note::Drained(call(1), result, spare))
    }

    fn kill(self) -> Self {
        self.misbehave("wallets/a")
            .exit(A, ExitReason::Killed)
            .report_state()
    }
}

#[test]
fn successful_drain_has_no_loss_unless_its_node_was_the_last_resort() {
    let lost = |node| Run::start().drain(node).kill();
    lost(1).returns(Drained, &[2]).ends(HIDDEN);
    lost(1).returns(Drained, &[]).ends(OK);
    lost(3).returns(Drained, &[2]).ends(OK);
    lost(1).undrain(1).returns(Drained, &[2]).ends(OK);
    lost(1).undrain(3).returns(Drained, &[2]).ends(HIDDEN);
    let stopping = || lost(1).stop(3);
    stopping().returns(Drained, &[2, 3]).ends(HIDDEN);
    stopping().returns(Drained, &[3]).ends(OK);
}

#[test]
fn successful_drain_drops_no_message_from_a_mailbox() {
    let drops = |subject, spare: &[u32]| {
        let run = Run::start().misbehave("wallets/a").drain(1);
        let run = run.accept(1, "wallets/a", Route::FromChild);
        let exited = run.exit(A, ExitReason::Normal);
        let reported = exited.report_on(HOST, subject, 0, 1);
        reported.returns(Drained, spare)
    };
    drops(Concern::Process(A), &[2]).ends(HIDDEN);
    drops(Concern::Process(A), &[]).ends(OK);
    drops(Concern::Child(key("wallets/a")), &[2]).ends(HIDDEN);
    drops(Concern::Outbox(key("wallets/a")), &[2]).ends(OK);
}

#[test]
fn successful_drain_follows_the_start_of_each_migrating_child_on_another_node() {
    let migrating = || Run::start().drain(1).note(Note::Migrates(A));
    let left = || migrating().exit(A, ExitReason::Normal);
    let starts = |node, name| left().spawn(process(node, 2), name).returns(Drained, &[2]);
    starts(2, "wallets/a").ends(OK);
    starts(2, "wallets/b").ends(DRAIN_VACATES);
    starts(1, "wallets/a").ends(DRAIN_VACATES);
    left().undrain(1).returns(Drained, &[2]).ends(OK);
}

#[test]
fn successful_drain_follows_the_exit_of_each_child_that_it_found() {
    let drain = || Run::start().drain(1);
    let exited = || drain().exit(A, ExitReason::Normal);
    let other = process(1, 2);
    drain().returns(Drained, &[]).ends(DRAIN_VACATES);
    drain().pause(3).returns(Drained, &[]).ends(DRAIN_VACATES);
    drain().pause(1).returns(Drained, &[]).ends(OK);
    exited().returns(Drained, &[]).ends(OK);
    let replaced = exited().spawn(other, "wallets/b");
    replaced.returns(Drained, &[]).ends(OK);
    let local = Run::start().note(Note::Serves(other, key("wallets/b")));
    let vacated = local.drain(1).exit(A, ExitReason::Normal);
    vacated.returns(Drained, &[]).ends(OK);
}

#[test]
fn failed_handover_needs_a_loss_of_that_child_during_the_drains_of_that_node() {
    let fails = |run: Run, child: &str| run.returns(HandoverFailed(child.into()), &[2]);
    let lost = |node| Run::hostile().drain(node).kill();
    fails(lost(1), "wallets/a").ends(OK);
    fails(lost(1), "wallets/b").ends(FALSE_REPORT);
    fails(lost(3), "wallets/a").ends(FALSE_REPORT);
    // The write that records an exit may follow the drain's mark, but precedes the next start.
    let earlier = || Run::start().kill();
    fails(earlier().drain(1), "wallets/a").ends(OK);
    let restarted = earlier().spawn(process(1, 2), "wallets/a");
    fails(restarted.drain(1), "wallets/a").ends(FALSE_REPORT);
    fails(Run::start().pause(1).drain(1), "wallets/a").ends(OK);
    fails(Run::start().pause(3).drain(1), "wallets/a").ends(FALSE_REPORT);
}

#[test]
fn failed_handover_needs_a_failed_arrival_for_a_loss_on_another_node() {
    let fails = |run: Run| run.returns(HandoverFailed("wallets/a".into()), &[2]);
    let drops = |run: Run| run.send(1).kill().report(HOST, "wallets/a", 0, 1);
    fails(drops(Run::start().drain(3))).ends(OK);
    fails(drops(Run::start().drain(3).note(Note::Works(A)))).ends(FALSE_REPORT);
    let moved = drops(Run::start()).spawn(process(3, 1), "wallets/a");
    fails(moved.drain(3)).ends(FALSE_REPORT);
    for (from, expected) in [(3, OK), (2, FALSE_REPORT)] {
        let run = Run::start().drain(3).spawn(process(from, 1), "wallets/a");
        let arrived = run.spawn(A, "wallets/a").note(Note::Works(A));
        fails(drops(arrived)).ends(expected);
    }
}

#[test]
fn missing_host_needs_a_child_that_fails_or_the_lack_of_a_spare_node() {
    let drain = || Run::start().spawn(process(3, 1), "wallets/b").drain(1);
    let fails = |run: Run, spare: &[u32]| run.returns(NoOtherNode("wallets/a".into()), spare);
    fails(drain(), &[3]).ends(NO_CAUSE);
    fails(drain(), &[]).ends(OK);
    fails(drain(), &[2]).ends(OK);
    fails(drain().stop(3), &[3]).ends(OK);
    fails(drain().stop(2), &[3]).ends(NO_CAUSE);
    let only_voter = || drain().store(Engine::Raft, &[2]);
    fails(only_voter().stop(2), &[3]).ends(OK);
    fails(only_voter().stop(1), &[3]).ends(NO_CAUSE);
    fails(drain().misbehave("wallets/a"), &[3]).ends(OK);
    fails(drain().misbehave("wallets/b"), &[3]).ends(NO_CAUSE);
    let killed = |run: Run| {
        run.exit(A, ExitReason::Killed)
            .spawn(process(2, 1), "wallets/a")
    };
    fails(killed(drain()), &[3]).ends(OK);
    fails(killed(drain()).drain(1), &[3]).ends(NO_CAUSE);
}

#[test]
fn cancelled_drain_needs_an_overlapping_undrain_of_its_node() {
    let fails = |run: Run, node| run.returns(Undrained(NodeId(node)), &[]);
    let undrained = || Run::start().undrain(1).note(Note::Undrained(call(2)));
    fails(Run::start().drain(1).undrain(1), 1).ends(OK);
    fails(Run::start().drain(1).undrain(1), 2).ends(NO_CAUSE);
    fails(Run::start().drain(1).undrain(2), 1).ends(NO_CAUSE);
    fails(Run::start().undrain(1).drain(1), 1).ends(OK);
    fails(undrained().drain(1), 1).ends(NO_CAUSE);
    fails(undrained().pause(2).drain(1), 1).ends(OK);
    fails(Run::start().pause(2).drain(1), 1).ends(NO_CAUSE);
}

#[test]
fn drain_counts_as_able_to_fail_only_if_another_result_is_rejected() {
    let succeeds = |run: Run| run.exit(A, ExitReason::Normal).returns(Drained, &[2]);
    let drain = |node| Run::start().drain(node);
    let lossless = "a successful drain has lost nothing";
    assert_eq!(succeeds(drain(1)).share(lossless), (1, 1));
    assert_eq!(succeeds(drain(3)).share(lossless), (0, 1));
    assert_eq!(succeeds(drain(1)).share(DRAIN_RULE), (1, 1));
    assert_eq!(succeeds(drain(3)).share(DRAIN_RULE), (0, 1));
    assert_eq!(drain(1).share(DRAIN_RULE), (0, 1));
    let cancelled = drain(1).undrain(1).pause(1);
    assert_eq!(succeeds(cancelled).share(DRAIN_RULE), (0, 1));
}
