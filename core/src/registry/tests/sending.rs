//! Tests of typed handles, sending by name, and dispatch to a group.

use std::time::Duration;

use super::fixture::{Fixture, LIMIT, for_all_backends};
use crate::process::{FullPolicy, ProcessId, Reply, mailbox};
use crate::registry::data::{Registration, RegistryError};
use crate::registry::{ViaCallError, ViaError};

type Request = (u32, Reply<u32>);

/// A process with a mailbox, registered under a name.
async fn responder(fixture: &Fixture, name: &'static str) -> ProcessId {
    let registry = fixture.registry.clone();
    let worker = fixture.spawn_with_id(|own| async move {
        let (address, mut mailbox) = mailbox::<Request>(4, FullPolicy::Reject);
        let registration = Registration::new("names", name, own).address(&address);
        registry.register(registration).await.unwrap();
        while let Some((number, reply)) = mailbox.receive().await {
            reply.answer(number + 1);
        }
    });
    let registered = fixture.registry.await_registered("names", name, LIMIT);
    registered.await.unwrap();
    worker.process
}

#[test]
fn call_by_name_reaches_the_current_holder_or_fails() {
    for_all_backends(async |fixture| {
        let via = fixture.registry.via::<Request>("names", "oracle");
        let unregistered = via.call(LIMIT, |reply| (1, reply)).await;
        assert!(matches!(
            unregistered,
            Err(ViaCallError::Registry(RegistryError::NotRegistered { .. }))
        ));
        let first = responder(&fixture, "oracle").await;
        assert_eq!(via.call(LIMIT, |reply| (1, reply)).await.unwrap(), 2);
        fixture.kill(first).await;
        let unregistered = via.call(LIMIT, |reply| (1, reply)).await;
        assert!(matches!(unregistered, Err(ViaCallError::Registry(_))));
        let second = responder(&fixture, "oracle").await;
        assert_ne!(first, second);
        assert_eq!(via.call(LIMIT, |reply| (2, reply)).await.unwrap(), 3);
    });
}

#[test]
fn failed_send_returns_the_message() {
    for_all_backends(async |fixture| {
        let via = fixture.registry.via::<u32>("names", "sink");
        let rejected = via.try_send(7).map_err(ViaError::into_message);
        assert_eq!(rejected, Err(7));
        let rejected = via.send_within(LIMIT, 8).await;
        assert_eq!(rejected.map_err(ViaError::into_message), Err(8));
        let process = fixture.idle_process();
        let (address, mut mailbox) = mailbox::<u32>(1, FullPolicy::Wait);
        let registration = Registration::new("names", "sink", process).address(&address);
        fixture.registry.register(registration).await.unwrap();
        via.try_send(1).unwrap();
        assert!(matches!(via.try_send(2), Err(ViaError::Delivery(_))));
        let full = via.send_within(Duration::from_millis(5), 3).await;
        assert!(matches!(full, Err(ViaError::Delivery(_))));
        assert_eq!(mailbox.try_receive(), Some(1));
        drop(mailbox);
        assert!(matches!(via.try_send(2), Err(ViaError::Delivery(_))));
    });
}
