//! Explanations in failure reports, `steadfast diff` and `replay --reseed-after`.

use crate::harness::{CommandOutput, Steadfast};
use crate::transcript::transcripts;

transcripts! {
    diff_of_a_failing_run_finds_a_passing_one,
    diff_reports_identical_and_diverging_traces,
}

/// Maximum number of lines in a report.
const LINES_MAX: usize = 40;

fn replay(specimen: &str) -> CommandOutput {
    Steadfast::with_fixtures("explain").run(&format!("replay {specimen}.json"))
}

/// Returns the report without the parts that differ between builds and machines.
fn report(output: &CommandOutput) -> String {
    let lines = output.stdout.lines().skip(1);
    let lines = lines.take_while(|line| !line.starts_with("  full trace"));
    let lines = lines.map(|line| match line.split_once(", digest ") {
        Some((known, _)) => known,
        None => line,
    });
    lines.collect::<Vec<_>>().join("\n")
}

#[test]
fn reports_name_the_cause() {
    let assert_cause = |specimen: &str, line: &str| {
        let output = replay(specimen);
        assert!(output.stdout.contains(line), "{specimen}: {output:?}");
        // The first line precedes the report.
        assert!(output.stdout.lines().count() <= LINES_MAX + 1, "{specimen}");
    };
    // Each specimen, and the line that reveals its bug.
    let lost_bytes = "disk lost 32 bytes of \"journal/entries\"";
    assert_cause("early_acknowledgement", lost_bytes);
    assert_cause("swallowed_send_error", "n2.1 node crashed, incarnation 1");
    let spawn = "task n1.1/3 \"background\" spawned by";
    assert_cause("unsupervised_spawn", spawn);
    let intensity = "child \"agent4\" exceeded the intensity";
    assert_cause("shared_intensity", intensity);
    let switch = "switched from flawed to partitioned: 2 entries";
    assert_cause("lost_in_migration", switch);
    let wipe = "node crashed, incarnation 1, its disk wiped";
    assert_cause("panic_at_boot", wipe);
    assert_cause("unsupervised_spawn", "the owner of n1.1/3");
    assert_cause("retry_applied_twice", "receives: failure, the response to");
    assert_cause("wait_without_limit", "the last message to that node");
}

#[test]
fn report_explains_a_lost_entry() {
    insta::assert_snapshot!(report(&replay("early_acknowledgement")), @r#"
    early_acknowledgement seed 4: violated
      assertion: acknowledged entries are durable
      n1 acknowledged entry 71, but its disk ends at 69
      at +2.900058050s, record 128 of 130
      relevant events, by record number:
         112 +1.805086654s n1.1 disk lost 32 bytes of "journal/entries" in the crash
         113 +1.805086654s n1.1 node crashed, incarnation 1
         116 +2.861902747s n1.2 node started, incarnation 2
      … 127 other records: 101 disk, 6 supervision, 6 fault, 5 task
      plan: 1 node
      faults: 3 planned, 1 effective
        0 crash on n1 at 1.805086604s for 1.056816043s (effective, healed)
        1 disk_full on n1 at 7.049893036s for 2.051512816s (armed, not fired)
        2 crash on n1 at 7.259334758s for 255.284726ms (armed, not fired)
    "#);
}

#[test]
fn report_explains_a_lost_restart() {
    insta::assert_snapshot!(report(&replay("lost_restart")), @r#"
    lost_restart seed 2: violated
      restart limits: every required restart takes place
      <n1.1.2> has not restarted child2 after 4.415999936s
      at +4.804000238s, record 38 of 40
      relevant events, by record number:
          23 +0.000000478s n1.1 supervisor <n1.1.2> "top/homemade" child "child2" started as <n1.1.5> "top/homemade/child2", start 1
          32 +0.388000302s n1.1 supervisor <n1.1.2> "top/homemade" child "child2" exited unasked, was <n1.1.5> "top/homemade/child2": panic: injected panic
          33 +0.388000302s n1.1 supervisor <n1.1.2> "top/homemade" child "child1" exited unasked, was <n1.1.4> "top/homemade/child1": panic: injected panic
          34 +0.388000302s n1.1 supervisor <n1.1.2> "top/homemade" child "child1" to be restarted in 0ns, 1 in the window
          37 +0.388000302s n1.1 supervisor <n1.1.2> "top/homemade" child "child1" started as <n1.1.7> "top/homemade/child1", start 2
      … 35 other records: 11 supervision, 10 process, 10 task, 3 run
      plan: 1 node, 8 operations (6 fail, 2 panic)
    "#);
}

#[test]
fn inevitable_failure_survives_reseeding() {
    let steadfast = Steadfast::with_fixtures("explain");
    let line = "replay early_acknowledgement.json --reseed-after +2.8s --runs 3";
    let output = steadfast.exits(0, line);
    output.assert_stdout_contains("3 of 3");
    let curve = steadfast.run("replay early_acknowledgement.json --runs 2 --reseed-after");
    assert!(curve.stdout.lines().count() > 6, "{curve:?}");
    steadfast.exits(2, "replay journal --seed 1 --reseed-after 1s");
}
