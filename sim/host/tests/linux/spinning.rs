//! Threads that wait without a system call.

use std::hint::{black_box, spin_loop};
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::thread;
use std::time::Instant;

use steadfast_host::Process;

use super::{MILLISECOND, SECOND, as_client, assert_fails, deterministic, seeds};

static IS_DONE: AtomicBool = AtomicBool::new(false);
static COUNTER: AtomicU64 = AtomicU64::new(0);

/// Repeats `step` until another thread has slept for a while.
fn wait_with(step: fn()) {
    let start = Instant::now();
    thread::spawn(|| {
        thread::sleep(100 * MILLISECOND);
        IS_DONE.store(true, SeqCst);
    });
    while !IS_DONE.load(SeqCst) {
        step();
    }
    println!("{:?} {COUNTER:?}", start.elapsed());
}

#[test]
fn waiting_thread_is_preempted_at_the_same_point_of_its_loop() {
    fn take_turns() {
        // The memory changes, and repeats after several iterations.
        COUNTER.store((COUNTER.load(SeqCst) + 1) % 5, SeqCst);
    }
    for main in [|| wait_with(spin_loop), || wait_with(take_turns)] {
        let test = deterministic(as_client(Process::new::<()>(main)));
        test.seeds(seeds(4)).run_programs();
    }
}

#[test]
fn loop_that_counts_only_in_memory_fails_the_run() {
    let main = || wait_with(|| super::calls::raw::increment(&COUNTER));
    let process = Process::new(main).spin_limit(200 * MILLISECOND);
    let parts = ["without a system call", "wait_with"];
    assert_fails(as_client(process), &parts);
}

/// Doubles its work until that takes some time.
pub(super) fn measure_own_speed() {
    // Other readings may precede it in the same turn.
    black_box([(); 21].map(|()| Instant::now()));
    let mut rounds = 1_u64;
    loop {
        let start = Instant::now();
        for round in 0..rounds {
            black_box(round);
        }
        if start.elapsed() > 200 * MILLISECOND {
            return println!("{rounds}");
        }
        rounds *= 2;
    }
}

#[test]
fn loop_that_measures_its_own_speed_ends() {
    let process = Process::new(measure_own_speed).spin_limit(SECOND);
    deterministic(as_client(process)).run_programs();
}

#[test]
fn readings_of_a_busy_thread_take_no_time() {
    let main = || {
        thread::sleep(MILLISECOND);
        let start = Instant::now();
        assert!((0..150).all(|_| start.elapsed().is_zero()));
    };
    as_client(Process::new(main)).run_programs();
}

#[test]
fn watchdog_names_a_process_that_computes() {
    let main = || {
        for number in 0..u64::MAX {
            black_box(number);
        }
    };
    let process = Process::new(main).spin_limit(1_000 * SECOND);
    let test = as_client(process).watchdog(SECOND);
    let parts = ["a thread of a process host runs without a system call"];
    assert_fails(test, &parts);
}
