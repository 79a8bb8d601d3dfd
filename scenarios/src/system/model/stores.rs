//! Starts that wait for other nodes: an etcd, or the voters of a Raft store.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{join, join_all};
use steadfast::runtime::{NodeId, Port};
use steadfast::store::etcd::EtcdOptions;
use steadfast::store::{Limits, Store, Value};
use steadfast::{Context, StoreSettings, System, SystemBuilder, SystemError};
use steadfast_sim::World;
use steadfast_sim::etcd::Restrictions;

use super::application::Remote;
use super::settings::ids;
use super::{Outcome, expect_duration, expect_no_process, stop_idle};
use crate::common::Rng;
use crate::common::model::{
    Checked, Fault, FaultyStore, Host, LONG, expect_eq, expect_matches, kill, ms,
};
use crate::store::workload::{connect_etcd, start_member};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Outage {
    Partition,
    LostResponses,
    /// The next write fails although it is applied, and raises the alarm.
    Quota,
    /// Every write is rejected.
    Alarm,
}

/// An etcd with one member, and a client on another node.
struct Etcd {
    host: Host,
    server: Host,
    data: Arc<FaultyStore>,
    restrictions: Restrictions,
    store: Store,
}

impl Etcd {
    async fn start(world: &World, rng: &mut Rng) -> Checked<Self> {
        let [host, server] = [Host::new(world, NodeId(1))?, Host::new(world, NodeId(2))?];
        let data = FaultyStore::with_limits(world, &server.node, Limits::default())?;
        let restrictions = Restrictions::default();
        start_member(&server, Store::new(data.clone()), restrictions.clone()).await?;
        let runtime = host.node.runtime();
        let responses = Port(10_000 + rng.between(0, 50_000) as u16);
        let store = connect_etcd(runtime, &[server.id], responses, EtcdOptions::default())?;
        Ok(Self {
            host,
            server,
            data,
            restrictions,
            store,
        })
    }

    async fn begin(&self, outage: Option<Outage>) -> Checked {
        match outage {
            None => {}
            Some(Outage::Partition) => self.host.cut(&self.server),
            Some(Outage::LostResponses) => self.data.fail_always(Fault::LostAnswer),
            Some(Outage::Quota | Outage::Alarm) => self.restrictions.run_out_of_room(),
        }
        if outage == Some(Outage::Alarm) {
            expect_matches!(
                "a full etcd rejects a write",
                self.store.put("key", "").await,
                Err(_)
            )?;
        }
        Ok(())
    }

    fn heal(&self) -> Checked {
        self.restrictions.make_room();
        self.host.heal();
        self.server.heal();
        self.data.heal()
    }
}

const OUTAGES: [Outage; 4] = [
    Outage::Partition,
    Outage::LostResponses,
    Outage::Quota,
    Outage::Alarm,
];

/// Starts a system on an etcd that may be unreachable, lose responses, be full, or belong to
/// another cluster.
pub(super) async fn etcd(world: &World, rng: &mut Rng) -> Checked {
    let etcd = Etcd::start(world, rng).await?;
    let (host, data, store) = (&etcd.host, &etcd.data, etcd.store.clone());
    let prefix = rng.one_of(&["", "shop/"]);
    let key = format!("{prefix}steadfast-cluster/name");
    let mut owner = rng.one_of(&[None, None, Some("steadfast"), Some("bank"), Some("*")]);
    if let Some(owner) = owner {
        data.inner.put(&*key, owner).await?;
    }
    let limit = ms(rng.one_of(&[4_000, 9_000]));
    let mut builder = System::builder()
        .store_from(move |_| store.clone())
        .etcd_prefix(prefix)
        .messaging();
    let has_actors = rng.chance(0.7);
    if has_actors {
        builder = builder.actors::<Remote>();
    }
    let outage = rng.one_of(&OUTAGES);
    let duration = ms(rng.one_of(&[0, 1_000, 6_000, 10_000]));
    let outage = (!duration.is_zero()).then_some(outage);
    world.note(format!(
        "{outage:?} for {duration:?}, owner: {owner:?}, has_actors: {has_actors}"
    ));
    etcd.begin(outage).await?;
    // Only the claim of the cluster name writes, and a full etcd defers it to a later start.
    let delay = match outage {
        Some(Outage::Partition) => duration,
        Some(Outage::LostResponses) if has_actors => duration,
        None | Some(Outage::LostResponses | Outage::Quota | Outage::Alarm) => Duration::ZERO,
    };
    let start = async {
        let began = world.time();
        let builder = builder.configure(|config| config.start_limit = limit);
        (builder.start_on(&host.node).await, world.time() - began)
    };
    let heal = async {
        world.sleep(duration).await;
        etcd.heal()
    };
    let (healed, (started, took)) = join(heal, start).await;
    healed?;
    let fails = delay > limit || has_actors && owner == Some("bank");
    let expected = if fails {
        Outcome::Start("store")
    } else {
        Outcome::Ok
    };
    let outcome = Outcome::of(&started);
    expect_eq!("the result of a start on etcd", outcome, expected)?;
    let is_retried = !delay.is_zero() && delay <= limit;
    let slack = ms(if is_retried { 2_500 } else { 200 });
    expect_duration("a start waits for etcd", took, delay.min(limit), slack)?;
    if let Ok(system) = started {
        if has_actors && outage != Some(Outage::Alarm) {
            owner.get_or_insert("steadfast");
        }
        let found = data.inner.get(&*key).await?.map(|entry| entry.value);
        expect_eq!("the owner of an etcd", found, owner.map(Value::from))?;
        stop_idle(system).await?;
    }
    expect_no_process(&host.node)?;
    expect_eq!(
        "a node stops in time",
        etcd.server.node.stop(LONG).await,
        true
    )
}

async fn start(world: &World, id: u32, builder: SystemBuilder) -> Checked<System> {
    Ok(builder
        .start_on(&Host::new(world, NodeId(id))?.node)
        .await?)
}

async fn register(context: Context) -> Result<(), SystemError> {
    context.register("nodes", "all").await?;
    std::future::pending().await
}

/// Bootstraps three voters, of which one may be late, and replaces one with a node that knows no
/// other peer.
pub(super) async fn cluster(world: &World, rng: &mut Rng) -> Checked {
    const QUOTA: usize = 1 << 14;
    let election = ms(rng.one_of(&[100, 200, 400]));
    let common = System::builder()
        .groups("nodes")
        .replicated_names()
        .worker("worker", register);
    let common = common.configure(|config| {
        let voters = ids(&[]);
        config.store = Some(StoreSettings::Raft { voters, election });
        config.quota_bytes = Some(QUOTA);
        config.snapshot_entries = rng.one_of(&[None, Some(3)]);
    });
    let voter = |id| start(world, id, common.clone().nodes([2, 3, 4]));
    let delay = election * rng.one_of(&[0, 5, 20]);
    let began = world.time();
    let majority = async { (join(voter(2), voter(3)).await, world.time() - began) };
    let late = async {
        world.sleep(delay).await;
        voter(4).await
    };
    let (((first, second), took), third) = join(majority, late).await;
    let [first, second, third] = [first?, second?, third?];
    expect_duration(
        "a bootstrap waits for the voters",
        took,
        delay,
        election * 5,
    )?;

    second.store()?.put("key", "").await?;
    let is_learner = rng.chance(0.5);
    let joining = common.clone().nodes([2]);
    let joining = if is_learner {
        joining.learner()
    } else {
        joining.join()
    };
    let joined = start(world, 5, joining.clone()).await?;
    second.remove_node(2).await?;
    stop_idle(first).await?;
    stop_idle(joined).await?;
    let joined = start(world, 5, joining).await?;
    world.sleep(ms(4_000)).await;
    let voters = joined.raft()?.status().map(|status| status.voters);
    let expected = ids(if is_learner { &[3, 4] } else { &[3, 4, 5] });
    expect_eq!("only a learner is never promoted", voters, Some(expected))?;
    let members = joined.registry()?.members("nodes", "all")?;
    let members = members.iter().map(|entry| entry.process.node).collect();
    expect_eq!(
        "a node finds the members without its peer",
        members,
        ids(&[3, 4, 5])
    )?;

    // A store that another node has filled suspends the restart limit.
    let used = second.raft()?.status().map_or(0, |status| status.bytes);
    second.store()?.put("f", vec![0; QUOTA - used - 1]).await?;
    world.sleep(election).await;
    for _ in 0..4 {
        kill(third.node(), third.supervisor()?, "worker").await?;
        world.sleep(ms(10)).await;
    }
    let ended = world.within(ms(100), third.ended()).await;
    expect_matches!("a full store ends no node", ended, None)?;
    join_all([second, third, joined].map(stop_idle))
        .await
        .into_iter()
        .collect()
}
