//! Tests of session expiry, unresponsive stores and driver crashes.

use std::time::Duration;

use super::fixture::{LIMIT, TTL, WITHIN, play};
use crate::process::{ExitReason, FullPolicy, ProcessSpec, mailbox};
use crate::registry::Notice;
use crate::registry::consistent::encoding::KeyLayout;
use crate::registry::consistent::{ConsistentConfig, OnLoss};
use crate::registry::data::{Cause, Change, Key, Registration, RegistryError, Removal};
use crate::runtime::timeout;
use crate::store::KeyRange;

#[test]
fn a_name_that_another_node_holds_is_refused_until_that_node_lets_go() {
    play(&ConsistentConfig::default(), |scene| async move {
        let holder = scene.elsewhere("k").await;
        let key = Key::new("s", "k");
        let refused = scene.register("k").await;
        assert_eq!(
            refused,
            Err(RegistryError::AlreadyRegistered {
                key: key.clone(),
                holder
            })
        );
        // The rejected caller can see the current holder.
        assert_eq!(scene.holder("k"), Some(holder));
        let removal = Removal::new("s", "k");
        let not_ours = scene.registry.unregister(removal).await.map(drop);
        assert_eq!(not_ours, Err(RegistryError::NotLocal { process: holder }));
        let store_key = KeyLayout::new(&"names".into()).name(&key);
        scene.store.delete(KeyRange::key(store_key)).await.unwrap();
        let own = scene.register("k").await.unwrap();
        assert_eq!(scene.holder("k"), Some(own));
        scene.sound();
    });
}

#[test]
fn who_hands_over_lets_others_have_its_names_and_takes_none() {
    play(&ConsistentConfig::default(), |scene| async move {
        let holder = scene.register("k").await.unwrap();
        assert_eq!(scene.registry.drain().await, Ok(1));
        assert_eq!(scene.holder("k"), None);
        let refused = scene.register("other").await;
        assert!(matches!(refused, Err(RegistryError::Unavailable { .. })));
        scene.pass(Duration::from_millis(10)).await;
        assert!(!scene.in_store("k").await);
        let successor = scene.elsewhere("k").await;
        scene.pass(Duration::from_millis(10)).await;
        assert_eq!(scene.holder("k"), Some(successor));
        assert!(scene.node.is_alive(holder), "it goes on without the name");
        scene.sound();
    });
}

#[test]
fn a_first_backend_that_was_replaced_keeps_no_handle_alive() {
    play(&ConsistentConfig::default(), |scene| async move {
        let (address, mut mailbox) = mailbox::<u32>(1, FullPolicy::Wait);
        let request = Registration::new("s", "a", scene.process()).address(&address);
        scene.registry.register(request).await.unwrap();
        drop(address);
        let to_memory = scene.registry.switch_to(scene.memory(), WITHIN);
        to_memory.await.unwrap();
        let removal = Removal::new("s", "a");
        scene.registry.unregister(removal).await.unwrap();
        let end = timeout(scene.node.runtime(), LIMIT, mailbox.receive()).await;
        assert_eq!(end, Ok(None));
    });
}

#[test]
fn a_lost_session_takes_its_names_along_before_others_can_have_them() {
    play(&ConsistentConfig::default(), |scene| async move {
        let holder = scene.register("k").await.unwrap();
        let mut watch = scene.watch();
        let lease = scene.store.leases().await.unwrap()[0];
        scene.store.revoke(lease).await.unwrap();
        let told = scene.node.exited(holder).await;
        assert!(
            matches!(&told, ExitReason::Shutdown(Some(why)) if why.contains("s:k was lost")),
            "{told:?}"
        );
        assert_eq!(scene.holder("k"), None);
        let Some(Notice::Changes(changes)) = watch.try_next() else {
            panic!("the loss was not told");
        };
        assert!(
            matches!(&changes[..], [Change::Unregistered { entry, cause: Cause::NodeGone }] if entry.process == holder),
            "{changes:?}"
        );
        // Registration resumes with the next session.
        scene.pass(TTL).await;
        let next = scene.register("k").await.unwrap();
        assert_eq!(scene.holder("k"), Some(next));
        scene.sound();
    });
}

#[test]
fn while_the_store_is_silent_changes_are_refused_and_names_end_before_their_lease() {
    let config = ConsistentConfig::default().on_loss(OnLoss::Tell);
    play(&config, |scene| async move {
        let holder = scene.register("k").await.unwrap();
        scene.top.terminate_child("store").await.unwrap();
        let refused = scene.register("other").await;
        assert!(
            matches!(refused, Err(RegistryError::Unavailable { .. })),
            "{refused:?}"
        );
        assert_eq!(scene.holder("k"), Some(holder), "its session may live");
        scene.pass(TTL + Duration::from_millis(1)).await;
        assert_eq!(scene.holder("k"), None, "nobody may rely on it any more");
        assert!(scene.node.is_alive(holder), "it was only told");
        scene.top.restart_child("store").await.unwrap();
        scene.pass(Duration::from_secs(1)).await;
        // The old session's keys are removed and cause no conflict.
        assert!(!scene.in_store("k").await);
        let again = Registration::new("s", "k", holder);
        assert!(scene.registry.register(again).await.unwrap().fresh);
        scene.sound();
    });
}

#[test]
fn a_driver_that_crashes_and_comes_back_in_time_goes_on_with_all_names() {
    play(&ConsistentConfig::default(), |scene| async move {
        let holder = scene.register("k").await.unwrap();
        let driver = scene.child("session").await;
        scene.kill(driver).await;
        // Wait longer than the previous driver's session could have lasted.
        scene.pass(3 * TTL).await;
        assert_eq!(scene.holder("k"), Some(holder));
        assert!(scene.in_store("k").await);
        assert!(scene.node.is_alive(holder));
        scene.sound();
    });
}

#[test]
fn a_driver_that_crashes_while_the_store_is_silent_gives_its_names_up_in_time() {
    let config = ConsistentConfig::default().on_loss(OnLoss::Tell);
    play(&config, |scene| async move {
        let holder = scene.register("k").await.unwrap();
        scene.top.terminate_child("store").await.unwrap();
        let driver = scene.child("session").await;
        scene.kill(driver).await;
        assert_eq!(scene.holder("k"), Some(holder), "its session may live");
        scene.pass(TTL + Duration::from_millis(1)).await;
        assert_eq!(scene.holder("k"), None, "nobody may rely on it any more");
    });
}

#[test]
fn a_name_of_the_dead_leaves_the_store_and_so_do_those_of_a_driver_that_is_stopped() {
    play(&ConsistentConfig::default(), |scene| async move {
        let gone = scene.register("gone").await.unwrap();
        scene.register("kept").await.unwrap();
        scene.kill(gone).await;
        assert_eq!(scene.holder("gone"), None);
        scene.pass(Duration::from_millis(1)).await;
        assert!(!scene.in_store("gone").await && scene.in_store("kept").await);
        scene.top.terminate_child("session").await.unwrap();
        assert!(!scene.in_store("kept").await);
        assert_eq!(scene.holder("kept"), None);
        let refused = scene.register("late").await;
        assert!(matches!(refused, Err(RegistryError::Unavailable { .. })));
        scene.sound();
    });
}

#[test]
fn a_process_that_ends_while_its_registration_is_under_way_leaves_nothing() {
    play(&ConsistentConfig::default(), |scene| async move {
        let process = scene.process();
        let request = Registration::new("s", "k", process);
        let (registry, node) = (scene.registry.clone(), scene.node.clone());
        let asking = scene
            .node
            .start(ProcessSpec::new("asking"), move |_context| async move {
                // The registration may be ordered before or after the exit.
                drop(registry.register(request).await);
            });
        let asking = asking.unwrap();
        node.kill(process);
        node.exited(process).await;
        node.exited(asking).await;
        assert_eq!(scene.holder("k"), None);
        scene.pass(Duration::from_secs(1)).await;
        assert!(!scene.in_store("k").await);
        scene.sound();
    });
}

#[test]
fn a_change_whose_caller_has_gone_before_its_turn_is_withdrawn() {
    play(&ConsistentConfig::default(), |scene| async move {
        let process = scene.process();
        let request = Registration::new("s", "k", process);
        let mut asked = Box::pin(scene.registry.register(request));
        let mut task = std::task::Context::from_waker(std::task::Waker::noop());
        assert!(asked.as_mut().poll(&mut task).is_pending());
        drop(asked);
        scene.pass(Duration::from_millis(1)).await;
        assert!(!scene.in_store("k").await);
        assert_eq!(scene.holder("k"), None);
        scene.sound();
    });
}
