//! Tests of requests from local callers.

use super::network::{GROUPS, Network, SCOPE};
use crate::registry::data::{
    Cause, Handle, Key, Keys, Metadata, Registration, RegistryChange, RegistryError, Removal,
    Update,
};
use crate::registry::replicated::inspection::{export, import};
use crate::registry::replicated::replica::Replica;
use crate::testing::assert_matches;

#[test]
fn remote_name_cannot_be_registered_or_changed() {
    let mut network = Network::with_nodes(2);
    let holder = network.claim(1, "k");
    network.settle();
    let key = Key::new(SCOPE, "k");
    let taken = RegistryError::AlreadyRegistered { key, holder };
    assert_eq!(network.register(2, SCOPE, "k"), Err(taken));
    let not_local = RegistryError::NotLocal { process: holder };
    assert_eq!(network.unregister(2, SCOPE, "k"), Err(not_local.clone()));
    let update = Update::replace(SCOPE, "k", Metadata::new().with("a", 1));
    let updated = network.try_on(2, |replica| replica.update(update));
    assert_eq!(updated, Some(Err(not_local.clone())));
    let remote = network.submit(2, Registration::new(SCOPE, "other", holder));
    assert_eq!(remote, Err(not_local));
}

#[test]
fn registering_again_replaces_metadata_and_handle() {
    let mut network = Network::with_nodes(2);
    let process = network.claim(1, "k");
    network.changes(1);
    let request = Registration::new(SCOPE, "k", process).handle(Handle::new(7_u32));
    let same = network.submit(1, request.clone()).unwrap();
    assert!(!same.fresh && network.changes(1).is_empty());
    assert_eq!(same.entry.handle.as_ref().unwrap().get(), Some(&7_u32));
    let other = request.metadata(Metadata::new().with("a", 1));
    let updated = network.submit(1, other).unwrap();
    assert!(updated.entry.revision > same.entry.revision);
    assert_matches!(network.changes(1)[..], [RegistryChange::Updated { .. }]);
    network.settle();
    let mut seen = network.node(2).seen.values();
    let remote = seen.find(|entry| entry.process == process).unwrap();
    assert!(remote.handle.is_none() && remote.metadata.get("a").is_some());
}

#[test]
fn handle_is_dropped_with_its_registration() {
    let mut network = Network::with_nodes(2);
    let value = std::sync::Arc::new(());
    let process = network.process(1);
    let request = Registration::new(SCOPE, "k", process).handle(Handle::new(value.clone()));
    network.submit(1, request).expect("the name is free");
    // A snapshot for the other node, and the log, must not keep it either.
    network.settle();
    network.exit(process);
    network.changes(1);
    assert_eq!(std::sync::Arc::strong_count(&value), 1);
}

#[test]
fn leave_removes_the_oldest_join_first() {
    let mut network = Network::with_nodes(2);
    let process = network.process(1);
    let request = Registration::new(GROUPS, "g", process);
    let first = network.submit(1, request.clone()).unwrap();
    let second = network.submit(1, request).unwrap();
    network.settle();
    assert_eq!(network.node(2).seen.len(), 2);
    let removal = Removal::new(GROUPS, "g").of(process);
    let mut leave = || network.on(1, |replica| replica.unregister(&removal));
    assert_eq!(leave(), Ok(first.entry));
    assert_eq!(leave(), Ok(second.entry));
    let key = Key::new(GROUPS, "g");
    assert_eq!(leave(), Err(RegistryError::NotJoined { key, process }));
    network.settle();
    assert!(network.node(2).seen.is_empty());
}

#[test]
fn batch_is_atomic() {
    let mut network = Network::with_nodes(2);
    network.claim(2, "b");
    network.settle();
    let process = network.process(1);
    let request = |name| Registration::new(SCOPE, name, process);
    let all = |network: &mut Network, names: &[&'static str]| {
        let batch = names.iter().map(|name| request(*name)).collect();
        network.on(1, |replica| replica.register_all(batch, &|_| true))
    };
    network.changes(1);
    let rejected = all(&mut network, &["a", "b", "c"]);
    assert_matches!(rejected, Err((1, RegistryError::AlreadyRegistered { .. })));
    assert!(network.changes(1).is_empty());
    assert_eq!(all(&mut network, &["a", "c", "a"]).unwrap().len(), 3);
    let changes = network.changes(1);
    assert_eq!(changes.len(), 2, "the third row repeats the first");
}

#[test]
fn locally_closed_scope_stays_closed_while_peers_use_it() {
    let mut network = Network::with_nodes(2);
    network.claim(1, "a");
    network.claim(2, "b");
    network.register(1, GROUPS, "g").unwrap();
    network.settle();
    network.changes(1);
    let close = |network: &mut Network| network.on(1, |replica| replica.close_scope(&SCOPE.into()));
    assert_eq!(close(&mut network), Ok(2));
    let causes = network.changes(1).into_iter().map(|change| {
        let RegistryChange::Unregistered { cause, .. } = change else {
            panic!("{change:?}");
        };
        cause
    });
    let causes: Vec<_> = causes.collect();
    assert_eq!(causes, [Cause::ScopeClosed, Cause::ScopeClosed]);
    network.claim(2, "c");
    network.rounds(3);
    let scope = SCOPE.into();
    let unknown = RegistryError::UnknownScope { scope };
    assert_eq!(network.register(1, SCOPE, "d"), Err(unknown));
    let seen = network.node(1).seen.len();
    assert_eq!(seen, 1, "the other scope is untouched");
    assert_eq!(network.holder(2, "a"), None);
    assert!(network.holder(2, "b").is_some() && network.holder(2, "c").is_some());
    assert_eq!(network.open(1, SCOPE, Keys::Unique), Ok(()));
    network.settle();
    assert!(network.holder(1, "b").is_some() && network.holder(1, "c").is_some());
}

#[test]
fn imported_entries_are_replicated_by_the_next_replica() {
    let mut network = Network::with_nodes(2);
    let process = network.claim(1, "k");
    network.claim(2, "far");
    network.settle();
    let replica = network.replica(1);
    let snapshot = export(replica);
    assert_eq!((snapshot.entries.len(), snapshot.remote_entries), (1, 1));
    network.try_on(1, Replica::end);
    network.deliver_all();
    assert_eq!(network.holder(2, "k"), None, "the replica has terminated");
    network.replace(1);
    network.node(1).alive.insert(process);
    let imported = network.try_on(1, |replica| import(replica, snapshot));
    assert_eq!(imported, Some(Ok(())));
    network.heal_and_settle();
    assert_eq!(network.holder(2, "k"), Some(process));
}
