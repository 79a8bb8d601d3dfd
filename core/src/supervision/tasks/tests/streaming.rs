//! Tests of bounded task streams, over many interleavings.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use super::fixture::{LONG, SHORT, each_seed, exits_normally};
use crate::event::{Event, ProcessEvent, SupervisionEvent};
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
            let now = running.clone();
            let peak = most.clone();
            let work = move |own: TaskContext, times: u32| {
                let now = now.clone();
                let peak = peak.clone();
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
            let mut on_time = 0;
            let mut late = 0;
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
            let mut alive = 0;
            let mut most = 0;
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
