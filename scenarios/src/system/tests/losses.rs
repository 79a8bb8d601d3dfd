//! Near misses of the rules for accepted work, and for the results of stops.

use super::*;
use crate::system::calm::{LOSES_NOTHING, NO_ERROR};
use crate::system::history::LOSS_NEEDS_FAULT;
use crate::system::losses::REPORT_IS_TRUE as FALSE_REPORT;
use crate::system::notes::{MessageId, Route};
use crate::system::stops::StopResult::{Clean, Unclean};
use crate::system::stops::{CLEAN_STOP_LOSSLESS as HIDDEN, StopResult};

const UNREPORTED: &str = "every_loss_is_reported";
const UNCLEAN: &str = "an_unclean_stop_has_a_cause";

impl Run {
    /// Returns a run in which both wallets may lose work.
    pub(super) fn hostile() -> Self {
        let run = Self::start().misbehave("wallets/a").misbehave("wallets/b");
        run.spawn(process(1, 2), "wallets/b")
    }

    /// Returns a hostile run in which `A` has begun its work.
    fn working() -> Self {
        Self::hostile().note(Note::Works(A))
    }

    /// Accepts a message from n2.
    pub(super) fn accept(self, id: u64, to: &str, route: Route) -> Self {
        let id = MessageId(id);
        let sends = Note::Sends {
            id,
            from: process(2, 9),
            to: key(to),
            route,
        };
        self.note(sends).note(Note::Accepted(id))
    }

    /// Accepts a message that is sent to `A`.
    pub(super) fn send(self, id: u64) -> Self {
        self.accept(id, "wallets/a", Route::Send)
    }

    pub(super) fn report(self, by: Member, subject: &str, states: usize, messages: usize) -> Self {
        self.report_on(by, Concern::Child(key(subject)), states, messages)
    }

    pub(super) fn report_cast(self, by: Member, receiver: &str) -> Self {
        self.report_on(by, Concern::Outbox(key(receiver)), 0, 1)
    }

    /// Reports the loss of the state of `A`.
    pub(super) fn report_state(self) -> Self {
        self.report(HOST, "wallets/a", 1, 0)
    }

    fn report_exit(self) -> Self {
        self.report_on(HOST, Concern::Process(A), 0, 0)
    }

    fn lose(self, is_last_change: bool) -> Self {
        self.note(Note::Lost {
            process: A,
            detail: String::new(),
            is_last_change,
        })
    }

    pub(super) fn crash(self, of: Member) -> Self {
        let crashed = NodeEvent::Crashed {
            incarnation: of.incarnation,
            wiped: false,
        };
        self.event(of.node.0, TraceEvent::Node(crashed))
    }

    fn signal(self) -> Self {
        self.stop(1).note(Note::CountsLosses(HOST))
    }

    fn stopped(self, result: StopResult) -> Self {
        self.note(Note::Stopped {
            member: HOST,
            result,
            is_in_time: true,
        })
    }
}

#[test]
fn message_is_handled_or_reported_for_its_receiver() {
    let two = || Run::hostile().send(1).send(2);
    let handle = |run: Run, id| run.note(Note::Handles(MessageId(id)));
    handle(handle(two(), 1), 2).ends(OK);
    handle(handle(two(), 1), 3).ends(UNREPORTED);
    two().report(HOST, "wallets/a", 0, 2).ends(OK);
    two().report(HOST, "wallets/a", 0, 1).ends(UNREPORTED);
    two().report_state().ends(UNREPORTED);
    two().report(HOST, "wallets/a", 0, 3).ends(FALSE_REPORT);
    two().report(HOST, "wallets/b", 0, 2).ends(FALSE_REPORT);
    handle(two().report(HOST, "wallets/a", 0, 2), 1).ends(FALSE_REPORT);
}

#[test]
fn crash_accounts_only_for_the_work_that_its_incarnation_holds() {
    for (of, send, cast, state) in [
        (HOST, OK, OK, OK),
        (member(2, 1), UNREPORTED, OK, UNREPORTED),
        (member(1, 2), UNREPORTED, UNREPORTED, UNREPORTED),
        (member(3, 1), UNREPORTED, UNREPORTED, UNREPORTED),
    ] {
        Run::start().send(1).crash(of).ends(send);
        for route in [Route::Cast, Route::FromChild] {
            let accepted = Run::start().accept(1, "wallets/a", route);
            accepted.crash(of).ends(cast);
        }
        Run::start().crash(of).lose(false).ends(state);
    }
    let too_early = Run::start().crash(HOST);
    too_early.send(1).ends(UNREPORTED);
    let too_late = |run: Run| run.exit(A, ExitReason::Normal).crash(HOST);
    too_late(Run::start().send(1)).ends(UNREPORTED);
    too_late(Run::start()).lose(false).ends(UNREPORTED);
}

#[test]
fn crash_of_the_sender_accounts_for_a_message_only_while_its_outbox_holds_it() {
    let sender = member(2, 1);
    let release = |run: Run, id| run.note(Note::Released(MessageId(id)));
    for route in [Route::Cast, Route::FromChild] {
        let queued = || Run::start().accept(1, "wallets/a", route);
        release(queued(), 1).crash(sender).ends(UNREPORTED);
        release(queued(), 1).crash(HOST).ends(OK);
        release(queued(), 2).crash(sender).ends(OK);
        release(queued().crash(sender), 1).ends(OK);
    }
}

#[test]
fn lost_state_needs_a_report_of_its_own_instance() {
    let killed = || Run::working().exit(A, ExitReason::Killed);
    killed().ends(UNREPORTED);
    killed().report_exit().ends(OK);
    killed().report_exit().lose(true).ends(UNREPORTED);
    killed().report_state().lose(false).ends(OK);
    killed().report(HOST, "wallets/b", 1, 0).ends(UNREPORTED);
    let by_successor = killed().report(member(1, 2), "wallets/a", 1, 0);
    by_successor.ends(FALSE_REPORT);
    let restarted = killed().spawn(process(1, 3), "wallets/a");
    restarted.report_state().ends(UNREPORTED);
}

#[test]
fn failed_handler_may_discard_only_its_own_change() {
    let failed = |run: Run| run.exit(A, ExitReason::Panic("panic".into()));
    failed(Run::hostile()).lose(true).ends(OK);
    failed(Run::hostile()).lose(false).ends(UNREPORTED);
    failed(Run::start().misbehave("wallets/b")).ends(NO_ERROR);
}

#[test]
fn report_needs_a_loss_or_a_write_in_doubt() {
    let plain = process(1, 3);
    let returned = |paused| {
        let run = Run::start().pause(paused).spawn(plain, "accounts/a");
        run.exit(plain, ExitReason::Normal)
            .exit(A, ExitReason::Normal)
    };
    let report = |run: Run| run.report(HOST, "accounts/a", 1, 0);
    report(returned(2)).ends(OK);
    report(returned(3)).ends(FALSE_REPORT);
    returned(2).report_state().ends(FALSE_REPORT);
}

#[test]
fn loss_needs_a_cause_that_affects_its_instance() {
    let lose = |run: Run| run.exit(A, ExitReason::Killed).report_state();
    lose(Run::start().misbehave("wallets/a")).ends(OK);
    lose(Run::start().misbehave("wallets/b")).ends(LOSES_NOTHING);
    lose(Run::start().pause(1)).ends(OK);
    lose(Run::start().pause(1).heal(1).settle()).ends(LOSES_NOTHING);
    lose(Run::start().pause(3)).ends(LOSS_NEEDS_FAULT);
    lose(Run::start().pause(3).note(Note::CallsOthers(A))).ends(OK);
    let expires = |run: Run| {
        run.accept(1, "accounts/a", Route::Cast)
            .report_cast(member(2, 1), "accounts/a")
    };
    let impatient = |caller| Run::start().note(Note::Misbehaves(Program::Impatient(caller)));
    expires(impatient(process(2, 9))).ends(OK);
    expires(impatient(process(2, 8))).ends(LOSES_NOTHING);
    expires(Run::start().pause(3)).ends(OK);
    let in_mailbox = Run::start().pause(3).report(HOST, "accounts/a", 0, 1);
    in_mailbox.ends(LOSS_NEEDS_FAULT);
}

#[test]
fn removal_explains_only_the_failure_of_a_caller_on_that_node() {
    let removed = |node| {
        Run::start()
            .note(Note::Works(A))
            .note(Note::Removed(NodeId(node)))
    };
    let caller = |node| removed(node).note(Note::CallsOthers(A));
    let fail = |run: Run| run.exit(A, "not delivered".into()).report_exit();
    fail(caller(1)).ends(OK);
    fail(caller(2)).ends(NO_ERROR);
    fail(removed(1)).ends(NO_ERROR);
    let killed = caller(1).exit(A, ExitReason::Killed);
    killed.report_state().ends(LOSES_NOTHING);
}

#[test]
fn result_of_a_stop_equals_the_reports_since_its_signal() {
    let lost = |children, messages| StopResult::Lost { children, messages };
    let lost_after = || Run::hostile().signal().report_state();
    lost_after().stopped(lost(1, 0)).ends(OK);
    lost_after().stopped(lost(2, 0)).ends(UNCLEAN);
    lost_after().stopped(Unclean).ends(UNCLEAN);
    lost_after().stopped(Clean).ends(HIDDEN);
    let lost_before = || Run::hostile().report_state().signal();
    lost_before().stopped(Clean).ends(OK);
    lost_before().stopped(lost(1, 0)).ends(UNCLEAN);
    let paused = Run::hostile().pause(1).signal();
    paused.stopped(Unclean).ends(UNCLEAN);
}

#[test]
fn kill_fails_a_stop_unless_a_pause_has_delayed_the_signal_past_it() {
    let stopping = || Run::working().stop(1);
    let resume = |run: Run| run.event(1, TraceEvent::Node(NodeEvent::Resumed));
    let kill = |run: Run| run.exit(A, ExitReason::Killed).report_state();
    let clean = |run: Run| run.note(Note::CountsLosses(HOST)).stopped(Clean);
    clean(kill(resume(stopping()))).ends(OK);
    clean(kill(stopping())).ends(HIDDEN);
    let silent = resume(stopping())
        .note(Note::CountsLosses(HOST))
        .exit(A, ExitReason::Killed);
    silent.stopped(Clean).ends(HIDDEN);
}

#[test]
fn failed_handler_fails_a_stop_once_the_signal_has_arrived() {
    let stopping = || Run::working().stop(1);
    let fail = |run: Run| run.exit(A, "injected".into());
    let arrive = |run: Run| run.note(Note::CountsLosses(HOST));
    let reported = fail(stopping()).report_exit();
    arrive(reported).stopped(Clean).ends(OK);
    arrive(fail(stopping())).stopped(Clean).ends(UNREPORTED);
    fail(arrive(stopping())).stopped(Clean).ends(HIDDEN);
}

#[test]
fn lost_cast_needs_an_incident_about_its_receiver_before_its_node_stops() {
    for (concern, expected) in [
        (Concern::Child(key("accounts/a")), OK),
        (Concern::Child(key("accounts/b")), UNREPORTED),
        (Concern::Node(NodeId(2)), UNREPORTED),
    ] {
        let lost = Run::start().pause(1).report_cast(HOST, "accounts/a");
        let warned = lost.about(concern).warning("lost");
        warned.stopped(Clean).ends(expected);
    }
}

#[test]
fn each_dropped_mailbox_of_a_plain_child_needs_an_incident_about_it() {
    let warned = |name| {
        let run = Run::start().pause(1).about(Concern::Child(key(name)));
        run.warning("lost")
    };
    let lose = |run: Run| run.report(HOST, "accounts/a", 0, 1);
    lose(warned("accounts/a")).ends(OK);
    lose(lose(warned("accounts/a"))).ends(UNREPORTED);
    lose(warned("accounts/b")).ends(UNREPORTED);
    lose(Run::start().pause(1)).ends(UNREPORTED);
}
