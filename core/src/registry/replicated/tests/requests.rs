//! Tests of requests from local callers.

use super::network::{GROUPS, Network, SCOPE};
use crate::registry::data::{
    Cause, Handle, Key, Keys, Metadata, Registration, RegistryChange, RegistryError, Update, Value,
};
use crate::registry::replicated::ReplicatedConfig;
use crate::testing::assert_matches;

#[test]
fn remote_name_cannot_be_registered_or_changed() {
    let mut network = Network::with_nodes(2);
    let holder = network.claim(1, "k");
    network.settle();
    let key = Key::new(SCOPE, "k");
    let taken = network.register(2, SCOPE, "k");
    let error = RegistryError::AlreadyRegistered {
        key: key.clone(),
        holder,
    };
    assert_eq!(taken, Err(error));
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
    let same = network
        .submit(1, request.clone())
        .expect("the process holds the name");
    assert!(!same.fresh && network.changes(1).is_empty());
    assert_eq!(
        same.entry
            .handle
            .as_ref()
            .and_then(|handle| handle.get().copied()),
        Some(7_u32)
    );
    let other = request.metadata(Metadata::new().with("a", 1));
    let updated = network
        .submit(1, other)
        .expect("the process holds the name");
    assert!(updated.entry.revision > same.entry.revision);
    assert_matches!(network.changes(1)[..], [RegistryChange::Updated { .. }]);
    network.settle();
    let remote = network
        .node(2)
        .seen
        .values()
        .find(|entry| entry.process == process);
    assert!(
        remote.is_some_and(|entry| entry.handle.is_none() && entry.metadata.get("a").is_some())
    );
}

#[test]
fn handle_is_dropped_with_its_registration() {
    let mut network = Network::with_nodes(2);
    let value = std::sync::Arc::new(());
    let process = network.process(1);
    let handle = Handle::new(value.clone());
    network
        .submit(1, Registration::new(SCOPE, "k", process).handle(handle))
        .expect("the name is free");
    // A snapshot for the other node, and the log, must not keep it either.
    network.settle();
    network.exit(process);
    network.changes(1);
    assert_eq!(std::sync::Arc::strong_count(&value), 1);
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
    assert_eq!(
        all(&mut network, &["a", "c", "a"]).map(|all| all.len()),
        Ok(3)
    );
    assert_eq!(
        network.changes(1).len(),
        2,
        "the third row repeats the first"
    );
}

#[test]
fn locally_closed_scope_stays_closed_while_peers_use_it() {
    let mut network = Network::with_nodes(2);
    network.claim(1, "a");
    network.claim(2, "b");
    network
        .register(1, GROUPS, "g")
        .expect("the scope has groups");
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
    assert_eq!(
        network.register(1, SCOPE, "d"),
        Err(RegistryError::UnknownScope { scope })
    );
    assert_eq!(
        network.node(1).seen.len(),
        1,
        "the other scope is untouched"
    );
    assert_eq!(network.holder(2, "a"), None);
    assert!(network.holder(2, "b").is_some() && network.holder(2, "c").is_some());
    let keys = Keys::Unique;
    let opened = network.try_on(1, |replica| replica.open_scope(&SCOPE.into(), keys));
    assert_eq!(opened, Some(Ok(())));
    network.settle();
    assert!(network.holder(1, "b").is_some() && network.holder(1, "c").is_some());
}

#[test]
fn each_limit_is_reported_in_its_error() {
    let config = ReplicatedConfig {
        entries_max: 1,
        scopes_max: 2,
        meta_max: 1,
        ..ReplicatedConfig::default()
    };
    let mut network = Network::new(1, config);
    network.claim(1, "a");
    let is_full = |error: RegistryError, expected| {
        let RegistryError::LimitReached { limit, .. } = error else {
            return false;
        };
        limit == expected
    };
    assert!(
        network
            .register(1, SCOPE, "b")
            .is_err_and(|error| is_full(error, 1))
    );
    let opened = network.try_on(1, |replica| replica.open_scope(&"x".into(), Keys::Unique));
    assert!(opened.is_some_and(|result| result.is_err_and(|error| is_full(error, 2))));
    let mut put = |field: &str| {
        let field = field.into();
        let value = Some(Value::Null);
        network.on(1, |replica| replica.write_meta(field, value))
    };
    assert_eq!(put("f"), Ok(None));
    assert_eq!(put("f"), Ok(Some(Value::Null)));
    assert!(put("g").is_err_and(|error| is_full(error, 1)));
}
