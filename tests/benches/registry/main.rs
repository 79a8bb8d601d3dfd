//! The registry against raw concurrent maps and against the registries of other actor
//! libraries, on the same names and in one run.
//!
//! Prints the cost of a lookup, by number of names and threads, and of a registration.
//! `just bench --bench registry -- WORD` selects `lookup` or `change`; `large` adds 10 million
//! names to `lookup`.
//!
//! It measures CPU time per thread, so other load has little effect.
//! Without `--bench`, as `cargo test --benches` runs it, everything is done once and
//! quickly, to show that it still works.

mod change;
mod fixture;
mod lookup;
mod meter;
mod names;
mod peers;
mod raw;

fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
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
}
