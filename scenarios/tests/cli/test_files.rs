//! `steadfast test`, with shell scripts as the programs, and the examples.

#![cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt as _, symlink};

use crate::harness::{Steadfast, capture};
use crate::transcript::transcripts;

transcripts! {
    phases_wait_for_readiness_and_faults_count_from_the_setup,
    report_has_the_warnings_of_its_run,
    failure_of_any_program_fails_the_run,
    any_command_of_a_pipeline_fails_the_check,
    clients_without_a_history_that_reach_no_host_are_inconclusive,
    client_that_only_connects_without_blocking_reaches_its_host,
    clients_that_end_before_every_fault_are_inconclusive,
    host_that_exits_after_a_crash_fails_the_run_unless_it_is_restarted,
    host_may_exit_with_any_code_when_it_is_stopped,
    abort_or_hang_in_a_stop_fails_the_run,
    host_that_exits_after_the_check_gets_a_hint_for_test_files,
    check_that_observes_no_write_of_a_client_is_inconclusive,
    socket_options_have_the_values_of_linux,
    default_policy_and_handled_job_signals_need_no_support,
    stop_may_take_as_long_as_the_timeout,
    stop_may_interrupt_an_assertion,
    ready_text_needs_no_newline_and_may_span_writes,
    set_model_accepts_only_a_complete_final_read,
    read_of_a_client_may_be_stale_but_not_invented,
    check_without_a_successful_operation_fails_the_run,
    event_of_a_host_is_rejected_and_that_of_a_probe_is_ignored,
    final_read_may_be_longer_than_a_line_of_output,
    history_that_proves_nothing_fails_the_run,
    printed_history_is_checked_for_linearizability,
    sweep_that_exercises_nothing_is_inconclusive,
    history_that_could_hide_a_loss_is_inconclusive,
    history_that_is_too_hard_to_check_is_inconclusive,
    assertion_counts_in_a_ready_command_and_is_rejected_under_another_key,
    assertions_of_antithesis_decide_the_run,
    summary_names_a_program_that_is_killed_before_it_flushes_its_assertions,
    replay_command_of_a_file_that_looks_like_an_option_has_its_directory,
    preparation_is_cached_until_a_file_that_it_reads_changes,
    preparation_is_repeated_when_a_file_appears,
    failure_is_shrunk_and_its_capsule_passes_after_the_fix,
    kill_is_aimed_between_a_rare_truncation_and_its_write,
    mistake_is_reported_with_its_line_and_a_suggestion,
    files_that_do_not_fit_into_memory_are_rejected,
    unusable_file_or_option_is_rejected,
    nats_example_loses_acknowledged_messages,
    sentinel_example_loses_acknowledged_writes,
    orders_example_stores_an_order_twice_until_it_is_fixed,
}

#[test]
fn host_behind_a_shell_is_stopped_as_if_it_were_started_directly() {
    let steadfast = Steadfast::with_fixtures("test_files");
    let stop = steadfast.read("stop.toml");
    for command in [
        "cd . && sh db.sh",
        "sh db.sh | cat",
        "sh db.sh & wait",
        "while :; do sh db.sh || :; done",
        "sh outer.sh",
        "A=1 bash outer.sh",
    ] {
        for (handler, code, part) in [
            ("sleep 0.1; echo bye; rm /data/dirty; exit", 0, "passed"),
            ("sleep 0.1; kill -ABRT $$", 10, "db aborted"),
            ("sleep 1000", 10, "db had not exited"),
        ] {
            let start = "set -e; [ ! -e /data/dirty ]; : >/data/dirty";
            let script = format!("{start}; trap '{handler}' TERM; echo up; sleep inf & wait");
            steadfast.write("db.sh", script);
            let host = format!("hosts.db = {{ command = '{command}', ready.log = 'up' }}");
            steadfast.write("t.toml", format!("{host}\n{stop}workload.timeout = '2s'"));
            let output = steadfast.run("test t.toml --seeds 0..1 --shrink 0");
            output.assert_result(code, &[part]);
        }
    }
    let trace = steadfast.run("trace t.toml --seed 0");
    trace.assert_stdout_contains("db receives SIGTERM");
}

fn write_script(steadfast: &Steadfast, name: &str, text: &str) {
    let path = steadfast.path().join(name);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(&path, text).unwrap();
    fs::set_permissions(&path, Permissions::from_mode(0o755)).unwrap();
}

#[test]
fn every_search_finds_the_program_that_is_first_in_the_users_path() {
    let steadfast = Steadfast::new();
    write_script(&steadfast, "early/sleep", "#!/bin/sh\nexit 7\n");
    write_script(&steadfast, "late/helper", "#!/bin/sh\n");
    write_script(&steadfast, "late/false", "#!/bin/sh\n");
    write_script(&steadfast, "project/script", "#!/usr/bin/env sleep\n");
    let root = steadfast.path().display();
    let search_path = format!("{root}/early:/usr/bin:/bin:{root}/late");
    for (check, result) in [
        ("sleep 0", "exit code 7"),
        ("sleep $((0))", "exit code 7"),
        ("env ${X:-sleep} 0", "exit code 7"),
        ("./script", "exit code 7"),
        ("helper && env false", "exit code 1"),
    ] {
        steadfast.write("project/t.toml", format!("workload.check = '{check}'"));
        let mut command = steadfast.command("test project/t.toml --seeds 0..1 --shrink 0");
        capture(command.env("PATH", &search_path)).assert_result(10, &[result]);
    }
}

#[test]
fn path_in_env_selects_the_program_with_and_without_a_wrapper() {
    let steadfast = Steadfast::new();
    write_script(&steadfast, "build/sleep", "#!/bin/sh\nexit 7\n");
    for check in ["sleep 0", "env sleep 0"] {
        let file = format!("workload.check = '{check}'\nworkload.env.PATH = '../build:/usr/bin'");
        write_script(&steadfast, "project/t.toml", &file);
        let output = steadfast.run("test project/t.toml --seeds 0..1 --shrink 0");
        output.assert_result(10, &["exit code 7"]);
    }
}

#[test]
fn search_that_skips_a_hidden_program_fails_the_run() {
    let steadfast = Steadfast::new();
    write_script(&steadfast, "build/sleep", "#!/bin/sh\nexit 7\n");
    let file = "workload.check = 'PATH=../build:$PATH sleep 0'";
    write_script(&steadfast, "project/t.toml", file);
    let line = "test project/t.toml --seeds 0..1 --shrink 0";
    let output = steadfast.run(line);
    assert_ne!(output.code, 0, "{output:?}");
    let all = output.stdout + &output.stderr;
    assert!(
        all.contains(r#"would run "/usr/bin/sleep" in place of"#),
        "{all}"
    );

    steadfast.write(
        "project/t.toml",
        format!("{file}\nworkload.visible = ['../build']"),
    );
    steadfast.run(line).assert_result(10, &["exit code 7"]);
}

#[test]
fn shim_of_a_version_manager_sees_the_selected_version() {
    let steadfast = Steadfast::new();
    let shim = "#!/bin/sh\nexit ${TOOLENV_VERSION:-$(cat ../.tool-version || echo 0)}\n";
    write_script(&steadfast, ".toolenv/shims/tool", shim);
    write_script(&steadfast, "project/t.toml", "workload.check = 'tool'");
    steadfast.write(".tool-version", "7");
    let root = steadfast.path().display();
    let mut command = steadfast.command("test project/t.toml --seeds 0..1 --shrink 0");
    command.env("PATH", format!("{root}/.toolenv/shims:/usr/bin:/bin"));
    capture(&mut command).assert_result(10, &["exit code 7"]);
    capture(command.env("TOOLENV_VERSION", "8")).assert_result(10, &["exit code 8"]);
}

#[test]
fn symbolic_link_in_a_prepared_directory_is_rejected() {
    let host = "command = 'sleep inf', prepare = 'ln -s target /data/link'";
    let file = format!("hosts.db = {{ {host} }}\nworkload.check = 'true'");
    let steadfast = Steadfast::with_file("t.toml", file);
    let output = steadfast.exits(2, "test t.toml --seeds 0..1");
    output.assert_stderr_contains(r#""/data/link" is a symbolic link"#);
}

#[test]
fn fifo_in_a_prepared_directory_is_rejected() {
    let host = "command = 'sleep inf', prepare = 'mkfifo /data/pipe'";
    let file = format!("hosts.db = {{ {host} }}\nworkload.check = 'true'");
    let steadfast = Steadfast::with_file("t.toml", file);
    let output = steadfast.exits(2, "test t.toml --seeds 0..1");
    output.assert_stderr_contains(r#""/data/pipe" is a FIFO"#);
}

#[test]
fn preparation_runs_again_after_a_change_of_a_mode_or_a_link() {
    let host = "command = 'sleep inf', prepare = 'sh -c \"cat link > /data/copy\"'";
    let file = format!("hosts.db = {{ {host} }}\nworkload.check = 'true'\nfaults.kinds = []");
    let steadfast = Steadfast::with_file("t.toml", file);
    let path = |name| steadfast.path().join(name);
    let prepares = || {
        let output = steadfast.exits(0, "test t.toml --seeds 0..1 --no-census");
        output.stderr.contains("to prepare")
    };
    steadfast.write("first", "equal");
    steadfast.write("second", "equal");
    symlink("first", path("link")).unwrap();
    assert!(prepares() && !prepares());
    fs::set_permissions(path("first"), Permissions::from_mode(0o700)).unwrap();
    fs::set_permissions(path("second"), Permissions::from_mode(0o700)).unwrap();
    assert!(prepares());
    fs::remove_file(path("link")).unwrap();
    symlink("second", path("link")).unwrap();
    assert!(prepares());
}

#[test]
fn naming_all_hosts_as_targets_equals_the_default() {
    let steadfast = Steadfast::new();
    let digests = ["", "faults.hosts = ['n']"].map(|line| {
        let hosts = "hosts.n = { command = 'sleep inf', replicas = 2 }";
        let file = format!("{hosts}\nworkload.check = 'true'\nfaults.kinds = ['crash']\n{line}");
        steadfast.write("t.toml", file);
        steadfast.json("test t.toml --seeds 0..3 --format json")["digest"].clone()
    });
    assert_eq!(digests[0], digests[1]);
}

#[test]
fn operations_are_counted_once_in_every_format() {
    let steadfast = Steadfast::with_fixtures("test_files");
    // Each run fails, and is therefore repeated.
    let line = "test every_result.toml --seeds 0..2 --shrink 0 --journal t.j --junit t.xml";
    let counts = "operations: 4 ok, 2 fail, 2 info";
    steadfast.run(line).assert_result(10, &[counts]);
    assert!(steadfast.read("t.xml").contains(counts));
    let merged = steadfast.run("merge t.j --format json").json();
    let expected = serde_json::json!({ "ok": 4, "fail": 2, "info": 2 });
    assert_eq!(merged["operations"], expected);
}

#[test]
fn resumed_and_merged_sweeps_have_the_verdict_of_the_whole_sweep() {
    for (file, code) in [("unread", 14), ("harmless", 14), ("only_check", 0)] {
        let steadfast = Steadfast::with_fixtures("test_files");
        steadfast.write("t.toml", steadfast.read(&format!("{file}.toml")));
        let shard = |number: u32| {
            steadfast.run(&format!(
                "test t.toml --seeds 0..1 --shard {number}/2 --journal {number}.j"
            ))
        };
        shard(1).assert_result(code, &[]);
        shard(1).assert_result(code, &[]);
        let empty = shard(2);
        empty.assert_result(14, &[]);
        empty.assert_stderr_contains("the shard has no runs");
        steadfast.run("merge 2.j 1.j").assert_result(code, &[]);
        steadfast.write("t.toml", "workload.check = 'false'");
        let edited = shard(1);
        assert_eq!(edited.code, 2, "{edited:?}");
        edited.assert_stderr_contains("the test file has changed");
    }
}

#[test]
fn text_of_an_assertion_cannot_control_a_terminal_or_a_log() {
    let text = "a\u{1b}[2J\u{9b}\r\n::warning::b";
    let line = serde_json::json!({"antithesis_assert": {
        "hit": true, "must_hit": true, "assert_type": "always", "condition": false,
        "message": text, "details": text, "location": {"file": text},
    }});
    let steadfast = Steadfast::with_file("line", format!("{line}\n"));
    steadfast.write("t.toml", "workload.check = 'cat line'");
    for line in [
        "test t.toml --seeds 0..1 --shrink 0",
        "trace t.toml --seed 0",
    ] {
        let output = capture(steadfast.command(line).env("GITHUB_ACTIONS", "true"));
        let all = output.stdout + &output.stderr;
        assert!(all.contains("::warning::b"), "{all}");
        assert!(!all.contains(['\u{1b}', '\u{9b}', '\r']), "{all}");
        let is_command = |line: &str| line.trim_start().starts_with("::warning");
        assert!(!all.lines().any(is_command), "{all}");
    }
}

#[test]
fn moments_are_counted_in_text_and_in_a_merged_journal() {
    let steadfast = Steadfast::with_fixtures("test_files");
    let sweep = steadfast.run("test rare_rename.toml --seeds 0..2 --journal t.j --verbose");
    let parts = [
        "moments: crashes and kills hit",
        "db after rename of /data/new.* (",
    ];
    sweep.assert_result(0, &parts);
    let merged = steadfast.json("merge t.j --format json");
    let short = steadfast.exits(0, "merge t.j");
    let lines = short.stdout.lines().chain(short.stderr.lines());
    assert!(lines.count() <= 6, "{short:?}");
    let appends = &merged["moments"]["db after write of /data/log"];
    let [seen, hit] = ["seen", "hit"].map(|key| appends[key].as_u64());
    assert!(seen > hit, "{merged}");
}

#[test]
fn file_saved_on_windows_has_the_same_digest() {
    let steadfast = Steadfast::new();
    let text = "[workload]\ncheck = '''\necho a\necho b\n'''\n";
    let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    let wide: Vec<u8> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let digests = [text.as_bytes(), windows.as_bytes(), &wide].map(|bytes| {
        steadfast.write("t.toml", bytes);
        steadfast.json("test t.toml --seeds 0..1 --format json")["digest"].clone()
    });
    assert_eq!(digests[1], digests[0]);
    assert_eq!(digests[2], digests[0]);
}
