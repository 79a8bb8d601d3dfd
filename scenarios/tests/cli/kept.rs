//! Replays of a test file's kept failure.

#![cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]

use crate::harness::Steadfast;

const FILE: &str = r#"
hosts.db.command = "sleep 1000"
workload.clients = "sleep 2; false"
faults.schedule = [{ kind = "kill", host = "db", at = "500ms", for = "100ms" }]
"#;

#[test]
fn failing_capsule_with_another_schedule_gets_a_remark() {
    let steadfast = Steadfast::with_file("t.toml", FILE);
    steadfast.run("test t.toml --seeds 0..1 --shrink 0");
    let capsule = steadfast.first_capsule();
    steadfast.write("t.toml", FILE.replace("500ms", "900ms"));
    let replay = steadfast.run(&format!("replay {capsule}"));
    replay.assert_stdout_contains("other scheduled faults");
}
