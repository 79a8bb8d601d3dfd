//! Several clusters on one etcd.

use std::time::Duration;

use steadfast::actor::{Actor, ActorContext, ActorResult, ClusterActor};
use steadfast::store::etcd::{EtcdCluster, EtcdOptions, EtcdStore};
use steadfast::store::{KeyRange, Read};
use steadfast::{System, SystemError};

use super::server::{Server, configured, connect, node, with_any_release, with_etcd};

const TIMEOUT: Duration = Duration::from_secs(20);
const OWNER: &str = "steadfast-cluster/name";

#[derive(Default, serde::Serialize, serde::Deserialize)]
pub(crate) struct Account(u64);

impl Actor for Account {
    type Message = u64;
    type Reply = u64;

    async fn handle(&mut self, amount: u64, context: &mut ActorContext<Self>) -> ActorResult<u64> {
        self.0 += amount;
        context.checkpoint();
        Ok(self.0)
    }
}

impl ClusterActor for Account {
    const NAME: &str = "account";
}

async fn deposit(system: &System, amount: u64) -> u64 {
    let account = system.actor::<Account>("a").unwrap();
    account.call(amount).await.unwrap()
}

#[test]
fn second_cluster_is_refused_until_the_operator_changes_the_owner() {
    with_etcd(async {
        let server = Server::start();
        let shop = configured([&server], "cluster = 'shop'").actors::<Account>();
        let mail = configured([&server], "cluster = 'mail'").actors::<Account>();
        for balance in [1, 2] {
            let system = shop.clone().start().await.unwrap();
            let error = format!("{:?}", mail.clone().start().await.unwrap_err());
            for part in ["`shop`", "`mail`", "`etcd_prefix`", OWNER] {
                assert!(error.contains(part), "{error}");
            }
            assert_eq!(deposit(&system, 1).await, balance);
            system.stop().await.unwrap();
        }

        let operator = connect(&node(), [&server]);
        operator.delete(KeyRange::key(OWNER)).await.unwrap();
        let renamed = mail.start().await.unwrap();
        assert_eq!(deposit(&renamed, 1).await, 3);
        renamed.stop().await.unwrap();

        shop.clone().start().await.unwrap_err();
        operator.put(OWNER, "*").await.unwrap();
        shop.start().await.unwrap().stop().await.unwrap();
    });
}

#[test]
fn cluster_without_children_shares_locks_with_another() {
    with_etcd(async {
        let server = Server::start();
        let mail = configured([&server], "cluster = 'mail'")
            .store()
            .messaging();
        let shop = configured([&server], "cluster = 'shop'").actors::<Account>();
        let earlier = mail.clone().start().await.unwrap();
        let shop = shop.start().await.unwrap();
        let later = mail.start().await.unwrap();
        let _guard = shop.lock("archive", TIMEOUT).await.unwrap();
        for mail in [earlier, later] {
            let locked = mail.lock("archive", Duration::from_millis(200)).await;
            assert!(matches!(locked, Err(SystemError::Lock(_))), "{locked:?}");
            let _ = mail.stop().await;
        }
        assert_eq!(deposit(&shop, 1).await, 1);
        let _ = shop.stop().await;
    });
}

#[test]
fn clusters_with_different_prefixes_share_no_keys() {
    with_etcd(async {
        let server = Server::open();
        let custom = |options: EtcdOptions| {
            let members = EtcdCluster::new([server.address()]);
            System::builder().store_from(move |node| {
                EtcdStore::connect(node.runtime().clone(), members.clone(), options.clone())
            })
        };
        let prefixed = System::builder().etcd_prefix("app/2/");
        let mut running = Vec::new();
        for builder in [
            configured([&server], "cluster = 'shop'\netcd_prefix = 'app/1/'"),
            prefixed.etcd([server.address()]),
            custom(EtcdOptions::default()).etcd_prefix("app/3/"),
            custom(EtcdOptions::default().prefix("app/4/")),
        ] {
            let system = with_any_release(builder)
                .actors::<Account>()
                .start()
                .await
                .unwrap();
            let guard = system.lock("archive", TIMEOUT).await.unwrap();
            running.push((system, guard));
        }
        for (system, _) in &running {
            assert_eq!(deposit(system, 1).await, 1);
            let all = system.store().unwrap().read(Read::new(KeyRange::all()));
            for entry in all.await.unwrap().entries {
                assert!(entry.key.starts_with(b"steadfast"), "{}", entry.key);
            }
        }
        let operator = connect(&node(), [&server]);
        let all = operator.read(Read::new(KeyRange::all()));
        for entry in all.await.unwrap().entries {
            assert!(entry.key.starts_with(b"app/"), "{}", entry.key);
        }
        for (system, _guard) in running {
            let _ = system.stop().await;
        }
    });
}
