//! The prefix and the history of systems on a simulated etcd.

use std::sync::Arc;
use std::time::Duration;

use steadfast::runtime::{NodeId, Port};
use steadfast::store::etcd::{Call, EtcdOptions, EtcdStore, Wire, WireRefusal, WireWatch};
use steadfast::store::{
    Granted, KeyRange, LeaseId, LeaseInfo, LocalOptions, LocalStore, Read, ReadError, Reading,
    Revision, Store, Transacted, Transaction,
};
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
    denies_status: bool,
}

/// A member that denies its status, as etcd 3.6.0 does to a user without the role `root`.
#[derive(Debug)]
struct DeniedStatus(Arc<dyn Wire>);

impl Wire for DeniedStatus {
    fn version(&self, _: usize) -> Option<Call<'_, String>> {
        let reason = "etcdserver: permission denied".to_owned();
        Some(Box::pin(async {
            Err(WireRefusal::Other { reason }.into())
        }))
    }

    fn endpoints(&self) -> usize {
        self.0.endpoints()
    }

    fn range(&self, endpoint: usize, read: Read) -> Call<'_, Reading> {
        self.0.range(endpoint, read)
    }

    fn txn(&self, endpoint: usize, transaction: Transaction) -> Call<'_, Transacted> {
        self.0.txn(endpoint, transaction)
    }

    fn lease_grant(
        &self,
        endpoint: usize,
        lease: Option<LeaseId>,
        ttl: Duration,
    ) -> Call<'_, Granted> {
        self.0.lease_grant(endpoint, lease, ttl)
    }

    fn lease_keep_alive(&self, endpoint: usize, lease: LeaseId) -> Call<'_, Duration> {
        self.0.lease_keep_alive(endpoint, lease)
    }

    fn lease_revoke(&self, endpoint: usize, lease: LeaseId) -> Call<'_, Revision> {
        self.0.lease_revoke(endpoint, lease)
    }

    fn lease_time_to_live(&self, endpoint: usize, lease: LeaseId) -> Call<'_, LeaseInfo> {
        self.0.lease_time_to_live(endpoint, lease)
    }

    fn lease_leases(&self, endpoint: usize) -> Call<'_, Vec<LeaseId>> {
        self.0.lease_leases(endpoint)
    }

    fn watch(
        &self,
        endpoint: usize,
        range: KeyRange,
        from: Revision,
    ) -> Call<'_, Box<dyn WireWatch>> {
        self.0.watch(endpoint, range, from)
    }

    fn compact(&self, endpoint: usize, revision: Revision) -> Call<'_, ()> {
        self.0.compact(endpoint, revision)
    }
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
            denies_status: false,
        })
    }

    /// Starts a system on a new node.
    async fn join(&mut self, builder: SystemBuilder) -> Result<System, SystemError> {
        self.last_client += 1;
        let node = self.world.node(NodeId(self.last_client)).unwrap();
        let runtime = node.runtime().clone();
        let wire = MemberWire::open(&runtime, [SERVER], MEMBER_PORT, Port(2_378)).unwrap();
        let mut wire: Arc<dyn Wire> = Arc::new(wire);
        if self.denies_status {
            wire = Arc::new(DeniedStatus(wire));
        }
        let store = EtcdStore::over(runtime, wire, EtcdOptions::default());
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
        let _first = etcd.join(named("bank")).await?;
        etcd.data.put("eu/1/steadfast-cluster/name", "shop").await?;
        let error = etcd.join(named("shop")).await.unwrap_err();
        assert_contains(format!("{error:?}"), "\"eu/1/\"");
        let system = etcd.join(named("mail")).await?;
        assert_eq!(etcd.location(&system).await?, "mail/probe");
        Ok(())
    });
}

#[test]
fn prefix_is_not_derived_beside_a_neighbour_in_an_etcd_that_was_used_before() {
    with_etcd("neighbour", async |mut etcd| {
        let old = etcd.join(named("shop").etcd_prefix("")).await?;
        old.lock("archive", SECOND).await?.release().await?;
        old.stop().await?;
        let left = etcd.data.read(Read::new(KeyRange::all())).await?;
        assert_eq!(left.entries, []);
        etcd.data.put("mail/steadfast-cluster/name", "mail").await?;

        // The start of the neighbour must not make etcd look new either.
        let mail = etcd.join(named("mail")).await?;
        assert_eq!(etcd.location(&mail).await?, "mail/probe");
        let error = etcd.join(named("shop")).await.unwrap_err();
        assert_contains(format!("{error:?}"), "`etcd_prefix`");
        Ok(())
    });
}

#[test]
fn member_that_denies_its_release_is_refused_without_the_override() {
    with_etcd("denied_release", async |mut etcd| {
        etcd.denies_status = true;
        let error = etcd.join(named("shop")).await.unwrap_err();
        assert_contains(format!("{error:?}"), "allow_unsafe_etcd_release");
        let allowed = named("shop").configure(|config| config.allow_unsafe_etcd_release = true);
        etcd.join(allowed).await?;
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
