//! The etcd client: failover between members, limits, errors, and the readiness of a node.

use std::sync::Arc;
use std::time::Duration;

use steadfast::System;
use steadfast::coordination::{Mutex, SessionEnd};
use steadfast::process::Context;
use steadfast::runtime::{Port, SendError};
use steadfast::store::etcd::EtcdOptions;
use steadfast::store::{
    Compare, KeyRange, Limits, LocalOptions, LocalStore, Operation, Read, ReadError, Revision,
    Store, TransactError, Transaction, Unavailable, Unknown, WatchError,
};
use steadfast_sim::etcd::Restrictions;
use steadfast_sim::{Scenario, World};

use crate::common::model::{
    Checked, Host, LONG, NODES, Polled, Workload, builder, expect_eq, expect_matches, ms, promptly,
};
use crate::common::{Rng, actions};
use crate::store::workload::{connect_etcd, start_member};

const KEY: &str = "key";
const ATTEMPT: Duration = ms(300);
const PAUSE: Duration = ms(100);
const WATCH_TIMEOUT: Duration = ms(2_000);

/// The interval at which the engine probes a member that serves watches.
const PROBE_INTERVAL: Duration = ms(500);

actions! {
    enum Action {
        Options = "options",
        Disconnect = "disconnect",
        InvalidRequests = "invalid",
        FailOver = "fail_over",
        Unreachable = "unreachable",
        Watch = "watch",
        Limits = "limits",
        Leases = "leases",
        Hang = "hang",
        Restore = "restore",
        SafeRestore = "safe_restore",
        FullStore = "full",
    }
}

const WORKLOAD: Workload<Action> = Workload::DEFAULT.nodes(3).operations(1);

pub(crate) fn scenario() -> Arc<dyn Scenario> {
    let description = "the etcd client fails over to the next member, never retries a write and \
        respects timeouts";
    builder("etcd_client_model", description, WORKLOAD, run).build()
}

struct Model<'a> {
    world: &'a World,
    client: Host,
    store: Store,
    /// The store behind both members.
    inner: Store,
    restrictions: Restrictions,
}

impl Model<'_> {
    /// Checks that a read is retried on the next member and a write is not, and that later
    /// calls use that member directly.
    async fn fail_over(&self, rng: &mut Rng) -> Checked {
        self.client.faults().cut.insert(NODES[1]);
        if rng.chance(0.5) {
            let reading = self.store.get(KEY);
            promptly(self.world, "a read", ATTEMPT + PAUSE + ms(50), reading).await??;
        } else {
            let limit = ATTEMPT * 3;
            expect_eq!(
                "a write",
                self.store.within(limit).put(KEY, "").await,
                Err(Unknown::TimedOut { limit }.into()),
            )?;
        }
        expect_eq!(
            "the key",
            promptly(self.world, "the next read", ms(50), self.store.get(KEY)).await??,
            None,
        )
    }

    async fn unreachable(&self) -> Checked {
        self.client.faults().send_error = Some(SendError::Unreachable { peer: NODES[1] });
        let read = self.store.within(PAUSE * 10).get(KEY).await;
        expect_matches!(
            "a read",
            read,
            Err(ReadError::Unavailable(Unavailable::Unreachable { .. }))
        )?;
        expect_eq!(
            "attempts",
            NODES.map(|node| self.client.take_sent(node)),
            [0, 5, 5],
        )
    }

    /// Checks that a watch resumes on the next member, and fails if no member responds.
    async fn watch(&self) -> Checked {
        let mut watch = self.store.watch(KeyRange::key(KEY)).await?;
        for _ in 0..2 {
            let revision = self.inner.put(KEY, "").await?;
            let changes = promptly(self.world, "a change", ms(10_000), watch.next()).await??;
            expect_eq!(
                "revision, position",
                (changes.revision, watch.position()),
                (revision, revision.next()),
            )?;
            self.client.faults().cut.insert(NODES[1]);
        }
        self.client.faults().send_error = Some(SendError::Unreachable { peer: NODES[2] });
        self.client.faults().sent.clear();
        let started_at = self.world.time();
        let end = promptly(
            self.world,
            "a watch without members",
            WATCH_TIMEOUT + PAUSE,
            watch.next(),
        )
        .await?;
        expect_matches!(
            "its end",
            end,
            Err(WatchError::Unavailable(Unavailable::Unreachable { .. }))
        )?;
        expect_matches!(
            "attempts",
            NODES.map(|node| self.client.take_sent(node)),
            [0, 5..15, 5..15]
        )?;
        expect_matches!(
            "ms of trying",
            (self.world.time() - started_at).as_millis(),
            1_900..
        )
    }

    /// Checks that idle watches stay on a healthy member, and leave a hung one without any
    /// other request.
    async fn hang(&self, rng: &mut Rng) -> Checked {
        let mut changes = Vec::new();
        for _ in 0..2 {
            let mut watch = self.store.watch(KeyRange::key(KEY)).await?;
            changes.push(Polled::start(async move { watch.next().await }));
        }
        for _ in 0..rng.between(0, 200) {
            self.world.sleep(ms(10)).await;
            for change in &mut changes {
                expect_eq!("a change of an idle key", change.output(), None)?;
            }
        }
        expect_eq!(
            "messages to the other member",
            self.client.take_sent(NODES[2]),
            0
        )?;
        self.restrictions.hang(NODES[1]);
        let revision = self.inner.put(KEY, "").await?;
        let deadline = self.world.time() + PROBE_INTERVAL + ATTEMPT + PAUSE + ms(100);
        let mut received = Vec::new();
        while self.world.time() < deadline {
            self.world.sleep(ms(1)).await;
            for change in changes.iter_mut().filter_map(Polled::output) {
                received.push(change?.revision);
            }
        }
        expect_eq!("changes while a member hangs", received, vec![revision; 2])
    }

    /// Starts a node with a store of its own, whose responses arrive on `port`.
    async fn system(&self, port: Port) -> Checked<System> {
        let node = Host::new(self.world, NODES[0])?.node;
        let store = connect_etcd(node.runtime(), &NODES[1..], port, EtcdOptions::default())?;
        let builder = System::builder().store_from(move |_| store.clone());
        Ok(builder.start_on(&node).await?)
    }

    /// Returns a store that has reached `revision`.
    async fn snapshot(&self, revision: Revision) -> Checked<Store> {
        let snapshot = LocalStore::start(&self.client.node, "snapshot", LocalOptions::default())?;
        for _ in Revision::FIRST.0..revision.0 {
            snapshot.put("other", "").await?;
        }
        Ok(snapshot)
    }

    /// Checks that a restore to a lower revision ends watches and sessions, and that neither a
    /// running nor a restarted node is ready or obtains a token.
    async fn restore(&self, rng: &mut Rng) -> Checked {
        let system = self.system(Port(2)).await?;
        let session = system.session().await?;
        for _ in 0..5 {
            self.inner.put("other", "").await?;
        }
        let guard = Mutex::new(&session, KEY).lock(LONG).await?;
        let mut watch = session.store().watch(KeyRange::key(KEY)).await?;
        // The put below and the record of the restore each advance the revision.
        let snapshot = self
            .snapshot(Revision(rng.between(1, guard.token().0.0 - 3)))
            .await?;
        snapshot.grant_as(session.id(), LONG).await?;
        self.restrictions.restore(snapshot);
        if rng.chance(0.5) {
            expect_matches!(
                "a write after a restore",
                session.store().put("other", "").await,
                Err(TransactError::Unknown(Unknown::Restored)
                    | TransactError::Unavailable(Unavailable::Restored { .. }))
            )?;
        }
        expect_matches!(
            "the end of a watch after a restore",
            promptly(
                self.world,
                "a watch after a restore",
                ms(2_000),
                watch.next()
            )
            .await?,
            Err(WatchError::Unavailable(Unavailable::Restored { .. }))
        )?;
        expect_eq!(
            "the end of a session after a restore",
            promptly(
                self.world,
                "a session after a restore",
                ms(50),
                session.ended()
            )
            .await?,
            SessionEnd::Gone,
        )?;
        self.world.sleep(PROBE_INTERVAL).await;
        for system in [system, self.system(Port(3)).await?] {
            if rng.chance(0.5) {
                expect_not_ready(&system, "went back").await?;
            }
            let lock = system.lock(KEY, ms(1_000)).await;
            expect_matches!(
                "a token after a restore",
                lock.map(|guard| guard.token()),
                Err(_)
            )?;
            expect_not_ready(&system, "went back").await?;
        }
        Ok(())
    }

    /// Checks that a node continues after a restore that bumps the revision and compacts the
    /// history.
    async fn safe_restore(&self, rng: &mut Rng) -> Checked {
        let system = self.system(Port(2)).await?;
        let store = system.store()?;
        let before = store.put(KEY, "").await?;
        let mut watch = store.watch(KeyRange::key(KEY)).await?;
        let bumped = Revision(before.0 + rng.between(2, 20));
        let snapshot = self.snapshot(bumped).await?;
        snapshot.compact(bumped).await?;
        self.restrictions.restore(snapshot);
        expect_matches!(
            "the end of a watch",
            promptly(
                self.world,
                "a watch after a safe restore",
                ms(2_000),
                watch.next()
            )
            .await?,
            Err(WatchError::Compacted { .. })
        )?;
        let token = system.lock(KEY, LONG).await?.token();
        expect_eq!("the token is higher", token.0 > bumped, true)?;
        expect_eq!("ready", system.ready().await.ok, true)
    }

    /// Checks that a node stays ready and warns while the cluster is full, and that the probe
    /// writes nothing.
    async fn full_store(&self, rng: &mut Rng) -> Checked {
        let system = self.system(Port(2)).await?;
        self.restrictions.run_out_of_room();
        if rng.chance(0.5) {
            expect_matches!(
                "the write that raises the alarm",
                self.store.put(KEY, "").await,
                Err(TransactError::Unknown(Unknown::Full { .. }))
            )?;
        }
        let before = self.inner.put(KEY, "").await?;
        expect_matches!(
            "readiness without space",
            system.ready().await,
            ready if ready.ok && ready.reasons.iter().any(|text| text.contains("NOSPACE"))
        )?;
        self.restrictions.make_room();
        expect_matches!(
            "readiness with space",
            system.ready().await,
            ready if ready.ok && !ready.reasons.iter().any(|text| text.contains("NOSPACE"))
        )?;
        expect_eq!(
            "the next revision",
            self.inner.put(KEY, "").await?,
            before.next()
        )
    }

    /// Checks that a write is not retried after its connection is lost.
    async fn disconnect(&self) -> Checked {
        self.client.faults().cut.insert(NODES[1]);
        let mut writing = Polled::start(self.store.put(KEY, ""));
        self.client.faults().send_error = Some(SendError::Unreachable { peer: NODES[1] });
        expect_matches!(
            "a write",
            writing.wait(self.world).await,
            Err(TransactError::Unknown(Unknown::ConnectionLost { .. }))
        )
    }

    /// Checks that invalid requests are rejected before they are sent.
    async fn invalid_requests(&self) -> Checked {
        let store = &self.store;
        let long = "x".repeat(self.store.limits().key_len_max + 1);
        for range in [
            KeyRange::key(""),
            KeyRange::key(&*long),
            KeyRange::prefix(&*long),
        ] {
            let range = || range.clone();
            let results = [
                store.read(Read::new(range())).await.is_ok(),
                store.watch(range()).await.is_ok(),
                store.watch_from(range(), Revision::FIRST).await.is_ok(),
                store.delete(range()).await.is_ok(),
                store
                    .transact(Transaction::when([Compare::empty(range())]))
                    .await
                    .is_ok(),
                store
                    .transact(Transaction::of([Operation::Read(Read::new(range()))]))
                    .await
                    .is_ok(),
            ];
            expect_eq!(
                "requests with an invalid range succeed",
                results,
                [false; 6],
            )?;
        }
        expect_eq!("messages", self.client.take_sent(NODES[1]), 0)?;
        Ok(store.delete(KeyRange::prefix(&long[1..])).await.map(drop)?)
    }

    /// Checks that requests are validated against the configured limits, and that retries
    /// are delayed even if the configured pause is zero.
    async fn options(&self) -> Checked {
        let mut limits = Limits::default();
        limits.value_len_max = 1;
        let options = EtcdOptions::default().limits(limits).pause(ms(0));
        let store = connect_etcd(self.client.node.runtime(), &[NODES[1]], Port(2), options)?;
        expect_matches!(
            "a long value",
            store.put(KEY, "ab").await,
            Err(TransactError::Invalid(_))
        )?;
        self.client.faults().send_error = Some(SendError::Unreachable { peer: NODES[1] });
        expect_matches!("a read", store.within(ms(20)).get(KEY).await, Err(_))?;
        expect_eq!("attempts in 20 ms", self.client.take_sent(NODES[1]), 20)
    }

    async fn limits(&self) -> Checked {
        for _ in 0..2 {
            let watch = || self.store.watch(KeyRange::all());
            let _watches = (watch().await?, watch().await?);
            expect_eq!(
                "one watch too many",
                watch().await.err(),
                Some(WatchError::TooMany { limit: 2 }),
            )?;
            let mut reads = [KEY; 3].map(|key| Polled::start(self.store.get(key)));
            let rejected = Err(Unavailable::TooManyInFlight { limit: 2 }.into());
            expect_eq!(
                "three reads",
                reads.each_mut().map(Polled::output),
                [None, None, Some(rejected)],
            )?;
        }
        Ok(())
    }

    /// Checks that the error of a transaction identifies which of its leases is missing.
    async fn leases(&self, rng: &mut Rng) -> Checked {
        let leases = [
            self.inner.grant(LONG).await?.lease,
            self.inner.grant(LONG).await?.lease,
        ];
        let used = ["a", "b", "c"].map(|key| (key, rng.one_of(&leases)));
        let (_, lease) = rng.one_of(&used);
        self.inner.revoke(lease).await?;
        let puts = Transaction::of(used.map(|(key, lease)| Operation::put_leased(key, "", lease)));
        expect_eq!(
            "a transaction",
            self.store.transact(puts).await,
            Err(TransactError::LeaseNotFound { lease }),
        )?;
        expect_matches!(
            "has one lease, requests",
            (
                used.iter().all(|(_, id)| *id == lease),
                self.client.take_sent(NODES[1])
            ),
            (true, 1) | (false, 2..=3)
        )
    }
}

async fn expect_not_ready(system: &System, reason: &str) -> Checked {
    expect_matches!(
        "readiness",
        system.ready().await,
        ready if !ready.ok && ready.reasons.iter().any(|text| text.contains(reason))
    )
}

async fn run(world: World, context: Context) -> Checked {
    let inner = LocalStore::start(context.node(), "store", LocalOptions::default())?;
    let members = [NODES[1], NODES[2]];
    let restrictions = Restrictions::default();
    for id in members {
        start_member(&Host::new(&world, id)?, inner.clone(), restrictions.clone()).await?;
    }
    let client = Host::new(&world, NODES[0])?;
    let mut options = EtcdOptions::default()
        .attempt(ATTEMPT)
        .pause(PAUSE)
        .watch_timeout(WATCH_TIMEOUT);
    (options.in_flight_max, options.watches_max) = (2, 2);
    let store = connect_etcd(client.node.runtime(), &members, Port(1), options)?;
    // Connect to the first member.
    store.get(KEY).await?;
    client.take_sent(members[0]);
    let model = Model {
        world: &world,
        client,
        store,
        inner,
        restrictions,
    };
    let Some((action, mut rng)) = WORKLOAD.steps(&world).next() else {
        return Ok(());
    };
    match action {
        Action::FailOver => model.fail_over(&mut rng).await,
        Action::Unreachable => model.unreachable().await,
        Action::Watch => model.watch().await,
        Action::Limits => model.limits().await,
        Action::Leases => model.leases(&mut rng).await,
        Action::InvalidRequests => model.invalid_requests().await,
        Action::Disconnect => model.disconnect().await,
        Action::Hang => model.hang(&mut rng).await,
        Action::Restore => model.restore(&mut rng).await,
        Action::SafeRestore => model.safe_restore(&mut rng).await,
        Action::FullStore => model.full_store(&mut rng).await,
        Action::Options => model.options().await,
    }
}
