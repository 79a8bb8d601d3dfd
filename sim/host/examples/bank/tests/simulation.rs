//! Finds, shrinks and replays the bank's retry bug against real PostgreSQL.

#![cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]

use std::io::Write as _;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::Command;
use std::time::Duration;

use steadfast_host::{Process, ProcessHosts as _, servers};
use steadfast_sim::fault::{FaultKind, Swarm};
use steadfast_sim::{NodeId, Test, TestError, test};

const MILLISECOND: Duration = Duration::from_millis(1);
const SECOND: Duration = Duration::from_secs(1);

/// A seed in which a commit takes effect without a response.
const FAILING_SEED: u64 = 14;

/// Makes each deposit once, and checks the balance after each.
#[tokio::main(flavor = "current_thread")]
async fn customer() -> Result<(), TestError> {
    let client = reqwest::Client::new();
    while client.get("http://bank/balance").send().await.is_err() {
        tokio::time::sleep(20 * MILLISECOND).await;
    }
    for id in 1..=30 {
        let deposit = client.post(format!("http://bank/deposits/{id}"));
        deposit.send().await?.error_for_status()?;
        let balance = client.get("http://bank/balance").send().await?;
        let balance: u32 = balance.text().await?.parse()?;
        assert!(balance == id, "{id} deposits made a balance of {balance}");
    }
    Ok(())
}

/// Reports that a test or a part of it is skipped, or fails if the environment requires it.
fn skip(reason: &str) {
    let is_required = std::env::var_os("STEADFAST_REQUIRE_PROGRAMS").is_some();
    assert!(!is_required, "{reason}");
    // Output of `eprintln!` would be shown only for failed tests.
    let notice = format!("\nskipped: bank: {reason}\n");
    std::io::stderr().write_all(notice.as_bytes()).unwrap();
}

/// Returns a test in which the database crashes and pauses, unless PostgreSQL is missing.
fn bank(arguments: &[&str]) -> Option<Test> {
    let database = servers::postgres();
    if !database.is_installed() {
        skip("PostgreSQL is missing: run `apt-get install postgresql`");
        return None;
    }
    let bank = Process::command(env!("CARGO_BIN_EXE_bank"))
        .args(arguments)
        .env("DATABASE_URL", "postgres://postgres@db");
    let faults = Swarm::of(&[FaultKind::Crash, FaultKind::Pause])
        .nodes([NodeId(1)])
        .between(200 * MILLISECOND, 600 * MILLISECOND)
        .lengths(10 * MILLISECOND, SECOND);
    let test = test("bank")
        .duration(60 * SECOND)
        .process_host("db", database)
        .process_host("bank", bank)
        .process_client("customer", Process::new(customer));
    Some(test.swarm(faults))
}

fn failure(test: Test) -> String {
    let panic = catch_unwind(AssertUnwindSafe(|| test.run_programs())).expect_err("a seed fails");
    *panic.downcast().expect("the report is text")
}

#[test]
fn retry_of_an_unknown_commit_deposits_twice() {
    let Some((test, again)) = bank(&[]).zip(bank(&[])) else {
        return;
    };
    // PostgreSQL replays only without address randomization, which containers may enforce.
    let probe = Command::new("setarch").args(["-R", "true"]).output();
    if !probe.is_ok_and(|probe| probe.status.success()) {
        return skip("the replay needs the `personality` system call, but `setarch -R` fails");
    }

    let report = failure(test.seeds(FAILING_SEED..100).shrink(10 * SECOND));
    assert!(report.contains("deposits made a balance of"), "{report}");

    let capsule = report
        .lines()
        .find_map(|line| line.strip_prefix("  capsule: "));
    let capsule = std::fs::read_to_string(capsule.expect("the report names a capsule")).unwrap();
    let replayed = failure(again.shrink(Duration::ZERO).replay(&capsule));
    let digest = |report: &str| {
        report
            .split_once("digest ")
            .map(|(_, rest)| rest[..32].to_owned())
    };
    assert!(
        digest(&report).is_some() && digest(&replayed) == digest(&report),
        "{replayed}"
    );
}

#[test]
fn idempotent_retry_deposits_once() {
    if let Some(test) = bank(&["--idempotent"]) {
        test.seeds(FAILING_SEED..FAILING_SEED + 2).run_programs();
    }
}
