//! The safeguards that apply to a system on etcd without any setting.

use std::time::Duration;

use steadfast::runtime::{Clock as _, timeout};
use steadfast::store::{KeyRange, Read, ReadError};
use steadfast::{StoreSettings, System, SystemBuilder};

use super::server::{
    Server, configured, configured_strictly, with_any_release, with_server, with_serving,
};

async fn refusal(builder: SystemBuilder) -> String {
    format!("{:?}", builder.start().await.unwrap_err())
}

#[test]
fn cluster_needs_a_name_from_which_it_gets_its_prefix() {
    with_server(Server::open, async |server, _, store| {
        let unnamed = with_any_release(System::builder().etcd([server.address()]));
        let error = refusal(unnamed.clone()).await;
        assert!(error.contains("`cluster` must be set"), "{error}");
        for name in ["shop", "mail"] {
            let system = unnamed.clone().cluster(name).start().await.unwrap();
            system.store().unwrap().put("key", name).await.unwrap();
            let entry = store.get(format!("{name}/key")).await.unwrap();
            assert_eq!(entry.unwrap().value.as_bytes(), name.as_bytes());
            system.stop().await.unwrap();
        }
    });
}

#[test]
fn restricted_user_gets_the_prefix_of_its_cluster() {
    with_serving(async |server, _, store| {
        store.put("key", "").await.unwrap();
        let builder = configured([&server], "cluster = 'shop'");
        let builder = builder.configure(|config| config.etcd_prefix = None);
        let system = builder.start().await.unwrap();
        assert!(system.store().unwrap().get("key").await.unwrap().is_some());
        system.stop().await.unwrap();
    });
}

#[test]
fn release_that_breaks_locks_is_refused_before_the_first_write() {
    with_server(Server::open, async |server, _, store| {
        let status = server.client().await.status().await.unwrap();
        let numbers = status
            .version()
            .split('.')
            .map(|part| part.parse().unwrap());
        let numbers: Vec<u32> = numbers.collect();
        let fixed = [[3, 4, 42], [3, 5, 28], [3, 6, 9]];
        let is_old = fixed
            .iter()
            .any(|first| numbers[..2] == first[..2] && numbers[2] < first[2]);
        let builder = configured_strictly([&server], "cluster = 'shop'");
        if !is_old {
            return builder.start().await.unwrap().stop().await.unwrap();
        }
        let error = refusal(builder).await;
        for part in [status.version(), "allow_unsafe_etcd_release"] {
            assert!(error.contains(part), "{error}");
        }
        let all = store.read(Read::new(KeyRange::all())).await.unwrap();
        assert_eq!(all.entries, []);
    });
}

#[test]
fn password_is_not_sent_in_plaintext_beyond_the_loopback_interface() {
    with_serving(async |server, _, _| {
        // This address reaches the same server, but is not a loopback address.
        let endpoints = vec![format!("http://0.0.0.0:{}", server.client_port)];
        let store = Some(StoreSettings::Etcd { endpoints });
        let builder = configured([&server], "").configure(|config| config.store = store);
        let error = refusal(builder.clone()).await;
        assert!(error.contains("allow_plaintext_etcd_password"), "{error}");
        let allowed = builder.configure(|config| config.allow_plaintext_etcd_password = true);
        allowed.start().await.unwrap().stop().await.unwrap();
    });
}

#[test]
fn node_compacts_the_history_after_the_retention() {
    with_server(Server::open, async |server, node, store| {
        let revision = store.put("key", "1").await.unwrap();
        store.put("key", "2").await.unwrap();
        let builder = configured([&server], "etcd_retention_ms = 100");
        let system = builder.start().await.unwrap();
        let read = || store.read(Read::new(KeyRange::key("key")).at(revision));
        let compacted = async {
            while !matches!(read().await, Err(ReadError::Compacted { .. })) {
                node.runtime().sleep(Duration::from_millis(50)).await;
            }
        };
        let limit = Duration::from_secs(20);
        timeout(node.runtime(), limit, compacted).await.unwrap();
        system.stop().await.unwrap();
    });
}

#[test]
fn cluster_restarts_after_it_has_deleted_all_its_keys() {
    with_server(Server::open, async |server, _, store| {
        for name in ["shop", "shop", "mail", "shop"] {
            let builder = configured([&server], &format!("cluster = '{name}'"));
            let system = builder.start().await.unwrap();
            let own = system.store().unwrap();
            own.delete(KeyRange::all()).await.unwrap();
            let revision = own.put("key", "").await.unwrap();
            let entry = store.get(format!("{name}/key")).await.unwrap();
            assert_eq!(entry.unwrap().mod_revision, revision);
            system.stop().await.unwrap();
        }
    });
}
