//! The cost of a registration.
//!
//! ractor names an actor only at spawn, so two figures are compared: the full lifecycle of
//! a named process, and its overhead over an unnamed one.

use steadfast::Label;
use steadfast::process::ProcessId;
use steadfast::registry::Removal;

use crate::hybrid::Hybrid;
use crate::meter::{median, process_time};
use crate::names::{Name, SCOPE};
use crate::ours::{Kind, Ours, executor};
use crate::peers;

/// Measurements of one registry, in nanoseconds per process.
#[derive(Default)]
struct Lives {
    named: Vec<f64>,
    nameless: Vec<f64>,
}

/// Measures and prints.
#[expect(clippy::print_stdout, reason = "the figures are the product")]
pub(crate) fn compare(thorough: bool) {
    let (rounds, count) = if thorough { (7, 50_000) } else { (1, 200) };
    let executor = executor();
    let _inside = executor.enter();
    let run = |work: &mut dyn FnMut()| {
        let before = process_time();
        work();
        (process_time() - before).as_nanos() as f64 / f64::from(count)
    };
    let names = ["memory", "partitioned", "hybrid", "ractor"];
    let mut lives = names.map(|_| Lives::default());
    let mut pairs = [Vec::new(), Vec::new()];
    for _ in 0..rounds {
        let [memory, partitioned, hybrid, ractor] = &mut lives;
        let ours = [(Kind::Memory, memory), (Kind::Partitioned, partitioned)];
        for ((kind, lives), pairs) in ours.into_iter().zip(&mut pairs) {
            let life = |named| run(&mut || executor.block_on(whole_life(kind, count, named)));
            lives.named.push(life(true));
            lives.nameless.push(life(false));
            let ours = executor.block_on(Ours::new(kind));
            let processes: Vec<_> = (0..count).map(|_| ours.idler()).collect();
            pairs.push(run(&mut || {
                executor.block_on(there_and_back(&ours, &processes));
            }));
            executor.block_on(end(&ours, processes));
        }
        let life = |named| run(&mut || executor.block_on(hybrid_life(count, named)));
        hybrid.named.push(life(true));
        hybrid.nameless.push(life(false));
        let life = |named| run(&mut || executor.block_on(ractor_life(count, named)));
        ractor.named.push(life(true));
        ractor.nameless.push(life(false));
    }
    let lives = lives.map(|lives| (median(lives.named), median(lives.nameless)));
    let (ractor, ractor_nameless) = lives[3];
    println!(
        "\nstart, register, end, clean up; {count} at once: ns of processor time, speed by ractor"
    );
    for (name, (named, nameless)) in names.iter().zip(lives) {
        let speed = ractor / named;
        println!("  {name:<14} {named:>8.0}   {speed:.2}   without a name {nameless:>8.0}");
    }
    let ractor = ractor - ractor_nameless;
    println!("\nwhat the name adds to that: ns of processor time, speed by ractor");
    for (name, (named, nameless)) in names.iter().zip(lives) {
        let added = named - nameless;
        println!("  {name:<14} {added:>8.0}   {:.2}", ractor / added);
    }
    println!("\nregister and unregister through the facade: ns of processor time, speed by ractor");
    for (name, costs) in names.iter().zip(pairs) {
        let cost = median(costs);
        println!("  {name:<14} {cost:>8.0}   {:.2}", ractor / cost);
    }
}

async fn whole_life(kind: Kind, count: u32, named: bool) {
    let ours = Ours::new(kind).await;
    let scope = Label::from(SCOPE);
    let processes: Vec<_> = (0..count).map(|_| ours.idler()).collect();
    if named {
        for (number, process) in (0..count).zip(&processes) {
            ours.register(&scope, number, *process).await;
        }
    }
    end(&ours, processes).await;
    assert_eq!(ours.registry.stats().entries(), 0);
}

async fn hybrid_life(count: u32, named: bool) {
    let ours = Ours::new(Kind::Memory).await;
    let hybrid = Hybrid::new(&ours);
    if !named {
        let processes = (0..count).map(|_| ours.idler()).collect();
        return end(&ours, processes).await;
    }
    let processes: Vec<_> = (0..count).map(|number| hybrid.start(number)).collect();
    for (number, process) in (0..count).zip(&processes) {
        hybrid.register(number, *process);
    }
    end(&ours, processes).await;
    hybrid.cleaned(count).await;
}

async fn ractor_life(count: u32, named: bool) {
    let actors = if named {
        peers::ractor_named(count).await
    } else {
        peers::ractor_nameless(count).await
    };
    peers::ractor_end(actors).await;
}

/// Kills the processes and waits for them to exit.
pub(crate) async fn end(ours: &Ours, processes: Vec<ProcessId>) {
    for process in &processes {
        ours.node.kill(*process);
    }
    for process in processes {
        ours.node.exited(process).await;
    }
}

/// Registers one name per process, as ractor does, then unregisters it.
async fn there_and_back(ours: &Ours, processes: &[ProcessId]) {
    let scope = Label::from(SCOPE);
    for (number, process) in (0..).zip(processes) {
        ours.register(&scope, number, *process).await;
    }
    for (number, _) in (0..).zip(processes) {
        let removal = Removal::new(&scope, Name::of(number).as_str());
        let removed = ours.registry.unregister(removal).await;
        removed.expect("the name is held");
    }
}
