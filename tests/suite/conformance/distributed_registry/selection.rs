//! The store and the settings of a backend, at a start and in the switch of one node.

use steadfast::System;
use steadfast::event::HealthStatus;
use steadfast::membership::MembershipConfig;
use steadfast::registry::consistent::{Consistent, ConsistentConfig};
use steadfast::registry::replicated::ReplicatedConfig;
use steadfast::registry::{
    BackendConfig, ClusterBackend, FailOver, MonitorConfig, Registration, Registry, RegistryConfig,
    RegistryError, Removal, SwitchError, SwitchOptions,
};
use steadfast::runtime::{Identity as _, NodeId};
use steadfast_sim::{SimRuntime, TestError};

use super::systems::{
    GROUPS, SCOPE, assert_held, cluster, consistent, consistent_config, register, registries,
    replicated, with_default_backend, with_store,
};
use crate::conformance::actors::is_reported;
use crate::conformance::harness::{SECOND, assert_contains, assert_matches};

const WITHIN: SwitchOptions = SwitchOptions::within(SECOND.saturating_mul(5));

fn replicated_config() -> RegistryConfig {
    let members = MembershipConfig::lan("c").seeds([1, 2, 3].map(NodeId));
    let backend = BackendConfig::replicated(members, ReplicatedConfig::default());
    RegistryConfig::new().backend(backend)
}

/// Switches one node to the backend of `config`.
async fn switch(registry: &Registry, config: RegistryConfig) -> Result<(), TestError> {
    registry.switch_to(config.backend_spec()?, WITHIN).await?;
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn nodes_without_peers_share_the_names_in_their_store() {
    let server = System::builder().id(9).store().start().await.unwrap();
    let start = |id| {
        let store = server.store().unwrap().clone();
        consistent(System::builder().id(id).store_from(move |_| store.clone())).start()
    };
    let (one, other, second) = futures_util::future::join3(start(1), start(1), start(2)).await;
    let duplicate = format!("{:?}", one.as_ref().and(other.as_ref()).map(drop));
    let (first, second) = (one.or(other).unwrap(), second.unwrap());
    register(first.registry().unwrap(), "billing")
        .await
        .unwrap();
    assert_held(second.registry().unwrap(), "billing").await;
    assert!(duplicate.contains("its own `id`"), "{duplicate}");
    for system in [first, second, server] {
        system.stop().await.unwrap();
    }
}

#[test]
fn nodes_that_switch_one_by_one_share_the_store_and_a_restarted_one_is_not_ready() {
    cluster(3)
        .system(with_store)
        .restart("n2", SECOND * 5..SECOND * 6)
        .run(|world| async move {
            let all = registries(&world).await;
            for registry in &all {
                switch(registry, consistent_config()).await?;
            }
            register(&all[0], "billing").await?;
            assert_held(&all[1], "billing").await;
            world.sleep_until(SECOND * 10).await;
            let restarted = world.system(NodeId(2)).await;
            assert!(!restarted.ready().await.ok);
            assert!(world.system(NodeId(1)).await.ready().await.ok);
            switch(restarted.registry()?, consistent_config()).await?;
            assert!(restarted.ready().await.ok);
            Ok(())
        });
}

#[test]
fn name_has_one_holder_in_a_partition_by_default() {
    let test = cluster(3).system(|builder| with_default_backend(builder.store()));
    test.partition("n3", SECOND * 3..SECOND * 60)
        .run(|world| async move {
            let [first, _, third] = registries(&world).await;
            world.sleep_until(SECOND * 20).await;
            register(&first, "billing").await?;
            assert!(register(&third, "billing").await.is_err());
            Ok(())
        });
}

#[tokio::test(start_paused = true)]
async fn cluster_without_a_store_must_select_replicated() {
    let builder = System::builder().nodes([1, 2]).names(SCOPE);
    let error = builder.clone().start().await.unwrap_err();
    assert_contains(error, "`.replicated_names()`");

    let config = toml::from_str("registry.backend.kind = 'replicated'").unwrap();
    let configured = System::from_config(config).nodes([1, 2]);
    for builder in [builder.replicated_names(), configured] {
        let system = builder.start().await.unwrap();
        assert_eq!(system.registry().unwrap().backend_kind(), "replicated");
        system.stop().await.unwrap();
    }
}

#[test]
fn node_with_the_default_backend_shares_the_names_of_a_running_replicated_cluster() {
    let test =
        cluster(3).rolling_upgrade(with_store, |builder| with_default_backend(builder.store()));
    // The plan of this seed upgrades every node, and rolls none back.
    let test = test.seeds(0..1);
    test.no_faults().run(|world| async move {
        let is_upgraded = || (1..=3).all(|node| world.is_upgraded(NodeId(node)));
        assert!(world.until(SECOND * 150, is_upgraded).await);
        let all = registries(&world).await;
        assert_eq!(
            all.each_ref().map(Registry::backend_kind),
            ["replicated"; 3]
        );
        assert!(is_reported(&world, "registry switch consistent"));

        // A node takes part in a switch once its record is written.
        world.sleep(SECOND * 2).await;
        all[0]
            .switch_cluster(ClusterBackend::Consistent, SECOND * 10)
            .await?;
        assert_eq!(
            all.each_ref().map(Registry::backend_kind),
            ["consistent"; 3]
        );
        Ok(())
    });
}

#[test]
fn restart_of_all_nodes_on_raft_keeps_the_backend_replicated() {
    let test = cluster(3).system(|builder| match this_incarnation() {
        1 => with_store(builder),
        _ => with_default_backend(builder.store()),
    });
    let down = || SECOND * 5..SECOND * 40;
    let test = test.restart("n1", down()).restart("n2", down());
    test.restart("n3", down()).run(|world| async move {
        world.sleep_until(SECOND * 45).await;
        for registry in registries(&world).await {
            assert_eq!(registry.backend_kind(), "replicated");
        }
        assert!(is_reported(&world, "registry switch consistent"));
        Ok(())
    });
}

fn this_incarnation() -> u64 {
    SimRuntime::current().map_or(1, |runtime| runtime.incarnation().0.into())
}

#[test]
fn node_that_lists_only_itself_shares_its_names_with_nodes_that_join() {
    let test = cluster(3).no_faults();
    test.run(|world| async move {
        let mut systems = Vec::new();
        for id in 1..=3 {
            let builder = System::builder().id(id).nodes([1, id]).store();
            let builder = if id == 1 { builder } else { builder.join() };
            let node = world.node(NodeId(id)).ok_or("the node is down")?;
            systems.push(with_default_backend(builder).start_on(&node).await?);
        }
        let holder = register(systems[0].registry()?, "billing").await?;
        for system in &systems {
            assert_eq!(assert_held(system.registry()?, "billing").await, holder);
        }
        Ok(())
    });
}

#[tokio::test]
async fn only_a_node_without_peers_may_keep_its_names_in_memory() {
    let standalone = System::builder().names(SCOPE);
    let system = standalone.clone().store().start().await.unwrap();
    assert_eq!(system.registry().unwrap().backend_kind(), "memory");
    system.stop().await.unwrap();

    let first = standalone.peers([(1, "127.0.0.1:0")]).without_tls();
    let error = first.clone().start().await.unwrap_err();
    assert_contains(error, "`.replicated_names()`");
    let system = first.replicated_names().start().await.unwrap();
    assert_eq!(system.registry().unwrap().backend_kind(), "replicated");
    system.stop().await.unwrap();
}

#[test]
fn cluster_without_a_store_refuses_consistent_and_reports_a_local_backend() {
    cluster(3).system(replicated).run(|world| async move {
        let [first, ..] = registries(&world).await;
        let refused = switch(&first, consistent_config()).await;
        assert!(refused.unwrap_err().to_string().contains("needs a `store`"));
        switch(&first, RegistryConfig::new()).await?;
        assert_contains(first.health().detail, "its cluster uses replicated");
        Ok(())
    });
}

#[test]
fn switch_to_every_backend_keeps_the_settings_and_revisions() {
    let strict = || RegistryConfig::new().owner_only().entries_max(3);
    cluster(1)
        .system(move |builder| with_store(builder).registry(strict()))
        .run(|world| async move {
            let system = world.system(NodeId(1)).await;
            let registry = system.registry()?;
            let holder = register(registry, "a").await?;
            let joins = vec![Registration::new(GROUPS, "pool", holder); 2];
            registry.register_all(joins).await?;
            let entries = || [SCOPE, GROUPS].map(|scope| registry.list(scope));
            let before = entries();
            for backend in [
                Consistent::spec(ConsistentConfig::default(), system.store()?.clone())?,
                replicated_config().backend_spec()?,
                RegistryConfig::new().backend_spec()?,
            ] {
                registry.switch_to(backend, WITHIN).await?;
                assert_eq!(entries(), before);
                let removed = registry.unregister(Removal::new(SCOPE, "a")).await;
                assert_matches!(removed, Err(RegistryError::NotOwner { .. }));
                let registered = register(registry, "b").await;
                assert_matches!(registered, Err(RegistryError::LimitReached { .. }));
            }
            Ok(())
        });
}

#[test]
fn node_leaves_the_clusters_backend_only_on_request_and_reports_it() {
    cluster(3).system(consistent).run(|world| async move {
        let [first, second, _] = registries(&world).await;
        register(&first, "billing").await?;
        world.sleep(SECOND).await;
        let switch =
            |options| second.switch_to(replicated_config().backend_spec().unwrap(), options);
        let refused = switch(WITHIN).await;
        assert_eq!(refused, Err(SwitchError::RemoteEntries { entries: 1 }));
        switch(WITHIN.giving_up_remote_entries()).await?;
        world.sleep(SECOND).await;
        let split = "uses the backend replicated, but n1 uses consistent";
        assert!(second.health().detail.contains(split));
        assert_eq!(first.health().status, HealthStatus::Degraded);
        assert!(is_reported(&world, split));
        Ok(())
    });
}

#[test]
fn node_returns_to_the_clusters_backend_after_a_failover() {
    let fail_over = FailOver::to(BackendConfig::memory()).giving_up_remote_entries();
    let config = RegistryConfig::new().monitor(MonitorConfig::new().fail_over(fail_over));
    let test = cluster(3).system(move |builder| consistent(builder).registry(config.clone()));
    test.partition("n3", SECOND * 3..SECOND * 25)
        .run(|world| async move {
            let [first, _, third] = registries(&world).await;
            let winner = register(&first, "billing").await?;
            first.put_meta("old", true).await?;
            world.sleep_until(SECOND * 24).await;
            assert_eq!(third.health().status, HealthStatus::Degraded);
            first.delete_meta("old").await?;
            let loser = register(&third, "billing").await?;
            let kept = register(&third, "own").await?;
            world.sleep(SECOND * 10).await;
            assert_eq!(third.whereis(SCOPE, "billing")?, Some(winner));
            assert_eq!(first.whereis(SCOPE, "own")?, Some(kept));
            assert!(!third.node().is_alive(loser));
            assert_eq!(first.meta("old"), None);
            Ok(())
        });
}
