//! Tests of bounded task streams, over many interleavings.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use super::fixture::{
    LONG, SHORT, each_seed, exit_reasons, exits_normally, forever, settlements, settles,
};
use crate::event::{Event, ProcessEvent, SupervisionEvent};
use crate::failure::Settlement;
use crate::process::{Context, ExitReason};
use crate::runtime::Clock;
use crate::supervision::tasks::*;
use crate::testing::TestRuntime;

type TaskContext = Context<TestRuntime>;

/// Sleeps for `times` × `SHORT`, then returns `times`.
async fn pause(own: TaskContext, times: u32) -> u32 {
    own.runtime().sleep(SHORT * times).await;
    times
}

fn options<I>(max_concurrency: usize) -> StreamOptions<I> {
    StreamOptions::new(max_concurrency).timeout(LONG, OnTimeout::Kill)
}

#[test]
fn max_concurrency_holds_while_timed_out_tasks_are_killed() {
    each_seed(
        TaskSupervisorOptions::default(),
        |context, tasks| async move {
            let running = Arc::new(AtomicUsize::new(0));
            let most = Arc::new(AtomicUsize::new(0));
            let (now, peak) = (running.clone(), most.clone());
            let work = move |own: TaskContext, times: u32| {
                let (now, peak) = (now.clone(), peak.clone());
                async move {
                    peak.fetch_max(now.fetch_add(1, Ordering::Relaxed) + 1, Ordering::Relaxed);
                    let guard = RunningGuard(now);
                    own.runtime().sleep(SHORT * times).await;
                    drop(guard);
                }
            };
            let inputs = (0..40).map(|number| number % 7);
            let options = options(4).timeout(SHORT * 9 / 2, OnTimeout::Kill);
            let mut stream = tasks.stream(&context, inputs, options, work).unwrap();
            let (mut on_time, mut late) = (0, 0);
            while let Some(item) = stream.next().await {
                match item {
                    Ok(()) => on_time += 1,
                    Err(_) => late += 1,
                }
            }
            assert_eq!((on_time, late), (30, 10));
            assert_eq!(most.load(Ordering::Relaxed), 4);
            assert_eq!(running.load(Ordering::Relaxed), 0);
        },
        |events, reason| {
            assert_eq!(*reason, ExitReason::Normal);
            let (mut alive, mut most) = (0, 0);
            for event in events {
                if let Event::Supervision(SupervisionEvent::ChildStarted { .. }) = event {
                    alive += 1;
                }
                if let Event::Process(ProcessEvent::Exited { .. }) = event {
                    alive -= 1;
                }
                most = most.max(alive);
            }
            assert_eq!(most, 4);
        },
    );
}

struct RunningGuard(Arc<AtomicUsize>);

impl Drop for RunningGuard {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

#[test]
fn dropped_stream_stops_its_tasks_without_failures() {
    settles(&[], |context, tasks| async move {
        let mut stream = tasks.stream(&context, 1.., options(8), pause).unwrap();
        assert_eq!(stream.next().await, Some(Ok(1)));
        drop(stream);
        context.runtime().sleep(Duration::from_nanos(1)).await;
        assert_eq!(tasks.task_count(), 0);
        assert_eq!(context.try_signal(), None);
    });
}

#[test]
fn timed_out_task_yields_an_error_with_its_input() {
    settles(&[Settlement::Returned], |context, tasks| async move {
        let options = options(2).timeout(SHORT * 2, OnTimeout::Kill).keep_inputs();
        let mut stream = tasks.stream(&context, [1, 9, 1], options, pause).unwrap();
        assert_eq!(stream.next().await, Some(Ok(1)));
        let late = stream.next().await.unwrap().unwrap_err();
        assert_eq!(late.input, Some(9));
        assert!(matches!(late.error, TaskError::TimedOut { .. }), "{late:?}");
        assert_eq!(stream.next().await, Some(Ok(1)));
        assert_eq!(stream.next().await, None);
    });
}

#[test]
fn timeout_under_exit_policy_terminates_the_caller() {
    each_seed(
        TaskSupervisorOptions::default(),
        |context, tasks| async move {
            let options = options(2).timeout(SHORT, OnTimeout::Exit);
            let mut stream = tasks.stream(&context, [9, 9], options, pause).unwrap();
            while stream.next().await.is_some() {}
            forever().await;
        },
        |events, reason| {
            let ExitReason::Error(cause) = reason else {
                panic!("{reason}");
            };
            assert!(cause.message.contains("timed out after"), "{cause}");
            assert_eq!(settlements(events), [Settlement::Escalated]);
        },
    );
}

#[test]
fn failed_task_of_a_linked_stream_fails_the_caller() {
    each_seed(
        TaskSupervisorOptions::default(),
        |context, tasks| async move {
            let work =
                |_: TaskContext, number: u32| async move { assert!(number != 2, "two is bad") };
            let mut stream = tasks.stream(&context, [1, 2, 3], options(1), work).unwrap();
            while stream.next().await.is_some() {}
            unreachable!("the caller has exited");
        },
        |events, reason| {
            assert_eq!(*reason, ExitReason::Panic("two is bad".into()));
            assert_eq!(exit_reasons(events).len(), 4);
        },
    );
}

#[test]
fn input_rejected_by_the_supervisor_yields_not_started() {
    each_seed(
        TaskSupervisorOptions::default().max_children(1),
        |context, tasks| async move {
            let options = options(2).ordered(false).keep_inputs();
            let mut stream = tasks.stream(&context, [1, 2], options, pause).unwrap();
            let rejected = stream.next().await.unwrap().unwrap_err();
            assert_eq!(rejected.input, Some(2));
            let limit = StartTaskError::MaxChildren { limit: 1 };
            assert_eq!(rejected.error, TaskError::NotStarted(limit));
            assert_eq!(stream.next().await, Some(Ok(1)));
            assert_eq!(stream.next().await, None);
        },
        exits_normally,
    );
}
