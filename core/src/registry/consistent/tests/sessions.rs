//! Tests of session expiry, unresponsive stores and driver crashes.

use std::time::Duration;

use super::fixture::{LIMIT, TTL, run};
use crate::process::{ExitReason, FullPolicy, ProcessSpec, mailbox};
use crate::registry::Notice;
use crate::registry::consistent::encoding::KeyLayout;
use crate::registry::consistent::{ConsistentConfig, OnLoss};
use crate::registry::data::{Cause, Key, Registration, RegistryChange, RegistryError, Removal};
use crate::runtime::timeout;
use crate::store::KeyRange;
use crate::testing::assert_matches;

#[test]
fn remote_name_is_rejected_until_it_is_released() {
    run(&ConsistentConfig::default(), async |fixture| {
        let holder = fixture.register_remote("k").await;
        let key = Key::new("s", "k");
        let store_key = KeyRange::key(KeyLayout::new(&"names".into()).name(&key));
        let taken = RegistryError::AlreadyRegistered { key, holder };
        assert_eq!(fixture.register("k").await, Err(taken));
        // The rejected caller can see the current holder.
        assert_eq!(fixture.holder("k"), Some(holder));
        let removal = Removal::new("s", "k");
        let not_ours = fixture.registry.unregister(removal).await.map(drop);
        assert_eq!(not_ours, Err(RegistryError::NotLocal { process: holder }));
        fixture.store.delete(store_key).await.unwrap();
        let own = fixture.register("k").await.unwrap();
        assert_eq!(fixture.holder("k"), Some(own));
        fixture.assert_audit_passes();
    });
}

#[test]
fn drain_releases_names_and_rejects_registrations() {
    run(&ConsistentConfig::default(), async |fixture| {
        let holder = fixture.register("k").await.unwrap();
        assert_eq!(fixture.registry.drain().await, Ok(1));
        assert_eq!(fixture.holder("k"), None);
        let rejected = fixture.register("other").await;
        assert!(matches!(rejected, Err(RegistryError::Unavailable { .. })));
        fixture.sleep(Duration::from_millis(10)).await;
        assert!(!fixture.in_store("k").await);
        let successor = fixture.register_remote("k").await;
        fixture.sleep(Duration::from_millis(10)).await;
        assert_eq!(fixture.holder("k"), Some(successor));
        assert!(fixture.node.is_alive(holder), "the holder keeps running");
        fixture.assert_audit_passes();
    });
}

#[test]
fn replaced_backend_keeps_no_handle_alive() {
    run(&ConsistentConfig::default(), async |fixture| {
        let (address, mut mailbox) = mailbox::<u32>(1, FullPolicy::Wait);
        let request = Registration::new("s", "a", fixture.process()).address(&address);
        fixture.registry.register(request).await.unwrap();
        drop(address);
        fixture.switch_to_memory().await;
        let removal = Removal::new("s", "a");
        fixture.registry.unregister(removal).await.unwrap();
        let end = timeout(fixture.node.runtime(), LIMIT, mailbox.receive()).await;
        assert_eq!(end, Ok(None));
    });
}

#[test]
fn session_loss_removes_names_and_stops_their_holders() {
    run(&ConsistentConfig::default(), async |fixture| {
        let holder = fixture.register("k").await.unwrap();
        let mut watch = fixture.watch();
        let lease = fixture.store.leases().await.unwrap()[0];
        fixture.store.revoke(lease).await.unwrap();
        let reason = fixture.node.exited(holder).await;
        assert!(
            matches!(&reason, ExitReason::Shutdown(Some(why)) if why.contains("s:k was lost")),
            "{reason:?}"
        );
        assert_eq!(fixture.holder("k"), None);
        let Some(Notice::Changes(changes)) = watch.try_next() else {
            panic!("the loss was not reported");
        };
        assert!(
            matches!(&changes[..], [RegistryChange::Unregistered { entry, cause: Cause::NodeGone }] if entry.process == holder),
            "{changes:?}"
        );
        // Registration resumes with the next session.
        fixture.sleep(TTL).await;
        let next = fixture.register("k").await.unwrap();
        assert_eq!(fixture.holder("k"), Some(next));
        fixture.assert_audit_passes();
    });
}

#[test]
fn store_outage_rejects_writes_and_expires_names() {
    let config = ConsistentConfig::default().on_loss(OnLoss::Tell);
    run(&config, async |fixture| {
        let holder = fixture.register("k").await.unwrap();
        fixture.top.terminate_child("store").await.unwrap();
        let rejected = fixture.register("other").await;
        assert_matches!(rejected, Err(RegistryError::Unavailable { .. }));
        let seen = fixture.holder("k");
        assert_eq!(seen, Some(holder), "the session may still be valid");
        fixture.sleep(TTL + Duration::from_millis(1)).await;
        assert_eq!(fixture.holder("k"), None, "the session has expired");
        assert!(fixture.node.is_alive(holder), "the holder keeps running");
        fixture.top.restart_child("store").await.unwrap();
        fixture.sleep(Duration::from_secs(1)).await;
        // The old session's keys are removed and cause no conflict.
        assert!(!fixture.in_store("k").await);
        let again = Registration::new("s", "k", holder);
        assert!(fixture.registry.register(again).await.unwrap().fresh);
        fixture.assert_audit_passes();
    });
}

#[test]
fn driver_restarted_within_the_ttl_keeps_all_names() {
    run(&ConsistentConfig::default(), async |fixture| {
        let holder = fixture.register("k").await.unwrap();
        let driver = fixture.child("session").await;
        fixture.kill(driver).await;
        // Wait longer than the previous driver's session could have lasted.
        fixture.sleep(3 * TTL).await;
        assert_eq!(fixture.holder("k"), Some(holder));
        assert!(fixture.in_store("k").await);
        assert!(fixture.node.is_alive(holder));
        fixture.assert_audit_passes();
    });
}

#[test]
fn driver_crash_during_an_outage_still_expires_names() {
    let config = ConsistentConfig::default().on_loss(OnLoss::Tell);
    run(&config, async |fixture| {
        let holder = fixture.register("k").await.unwrap();
        fixture.top.terminate_child("store").await.unwrap();
        let driver = fixture.child("session").await;
        fixture.kill(driver).await;
        let seen = fixture.holder("k");
        assert_eq!(seen, Some(holder), "the session may still be valid");
        fixture.sleep(TTL + Duration::from_millis(1)).await;
        assert_eq!(fixture.holder("k"), None, "the session has expired");
    });
}

#[test]
fn holder_exit_and_driver_shutdown_delete_names_from_the_store() {
    run(&ConsistentConfig::default(), async |fixture| {
        let gone = fixture.register("gone").await.unwrap();
        fixture.register("kept").await.unwrap();
        fixture.kill(gone).await;
        assert_eq!(fixture.holder("gone"), None);
        fixture.sleep(Duration::from_millis(1)).await;
        assert!(!fixture.in_store("gone").await && fixture.in_store("kept").await);
        fixture.top.terminate_child("session").await.unwrap();
        assert!(!fixture.in_store("kept").await);
        assert_eq!(fixture.holder("kept"), None);
        let rejected = fixture.register("late").await;
        assert!(matches!(rejected, Err(RegistryError::Unavailable { .. })));
        fixture.assert_audit_passes();
    });
}

#[test]
fn exit_during_an_in_flight_registration_leaves_no_entry() {
    run(&ConsistentConfig::default(), async |fixture| {
        let process = fixture.process();
        let request = Registration::new("s", "k", process);
        let registry = fixture.registry.clone();
        // The registration may be ordered before or after the exit.
        let register = move |_context| async move { drop(registry.register(request).await) };
        let caller = fixture.node.start(ProcessSpec::new("asking"), register);
        fixture.kill(process).await;
        fixture.node.exited(caller.unwrap()).await;
        assert_eq!(fixture.holder("k"), None);
        fixture.sleep(Duration::from_secs(1)).await;
        assert!(!fixture.in_store("k").await);
        fixture.assert_audit_passes();
    });
}

#[test]
fn cancelled_queued_change_is_not_applied() {
    run(&ConsistentConfig::default(), async |fixture| {
        let process = fixture.process();
        let request = Registration::new("s", "k", process);
        let mut pending = Box::pin(fixture.registry.register(request));
        let mut task = std::task::Context::from_waker(std::task::Waker::noop());
        assert!(pending.as_mut().poll(&mut task).is_pending());
        drop(pending);
        fixture.sleep(Duration::from_millis(1)).await;
        assert!(!fixture.in_store("k").await);
        assert_eq!(fixture.holder("k"), None);
        fixture.assert_audit_passes();
    });
}

#[test]
fn empty_batch_does_not_wait_for_a_revision_of_another_key() {
    run(&ConsistentConfig::default(), async |fixture| {
        fixture.store.put("other", "").await.unwrap();
        assert_eq!(fixture.registry.register_all(vec![]).await, Ok(vec![]));
        fixture.register("k").await.unwrap();
    });
}
