//! Bounded streams of tasks.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use steadfast::failure::Settlement;
use steadfast::process::{Context, ExitReason, ProcessId, ProcessSpec, Signal};
use steadfast::runtime::Clock as _;
use steadfast::supervision::tasks::{OnTimeout, StreamOptions, StreamOptionsError, TaskError};

use super::{forever, run_caller, task_supervisor};
use crate::conformance::harness::{
    Bench, LONG, Mark, SECOND, SharedLog, assert_matches, cases, panicked,
};

cases! {
    stream_respects_max_concurrency,
    ordered_stream_yields_in_input_order,
    unordered_stream_yields_in_completion_order,
    buffered_results_are_bounded,
    dropped_stream_stops_its_tasks_silently,
    crashed_consumer_stops_the_remaining_tasks,
    exhausted_stream_leaves_no_task_or_signal,
    timed_out_task_is_killed_and_yields_its_input,
    default_timeout_policy_exits_the_caller,
    task_failure_is_yielded_or_fails_a_linked_caller,
    invalid_options_are_rejected_and_start_nothing,
}

/// Sleeps for `seconds` and returns that number.
async fn work(ctx: Context, seconds: u32) -> u32 {
    ctx.runtime().sleep(seconds * SECOND).await;
    seconds
}

fn options<I>(max_concurrency: usize) -> StreamOptions<I> {
    StreamOptions::new(max_concurrency).timeout(LONG, OnTimeout::Kill)
}

/// Returns the peak number of concurrent tasks according to the journal.
fn peak_concurrency(bench: &Bench, mark: Mark) -> usize {
    bench.since(mark, |entries| {
        let mut running = 0_usize;
        let mut peak = 0;
        for entry in entries {
            if let Some((_, path)) = entry.spawned() {
                running += usize::from(path.starts_with("tasks/stream#"));
            }
            if entry.exited().is_some() {
                running = running.saturating_sub(1);
            }
            peak = peak.max(running);
        }
        peak
    })
}

async fn stream_respects_max_concurrency(bench: Bench) {
    let mark = bench.mark();
    run_caller(&bench, |context, tasks, _| async move {
        let running = Arc::new(AtomicUsize::new(0));
        let work = move |ctx: Context, seconds: u32| {
            let running = running.clone();
            async move {
                let others = running.fetch_add(1, Ordering::Relaxed);
                ctx.runtime().sleep(seconds * SECOND).await;
                running.fetch_sub(1, Ordering::Relaxed);
                others + 1
            }
        };
        let inputs = (0..40).map(|number| number % 7);
        let mut stream = tasks.stream(&context, inputs, options(4), work).unwrap();
        let mut seen = Vec::new();
        while let Some(item) = stream.next().await {
            seen.push(item.unwrap());
        }
        assert_eq!(seen.len(), 40);
        assert_eq!(seen.into_iter().max(), Some(4));
    })
    .await;
    assert_eq!(peak_concurrency(&bench, mark), 4);
}

async fn ordered_stream_yields_in_input_order(bench: Bench) {
    run_caller(&bench, |context, tasks, bench| async move {
        let started_at = bench.now();
        let inputs = [9, 1, 5, 2];
        let mut stream = tasks.stream(&context, inputs, options(2), work).unwrap();
        let mut result = Vec::new();
        while let Some(item) = stream.next().await {
            result.push(item.unwrap());
        }
        assert_eq!(result, [9, 1, 5, 2]);
        // The first task runs concurrently with the other three.
        bench.assert_elapsed(started_at, 9 * SECOND);
        assert!(stream.next().await.is_none());
    })
    .await;
}

async fn unordered_stream_yields_in_completion_order(bench: Bench) {
    run_caller(&bench, |context, tasks, bench| async move {
        let started_at = bench.now();
        let mut stream = tasks
            .stream(&context, [9, 1, 5, 2], options(2).ordered(false), work)
            .unwrap();
        let mut result = Vec::new();
        while let Some(item) = stream.next().await {
            let second = bench.now().since(started_at).as_secs();
            result.push((item.unwrap(), second));
        }
        assert_eq!(result, [(1, 1), (5, 6), (2, 8), (9, 9)]);
    })
    .await;
}

async fn buffered_results_are_bounded(bench: Bench) {
    let count = Arc::new(AtomicUsize::new(0));
    let counted = count.clone();
    run_caller(&bench, |context, tasks, _| async move {
        let work = move |ctx: Context, seconds: u32| {
            counted.fetch_add(1, Ordering::Relaxed);
            work(ctx, seconds)
        };
        let inputs = std::iter::once(60).chain(std::iter::repeat_n(1, 100));
        let mut stream = tasks
            .stream(&context, inputs, options(2).waiting_max(5), work)
            .unwrap();
        assert_eq!(stream.next().await, Some(Ok(60)));
        // The slow task, and five more whose results are buffered.
        assert_eq!(count.load(Ordering::Relaxed), 6);
        let mut rest = 0;
        while let Some(item) = stream.next().await {
            assert_eq!(item, Ok(1));
            rest += 1;
        }
        assert_eq!(rest, 100);
    })
    .await;
}

async fn dropped_stream_stops_its_tasks_silently(bench: Bench) {
    let mark = bench.mark();
    run_caller(&bench, |context, tasks, observer| async move {
        context.trap_exit(true);
        for ordered in [true, false] {
            let options = options(8).ordered(ordered);
            let mut stream = tasks.stream(&context, 1.., options, work).unwrap();
            assert_eq!(stream.next().await, Some(Ok(1)));
            assert_eq!(stream.next().await, Some(Ok(2)));
            drop(stream);
            observer.settle().await;
            assert_eq!(tasks.task_count(), 0);
            observer.sleep(LONG).await;
            assert_eq!(context.try_signal(), None);
        }
    })
    .await;
    assert_eq!(bench.incidents(mark), []);
    assert_eq!(bench.settlements(mark), []);
}

async fn crashed_consumer_stops_the_remaining_tasks(bench: Bench) {
    let tasks = task_supervisor(&bench);
    let streaming = tasks.clone();
    let count = SharedLog::default();
    let writer = count.clone();
    let consumer = bench.start(ProcessSpec::new("consumer"), |context| async move {
        let mut stream = streaming
            .stream_nolink(&context, 1.., options(8), work)
            .unwrap();
        let first = stream.next().await;
        writer.write(streaming.task_count());
        assert!(first.is_none(), "{first:?}");
    });
    let reason = bench.exit_of(consumer).await;
    assert_eq!(reason, panicked("Some(Ok(1))"));
    bench.settle().await;
    assert!(count.take_one() > 0, "others were running");
    assert_eq!(tasks.task_count(), 0);
}

async fn exhausted_stream_leaves_no_task_or_signal(bench: Bench) {
    run_caller(&bench, |context, tasks, _| async move {
        context.trap_exit(true);
        let mut stream = tasks.stream(&context, 0..5, options(2), work).unwrap();
        while let Some(item) = stream.next().await {
            item.unwrap();
        }
        assert_eq!(tasks.task_count(), 0);
        assert_eq!(context.try_signal(), None);
        let mut empty = tasks
            .stream(&context, std::iter::empty(), options(2), work)
            .unwrap();
        assert_eq!(empty.next().await, None);
    })
    .await;
}

async fn timed_out_task_is_killed_and_yields_its_input(bench: Bench) {
    let mark = bench.mark();
    run_caller(&bench, |context, tasks, _| async move {
        for keep in [true, false] {
            let limit = 5 * SECOND;
            let mut options = StreamOptions::new(2).timeout(limit, OnTimeout::Kill);
            if keep {
                options = options.keep_inputs();
            }
            let mut stream = tasks
                .stream(&context, [1, 50, 4, 60, 2], options, work)
                .unwrap();
            let mut result = Vec::new();
            while let Some(item) = stream.next().await {
                result.push(item.map_err(|late| {
                    let timed_out = matches!(
                        late.error,
                        TaskError::TimedOut { limit: set, .. } if set == limit
                    );
                    assert!(timed_out, "{late:?}");
                    late.input
                }));
            }
            let input = |number: u32| keep.then_some(number);
            let expected = [Ok(1), Err(input(50)), Ok(4), Err(input(60)), Ok(2)];
            assert_eq!(result, expected);
            assert_eq!(tasks.task_count(), 0);
            assert_eq!(context.try_signal(), None);
        }
    })
    .await;
    let killed = bench.exits(mark).into_iter();
    let killed = killed.filter(|(_, reason)| *reason == ExitReason::Killed);
    assert_eq!(killed.count(), 4);
    assert_eq!(peak_concurrency(&bench, mark), 2);
    assert_eq!(bench.incidents(mark), []);
    assert_eq!(bench.settlements(mark), [Settlement::Returned; 4]);
}

async fn default_timeout_policy_exits_the_caller(bench: Bench) {
    let tasks = task_supervisor(&bench);
    // The default, as in Elixir: five seconds, then the caller exits.
    let streaming = tasks.clone();
    let mark = bench.mark();
    let started_at = bench.now();
    let caller = bench.start(ProcessSpec::new("caller"), |context| async move {
        let mut stream = streaming
            .stream(&context, [1, 50, 2], StreamOptions::new(3), work)
            .unwrap();
        while stream.next().await.is_some() {}
        forever().await;
    });
    let reason = bench.exit_of(caller).await;
    let text = reason.to_string();
    assert_matches!(reason, ExitReason::Error(_));
    assert!(text.contains("timed out after 5s"), "{text}");
    bench.assert_elapsed(started_at, 5 * SECOND);
    bench.settle().await;
    assert_eq!(tasks.task_count(), 0);
    assert_eq!(bench.settlements(mark), [Settlement::Escalated]);

    // A caller that traps exits sees the failure and receives an exit request.
    let consume = |context: Context| async move {
        context.trap_exit(true);
        let mut stream = tasks
            .stream(&context, [1, 50, 2], StreamOptions::new(3), work)
            .unwrap();
        assert_eq!(stream.next().await, Some(Ok(1)));
        let late = stream.next().await.unwrap().unwrap_err();
        assert_matches!(late.error, TaskError::TimedOut { .. });
        assert_eq!(late.input, None);
        assert_eq!(stream.next().await, None);
        let signal = context.try_signal();
        assert_matches!(signal, Some(Signal::Exit { linked: false, .. }));
    };
    bench.run_process(consume).await;
}

async fn task_failure_is_yielded_or_fails_a_linked_caller(bench: Bench) {
    /// The second of three tasks fails.
    async fn fails_on_two(ctx: Context, number: u32) -> (ProcessId, u32) {
        assert!(number != 2, "not two");
        (ctx.id(), number)
    }
    let tasks = task_supervisor(&bench);
    let reason = panicked("not two");
    let unlinked = tasks.clone();
    let expected = reason.clone();
    let consume = |context: Context| async move {
        let options = options(1).keep_inputs();
        let mut stream = unlinked
            .stream_nolink(&context, [1, 2, 3], options, fails_on_two)
            .unwrap();
        let mut result = Vec::new();
        while let Some(item) = stream.next().await {
            result.push(item.map(|(_, number)| number).map_err(|failed| {
                let TaskError::Exited { reason, .. } = failed.error else {
                    panic!("{failed}");
                };
                assert_eq!(reason, expected);
                failed.input
            }));
        }
        assert_eq!(result, [Ok(1), Err(Some(2)), Ok(3)]);
    };
    bench.run_process(consume).await;
    let mark = bench.mark();
    let caller = bench.start(ProcessSpec::new("caller"), |context| async move {
        let mut stream = tasks
            .stream(&context, [1, 2, 3], options(1), fails_on_two)
            .unwrap();
        while stream.next().await.is_some() {}
    });
    assert_eq!(bench.exit_of(caller).await, reason);
    bench.settle().await;
    // The caller and two tasks have exited. The third task never started.
    assert_eq!(bench.exits(mark).len(), 3);
}

async fn invalid_options_are_rejected_and_start_nothing(bench: Bench) {
    let mark = bench.mark();
    run_caller(&bench, |context, tasks, _| async move {
        let zero = Duration::ZERO;
        let instant = |policy| StreamOptions::new(1).timeout(zero, policy);
        let no_room = StreamOptions::new(1).waiting_max(0);
        for (options, error) in [
            (StreamOptions::new(0), StreamOptionsError::NoConcurrency),
            (instant(OnTimeout::Kill), StreamOptionsError::NoTime),
            (instant(OnTimeout::Exit), StreamOptionsError::NoTime),
            (no_room, StreamOptionsError::NoRoom),
        ] {
            let rejected = tasks.stream(&context, [1], options, work);
            assert_eq!(rejected.err(), Some(error));
        }
    })
    .await;
    assert_eq!(peak_concurrency(&bench, mark), 0);
}
