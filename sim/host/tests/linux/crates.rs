//! Popular crates with their default features, in the ordinary binary of `tests/crates`.

use steadfast_host::{Process, ProcessHosts as _};
use steadfast_sim::files::FileSystem;

use super::{MILLISECOND, SECOND, deterministic, is_missing, random_crash, seeds, test};

/// Returns the name and the program that uses a crate, unless it has not been built.
fn program(name: &str) -> Option<(&str, Process)> {
    let directory = concat!(env!("CARGO_TARGET_TMPDIR"), "/../crates/debug/host-crates");
    let process = Process::command(directory).args([name]);
    (!is_missing(&process, "run `just host-crates`")).then_some((name, process))
}

#[test]
fn libraries_are_deterministic() {
    let names = [
        "if-addrs", "notify", "quanta", "quinn", "reqwest", "smol", "tokio",
    ];
    for (name, process) in names.into_iter().filter_map(program) {
        let test = deterministic(test()).seeds(seeds(1));
        test.process_client(name, process).run_programs();
    }
}

#[test]
fn embedded_databases_keep_their_commits_across_crashes() {
    let crashes = |seed| {
        let crash = |from| random_crash(seed, from, 30_000, MILLISECOND);
        vec![crash(30_000), crash(70_000)]
    };
    let names = ["fjall", "rusqlite", "sled"];
    for (name, process) in names.into_iter().filter_map(program) {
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
