//! Sweeps in which a process is killed from outside, as by the OOM killer.

#![cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]

use std::collections::BTreeSet;
use std::fs;
use std::process::Command;

use crate::harness::{Steadfast, decode};

/// Returns the descendants of a process that are `depth` generations below it.
fn descendants(id: &str, depth: usize) -> Vec<String> {
    if depth == 0 {
        return vec![id.to_owned()];
    }
    let threads = fs::read_dir(format!("/proc/{id}/task")).into_iter();
    let read = |thread: fs::DirEntry| fs::read_to_string(thread.path().join("children"));
    let children: String = threads.flatten().flatten().flat_map(read).collect();
    children
        .split_whitespace()
        .flat_map(|child| descendants(child, depth - 1))
        .collect()
}

/// Spares the first two processes at `depth`, and kills the later ones until the sweep ends.
fn assert_kill_is_an_error(depth: usize, victim: &str) {
    let steadfast = Steadfast::with_fixtures("external_kills");
    let mut sweep = steadfast.spawn(
        "test t.toml --seeds 0..1000 --jobs 1 --shrink 0 --fail-fast --journal j --format json",
    );
    let mut spared = BTreeSet::new();
    while sweep.try_wait().unwrap().is_none() {
        for id in descendants(&sweep.id().to_string(), depth) {
            if spared.len() < 2 {
                spared.insert(id);
            } else if !spared.contains(&id) {
                // The process may have exited in the meantime.
                Command::new("kill").args(["-KILL", &id]).output().unwrap();
            }
        }
        std::thread::yield_now();
    }
    let output = decode(&sweep.wait_with_output().unwrap());
    assert_eq!(output.code, 1, "{output:?}");
    output.assert_stderr_contains(&format!("has no result: {victim}"));
    assert!(steadfast.read("j").contains("digests"), "{output:?}");
}

#[test]
fn killed_run_is_an_error_and_earlier_results_are_kept() {
    assert_kill_is_an_error(2, "its process, which received SIGKILL");
}

#[test]
fn killed_program_is_an_error_and_earlier_results_are_kept() {
    assert_kill_is_an_error(3, "client");
}
