//! Sending by name, group broadcast and name locks.

use std::time::Duration;

use steadfast::process::{ExitReason, FullPolicy, ProcessId, mailbox};
use steadfast::registry::{Outcome, Registration, RegistryError, RegistryKey, ViaError};

use super::fixture::{Fixture, GROUPS, NAMES};
use super::registry_cases;
use crate::conformance::harness::{LONG, assert_matches};

registry_cases! {
    dispatch_continues_past_full_or_closed_members,
    dispatch_continues_past_a_panic,
    send_to_an_unregistered_name_fails,
    via_resolves_the_name_on_each_send,
    send_to_a_group_by_name_is_unsupported,
    killed_waiter_does_not_block_a_name_lock,
}

/// Registers a new process with the address of its mailbox, which has a capacity of one.
async fn receiver(
    fixture: &Fixture,
    name: &'static str,
    scope: &str,
    key: &str,
) -> (ProcessId, steadfast::process::Mailbox<u32>) {
    let process = fixture.process(name);
    let (address, mailbox) = mailbox::<u32>(1, FullPolicy::Reject);
    let registration = Registration::new(scope, key, process).address(&address);
    fixture.registry.register(registration).await.unwrap();
    (process, mailbox)
}

async fn dispatch_continues_past_full_or_closed_members(fixture: Fixture) {
    let (full, mut full_mailbox) = receiver(&fixture, "full", GROUPS, "g").await;
    let received = fixture.registry.dispatch(GROUPS, "g", &1_u32).unwrap();
    assert_eq!(received.len(), 1);
    let (closed, closed_mailbox) = receiver(&fixture, "gone", GROUPS, "g").await;
    drop(closed_mailbox);
    let no_address = fixture.process("mute");
    fixture.join("g", no_address).await;
    let (open, mut open_mailbox) = receiver(&fixture, "well", GROUPS, "g").await;
    let received = fixture.registry.dispatch(GROUPS, "g", &2_u32).unwrap();
    let received: Vec<_> = received
        .into_iter()
        .map(|received| (received.process, received.outcome))
        .collect();
    let expected = vec![
        (full, Outcome::Full),
        (closed, Outcome::Closed),
        (no_address, Outcome::NoHandle),
        (open, Outcome::Delivered),
    ];
    assert_eq!(received, expected);
    assert_eq!(open_mailbox.try_receive(), Some(2));
    assert_eq!(full_mailbox.try_receive(), Some(1));
    assert_eq!(full_mailbox.try_receive(), None);
    let empty = fixture.registry.dispatch(GROUPS, "unknown", &3_u32);
    assert_eq!(empty, Ok(Vec::new()));
}

struct PanicsOnClone;

impl Clone for PanicsOnClone {
    fn clone(&self) -> Self {
        panic!("no clone");
    }
}

async fn dispatch_continues_past_a_panic(fixture: Fixture) {
    let members = ["a", "b", "c"].map(|name| fixture.process(name));
    for member in members {
        fixture.join("g", member).await;
    }
    let results = fixture.registry.dispatch_with(GROUPS, "g", |entry| {
        assert!(entry.process != members[1], "not this one");
        entry.process
    });
    let done = Vec::from_iter(results.unwrap().into_iter().map(|result| result.done));
    let expected = vec![Ok(members[0]), Err("not this one".into()), Ok(members[2])];
    assert_eq!(done, expected);

    // A panic while the message is cloned is contained too.
    let (address, _mailbox) = mailbox::<PanicsOnClone>(1, FullPolicy::Reject);
    let registration = Registration::new(NAMES, "k", members[0]).address(&address);
    assert!(fixture.registry.register(registration).await.is_ok());
    let sent = fixture.registry.dispatch(NAMES, "k", &PanicsOnClone);
    let outcome = sent.unwrap().remove(0).outcome;
    assert_eq!(outcome, Outcome::Panicked("no clone".into()));
}

async fn send_to_an_unregistered_name_fails(fixture: Fixture) {
    let via = fixture.registry.via::<u32>(NAMES, "k");
    let not_registered = RegistryError::NotRegistered {
        key: RegistryKey::new(NAMES, "k"),
    };
    let failed = via.try_send(7).unwrap_err();
    assert_matches!(failed, ViaError::Registry { error, message: 7 } if *error == not_registered);
    let sent = via.send_within(LONG, 7).await;
    assert_matches!(sent, Err(ViaError::Registry { .. }));
    let p = fixture.process("p");
    fixture.register("k", p).await;
    let no_handle = via.resolve().err();
    assert_matches!(no_handle, Some(RegistryError::NoHandle { .. }));
}

async fn via_resolves_the_name_on_each_send(fixture: Fixture) {
    let via = fixture.registry.via::<u32>(NAMES, "k");
    let (p, mut first) = receiver(&fixture, "p", NAMES, "k").await;
    assert!(via.try_send(1).is_ok());
    assert_eq!(first.try_receive(), Some(1));
    let address = fixture.registry.address::<u32>(NAMES, "k").unwrap();
    address.try_send(5).unwrap();
    assert_eq!(first.try_receive(), Some(5));
    let other_type = fixture.registry.address::<u64>(NAMES, "k").err();
    assert_matches!(other_type, Some(RegistryError::NoHandle { .. }));
    fixture.exit("p", p, ExitReason::Killed).await;
    assert!(via.try_send(2).is_err());
    let (_q, mut second) = receiver(&fixture, "q", NAMES, "k").await;
    assert!(via.try_send(3).is_ok());
    assert_eq!(second.try_receive(), Some(3));
    assert_eq!(first.try_receive(), None);
}

async fn send_to_a_group_by_name_is_unsupported(fixture: Fixture) {
    let (_p, mut mailbox) = receiver(&fixture, "p", GROUPS, "g").await;
    let rejected = fixture.registry.via::<u32>(GROUPS, "g").try_send(1);
    let Err(ViaError::Registry { error, message: 1 }) = rejected else {
        panic!("{rejected:?}");
    };
    assert_matches!(error, RegistryError::Unsupported { .. });
    assert_eq!(mailbox.try_receive(), None);
}

async fn killed_waiter_does_not_block_a_name_lock(fixture: Fixture) {
    let first = fixture.registry.lock(NAMES, "k", LONG).await.unwrap();
    let wait = |_, registry: steadfast::registry::Registry| async move {
        let guard = registry.lock(NAMES, "k", LONG).await;
        assert!(guard.is_ok());
    };
    let killed = fixture.spawn("killed", wait);
    let next = fixture.spawn("next", wait);
    fixture.bench.settle().await;
    let short = Duration::from_secs(1);
    let late = fixture.registry.lock(NAMES, "k", short).await;
    let exceeded = RegistryError::DeadlineExceeded { limit: short };
    assert_eq!(late.err(), Some(exceeded));
    fixture.bench.node().kill(killed);
    fixture.bench.exit_of(killed).await;
    assert!(fixture.bench.node().is_alive(next));
    drop(first);
    assert_eq!(fixture.bench.exit_of(next).await, ExitReason::Normal);
    let free = fixture.registry.lock(NAMES, "k", Duration::ZERO).await;
    assert!(free.is_ok(), "{:?}", free.err());
}
