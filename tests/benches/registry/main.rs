//! The registry against raw concurrent maps and against the registries of other actor
//! libraries, on the same names and in one run.
//!
//! Prints lookup cost by number of names and threads, the time and memory of a
//! registration, the cost of mass exits, and how long queries delay writes.
//! `just bench --bench registry -- WORD` selects one of `lookup`,
//! `change`, `resident`, `death` and `query`; `large` adds 10 million names to `lookup`.
//!
//! It measures CPU time per thread, so other load has little effect.
//! Without `--bench`, as `cargo test --benches` runs it, everything is done once and
//! quickly, to show that it still works.

mod change;
mod fixture;
mod lookup;
mod mass_exit;
mod meter;
mod names;
mod peers;
mod query;
mod raw;
mod resident;

fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    if resident::run_if_child(&arguments) {
        return;
    }
    let thorough = arguments.iter().any(|argument| argument == "--bench");
    let words: Vec<&String> = arguments.iter().filter(|a| !a.starts_with('-')).collect();
    let large = words.iter().any(|word| *word == "large");
    let is_selected = |part: &str| {
        let mut words = words.iter().filter(|word| **word != "large").peekable();
        words.peek().is_none() || words.any(|word| part.contains(&***word))
    };
    if is_selected("lookup") {
        lookup::compare(thorough, large);
    }
    if is_selected("change") {
        change::compare(thorough);
    }
    if is_selected("resident") {
        resident::compare(thorough);
    }
    if is_selected("death") {
        mass_exit::compare(thorough);
    }
    if is_selected("query") {
        query::compare(thorough);
    }
}
