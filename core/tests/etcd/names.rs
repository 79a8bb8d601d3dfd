//! The `consistent` registry on a real etcd.

use std::time::Duration;

use steadfast::System;
use steadfast::registry::{ClusterBackend, Registry};

use super::server::{Server, configured, free_port, with_etcd};

const TIMEOUT: Duration = Duration::from_secs(20);

async fn consistent(server: &Server, settings: &str) -> (System, Registry) {
    let settings = format!("registry.backend.kind = 'consistent'\n{settings}");
    let system = configured([server], &settings).names("s").start().await;
    let system = system.unwrap();
    let registry = system.registry().unwrap().clone();
    (system, registry)
}

#[test]
fn switch_replaces_only_the_values_that_its_own_cluster_has_written() {
    with_etcd(async {
        let server = Server::start();
        let peers = [1, 2].map(|id| (id, format!("127.0.0.1:{}", free_port())));
        let start = |id| {
            configured([&server], "")
                .id(id)
                .peers(peers.clone())
                .names("s")
                .start()
        };
        let (first, second) = tokio::try_join!(start(1), start(2)).unwrap();
        let shop = first.registry().unwrap();
        let switch = |backend| shop.switch_cluster(backend, TIMEOUT);
        shop.put_meta("stale", 1).await.unwrap();
        switch(ClusterBackend::Consistent).await.unwrap();
        switch(ClusterBackend::Replicated).await.unwrap();
        shop.delete_meta("stale").await.unwrap();

        let (system, billing) = consistent(&server, "cluster = 'billing'\nid = 9").await;
        billing.put_meta("rate", 7).await.unwrap();
        system.stop().await;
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
        tokio::join!(first.stop(), second.stop());
    });
}
