//! The registry against raw concurrent maps and against the registries of other actor
//! libraries, on the same names and in one run.
//!
//! Prints lookup cost by number of names and threads, the time and memory of a
//! registration, the cost of mass exits, and how long queries delay writes.
//! `cargo bench -p steadfast-benches --bench registry -- WORD` selects one of `lookup`,
//! `change`, `resident`, `death` and `query`; `large` adds 10 million names to `lookup`.
//!
//! Times are of the processor, per thread, so that other load counts for little.
//! Without `--bench`, as `cargo test --benches` runs it, everything is done once and
//! quickly, to show that it still works.

mod change;
mod death;
mod hybrid;
mod lookup;
mod meter;
mod names;
mod ours;
mod peers;
mod query;
mod raw;
mod resident;

fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    if resident::measured_alone(&arguments) {
        return;
    }
    let thorough = arguments.iter().any(|argument| argument == "--bench");
    let words: Vec<&String> = arguments.iter().filter(|a| !a.starts_with('-')).collect();
    let large = words.iter().any(|word| *word == "large");
    let picked = |part: &str| {
        let mut words = words.iter().filter(|word| **word != "large").peekable();
        words.peek().is_none() || words.any(|word| part.contains(&***word))
    };
    if picked("lookup") {
        lookup::compare(thorough, large);
    }
    if picked("change") {
        change::compare(thorough);
    }
    if picked("resident") {
        resident::compare(thorough);
    }
    if picked("death") {
        death::compare(thorough);
    }
    if picked("query") {
        query::compare(thorough);
    }
}
