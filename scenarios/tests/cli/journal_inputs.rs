//! The files that the runs of a journal have used.

#![cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]

use std::fs;
use std::os::unix::fs::symlink;

use crate::harness::Steadfast;

const FILE: &str = r#"
[hosts.db]
prepare = "sh prepare.sh"
command = "sh host.sh"
files = { "/etc/db.conf" = "db.conf" }

[workload]
clients = "sh client.sh; sh link.sh; echo * cases/*; test -s data; test ! -e override.sh"

[faults]
kinds = []
"#;

const SWEEP: &str = "test t.toml --seeds 0..2 --jobs 1 --shrink 0";

fn project() -> Steadfast {
    let steadfast = Steadfast::with_file("t.toml", FILE);
    steadfast.write("host.sh", "sleep 1000");
    for name in ["prepare.sh", "client.sh", "target.sh", "db.conf", "data"] {
        steadfast.write(name, "true");
    }
    symlink("target.sh", steadfast.path().join("link.sh")).unwrap();
    fs::create_dir(steadfast.path().join("cases")).unwrap();
    steadfast
}

#[track_caller]
fn assert_exit(steadfast: &Steadfast, options: &str, code: i32, message: &str) {
    let output = steadfast.exits(code, &format!("{SWEEP} {options}"));
    output.assert_stderr_contains(message);
}

#[test]
fn journal_is_rejected_while_any_input_differs() {
    let steadfast = project();
    assert_exit(&steadfast, "--journal j", 0, "");
    for name in ["client.sh", "host.sh", "prepare.sh", "db.conf", "data"] {
        let original = steadfast.read(name);
        steadfast.write(name, "# edited");
        assert_exit(&steadfast, "--journal j", 2, name);
        steadfast.write(name, original);
    }
    for (added, reported) in [("override.sh", "override.sh"), ("cases/new", "cases")] {
        steadfast.write(added, "");
        assert_exit(&steadfast, "--journal j", 2, reported);
        fs::remove_file(steadfast.path().join(added)).unwrap();
    }
    steadfast.write("unrelated.log", "");
    assert_exit(&steadfast, "--journal j", 0, "resuming after");

    fs::remove_file(steadfast.path().join("link.sh")).unwrap();
    steadfast.write("link.sh", "false");
    assert_exit(&steadfast, "--journal j", 2, "link.sh");
}

#[test]
fn moved_journal_checks_the_files_in_its_new_directory() {
    let original = project();
    assert_exit(&original, "--journal j", 0, "");
    let moved = project();
    moved.write("j", original.read("j"));
    drop(original);
    assert_exit(&moved, "--journal j", 0, "resuming after");
    moved.write("client.sh", "false");
    assert_exit(&moved, "--journal j", 2, "client.sh");
}

#[test]
fn shards_with_different_scripts_are_not_merged() {
    let steadfast = project();
    assert_exit(&steadfast, "--shard 1/2 --journal 1.j", 0, "");
    assert_exit(&steadfast, "--shard 2/2 --journal 2.j", 0, "");
    steadfast.write("client.sh", "# edited");
    assert_exit(&steadfast, "--shard 2/2 --journal edited.j", 0, "");
    steadfast.exits(0, "merge 1.j 2.j");
    steadfast.assert_rejected("merge 1.j edited.j", &["client.sh", "edited.j"]);
}

#[test]
fn journal_with_too_many_missing_paths_resumes_with_a_warning() {
    let steadfast = project();
    steadfast.write("client.sh", "for i in $(seq 1001); do test ! -e no$i; done");
    assert_exit(&steadfast, "--journal j", 0, "");
    assert_exit(&steadfast, "--journal j", 0, "missing paths");
}
