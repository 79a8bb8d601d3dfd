//! Races that need a particular order of tasks, and orders that no runtime allows.

use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Waker};
use std::time::Duration;

use steadfast_sim::{Order, Test, TestError, this_test};
use tokio::__private::{TestOptions, run_test};
use tokio::sync::Mutex;
use tokio::task::{LocalSet, spawn_local, yield_now};
use tokio::time::{sleep, timeout};

use crate::hosts::{assert_contains, assert_fails, failure, report};

/// Returns a test with the default seeds, whose only client runs `program`.
fn with_client<F: Future<Output = ()> + 'static>(program: fn() -> F) -> Test {
    this_test().client("client", move || async move {
        program().await;
        Ok::<_, TestError>(())
    })
}

/// Checks and takes a seat in two sections of a lock that nothing else holds for long.
async fn book(seats: Arc<Mutex<i32>>) {
    let is_free = *seats.lock().await > 0;
    if is_free {
        *seats.lock().await -= 1;
    }
}

async fn book_in_two_tasks() {
    // A task that waits must not keep the race from being confirmed.
    tokio::spawn(sleep(Duration::from_secs(1))).await.unwrap();
    let seats = Arc::new(Mutex::new(1));
    for buyer in [(); 2].map(|()| tokio::spawn(book(seats.clone()))) {
        buyer.await.unwrap();
    }
    assert_eq!(*seats.lock().await, 0, "overbooked");
}

#[test]
fn other_task_runs_between_two_ready_locks() {
    let parts = [
        "overbooked",
        "task switches at ready operations",
        "loses its turn at an operation of tokio",
    ];
    assert_fails(with_client(book_in_two_tasks), &parts);
}

/// Books in the body, while a task takes the last seat in one section.
async fn book_beside_a_task() {
    let seats = Arc::new(Mutex::new(1));
    let own = seats.clone();
    let closing = tokio::spawn(async move { *own.lock().await = 0 });
    book(seats.clone()).await;
    closing.await.unwrap();
    assert_eq!(*seats.lock().await, 0, "overbooked");
}

#[test]
fn task_runs_between_two_ready_locks_of_the_body() {
    assert_fails(with_client(book_beside_a_task), &["overbooked"]);
}

#[test]
fn body_that_notices_a_yield_hides_no_race_of_its_tasks() {
    let program = || async {
        assert_free_locks_are_ready();
        book_in_two_tasks().await;
    };
    assert_fails(with_client(program), &["overbooked"]);
}

/// Runs a body as a `#[tokio::test]`.
fn run_existing(is_multi_thread: bool, body: fn() -> Pin<Box<dyn Future<Output = ()>>>) {
    let options = TestOptions {
        is_multi_thread,
        worker_threads: None,
        start_paused: false,
        expected_panic: None,
    };
    run_test(options, body, Ok);
}

#[test]
fn existing_test_has_that_race_only_with_several_threads() {
    let run = |is_multi_thread| run_existing(is_multi_thread, || Box::pin(book_in_two_tasks()));
    run(false);
    assert_contains(&failure(|| run(true)), &["overbooked", "STEADFAST_SEED="]);
}

/// Asserts that two free locks are ready at once, as they are on tokio.
fn assert_free_locks_are_ready() {
    let lock = Mutex::new(());
    let twice = async {
        drop(lock.lock().await);
        drop(lock.lock().await);
    };
    let polled = pin!(twice).poll(&mut Context::from_waker(Waker::noop()));
    assert!(polled.is_ready());
}

async fn take_free_locks_at_once() {
    let task = tokio::spawn(async { assert_free_locks_are_ready() });
    task.await.unwrap();
}

#[test]
fn test_that_notices_a_yield_passes() {
    with_client(take_free_locks_at_once).run_programs();
}

#[test]
fn existing_test_that_notices_a_yield_passes() {
    run_existing(true, || Box::pin(take_free_locks_at_once()));
}

#[test]
fn kept_race_passes_after_a_fix_that_notices_a_yield() {
    let report = report(with_client(book_in_two_tasks));
    let path = report
        .lines()
        .find_map(|line| line.trim().strip_prefix("capsule: "));
    let capsule = std::fs::read_to_string(path.expect(&report)).unwrap();
    let capsule: serde_json::Value = serde_json::from_str(&capsule).unwrap();
    let plan = capsule["plan"].to_string();
    let fixed = with_client(|| async {
        for _ in 0..4 {
            take_free_locks_at_once().await;
        }
    });
    fixed.seeds(0..1).replay(&plan).run_programs();
}

#[test]
fn local_tasks_do_not_run_in_parallel() {
    let program = || async {
        let seats = Arc::new(Mutex::new(1));
        let booking = async {
            for buyer in [(); 2].map(|()| spawn_local(book(seats.clone()))) {
                buyer.await.unwrap();
            }
        };
        LocalSet::new().run_until(booking).await;
        assert_eq!(*seats.lock().await, 0);
    };
    with_client(program).run_programs();
}

#[test]
fn switch_does_not_make_a_ready_branch_lose() {
    async fn task() {
        let lock = Mutex::new(());
        for _ in 0..10 {
            yield_now().await;
            tokio::select! {
                biased;
                guard = lock.lock() => drop(guard),
                () = async {} => panic!("the lock is free"),
            }
        }
    }
    with_client(|| async { tokio::spawn(task()).await.unwrap() }).run_programs();
}

/// Spawns a task that sets a flag, and returns the flag.
fn spawn_setter() -> Arc<AtomicBool> {
    let flag = Arc::new(AtomicBool::new(false));
    let own = flag.clone();
    tokio::spawn(async move { own.store(true, Ordering::SeqCst) });
    flag
}

#[test]
fn task_can_start_long_after_its_spawn() {
    let program = || async {
        let is_started = spawn_setter();
        for _ in 0..30 {
            yield_now().await;
        }
        assert!(is_started.load(Ordering::SeqCst), "it has not started");
    };
    assert_fails(with_client(program), &["it has not started", "task order"]);
}

#[test]
fn sleep_is_no_join_unless_the_test_chooses_another_order() {
    let program = || async {
        let is_done = spawn_setter();
        sleep(Duration::from_millis(1)).await;
        assert!(is_done.load(Ordering::SeqCst), "it has not run");
    };
    assert_fails(with_client(program), &["it has not run", "task stalls"]);
    let uniform = with_client(program).plan(|plan| plan.order = Order::Uniform);
    uniform.run_programs();
}

#[test]
fn switch_does_not_make_a_timeout_elapse() {
    let program = || async {
        let task = tokio::spawn(async {
            let lock = Mutex::new(());
            for _ in 0..10 {
                let twice = async {
                    drop(lock.lock().await);
                    drop(lock.lock().await);
                };
                timeout(Duration::ZERO, twice).await.unwrap();
            }
        });
        task.await.unwrap();
    };
    with_client(program).run_programs();
}
