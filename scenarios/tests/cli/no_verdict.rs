//! No command passes a run that was killed, or whose check was inconclusive.

#![cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]

use crate::harness::Steadfast;

/// Each command, with its exit codes for a killed and for an inconclusive run. The latter has a
/// trace, which is all that the last four commands examine.
const COMMANDS: [(&str, [i32; 2]); 10] = [
    ("test t.toml --seeds 0 --shrink 0 --journal j", [11, 14]),
    // This one resumes the finished sweep.
    ("run t.toml --seeds 0 --shrink 0 --journal j", [11, 14]),
    ("merge j --junit junit.xml", [11, 14]),
    ("replay t.toml --seed 0", [11, 14]),
    ("shrink t.toml --seed 0 --time 1ms", [11, 14]),
    ("coverage t.toml --seeds 0", [11, 14]),
    ("selftest t.toml --seeds 0", [11, 0]),
    ("trace t.toml --seed 0", [11, 0]),
    ("diff t.toml --seed 0 --seed 0", [11, 0]),
    ("replay t.toml --seed 0 --reseed-after 1s --runs 1", [11, 0]),
];

fn assert_exit_codes(column: usize, workload: &str, watchdog: u32) {
    let steadfast = Steadfast::with_fixtures("no_verdict");
    let file = steadfast.read("db.toml") + "[workload]\n" + workload;
    steadfast.write("t.toml", file);
    for (command, codes) in COMMANDS {
        let line = if command.starts_with("merge") {
            command.to_owned()
        } else {
            format!("{command} --watchdog {watchdog}")
        };
        let output = steadfast.exits(codes[column], &line);
        let claims_success =
            ["\npassed\n", "deterministic across"].map(|text| output.stdout.contains(text));
        assert!(
            output.code == 0 || claims_success == [false; 2],
            "{line}: {output:?}"
        );
    }
    let junit = steadfast.read("junit.xml");
    assert!(
        junit.contains("<failure") && !junit.contains("runs passed"),
        "{junit}"
    );
}

#[test]
fn killed_run_passes_in_no_command() {
    assert_exit_codes(0, "clients = 'while :; do n=$((n + 1)); done'", 1);
}

#[test]
fn inconclusive_run_passes_in_no_command() {
    let workload = "clients = '. ./ops.sh; op ok transfer'\nchecker = '/bin/echo maybe'";
    assert_exit_codes(1, workload, 60);
}
