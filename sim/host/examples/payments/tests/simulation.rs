//! Finds, shrinks and replays the gateway's retry bug.

#![cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use steadfast_host::{Process, ProcessHosts as _};
use steadfast_sim::fault::{FaultKind, Swarm};
use steadfast_sim::{Test, TestError, test};

const SECOND: Duration = Duration::from_secs(1);

/// Pays for each order once. It must then be charged once, or at most once if the payment was
/// not confirmed.
#[tokio::main(flavor = "current_thread")]
async fn customer() -> Result<(), TestError> {
    let client = reqwest::Client::builder().timeout(SECOND).build()?;
    let mut confirmed = Vec::new();
    for order in 0..10 {
        tokio::time::sleep(SECOND / 10).await;
        let paid = client
            .post(format!("http://gateway:8080/pay/{order}"))
            .send()
            .await;
        confirmed.push(paid.is_ok_and(|response| response.status().is_success()));
    }
    tokio::time::sleep(5 * SECOND).await;
    for (order, is_confirmed) in confirmed.into_iter().enumerate() {
        let charges = client
            .get(format!("http://ledger:8080/charges/{order}"))
            .send()
            .await?;
        let count: u32 = charges.text().await?.parse()?;
        assert!(
            count == 1 || count == 0 && !is_confirmed,
            "order {order} was charged {count} times"
        );
    }
    Ok(())
}

fn payments(gateway_arguments: &[&str]) -> Test {
    let gateway = Process::new(payments::run).args(gateway_arguments);
    let faults = Swarm::of(&[FaultKind::Crash, FaultKind::Cut, FaultKind::Pause]);
    test("payments")
        // About one seed in ten finds the bug. The build determines which.
        .seeds(0..40)
        .duration(30 * SECOND)
        .process_host("ledger", Process::new(payments::run).args(["ledger"]))
        .process_host("gateway", gateway.env("LEDGER_URL", "http://ledger:8080"))
        .process_client("customer", Process::new(customer))
        .swarm(
            faults
                .between(Duration::ZERO, SECOND)
                .lengths(SECOND / 10, SECOND),
        )
}

fn failure(test: Test) -> String {
    let panic = catch_unwind(AssertUnwindSafe(|| test.run_programs())).expect_err("a seed fails");
    *panic.downcast().expect("the report is text")
}

#[test]
fn retry_with_a_new_key_charges_twice() {
    let report = failure(payments(&["gateway"]).shrink(60 * SECOND));
    assert!(
        report.contains("was charged") && report.contains("shrunk: "),
        "{report}"
    );

    let capsule = report
        .lines()
        .find_map(|line| line.strip_prefix("  capsule: "));
    let capsule = std::fs::read_to_string(capsule.expect("the report names a capsule")).unwrap();
    let replayed = failure(
        payments(&["gateway"])
            .shrink(Duration::ZERO)
            .replay(&capsule),
    );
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
fn retry_with_the_same_key_charges_once() {
    payments(&["gateway", "--stable-keys"]).run_programs();
}
