//! Memory use per name.

use std::process::Command;

use crate::fixture::{Backend, Fixture, executor};
use crate::meter::resident;

/// The flag that makes this program measure a single backend.
const CHILD_FLAG: &str = "--resident";

/// Runs the benchmark and prints its results. Each backend is filled in a fresh OS process,
/// because reused freed memory would not be counted.
#[expect(clippy::print_stdout, reason = "the benchmark prints its results")]
pub(crate) fn compare(thorough: bool) {
    let names: u32 = if thorough { 1_000_000 } else { 20_000 };
    println!("\n{names} names: bytes a name, resident and by the formula");
    for backend in Backend::ALL {
        let program = std::env::current_exe().expect("the executable has a path");
        let arguments = [CHILD_FLAG, backend.name(), &names.to_string()];
        let output = Command::new(program).args(arguments).output();
        let output = output.expect("this program can be started");
        assert!(output.status.success(), "{output:?}");
        let figures = String::from_utf8_lossy(&output.stdout);
        println!("  {:<14} {}", backend.name(), figures.trim());
    }
}

/// Measures one backend if this process was started by [`compare`].
#[expect(clippy::print_stdout, reason = "the parent process reads the output")]
pub(crate) fn run_if_child(arguments: &[String]) -> bool {
    let [word, backend, names] = arguments else {
        return false;
    };
    let backend = Backend::ALL
        .into_iter()
        .find(|known| known.name() == backend);
    let (true, Some(backend), Ok(names)) = (word == CHILD_FLAG, backend, names.parse::<u32>())
    else {
        return false;
    };
    let executor = executor();
    let empty = executor.block_on(Fixture::new(backend));
    let before = resident();
    let fixture = executor.block_on(Fixture::filled(backend, names));
    let taken = resident().saturating_sub(before) as f64 / f64::from(names);
    assert!(taken > 0.0, "names take up memory");
    let estimated = fixture.registry.stats().bytes as f64 / f64::from(names);
    println!("{taken:>5.0} {estimated:>5.0}");
    drop(empty);
    true
}
