//! The switch of a whole cluster. The scenario `registry_systems` interrupts it.

use futures_util::future::try_join_all;
use steadfast::registry::ClusterBackend::{Consistent, Replicated};
use steadfast::registry::{Query, Registration, Registry, SwitchError, SwitchOptions};
use steadfast::runtime::NodeId;
use steadfast::status::MemberState;

use super::systems::{
    GROUPS, SCOPE, assert_held, changes, cluster, consistent, consistent_config, register,
    registries, registry, replicated, with_store,
};
use crate::conformance::actors::is_reported;
use crate::conformance::harness::{SECOND, assert_contains, assert_matches};

#[test]
fn switch_keeps_names_revisions_and_values_without_a_notice() {
    cluster(3).system(with_store).run(|world| async move {
        let all = registries(&world).await;
        for (registry, name) in all.iter().zip(["a", "b", "c"]) {
            let holder = register(registry, name).await?;
            let joins = vec![Registration::new(GROUPS, "pool", holder); 2];
            registry.register_all(joins).await?;
        }
        all[1].put_meta("old", true).await?;
        world.sleep(SECOND).await;
        let view = |registry: &Registry| [SCOPE, GROUPS].map(|scope| registry.list(scope));
        let views = || all.each_ref().map(view);
        let before = views();
        let watch = |registry: &Registry| registry.watch(SCOPE, Query::all()).unwrap();
        let mut watches = all.each_ref().map(watch);
        for (round, backend) in (0..).zip([Consistent, Replicated, Consistent, Consistent]) {
            all[2].put_meta("round", round).await?;
            if round == 2 {
                all[1].delete_meta("old").await?;
            }
            all[1].switch_cluster(backend, SECOND * 10).await?;
            for registry in &all {
                assert_eq!(registry.backend_kind(), backend.to_string());
                assert_eq!(registry.meta("round"), Some(round.into()));
                assert_eq!(registry.meta("old").is_some(), round < 2);
                assert_held(registry, "a").await;
                assert!(registry.audit().is_empty());
            }
        }
        world.sleep(SECOND * 12).await;
        assert_eq!(views(), before);
        assert_eq!(watches.each_mut().map(changes), [[], [], []]);
        assert!(world.incidents().is_empty(), "{:?}", world.incidents());
        let status = world.system(NodeId(1)).await.status().await;
        let mut members = status.members.iter();
        assert!(members.all(|member| member.state != MemberState::Left));
        Ok(())
    });
}

#[test]
fn restarted_node_follows_the_cluster() {
    cluster(3)
        .system(consistent)
        .restart("n2", SECOND * 6..SECOND * 7)
        .run(|world| async move {
            let [first, ..] = registries(&world).await;
            let holder = register(&first, "billing").await?;
            first.switch_cluster(Replicated, SECOND * 10).await?;
            world.sleep_until(SECOND * 10).await;
            let [_, second, _] = registries(&world).await;
            assert_eq!(second.backend_kind(), "replicated");
            assert!(is_reported(&world, "update the configuration"));
            assert_eq!(second.whereis(SCOPE, "billing")?, Some(holder));
            Ok(())
        });
}

#[test]
fn switch_is_refused_if_a_node_cannot_take_part() {
    // Like a node of an earlier release, n3 is a member without a record.
    let test = cluster(3).system_per_node(|id, builder| match id.0 {
        3 => builder.store(),
        _ => consistent(builder),
    });
    test.run(|world| async move {
        world.sleep(SECOND * 2).await;
        let first = registry(&world, 1).await;
        let refused = first.switch_cluster(Replicated, SECOND * 10).await;
        let error = refused.unwrap_err();
        assert_matches!(error, SwitchError::NodesAbsent { nodes, .. } if *nodes == [NodeId(3)]);
        assert_contains(error, ".registry(RegistryConfig::new())");
        Ok(())
    });
    cluster(3).system(replicated).run(|world| async move {
        let [first, ..] = registries(&world).await;
        let refused = first.switch_cluster(Consistent, SECOND).await;
        assert_eq!(refused, Err(SwitchError::NoCluster));
        Ok(())
    });
}

#[test]
fn gateway_takes_part_with_an_empty_registry() {
    let test = cluster(3).system_per_node(|id, builder| match id.0 {
        3 => builder.messaging().learner().replicated_names(),
        _ => with_store(builder),
    });
    test.run(|world| async move {
        let [first, ..] = registries(&world).await;
        register(&first, "billing").await?;
        Ok(first.switch_cluster(Consistent, SECOND * 10).await?)
    });
}

#[test]
fn switch_repairs_a_split_unless_a_name_or_a_value_conflicts() {
    for backend in [Consistent, Replicated] {
        cluster(3).system(with_store).run(move |world| async move {
            let all = registries(&world).await;
            let spec = consistent_config().backend_spec()?;
            let options = SwitchOptions::within(SECOND * 5);
            all[2].switch_to(spec, options).await?;
            let switch = || all[0].switch_cluster(backend, SECOND * 20);
            let holders = [
                register(&all[0], "billing").await?,
                register(&all[2], "billing").await?,
            ];
            assert_contains(switch().await.unwrap_err(), "s:billing is also held by");
            let kinds = all.each_ref().map(Registry::backend_kind);
            assert_eq!(kinds, ["replicated", "replicated", "consistent"]);
            all[0].node().kill(holders[0]);
            all[2].put_meta("release", 1).await?;
            all[0].put_meta("release", 2).await?;
            assert_contains(switch().await.unwrap_err(), "values differ");
            all[2].put_meta("release", 2).await?;
            switch().await?;
            assert_eq!(all[0].whereis(SCOPE, "billing")?, Some(holders[1]));
            Ok(())
        });
    }
}

#[test]
fn switch_replaces_the_values_of_an_earlier_use_at_the_limit() {
    cluster(3).system(consistent).run(|world| async move {
        let [first, second, _] = registries(&world).await;
        try_join_all((0..1_024).map(|n| first.put_meta(format!("old {n}"), true))).await?;
        first.switch_cluster(Replicated, SECOND * 10).await?;
        for number in 0..1_024 {
            first.delete_meta(&format!("old {number}")).await?;
            first.put_meta(format!("new {number}"), true).await?;
        }
        first.switch_cluster(Consistent, SECOND * 10).await?;
        assert_eq!(second.meta("old 7"), None);
        assert_eq!(second.meta("new 7"), Some(true.into()));
        Ok(())
    });
}

#[test]
fn switch_that_fills_the_store_frees_it_again() {
    let test = cluster(3).system(|builder| {
        with_store(builder).configure(|config| config.quota_bytes = Some(20_000))
    });
    test.run(|world| async move {
        let [first, ..] = registries(&world).await;
        for field in 0..300 {
            first.put_meta(format!("{field}"), "x".repeat(60)).await?;
        }
        let switched = first.switch_cluster(Consistent, SECOND * 10).await;
        assert_matches!(switched, Err(SwitchError::Undone { .. }));
        let system = world.system(NodeId(1)).await;
        system.store()?.put("application", vec![0; 15_000]).await?;
        assert!(first.meta("0").is_some());
        Ok(())
    });
}

#[test]
fn invalid_record_is_reported() {
    let test = cluster(3)
        .system(|builder| with_store(builder).configure(|config| config.cluster = "shop".into()));
    test.run(|world| async move {
        registries(&world).await;
        let key = "steadfast/registry-backend/shop/choice";
        let system = world.system(NodeId(1)).await;
        system.store()?.put(key, "text").await?;
        world.sleep(SECOND * 2).await;
        assert!(is_reported(&world, key));
        Ok(())
    });
}
