//! Claims about the checker of specs and answers.

use std::time::Duration;

use steadfast::process::{ExitReason, ProcessId};
use steadfast::supervision::{ChildCount, ChildInfo, ChildKind, ChildStatus, Restart, Strategy};

use crate::check::fixture::{GENTLE, History};
use crate::check::{
    BackoffRules, ChildRules, LimitRules, SupervisorAnswer, SupervisorCall, SupervisorNote,
    SupervisorRules, Supervisors,
};

fn broken(history: History) -> Vec<String> {
    history.broken(&mut Supervisors::new())
}

/// Children a and b, processes 2 and 3. The first waits 10 ms, 20 ms and so on for its
/// restarts, of which it has three; the second needs it.
fn tree(strategy: Strategy) -> History {
    let backoff = BackoffRules {
        base: Duration::from_millis(10),
        factor: 2.0,
        cap: Duration::from_secs(1),
        jitter: 0.0,
        reset_after: Duration::from_secs(5),
    };
    let limit = LimitRules {
        intensity: 2,
        period: Duration::from_secs(9),
    };
    let first = ChildRules {
        backoff: Some(backoff),
        limit: Some(limit),
        ..ChildRules::default()
    };
    let second = ChildRules {
        depends_on: vec!["a".into()],
        acknowledged: Some(Duration::from_millis(100)),
        ..ChildRules::default()
    };
    let spec = SupervisorNote::Spec {
        path: "top".into(),
        rules: SupervisorRules {
            children: vec![("a".into(), first), ("b".into(), second)],
            ..SupervisorRules::default()
        },
    };
    let history = History::new().started();
    let node = history.process(1).node;
    let text = spec.to_string().into();
    let note = crate::trace::TraceEvent::Run(crate::trace::RunEvent::Note { text });
    let history = history
        .push(Some(node), note)
        .spawned(1, 0, "top")
        .supervisor(1, strategy, 9, 9_000)
        .child(1, "a", 0, Restart::Permanent, GENTLE)
        .child(1, "b", 1, Restart::Permanent, GENTLE)
        .start_child(1, "a", 2)
        .spawned(3, 1, "top/b");
    ready(history, 3).child_started(1, "b", 3)
}

fn ready(history: History, process: u64) -> History {
    let process = history.process(process);
    history.note(&SupervisorNote::Ready(process).to_string())
}

fn restarted(history: History, process: u64, delay: u64, waits: u64) -> History {
    history
        .fail_child(1, "a", process)
        .scheduled(1, "a", delay, 1)
        .after(waits)
        .start_child(1, "a", process + 10)
}

#[test]
fn delays_are_those_of_the_spec() {
    let once = || restarted(tree(Strategy::OneForOne), 2, 10, 10);
    assert!(broken(restarted(once(), 12, 20, 20)).is_empty());
    let same = restarted(once(), 12, 10, 10);
    assert_eq!(broken(same), ["a_delay_is_what_the_spec_says"]);
    // After it has run for long enough the first delay is right again.
    assert!(broken(restarted(once().after(6_000), 12, 10, 10)).is_empty());
    let early = restarted(tree(Strategy::OneForOne), 2, 10, 3);
    assert_eq!(broken(early), ["a_restart_waits_for_its_delay"]);
}

#[test]
fn a_child_has_its_own_limit() {
    let twice = || {
        let once = restarted(tree(Strategy::OneForOne), 2, 10, 10);
        restarted(once, 12, 20, 20)
    };
    let thrice = restarted(twice(), 22, 40, 40);
    assert_eq!(broken(thrice), ["a_child_keeps_its_own_limit"]);
    let given_up =
        |history: History, process| history.fail_child(1, "a", process).limit_exceeded(1, "a");
    assert!(broken(given_up(twice(), 22)).is_empty());
    let early = given_up(tree(Strategy::OneForOne), 2);
    assert_eq!(broken(early), ["a_child_uses_its_own_limit"]);
}

#[test]
fn dependents_are_restarted_with_what_they_need() {
    let alone = restarted(tree(Strategy::DependentsForOne), 2, 10, 10);
    assert_eq!(broken(alone), ["dependents_are_restarted"]);
    let both = tree(Strategy::DependentsForOne)
        .fail_child(1, "a", 2)
        .scheduled(1, "a", 10, 1)
        .stop_child(1, "b", 3);
    assert!(broken(both.clone().after(10).start_child(1, "a", 4)).is_empty());
    let early = both.spawned(4, 1, "top/b");
    assert_eq!(broken(early), ["a_child_waits_for_what_it_needs"]);
}

#[test]
fn a_restart_that_waited_takes_along_whom_a_new_strategy_says() {
    let waiting = |strategy| {
        tree(Strategy::OneForOne)
            .fail_child(1, "b", 3)
            .scheduled(1, "b", 0, 1)
            .reconfigured_to(1, strategy)
    };
    let early = |history: History| {
        history
            .fail_child(1, "a", 2)
            .scheduled(1, "a", 10, 2)
            .after(1)
            .start_child(1, "a", 4)
    };
    assert_eq!(broken(early(waiting(Strategy::OneForAll))), [""; 0]);
    let called_off = waiting(Strategy::OneForAll).cancelled(1, "b");
    for history in [waiting(Strategy::OneForOne), called_off] {
        assert_eq!(broken(early(history)), ["a_restart_waits_for_its_delay"]);
    }
}

#[test]
fn a_start_that_was_not_acknowledged_is_caught() {
    let again = tree(Strategy::OneForOne)
        .fail_child(1, "b", 3)
        .scheduled(1, "b", 0, 1)
        .spawned(4, 1, "top/b");
    let started = |history: History| history.child_started(1, "b", 4);
    assert!(broken(started(ready(again.clone(), 4))).is_empty());
    assert_eq!(
        broken(started(again.clone())),
        ["a_child_starts_when_it_says_so"]
    );
    let late = started(ready(again.after(400), 4));
    assert_eq!(broken(late), ["a_start_keeps_to_its_limit"]);
}

#[test]
fn a_start_has_its_time_while_the_supervisor_begins_to_stop() {
    let starting = tree(Strategy::OneForOne)
        .fail_child(1, "b", 3)
        .scheduled(1, "b", 0, 1)
        .after(400)
        .spawned(4, 1, "top/b");
    let stopping = asks(starting, SupervisorCall::Stop).supervisor_stopping(1);
    let started = ready(stopping.clone(), 4).child_started(1, "b", 4);
    assert!(broken(started).is_empty());
    let late = ready(stopping.after(400), 4).child_started(1, "b", 4);
    assert_eq!(broken(late), ["a_start_keeps_to_its_limit"]);
}

#[test]
fn a_supervisor_that_stops_by_itself_is_caught() {
    let stops = tree(Strategy::OneForOne).supervisor_stopping(1);
    assert_eq!(broken(stops), ["a_supervisor_ends_for_a_reason"]);
}

fn asks(history: History, asked: SupervisorCall) -> History {
    let called = SupervisorNote::Called {
        call: 1,
        supervisor: history.process(1),
        asked,
        limit: Duration::from_secs(1),
    };
    history.note(&called.to_string())
}

fn answers(history: History, answer: SupervisorAnswer) -> History {
    history.note(&SupervisorNote::Answered { call: 1, answer }.to_string())
}

fn info(id: &str, process: ProcessId) -> ChildInfo {
    ChildInfo {
        id: id.into(),
        process: Some(process),
        status: ChildStatus::Running,
        kind: ChildKind::Worker,
        restart: Restart::Permanent,
        starts: 1,
    }
}

#[test]
fn an_answer_is_right_at_some_moment_of_the_call() {
    let asked = || asks(tree(Strategy::OneForOne), SupervisorCall::WhichChildren);
    let (a, b) = (asked().process(2), asked().process(3));
    let children = || SupervisorAnswer::Children(vec![info("b", b), info("a", a)]);
    assert!(broken(answers(asked(), children())).is_empty());
    // It was right when the supervisor gave it.
    let since = asked().fail_child(1, "a", 2);
    assert!(broken(answers(since, children())).is_empty());
    let wrong = SupervisorAnswer::Children(vec![info("a", a), info("b", b)]);
    assert_eq!(broken(answers(asked(), wrong)), ["an_answer_is_right"]);
    let before = tree(Strategy::OneForOne).fail_child(1, "a", 2);
    let old = asks(before, SupervisorCall::WhichChildren);
    assert_eq!(broken(answers(old, children())), ["an_answer_is_right"]);
}

#[test]
fn counts_and_stops_are_compared() {
    let count = |active| {
        SupervisorAnswer::Count(ChildCount {
            specs: 2,
            active,
            supervisors: 0,
            workers: 2,
        })
    };
    let asked = || asks(tree(Strategy::OneForOne), SupervisorCall::CountChildren);
    assert!(broken(answers(asked(), count(2))).is_empty());
    assert_eq!(broken(answers(asked(), count(1))), ["an_answer_is_right"]);
    let asked = || {
        let stop = SupervisorCall::TerminateChild("a".into());
        asks(tree(Strategy::OneForOne), stop)
    };
    let stopped = asked().stop_child(1, "a", 2);
    assert!(broken(answers(stopped, SupervisorAnswer::Done)).is_empty());
    let runs = answers(asked(), SupervisorAnswer::Done);
    assert_eq!(broken(runs), ["an_answer_is_right"]);
}

#[test]
fn any_order_of_records_is_survived() {
    for seed in 0..100 {
        let asked = asks(tree(Strategy::RestForOne), SupervisorCall::WhichChildren);
        let ended = restarted(asked, 2, 10, 10).exited(1, ExitReason::Killed);
        broken(answers(ended, SupervisorAnswer::Done).shuffled(seed));
    }
}
