//! The cost of many registered processes exiting at once.

use steadfast::Label;

use crate::change::kill_all;
use crate::fixture::{Backend, Fixture, executor};
use crate::meter::{median, process_time};
use crate::names::{Name, SCOPE};

/// Runs the benchmark and prints its results.
///
/// # Panics
///
/// If anything is left of the processes.
#[expect(clippy::print_stdout, reason = "the benchmark prints its results")]
pub(crate) fn compare(thorough: bool) {
    let (rounds, counts) = if thorough {
        (3, vec![10_000, 100_000, 200_000])
    } else {
        (1, vec![100])
    };
    let executor = executor();
    for backend in Backend::ALL {
        println!("\n{backend:?}, the end of all at once: ns of processor time a process");
        for count in &counts {
            let costs = |named: bool| {
                let rounds =
                    (0..rounds).map(|_| executor.block_on(exit_cost(backend, *count, named)));
                median(rounds.collect())
            };
            let with = costs(true);
            let without = costs(false);
            println!("  {count:>8}   {with:>6.0} with a name each, {without:>6.0} without");
        }
    }
}

async fn exit_cost(backend: Backend, count: u32, named: bool) -> f64 {
    let fixture = Fixture::new(backend).await;
    let processes = fixture.populate(count, named).await;
    let before = process_time();
    kill_all(&fixture, processes).await;
    let cost = process_time() - before;
    assert_eq!(fixture.registry.stats().entries(), 0, "names are left");
    assert_eq!(fixture.registry.audit(), Vec::<Label>::new());
    let first = fixture.registry.whereis(SCOPE, Name::numbered(0).as_str());
    assert_eq!(first, Ok(None));
    cost.as_nanos() as f64 / f64::from(count)
}
