//! Popular crates with their default features, in the ordinary binary of `tests/crates`.

use std::time::Duration;

use steadfast_host::{Process, ProcessHosts as _};
use steadfast_sim::Key;
use steadfast_sim::fault::{Episode, Target};
use steadfast_sim::files::FileSystem;

use super::{CRASH, MILLISECOND, SECOND, deterministic, is_missing, seeds, test};

/// Returns the program that uses a crate, unless it has not been built.
fn program(name: &str) -> Option<Process> {
    let directory = concat!(env!("CARGO_TARGET_TMPDIR"), "/../crates/debug/host-crates");
    let process = Process::command(directory).args([name]);
    (!is_missing(&process, "run `just host-crates`")).then_some(process)
}

#[test]
fn libraries_are_deterministic() {
    let names = [
        "if-addrs", "notify", "quanta", "quinn", "reqwest", "smol", "tokio",
    ];
    for (name, process) in names
        .into_iter()
        .filter_map(|name| Some((name, program(name)?)))
    {
        let test = deterministic(test()).seeds(seeds(1));
        test.process_client(name, process).run_programs();
    }
}

#[test]
fn embedded_databases_keep_their_commits_across_crashes() {
    let crashes = |seed| {
        let crash = |from: u64| {
            let at = Duration::from_micros(from + Key::new(seed, "crash").with(from).below(30_000));
            Episode::during(CRASH, Target::All, at..at + MILLISECOND)
        };
        vec![crash(30_000), crash(70_000)]
    };
    for (name, process) in ["fjall", "rusqlite", "sled"]
        .into_iter()
        .filter_map(|name| Some((name, program(name)?)))
    {
        // fjall and sled do not sync all of their directories.
        let process = process
            .file("/acknowledged", "")
            .file_system(FileSystem::Ext4);
        let test = deterministic(test()).seeds(seeds(1)).duration(5 * SECOND);
        test.faults(crashes)
            .process_host(name, process)
            .run_programs();
    }
}
