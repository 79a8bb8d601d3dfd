//! The checker's verdicts on short sequences of events.

use super::*;
use crate::trace::annotation::TaskChange;

const HOST: NodeId = NodeId(1);
const SECOND: u64 = 1_000_000_000;

/// A host whose connections have all ended.
struct Server;

impl Surroundings for Server {
    fn source(&self, host: NodeId) -> Source {
        Source {
            node: Some(host),
            name: "server".into(),
            task: None,
        }
    }

    fn connection(&self, _end: EndpointId) -> ConnectionStatus {
        ConnectionStatus::default()
    }

    fn peer(&self, _end: EndpointId) -> Option<String> {
        None
    }

    fn connections(&self, _host: NodeId) -> Vec<ConnectionStatus> {
        Vec::new()
    }
}

fn checker() -> Ownership {
    Ownership {
        allowed: Some(Vec::new()),
        ..Ownership::default()
    }
}

/// Spawns a task, and applies `events` to it.
fn spawn(checker: &mut Ownership, now: u64, events: &[TaskEvent]) -> u64 {
    let spawn = Spawn {
        host: HOST,
        source: Server.source(HOST),
        site: Some(Site::named("job")),
        parent: None,
        program: None,
        is_in_process: false,
    };
    let number = checker.spawned(now, spawn, &|end| Server.connection(end));
    for event in events {
        checker.on_task(now, number, event.clone());
    }
    number
}

fn problems(findings: impl IntoIterator<Item = Finding>) -> Vec<Problem> {
    findings.into_iter().map(|found| found.problem).collect()
}

#[test]
fn error_is_swallowed_unless_it_is_joined_or_logged() {
    use TaskEvent::{Detached, Ended, Joined, Logged};
    let failed = || Ended(TaskChange::Failed("refused".into()));
    let panicked = Ended(TaskChange::Panicked("refused".into()));
    let logged = || Logged(LogLine::warning("it was refused"));
    let cases = [
        (vec![Detached, failed()], Some(Problem::SwallowedError)),
        (vec![failed(), Detached], Some(Problem::SwallowedError)),
        (vec![failed()], Some(Problem::SwallowedError)),
        (vec![failed(), Joined, Detached], None),
        (vec![logged(), failed()], Some(Problem::LoggedError)),
        (
            vec![Logged(LogLine::warning("slow")), failed()],
            Some(Problem::SwallowedError),
        ),
        (vec![logged(), panicked], Some(Problem::SwallowedPanic)),
    ];
    for (events, expected) in cases {
        let mut checker = checker();
        spawn(&mut checker, 0, &events);
        checker.tasks.end_workload();
        checker.report_unread_errors();
        assert_eq!(
            problems(checker.take_findings()),
            expected.as_slice(),
            "{events:?}"
        );
    }
}

#[test]
fn late_log_withdraws_only_the_error_of_its_task() {
    let mut checker = checker();
    let [logged, _] = ["logged", "lost"].map(|message| {
        let failed = TaskEvent::Ended(TaskChange::Failed(message.into()));
        spawn(&mut checker, 0, &[TaskEvent::Detached, failed])
    });
    checker.on_late_log(logged);
    let finding = checker.take_findings().next().unwrap();
    assert_eq!(finding.count, 1);
    assert!(finding.detail.starts_with("lost"), "{finding}");
}

#[test]
fn backtrace_changes_no_verdict() {
    use Operation::{Handoff, Queue, Timer};
    let cases = [
        (TaskEvent::Abandoned, Queue, Some(Problem::OrphanedTask)),
        (TaskEvent::Abandoned, Timer, Some(Problem::OrphanedTask)),
        (TaskEvent::Detached, Handoff, None),
        (TaskEvent::Detached, Queue, None),
    ];
    for (event, guess, expected) in cases {
        let mut checker = checker();
        spawn(&mut checker, 0, &[TaskEvent::Ended(TaskChange::Returned)]);
        let number = spawn(&mut checker, 0, &[event]);
        let wait = Wait {
            observed: vec![Operation::Unknown],
            guessed: vec![guess],
            description: String::new(),
            is_half_open: false,
            unpolled: None,
            since: 0,
        };
        checker.tasks.set_wait(number, wait);
        checker.tasks.end_workload();
        let orphans = checker.orphans(&Server, 150 * SECOND, LINGER);
        checker.report_orphans(&orphans, LINGER);
        assert_eq!(
            problems(checker.take_findings()),
            expected.as_slice(),
            "{guess:?}"
        );
    }
}

/// Returns the problems of a census run that has `early` runs of ten seconds, a wait, and `late` more.
/// `run` receives the index and the start of each.
fn census(early: u64, late: u64, mut run: impl FnMut(&mut Ownership, u64, u64)) -> Vec<Problem> {
    const LENGTH: u64 = 10 * SECOND;
    const WAIT_END: u64 = 1_000 * SECOND;
    let mut checker = checker();
    let starts = (0..early).map(|index| index * LENGTH);
    let starts = starts.chain((0..late).map(|index| WAIT_END + index * LENGTH));
    for (index, start) in (0..).zip(starts) {
        run(&mut checker, index, start + 1);
    }
    checker.census_run = Some(CensusRun {
        early: (1..=early).map(|index| index * LENGTH).collect(),
        late: (0..=late).map(|index| WAIT_END + index * LENGTH).collect(),
        ..CensusRun::default()
    });
    let survey = checker.survey(&Server, 2 * WAIT_END).unwrap();
    problems(survey.findings(true))
}

#[test]
fn finished_tasks_leak_until_their_set_joins_them() {
    let events = [
        TaskEvent::Collected,
        TaskEvent::Ended(TaskChange::Returned),
        TaskEvent::Joined,
    ];
    let with = |events| {
        census(5, 8, |checker, _, now| {
            spawn(checker, now, events);
        })
    };
    assert_eq!(with(&events[..2]), [Problem::Leak(Kind::Unjoined)]);
    assert_eq!(with(&events), []);
    assert_eq!(with(&events[1..2]), []);
}

#[test]
fn tasks_of_requests_that_are_ignored_the_second_time_leak_if_they_never_run() {
    let with = |poll: Option<Timers>| {
        census(3, 0, |checker, index, start| {
            for number in 1..=5 {
                let now = start + number * SECOND;
                let link = Link {
                    end: EndpointId { slot: 0, number },
                    is_accepted: true,
                    is_with_client: true,
                    remote: ([10, 0, 0, 9], 1).into(),
                    opened_at: now,
                };
                checker.tasks.used(now, HOST, None, link);
                if index == 0 {
                    spawn(checker, now, &[TaskEvent::Detached]);
                    checker.tasks.used(now, HOST, Some(number), link);
                } else if let Some(timers) = poll {
                    checker.on_task(now, number, TaskEvent::Polled(timers));
                }
            }
        })
    };
    assert_eq!(with(None), [Problem::Leak(Kind::Tasks)]);
    let tick = Timers {
        has_elapsed: true,
        is_pending: true,
    };
    assert_eq!(with(Some(tick)), [Problem::UnexaminedGrowth]);
    assert_eq!(with(Some(Timers::default())), []);
}

#[test]
fn threads_leak_unless_they_level_off_and_are_used_again() {
    use super::counts::LastUse::{At, Never, Unobserved};

    let with_timeout = |early, late, added: u64, bound, last_use, has_timeout| {
        let mut members = Vec::new();
        census(early, late, |checker, _, start| {
            let times = (0..added).map(|index| start + index * 9 * SECOND / added);
            members.extend(times.map(|created_at| Member {
                created_at,
                last_use,
                has_timeout,
                ..Member::default()
            }));
            members.truncate(bound);
            checker.counts.set_inventory(
                0,
                vec![Holding {
                    host: HOST,
                    owner: "server".to_owned(),
                    resource: Resource::Threads,
                    limit: Some(1_000),
                    members: members.clone(),
                }],
            );
        })
    };
    let with = |early, late, added, bound, last_use| {
        with_timeout(early, late, added, bound, last_use, false)
    };
    let leak = [Problem::Leak(Kind::Resource(Resource::Threads))];
    assert_eq!(
        with_timeout(5, 8, 1, usize::MAX, Never, true),
        [Problem::UnexaminedGrowth]
    );
    assert_eq!(with_timeout(5, 8, 1, usize::MAX, Unobserved, true), leak);
    assert_eq!(with(5, 8, 1, usize::MAX, Never), leak);
    assert_eq!(with(5, 8, 5, 32, At(1_000 * SECOND)), []);
    assert_eq!(with(5, 8, 5, 32, Never), [Problem::UnexaminedGrowth]);
    // The simulator's limit leaves no room for further repetitions.
    assert_eq!(with(2, 0, 320, usize::MAX, Never), leak);
    assert_eq!(
        with(1, 0, 600, usize::MAX, Never),
        [Problem::UnexaminedGrowth]
    );
}

#[test]
fn zombies_leak_although_the_oldest_are_reaped_and_a_namesake_has_more() {
    let found = census(5, 8, |checker, index, start| {
        let holding = |created_at, count| Holding {
            host: HOST,
            owner: "server".to_owned(),
            resource: Resource::Zombies,
            limit: None,
            members: vec![
                Member {
                    created_at,
                    ..Member::default()
                };
                count
            ],
        };
        let inventory = vec![holding(0, 100), holding(start, index as usize + 1)];
        checker.counts.set_inventory(0, inventory);
    });
    assert_eq!(found, [Problem::Leak(Kind::Resource(Resource::Zombies))]);
}

#[test]
fn timer_that_outlasts_a_short_wait_leaves_growth_undecided() {
    let found = census(5, 8, |checker, _, now| {
        let number = spawn(checker, now, &[]);
        let timers = Timers {
            has_elapsed: false,
            is_pending: true,
        };
        checker
            .tasks
            .set_wait(number, Wait::in_process(now, timers));
    });
    assert_eq!(found, [Problem::UnexaminedGrowth]);
}
