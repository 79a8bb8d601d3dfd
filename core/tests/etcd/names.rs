//! The `consistent` registry on a real etcd.

use std::time::Duration;

use steadfast::System;
use steadfast::process::{ProcessId, ProcessSpec};
use steadfast::registry::consistent::{Consistent, ConsistentConfig};
use steadfast::registry::{ClusterBackend, Registration, Registry, Removal, SwitchOptions};
use steadfast::runtime::Clock as _;

use super::refusals::{fill, small};
use super::server::{Server, configured, connect, free_port, node, with_etcd};

const TIMEOUT: Duration = Duration::from_secs(20);

async fn consistent(server: &Server, settings: &str) -> (System, Registry) {
    let settings = format!("registry.backend.kind = 'consistent'\n{settings}");
    let system = configured([server], &settings).names("s").start().await;
    let system = system.unwrap();
    let registry = system.registry().unwrap().clone();
    (system, registry)
}

fn idle(system: &System) -> ProcessId {
    let body = |_| std::future::pending::<()>();
    system.node().start(ProcessSpec::new("idle"), body).unwrap()
}

async fn until(system: &System, condition: impl Fn() -> bool) {
    let deadline = system.node().runtime().now() + TIMEOUT;
    while !condition() {
        assert!(system.node().runtime().now() < deadline, "timed out");
        system.sleep(Duration::from_millis(20)).await;
    }
}

/// Starts the nodes 1 and 2 of a cluster with the backend `replicated`.
async fn replicated(server: &Server) -> (System, System) {
    let peers = [1, 2].map(|id| (id, format!("127.0.0.1:{}", free_port())));
    let start = |id| {
        configured([server], "")
            .id(id)
            .peers(peers.clone())
            .without_tls()
            .names("s")
            .replicated_names()
            .start()
    };
    tokio::try_join!(start(1), start(2)).unwrap()
}

#[test]
fn switch_is_refused_and_keeps_the_names_of_another_cluster_with_an_equal_node_id() {
    with_etcd(async {
        let server = Server::start();
        let (first, second) = replicated(&server).await;
        let shop = first.registry().unwrap();
        let (system, billing) = consistent(&server, "cluster = 'billing'\nid = 1").await;
        let payer = Registration::new("s", "payer", idle(&system));
        for writer in ["`billing`", "an unknown cluster"] {
            billing.register(payer.clone()).await.unwrap();
            let switched = shop.switch_cluster(ClusterBackend::Consistent, TIMEOUT);
            let refused = switched.await.unwrap_err().to_string();
            assert!(refused.contains(writer), "{refused}");
            assert!(refused.contains("`id`"), "{refused}");
            let removal = Removal::new("s", "payer");
            billing.unregister(removal).await.unwrap();
            // Like 0.1.6, this backend does not record its cluster.
            let store = system.store().unwrap().clone();
            let spec = Consistent::spec(ConsistentConfig::default(), store).unwrap();
            let options = SwitchOptions::within(TIMEOUT);
            billing.switch_to(spec, options).await.unwrap();
        }
        let _ = tokio::join!(first.stop(), second.stop(), system.stop());
    });
}

#[test]
fn switch_replaces_only_the_values_that_its_own_cluster_has_written() {
    with_etcd(async {
        let server = Server::start();
        let (first, second) = replicated(&server).await;
        let shop = first.registry().unwrap();
        let switch = |backend| shop.switch_cluster(backend, TIMEOUT);
        shop.put_meta("stale", 1).await.unwrap();
        switch(ClusterBackend::Consistent).await.unwrap();
        switch(ClusterBackend::Replicated).await.unwrap();
        shop.delete_meta("stale").await.unwrap();

        let (system, billing) = consistent(&server, "cluster = 'billing'\nid = 9").await;
        billing.put_meta("rate", 7).await.unwrap();
        let _ = system.stop().await;
        // A switch that copies an equal value does not become its writer.
        for _ in 0..2 {
            let refused = switch(ClusterBackend::Consistent).await.unwrap_err();
            assert!(refused.to_string().contains("`billing`"), "{refused}");
            shop.put_meta("rate", 7).await.unwrap();
            switch(ClusterBackend::Consistent).await.unwrap();
            assert_eq!(shop.meta("stale"), None);
            switch(ClusterBackend::Replicated).await.unwrap();
            shop.put_meta("rate", 8).await.unwrap();
        }

        // A switch does not restore its copy of a value that the writer has deleted.
        shop.put_meta("rate", 7).await.unwrap();
        let (system, billing) = consistent(&server, "cluster = 'billing'\nid = 9").await;
        billing.delete_meta("rate").await.unwrap();
        let refused = switch(ClusterBackend::Consistent).await.unwrap_err();
        assert!(refused.to_string().contains("`delete_meta`"), "{refused}");
        shop.delete_meta("rate").await.unwrap();
        switch(ClusterBackend::Consistent).await.unwrap();
        let _ = tokio::join!(first.stop(), second.stop(), system.stop());
    });
}

#[test]
fn full_store_refuses_new_names_and_an_exit_frees_only_its_own() {
    for has_timeout in [false, true] {
        with_etcd(async {
            let server = small();
            let (system, registry) = consistent(&server, "").await;
            let registry = registry.with_limit(Duration::from_secs(3));
            let (other, observer) = consistent(&server, "id = 2").await;
            let register = |name, holder| registry.register(Registration::new("s", name, holder));
            let (leaving, staying) = (idle(&system), idle(&system));
            register("leaving", leaving).await.unwrap();
            register("staying", staying).await.unwrap();
            fill(&connect(&node(), [&server])).await;
            if has_timeout {
                // The outcome stays unknown, because the store rejects the fence.
                server.hang();
                let timed_out = register("late", staying).await.unwrap_err();
                server.resume();
                assert!(timed_out.may_have_happened(), "{timed_out}");
                until(&system, || registry.health().detail.contains("full")).await;
            }

            let refused = register("new", staying).await.unwrap_err();
            assert!(!refused.may_have_happened(), "{refused}");
            assert!(refused.to_string().contains("NOSPACE"), "{refused}");
            assert!(registry.health().detail.contains("full"));
            system.node().kill(leaving);
            until(&other, || observer.whereis("s", "leaving") == Ok(None)).await;
            assert_eq!(observer.whereis("s", "staying"), Ok(Some(staying)));
            let removal = Removal::new("s", "staying");
            registry.unregister(removal).await.unwrap();
            let _ = tokio::join!(system.stop(), other.stop());
        });
    }
}

#[test]
fn large_batch_is_spread_over_leases_and_becomes_visible_at_once() {
    with_etcd(async {
        let server = Server::start();
        let (system, registry) = consistent(&server, "").await;
        let (other, observer) = consistent(&server, "id = 2").await;
        let (holder, registry) = (idle(&system), registry.with_limit(TIMEOUT));
        let rows = (0..2_000).map(|name| Registration::new("s", format!("{name}"), holder));
        registry.register_all(rows.collect()).await.unwrap();
        let count = || observer.names("s").unwrap().len();
        until(&other, || count() > 0).await;
        assert_eq!(count(), 2_000, "the batch was visible in part");

        let store = other.store().unwrap();
        for lease in store.leases().await.unwrap() {
            let keys = store.lease(lease).await.unwrap().keys.len();
            assert!(keys < 1_000, "etcd checks {keys} keys for each put");
        }
        let _ = system.stop().await;
        until(&other, || count() == 0).await;
        let _ = other.stop().await;
    });
}

#[test]
fn nodes_without_peers_share_their_names_by_default() {
    with_etcd(async {
        let server = Server::start();
        let builder = |id| configured([&server], "").id(id).names("s");
        let first = builder(1).start().await.unwrap();
        // Without peers, `replicated` could not share any name.
        let second = builder(2).replicated_names().start().await.unwrap();
        for (system, is_free) in [(&first, true), (&second, false)] {
            let name = Registration::new("s", "billing", idle(system));
            let registered = system.registry().unwrap().register(name).await;
            assert_eq!(registered.is_ok(), is_free, "{registered:?}");
        }
        let _ = tokio::join!(first.stop(), second.stop());
    });
}
