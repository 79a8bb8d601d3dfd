//! Compares the simulator with madsim and turmoil on the same workload.
//!
//! Prints the throughput of our network, of bare madsim and of turmoil, the cost of
//! a process per seed, the resident memory over 10,000 seeds, how fast a replicated store is
//! simulated, and the throughput of streams. A word given to `cargo bench -p
//! steadfast-benches --bench peers -- WORD` picks one of `throughput`, `isolation`, `memory`,
//! `group` and `streams`.
//!
//! Without `--bench`, as `cargo test --benches` runs it, everything is done once and
//! quickly, to show that it still works.

mod endpoint;
mod group;
mod load;
mod memory;
mod meter;
mod ours;
mod separation;
mod streams;
mod throughput;
mod ticks;

fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let thorough = arguments.iter().any(|argument| argument == "--bench");
    let words: Vec<&String> = arguments.iter().filter(|a| !a.starts_with('-')).collect();
    let picked = |part: &str| words.is_empty() || words.iter().any(|word| part.contains(*word));
    // Run first, while this process has little memory for each fork to copy.
    if picked("isolation") {
        separation::compare(if thorough { 11 } else { 1 }, if thorough { 40 } else { 2 });
    }
    if picked("memory") {
        memory::watch(if thorough { 10_000 } else { 10 });
    }
    if picked("group") {
        group::measure(if thorough { 7 } else { 1 }, if thorough { 20 } else { 1 });
        group::measure_explanation(if thorough { 41 } else { 1 });
    }
    if picked("streams") {
        streams::compare(if thorough { 9 } else { 1 });
    }
    if picked("throughput") {
        for rhythm in [load::Rhythm::Together, load::Rhythm::Apart] {
            throughput::compare(if thorough { 15 } else { 1 }, rhythm);
        }
    }
}
