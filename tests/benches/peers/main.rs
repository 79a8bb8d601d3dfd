//! Compares the simulator with madsim and turmoil on the same workload.
//!
//! Prints the throughput of messages and of streams, and how fast a replicated store is simulated.
//! `just bench --bench peers -- WORD` selects one of `throughput`, `streams` and `group`.
//!
//! Without `--bench`, as `cargo test --benches` runs it, everything is done once and
//! quickly, to show that it still works.

mod group;
mod load;
mod meter;
mod on_madsim;
mod on_steadfast;
mod on_turmoil;
mod streams;
mod throughput;

fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let thorough = arguments.iter().any(|argument| argument == "--bench");
    let words: Vec<&String> = arguments.iter().filter(|a| !a.starts_with('-')).collect();
    let is_selected =
        |part: &str| words.is_empty() || words.iter().any(|word| part.contains(*word));
    if is_selected("group") {
        group::measure(if thorough { 7 } else { 1 }, if thorough { 20 } else { 1 });
        group::measure_explanation(if thorough { 41 } else { 1 });
    }
    if is_selected("streams") {
        streams::compare(if thorough { 9 } else { 1 });
    }
    if is_selected("throughput") {
        for timing in [load::SendTiming::Simultaneous, load::SendTiming::Staggered] {
            throughput::compare(if thorough { 15 } else { 1 }, timing);
        }
    }
}
