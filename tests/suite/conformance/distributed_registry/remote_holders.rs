//! Lookup of and messaging to holders on remote nodes.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use steadfast::process::{FullPolicy, ProcessSpec};
use steadfast::registry::{Metadata, Outcome, Query, Registration, RegistryError, Update};

use super::fixture::{Fixture, GROUPS, NAMES, Setup, cluster_cases, nodes};
use crate::conformance::harness::{SECOND, assert_matches};

cluster_cases! {
    address_of_a_remote_holder_fails_with_not_local: nodes(2),
    dispatch_reports_remote_members: nodes(2),
    indexes_match_a_scan_during_and_after_a_partition: partitioned(),
}

fn partitioned() -> Setup {
    nodes(3).split(&[1], &[2, 3], 15)
}

async fn address_of_a_remote_holder_fails_with_not_local(fixture: Fixture) {
    let process = fixture.replicate(2, "k").await;
    let registry = fixture.registry(1);
    let address = registry.address::<u32>(NAMES, "k");
    assert_eq!(address.map(drop), Err(RegistryError::NotLocal { process }));
    let own = fixture.registry(2).address::<u32>(NAMES, "k");
    assert_matches!(own, Err(RegistryError::NoHandle { .. }));
}

async fn dispatch_reports_remote_members(fixture: Fixture) {
    let remote = fixture.process(2);
    fixture.join(remote).await;
    let last_message = Arc::new(AtomicU32::new(0));
    let registry = fixture.registry(1);
    let writer = last_message.clone();
    let started = fixture
        .node(1)
        .start(ProcessSpec::new("member"), move |context| async move {
            let (address, mut mailbox) = context.mailbox::<u32>(4, FullPolicy::Reject);
            let registration = Registration::new(GROUPS, "g", context.id()).address(&address);
            assert!(registry.register(registration).await.is_ok());
            while let Some(message) = mailbox.receive().await {
                writer.store(message, Ordering::Release);
            }
        });
    let local = started.unwrap();
    let registry = fixture.registry(1);
    let both = || fixture.group_size(1) == 2;
    assert!(fixture.world.until(SECOND * 30, both).await);
    let received = registry.dispatch(GROUPS, "g", &7_u32).unwrap();
    let received: Vec<_> = received
        .into_iter()
        .map(|dispatched| (dispatched.process, dispatched.outcome))
        .collect();
    let expected = [(local, Outcome::Delivered), (remote, Outcome::Elsewhere)];
    assert_eq!(received, expected);
    let received = || last_message.load(Ordering::Acquire) == 7;
    assert!(fixture.world.until(SECOND, received).await);
    let results = registry.dispatch_with(GROUPS, "g", |entry| entry.process);
    let results = Vec::from_iter(results.unwrap().into_iter().map(|result| result.done));
    assert_eq!(results, [Ok(local)], "remote members are skipped");
}

/// Asserts that indexed queries by tier match a full scan on every node.
fn assert_index_matches_scan(fixture: &Fixture) {
    for node in fixture.up() {
        let registry = fixture.registry(node);
        let all = registry.select(NAMES, &Query::all()).unwrap();
        for tier in 0..4_i64 {
            let expected = Some(&tier.into());
            let mut scanned = all.clone();
            scanned.retain(|entry| entry.metadata.get("tier") == expected);
            let query = Query::all().is("tier", tier);
            let selected = registry.select(NAMES, &query);
            assert_eq!(selected, Ok(scanned.clone()), "n{node}");
            assert_eq!(registry.count(NAMES, &query), Ok(scanned.len()), "n{node}");
        }
    }
    fixture.audit();
}

async fn indexes_match_a_scan_during_and_after_a_partition(fixture: Fixture) {
    fixture.world.note("split");
    for step in 0..24_u32 {
        // Both sides register the same names with different tiers.
        for node in 1..=2 {
            let process = fixture.process(node);
            let tier = i64::from(step % 3) + i64::from(node == 2);
            let metadata = Metadata::new().with("tier", tier);
            let registration = Registration::new(NAMES, format!("k{}", step % 8), process);
            let registration = registration.metadata(metadata);
            // If the name is already held, update its tier instead.
            if fixture.registry(node).register(registration).await.is_err() {
                let metadata = Metadata::new().with("tier", 3 - i64::from(step % 2));
                let name = format!("k{}", step % 8);
                let update = Update::replace(NAMES, name, metadata);
                // Fails if the holder is remote.
                drop(fixture.registry(node).update(update).await);
            }
        }
        fixture.sleep_secs(1).await;
        assert_index_matches_scan(&fixture);
    }
    for name in 0..8 {
        fixture.converged_holder(&format!("k{name}")).await;
    }
    assert_index_matches_scan(&fixture);
}
