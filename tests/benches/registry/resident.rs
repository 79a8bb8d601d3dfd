//! Memory use per name.

use std::process::Command;

use crate::meter::resident;
use crate::ours::{Kind, Ours, executor};

/// The flag that makes this program measure a single backend.
const ALONE: &str = "--resident";

/// Measures and prints. Each backend is filled in a fresh OS process, because reused freed
/// memory would not be counted.
#[expect(clippy::print_stdout, reason = "the figures are the product")]
pub(crate) fn compare(thorough: bool) {
    let names: u32 = if thorough { 1_000_000 } else { 20_000 };
    println!("\n{names} names: bytes a name, resident and by the formula");
    for kind in Kind::ALL {
        let program = std::env::current_exe().expect("the system knows this program");
        let arguments = [ALONE, kind.name(), &names.to_string()];
        let output = Command::new(program).args(arguments).output();
        let output = output.expect("this program can be started");
        assert!(output.status.success(), "{output:?}");
        let figures = String::from_utf8_lossy(&output.stdout);
        println!("  {:<14} {}", kind.name(), figures.trim());
    }
}

/// Measures one backend if this process was started by [`compare`].
#[expect(clippy::print_stdout, reason = "read by whoever started this")]
pub(crate) fn measured_alone(arguments: &[String]) -> bool {
    let [word, kind, names] = arguments else {
        return false;
    };
    let kind = Kind::ALL.into_iter().find(|known| known.name() == kind);
    let (true, Some(kind), Ok(names)) = (word == ALONE, kind, names.parse::<u32>()) else {
        return false;
    };
    let executor = executor();
    let empty = executor.block_on(Ours::new(kind));
    let before = resident();
    let ours = executor.block_on(Ours::filled(kind, names));
    let taken = resident().saturating_sub(before) as f64 / f64::from(names);
    assert!(taken > 0.0, "names take up memory");
    let estimated = ours.registry.stats().bytes as f64 / f64::from(names);
    println!("{taken:>5.0} {estimated:>5.0}");
    drop(empty);
    true
}
