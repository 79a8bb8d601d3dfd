//! The registry's budgets: one party exhausts each, and a bystander is still served.

use std::fmt::Debug;

use futures_util::future::{join, join_all, try_join_all};
use steadfast::registry::consistent::ConsistentConfig;
use steadfast::registry::{
    BackendConfig, ClusterBackend, Keys, Registration, RegistryConfig, RegistryError, Removal,
};
use steadfast::runtime::NodeId;
use steadfast_sim::World;

use super::systems::{
    SCOPE, cluster, consistent, consistent_config, idle, register, registries, registry,
    replicated, with_store,
};
use crate::conformance::harness::{SECOND, assert_contains};

/// Asserts that only the last result is an error, and that it and an incident of n1 name `limit`.
async fn assert_last_refused<T: Debug>(
    world: &World,
    mut results: Vec<Result<T, RegistryError>>,
    limit: &str,
) {
    assert_contains(results.pop().unwrap().unwrap_err(), limit);
    assert_eq!(results.into_iter().find_map(Result::err), None);
    let incidents = world.system(NodeId(1)).await.status().await.incidents;
    assert_contains(format!("{incidents:?}"), limit);
}

#[test]
fn node_at_entries_max_keeps_its_names_and_other_nodes_register() {
    let memory = RegistryConfig::new;
    for (nodes, config) in [(1, memory()), (3, memory()), (3, consistent_config())] {
        let config = config.entries_max(2);
        let test = cluster(nodes).system(move |system| with_store(system).registry(config.clone()));
        test.run(move |world| async move {
            let first = registry(&world, 1).await;
            let results = join_all(["a", "b", "c"].map(|name| register(&first, name))).await;
            let holder = results[0].clone()?;
            let limit = "registrations on this node has reached its limit of 2";
            assert_last_refused(&world, results, limit).await;
            first
                .register(Registration::new(SCOPE, "a", holder))
                .await?;
            if nodes > 1 {
                register(&registry(&world, 2).await, "c").await?;
            }
            first.unregister(Removal::new(SCOPE, "b")).await?;
            register(&first, "d").await?;
            Ok(())
        });
    }
}

#[test]
fn names_and_existing_values_are_served_at_the_limits_of_scopes_and_values() {
    let backends = [replicated, replicated, consistent];
    // A single node has the backend `memory`, and `consistent` has no limit of scopes.
    let limits = [
        (1, Some(65_536), 1_024),
        (2, Some(10_000), 4_096),
        (1, None, 1_024),
    ];
    for (backend, (nodes, scopes, values)) in backends.into_iter().zip(limits) {
        cluster(nodes).system(backend).run(move |world| async move {
            let first = registry(&world, 1).await;
            if let Some(scopes) = scopes {
                let open = |number: usize| first.open_scope(number.to_string(), Keys::Unique);
                let results = join_all((first.scopes().len()..=scopes).map(open)).await;
                assert_last_refused(&world, results, "scopes has reached its limit").await;
            }
            let put = |number: usize| first.put_meta(number.to_string(), true);
            let results = join_all((0..=values).map(put)).await;
            assert_last_refused(&world, results, "values has reached its limit").await;
            register(&first, "bystander").await?;
            assert_eq!(first.put_meta("0", false).await?, Some(true.into()));
            assert_eq!(first.delete_meta("1").await?, Some(true.into()));
            Ok(())
        });
    }
}

#[test]
fn other_name_is_locked_at_the_limit_of_waiters() {
    cluster(1).system(replicated).run(|world| async move {
        let first = registry(&world, 1).await;
        let guard = first.lock(SCOPE, "a", SECOND).await?;
        let lock = async |name| first.lock(SCOPE, name, SECOND * 5).await.map(drop);
        let bystander = async {
            world.sleep(SECOND).await;
            lock("b").await.map(|()| drop(guard))
        };
        let (results, locked) = join(join_all(["a"; 1_025].map(lock)), bystander).await;
        assert_last_refused(&world, results, "s:a has reached its limit of 1024").await;
        Ok(locked?)
    });
}

#[test]
fn removals_and_a_switch_are_served_at_queue_max() {
    let mut session = ConsistentConfig::default();
    session.queue_max = 4;
    let config = RegistryConfig::new().backend(BackendConfig::consistent(session));
    let test = cluster(3).system(move |system| with_store(system).registry(config.clone()));
    test.run(|world| async move {
        let [first, second, _] = registries(&world).await;
        register(&first, "old").await?;
        first.put_meta("old", true).await?;
        let process = idle(&first);
        let flood = (0..5).map(|name| Registration::new(SCOPE, name.to_string(), process));
        let flood = join_all(flood.map(|row| first.register(row)));
        let removal = first.unregister(Removal::new(SCOPE, "old"));
        let (results, removed) = join(flood, join(removal, first.delete_meta("old"))).await;
        removed.0.and(removed.1)?;
        assert_last_refused(&world, results, "4 changes (`queue_max`)").await;

        // A switch copies all values at once.
        let switch = |backend| first.switch_cluster(backend, SECOND * 10);
        switch(ClusterBackend::Replicated).await?;
        try_join_all((0..9).map(|number| first.put_meta(number.to_string(), true))).await?;
        switch(ClusterBackend::Consistent).await?;
        assert_eq!(second.meta("8"), Some(true.into()));
        Ok(())
    });
}
