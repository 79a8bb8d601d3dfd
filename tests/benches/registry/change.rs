//! The cost of a registration.
//!
//! ractor names an actor only at spawn, so two figures are compared: the full lifecycle of
//! a named process, and its overhead over an unnamed one.

use steadfast::Label;
use steadfast::process::ProcessId;
use steadfast::registry::Removal;

use crate::fixture::{Backend, Fixture, executor};
use crate::meter::{median, process_time};
use crate::names::{Name, SCOPE};
use crate::peers;

/// Measurements of one registry, in nanoseconds per process.
#[derive(Default)]
struct LifecycleCosts {
    named: Vec<f64>,
    unnamed: Vec<f64>,
}

/// Runs the benchmark and prints its results.
#[expect(clippy::print_stdout, reason = "the benchmark prints its results")]
pub(crate) fn compare(thorough: bool) {
    let (rounds, count) = if thorough { (7, 50_000) } else { (1, 200) };
    let executor = executor();
    let _inside = executor.enter();
    let run = |work: &mut dyn FnMut()| {
        let before = process_time();
        work();
        (process_time() - before).as_nanos() as f64 / f64::from(count)
    };
    let names = ["memory", "partitioned", "ractor"];
    let mut costs = names.map(|_| LifecycleCosts::default());
    let mut pairs = [Vec::new(), Vec::new()];
    for _ in 0..rounds {
        let [memory, partitioned, ractor] = &mut costs;
        let backends = [
            (Backend::Memory, memory),
            (Backend::Partitioned, partitioned),
        ];
        for ((backend, costs), pairs) in backends.into_iter().zip(&mut pairs) {
            let cost = |named| run(&mut || executor.block_on(lifecycle(backend, count, named)));
            costs.named.push(cost(true));
            costs.unnamed.push(cost(false));
            let fixture = executor.block_on(Fixture::new(backend));
            let processes: Vec<_> = (0..count).map(|_| fixture.start_idle()).collect();
            pairs.push(run(&mut || {
                executor.block_on(register_and_unregister(&fixture, &processes));
            }));
            executor.block_on(kill_all(&fixture, processes));
        }
        let cost = |named| run(&mut || executor.block_on(ractor_lifecycle(count, named)));
        ractor.named.push(cost(true));
        ractor.unnamed.push(cost(false));
    }
    let costs = costs.map(|costs| (median(costs.named), median(costs.unnamed)));
    let (ractor, ractor_unnamed) = costs[2];
    println!(
        "\nstart, register, end, clean up; {count} at once: ns of processor time, speed by ractor"
    );
    for (name, (named, unnamed)) in names.iter().zip(costs) {
        let speed = ractor / named;
        println!("  {name:<14} {named:>8.0}   {speed:.2}   without a name {unnamed:>8.0}");
    }
    let ractor = ractor - ractor_unnamed;
    println!("\nwhat the name adds to that: ns of processor time, speed by ractor");
    for (name, (named, unnamed)) in names.iter().zip(costs) {
        let added = named - unnamed;
        println!("  {name:<14} {added:>8.0}   {:.2}", ractor / added);
    }
    println!("\nregister and unregister through the facade: ns of processor time, speed by ractor");
    for (name, rounds) in names.iter().zip(pairs) {
        let cost = median(rounds);
        println!("  {name:<14} {cost:>8.0}   {:.2}", ractor / cost);
    }
}

async fn lifecycle(backend: Backend, count: u32, named: bool) {
    let fixture = Fixture::new(backend).await;
    let processes = fixture.populate(count, named).await;
    kill_all(&fixture, processes).await;
    assert_eq!(fixture.registry.stats().entries(), 0);
}

async fn ractor_lifecycle(count: u32, named: bool) {
    let actors = if named {
        peers::ractor_named(count).await
    } else {
        peers::ractor_unnamed(count).await
    };
    peers::ractor_kill(actors).await;
}

/// Kills the processes and waits for them to exit.
async fn kill_all(fixture: &Fixture, processes: Vec<ProcessId>) {
    for process in &processes {
        fixture.node.kill(*process);
    }
    for process in processes {
        fixture.node.exited(process).await;
    }
}

/// Registers one name per process, as ractor does, then unregisters it.
async fn register_and_unregister(fixture: &Fixture, processes: &[ProcessId]) {
    let scope = Label::from(SCOPE);
    for (number, process) in (0..).zip(processes) {
        fixture.register(&scope, number, *process).await;
    }
    for (number, _) in (0..).zip(processes) {
        let removal = Removal::new(&scope, Name::numbered(number).as_str());
        let removed = fixture.registry.unregister(removal).await;
        removed.expect("the name is held");
    }
}
