//! Nodes with a Raft store.

use std::net::TcpListener;

use super::*;

/// Returns addresses that are currently free.
fn free_addresses() -> [String; 3] {
    // Bind all ports before releasing any, so that they differ.
    let ports = [(); 3].map(|()| TcpListener::bind("127.0.0.1:0").expect("a port is free"));
    let addresses = ports.map(|port| port.local_addr().expect("the listener is bound"));
    addresses.map(|address| address.to_string())
}

/// Waits until the store of a system has these voters.
#[cfg(feature = "tls")]
async fn wait_for_voters(system: &System, voters: &[u32]) {
    let voters = voters.iter().copied().map(NodeId).collect();
    let mut seen = None;
    for _ in 0..6_000 {
        seen = system.raft().expect("the system has a Raft store").status();
        if seen.as_ref().is_some_and(|status| status.voters == voters) {
            return;
        }
        system.sleep(Duration::from_millis(10)).await;
    }
    panic!("the voters never became {voters:?}: {seen:?}");
}

#[cfg(feature = "tls")]
#[tokio::test(flavor = "multi_thread")]
async fn cluster_is_bootstrapped_joined_reduced_and_restored() {
    use crate::runtime::tokio::secret::generate;
    use crate::system::SecretSource;

    let files = tempfile::tempdir().unwrap();
    let addresses = free_addresses();
    let secret = files.path().join("secret");
    std::fs::write(&secret, generate().unwrap()).unwrap();
    let secret = SecretSource::file(secret);
    let node = |id: u32, directory: &str| {
        // One other node is enough to find the rest.
        let peers = (1..).zip(addresses.clone());
        let known = peers.filter(|(peer, _)| [1, id].contains(peer));
        let builder = System::builder()
            .id(id)
            .peers(known)
            .secret(secret.clone())
            .names("shops");
        builder.data(files.path().join(directory)).join()
    };
    let cluster = node(1, "1").bootstrap().await.unwrap();
    let error = node(1, "1").bootstrap().await.unwrap_err().to_string();
    assert!(error.contains(&cluster.to_string()), "{error}");
    let (first, second, third) = tokio::try_join!(
        node(1, "1").start(),
        node(2, "2").start(),
        node(3, "3").worker("shop", shop).start()
    )
    .unwrap();
    wait_for_voters(&first, &[1, 2, 3]).await;
    assert_eq!(await_shop(&second).await.node, NodeId(3));
    let status = second.raft().unwrap().status().unwrap();
    assert_eq!(status.cluster, Some(cluster));

    let file = files.path().join("backup");
    third.store().unwrap().put("shop", "tea").await.unwrap();
    // Backups to one path may overlap.
    let backups = [(); 4].map(|()| second.backup(&file));
    futures_util::future::try_join_all(backups).await.unwrap();
    let held = first.lock("archive", LIMIT).await.unwrap();
    let mut last_token = held.token();
    held.release().await.unwrap();
    second.remove_node(3).await.unwrap();
    wait_for_voters(&first, &[1, 2]).await;
    for system in [third, second, first] {
        system.stop().await.unwrap();
    }

    let error = node(2, "1").start().await.unwrap_err();
    assert_contains(format!("{error:?}"), "belongs to n1 of cluster");

    #[cfg(unix)]
    {
        let backup = std::fs::metadata(files.path().join("backup")).unwrap();
        assert_eq!(std::os::unix::fs::MetadataExt::mode(&backup) & 0o077, 0);
    }
    // Restore from the backup, and from the data directory of a stopped node.
    for (source, directory) in [
        ("backup", "restored"),
        ("backup", "again"),
        ("2", "salvaged"),
    ] {
        let source = files.path().join(source);
        let restored = node(2, directory).restore(source).await.unwrap();
        assert_ne!(restored, cluster);
        let system = node(2, directory).start().await.unwrap();
        let found = system.store().unwrap().get("shop").await.unwrap();
        assert_eq!(found.unwrap().value, "tea".into());
        let held = system.lock("archive", LIMIT).await.unwrap();
        let token = held.token();
        assert!(token > last_token, "{token} after {last_token}");
        last_token = token;
        held.release().await.unwrap();
        system.stop().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_join_names_the_peers_and_the_remedy() {
    let files = tempfile::tempdir().unwrap();
    let config = toml::from_str("start_limit_ms = 1000").unwrap();
    let alone = System::from_config(config).peers((1..).zip(free_addresses()));
    let error = alone
        .without_tls()
        .data(files.path())
        .join()
        .start()
        .await
        .unwrap_err();
    let text = format!("{error:?}");
    for part in ["no response from n2, n3", "call `bootstrap` once"] {
        assert!(text.contains(part), "{text}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn three_nodes_share_names_and_locks_across_a_restart() {
    let files = tempfile::tempdir().unwrap();
    let addresses = free_addresses();
    let builder = |id: u32| {
        let data = files.path().join(id.to_string());
        let node = System::builder().id(id).peers((1..).zip(addresses.clone()));
        node.without_tls().data(data).names("shops").store()
    };
    for round in 0..2 {
        let third = builder(3).worker("shop", shop).start();
        let (first, second, third) =
            tokio::try_join!(builder(1).start(), builder(2).start(), third).unwrap();
        let systems = [first, second, third];
        assert_eq!(await_shop(&systems[0]).await.node, NodeId(3));
        let mut last = None;
        for system in &systems {
            let held = system.lock("archive", LIMIT).await.unwrap();
            assert!(Some(held.token()) > last, "round {round}");
            last = Some(held.token());
            held.release().await.unwrap();
        }
        for system in systems {
            system.stop().await.unwrap();
        }
    }
}

#[tokio::test]
async fn standalone_raft_store_survives_a_restart_and_is_not_abandoned() {
    let files = tempfile::tempdir().unwrap();
    let builder = System::builder().data(files.path());
    let system = builder.clone().raft().start().await.unwrap();
    system.store().unwrap().put("shop", "tea").await.unwrap();
    system.stop().await.unwrap();

    let memory = with_store(builder.clone(), &StoreSettings::Memory {});
    let error = memory.store().start().await.unwrap_err().to_string();
    assert!(error.contains("holds a Raft store"), "{error}");

    let system = builder.raft().store().start().await.unwrap();
    assert!(system.store().unwrap().get("shop").await.unwrap().is_some());
    system.stop().await.unwrap();
}

#[cfg(feature = "tls")]
#[tokio::test(flavor = "multi_thread")]
async fn founder_that_lists_only_itself_rejoins_after_the_loss_of_its_disk() {
    use crate::runtime::tokio::secret::generate;
    use crate::system::SecretSource;

    let files = tempfile::tempdir().unwrap();
    let addresses = free_addresses();
    let secret = files.path().join("secret");
    std::fs::write(&secret, generate().unwrap()).unwrap();
    let node = |id: u32, directory: &str| {
        let known = (1..=id).zip(addresses.clone());
        let builder = System::builder().id(id).peers(known).store();
        let builder = builder.secret(SecretSource::file(&secret));
        builder.data(files.path().join(directory))
    };
    let (founder, second, third) = tokio::try_join!(
        node(1, "1").start(),
        node(2, "2").join().start(),
        node(3, "3").join().start()
    )
    .unwrap();
    wait_for_voters(&second, &[1, 2, 3]).await;
    founder.store().unwrap().put("shop", "tea").await.unwrap();
    founder.stop().await.unwrap();

    let founder = node(1, "empty").start().await.unwrap();
    let found = founder.store().unwrap().get("shop").await.unwrap();
    assert_eq!(found.map(|entry| entry.value), Some("tea".into()));
    for system in [third, second, founder] {
        system.stop().await.unwrap();
    }
}
