//! The cost of large queries, and how long they delay writes.

use std::hint::black_box;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc;

use steadfast::Label;
use steadfast::registry::{Query, Removal};

use crate::fixture::{Backend, Fixture, executor};
use crate::meter::{clock_time, median, thread_time};
use crate::names::{Name, SCOPE};

/// Runs the benchmark and prints its results.
#[expect(clippy::print_stdout, reason = "the benchmark prints its results")]
pub(crate) fn compare(thorough: bool) {
    let (rounds, count, changes) = if thorough {
        (9, 1_000_000, 20_000)
    } else {
        (1, 1_000, 100)
    };
    let executor = executor();
    let queries = [
        ("all names", Query::all()),
        (
            "ten names by prefix",
            Query::all().prefix("agent/0000").limit(10),
        ),
    ];
    for backend in Backend::ALL {
        let fixture = executor.block_on(Fixture::filled(backend, count));
        println!("\n{}, {count} names: us of processor time", backend.name());
        for (what, query) in &queries {
            let cost = |_| {
                let before = thread_time();
                let found = fixture.registry.select(SCOPE, query);
                assert!(!black_box(found).expect("the scope is open").is_empty());
                (thread_time() - before).as_nanos() as f64 / 1000.0
            };
            println!(
                "  {what:<22} {:>10.1}",
                median((0..rounds).map(cost).collect())
            );
        }
        println!("register and unregister: us by the clock, the middle and the longest");
        for (label, is_querying) in [("alone", false), ("beside who asks for all", true)] {
            let waits = waits(&fixture, &executor, changes, is_querying);
            let longest = waits.iter().copied().max_by(f64::total_cmp);
            let longest = longest.unwrap_or_default();
            println!("  {label:<24} {:>8.1} {longest:>10.1}", median(waits));
        }
    }
}

/// Returns the latency of each write in microseconds. If `is_querying` is set, another thread
/// repeatedly queries all names.
fn waits(
    fixture: &Fixture,
    executor: &tokio::runtime::Runtime,
    changes: u32,
    is_querying: bool,
) -> Vec<f64> {
    let scope = Label::from(SCOPE);
    let name = Name::numbered(u32::MAX);
    let holder = executor.block_on(async { fixture.start_idle() });
    let ended = &AtomicBool::new(false);
    std::thread::scope(|threads| {
        if is_querying {
            let (started, wait_for_start) = mpsc::sync_channel(1);
            threads.spawn(move || {
                started.send(()).expect("the receiver is alive");
                while !ended.load(Ordering::Relaxed) {
                    black_box(fixture.registry.select(SCOPE, &Query::all())).expect("it is open");
                }
            });
            wait_for_start.recv().expect("the thread starts");
        }
        let waits = executor.block_on(async {
            let mut waits = Vec::new();
            for _ in 0..changes {
                let before = clock_time();
                fixture.register(&scope, u32::MAX, holder).await;
                let removal = Removal::new(&scope, name.as_str());
                fixture
                    .registry
                    .unregister(removal)
                    .await
                    .expect("it is held");
                waits.push((clock_time() - before).as_nanos() as f64 / 1000.0);
            }
            waits
        });
        ended.store(true, Ordering::Relaxed);
        waits
    })
}
