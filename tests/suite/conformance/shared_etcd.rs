//! The prefix and the history of systems on a simulated etcd.

use std::sync::Arc;
use std::time::Duration;

use steadfast::runtime::{NodeId, Port};
use steadfast::store::etcd::{EtcdOptions, EtcdStore};
use steadfast::store::{KeyRange, LocalOptions, LocalStore, Read, ReadError, Revision, Store};
use steadfast::supervision::{Strategy, Supervisor, SupervisorSpec};
use steadfast::{System, SystemBuilder, SystemError};
use steadfast_sim::etcd::{Member, MemberWire, Restrictions};
use steadfast_sim::{TestError, World};

use super::actors::count_incidents;
use super::cluster_moves::one_run;
use super::harness::{SECOND, assert_contains, assert_matches};

const SERVER: NodeId = NodeId(1);
const MEMBER_PORT: Port = Port(2_379);
const MINUTE: Duration = Duration::from_secs(60);

struct Etcd {
    world: World,
    /// All its keys, without restrictions.
    data: Store,
    restrictions: Restrictions,
    last_client: u32,
}

impl Etcd {
    async fn start(world: World) -> Result<Self, TestError> {
        let node = world.node(SERVER).ok_or("the server is down")?;
        let runtime = node.runtime();
        let (store, data) = LocalStore::child_spec(runtime, "store", LocalOptions::default());
        let restrictions = Restrictions::default();
        let shared = restrictions.clone();
        let member = Member::restricted(runtime, "etcd", data.clone(), MEMBER_PORT, shared);
        let spec = SupervisorSpec::new(Strategy::RestForOne);
        Supervisor::start(&node, "etcd", spec.child(store).child(member)).await?;
        Ok(Self {
            world,
            data,
            restrictions,
            last_client: SERVER.0,
        })
    }

    /// Starts a system on a new node.
    async fn join(&mut self, builder: SystemBuilder) -> Result<System, SystemError> {
        self.last_client += 1;
        let node = self.world.node(NodeId(self.last_client)).unwrap();
        let runtime = node.runtime().clone();
        let wire = MemberWire::open(&runtime, [SERVER], MEMBER_PORT, Port(2_378)).unwrap();
        let store = EtcdStore::over(runtime, Arc::new(wire), EtcdOptions::default());
        let builder = builder.store_from(move |_| store.clone());
        builder.start_on(&node).await
    }

    /// Returns the key in etcd of a key that the system writes.
    async fn location(&self, system: &System) -> Result<String, TestError> {
        let revision = system.store()?.put("probe", "").await?;
        let all = self.data.read(Read::new(KeyRange::all())).await?.entries;
        let entry = all.iter().find(|entry| entry.mod_revision == revision);
        Ok(String::from_utf8(entry.unwrap().key.to_vec())?)
    }

    async fn read_at(&self, revision: Revision) -> Result<(), ReadError> {
        let read = Read::new(KeyRange::key("key")).at(revision);
        self.data.read(read).await.map(drop)
    }
}

fn with_etcd<F>(name: &'static str, body: impl Fn(Etcd) -> F + Copy + Send + Sync + 'static)
where
    F: Future<Output = Result<(), TestError>> + Send + 'static,
{
    let test = one_run(name, 4_800).nodes(6);
    test.run(move |world| async move { body(Etcd::start(world).await?).await });
}

fn named(cluster: &'static str) -> SystemBuilder {
    System::builder().cluster(cluster)
}

#[test]
fn new_clusters_get_their_names_as_prefixes() {
    with_etcd("derived", async |mut etcd| {
        for name in ["shop", "mail", "shop", "bank"] {
            let system = etcd.join(named(name)).await?;
            assert_eq!(etcd.location(&system).await?, format!("{name}/probe"));
        }
        Ok(())
    });
}

#[test]
fn cluster_that_owns_the_keys_without_a_prefix_keeps_them() {
    with_etcd("owned", async |mut etcd| {
        etcd.data.put("steadfast-cluster/name", "shop").await?;
        let system = etcd.join(named("shop")).await?;
        assert_eq!(etcd.location(&system).await?, "probe");
        Ok(())
    });
}

#[test]
fn prefix_is_not_derived_beside_data_that_may_be_the_clusters() {
    with_etcd("unowned", async |mut etcd| {
        etcd.data.put("orders/1", "").await?;
        let error = etcd.join(named("shop")).await.unwrap_err();
        assert_contains(format!("{error:?}"), "orders/1");

        // The nodes of a cluster that only takes locks may be idle.
        etcd.data.delete(KeyRange::key("orders/1")).await?;
        let error = etcd.join(named("shop")).await.unwrap_err();
        assert_contains(format!("{error:?}"), "`etcd_prefix`");

        let system = etcd.join(named("shop").etcd_prefix("")).await?;
        assert_eq!(etcd.location(&system).await?, "probe");
        Ok(())
    });
}

#[test]
fn prefix_is_not_derived_for_a_cluster_that_has_another() {
    with_etcd("moved", async |mut etcd| {
        etcd.data.put("eu/1/steadfast-cluster/name", "shop").await?;
        let error = etcd.join(named("shop")).await.unwrap_err();
        assert_contains(format!("{error:?}"), "\"eu/1/\"");
        let system = etcd.join(named("mail")).await?;
        assert_eq!(etcd.location(&system).await?, "mail/probe");
        Ok(())
    });
}

#[test]
fn user_who_is_restricted_to_the_derived_prefix_needs_no_setting() {
    with_etcd("restricted", async |mut etcd| {
        etcd.data.put("other", "").await?;
        etcd.restrictions.permit_only(KeyRange::prefix("shop/"));
        let system = etcd.join(named("shop")).await?;
        assert_eq!(etcd.location(&system).await?, "shop/probe");
        Ok(())
    });
}

#[test]
fn history_is_compacted_except_for_the_last_five_minutes() {
    with_etcd("compacted", async |mut etcd| {
        let system = etcd.join(named("shop")).await?;
        let store = system.store()?;
        etcd.world.sleep(SECOND * 20).await;
        let _second = etcd.join(named("shop")).await?;
        let mut revisions = Vec::new();
        for minute in 0..25_usize {
            revisions.push(store.put("key", "").await?);
            if let Some(recent) = minute.checked_sub(4) {
                etcd.read_at(revisions[recent]).await?;
            }
            if let Some(old) = minute.checked_sub(17) {
                let read = etcd.read_at(revisions[old]).await;
                assert_matches!(read, Err(ReadError::Compacted { .. }));
            }
            etcd.world.sleep(MINUTE).await;
        }
        Ok(())
    });
}

#[test]
fn history_is_kept_for_other_clients_on_request() {
    with_etcd("kept", async |mut etcd| {
        let first = etcd.data.put("key", "").await?;
        etcd.data.put("key", "").await?;
        let builder = named("shop").etcd_prefix("shop/");
        let builder = builder.configure(|config| config.allow_uncompacted_etcd = true);
        let _system = etcd.join(builder).await?;
        etcd.world.sleep(MINUTE * 11).await;
        Ok(etcd.read_at(first).await?)
    });
}

#[test]
fn denied_compaction_is_reported_once_unless_another_client_compacts() {
    with_etcd("denied", async |mut etcd| {
        etcd.restrictions.deny_compaction();
        let _system = etcd.join(named("shop")).await?;
        for (is_compacted, incidents) in [(true, 0), (false, 1)] {
            for _ in 0..7 {
                let revision = etcd.data.put("key", "").await?;
                etcd.world.sleep(MINUTE * 5).await;
                if is_compacted {
                    etcd.data.compact(revision).await?;
                }
            }
            assert_eq!(
                count_incidents(&etcd.world, "cannot compact etcd"),
                incidents
            );
        }
        Ok(())
    });
}
