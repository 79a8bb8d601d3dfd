//! The scenario `session_races`: rounds of concurrent calls on one primitive, from two coordinators
//! whose [`Link`] to the store reorders their requests.
//!
//! Without Raft, a run has time for hundreds of contended calls. A round has so few faults that
//! every wait must end, and nothing follows it that could make up for a lost wake-up or removal.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{join_all, try_join_all};
use steadfast::coordination::{Coordinator, CoordinatorOptions, Semaphore, SessionOptions};
use steadfast::process::{Context, ProcessSpec};
use steadfast::runtime::Clock as _;
use steadfast::store::{KeyRange, Read, ReadError, TransactError, Unknown};
use steadfast_sim::check::builtin::{Barriers, Leaderships, LockHolders};
use steadfast_sim::{Scenario, World};

use super::calls::{Call, Client, NAMES, NOTHING_REMAINS, is_request};
use crate::common::model::{
    Checked, LONG, Link, Workload, builder, expect_eq, ms, standard_except,
};
use crate::common::{EXPECTED_ERRORS, Rng, fail};

const TTL: Duration = Duration::from_secs(3);
const STORE_LIMIT: Duration = Duration::from_millis(1_500);

/// The faults of a round, whose backoffs and delays together stay within [`STORE_LIMIT`].
const FAULTS_MAX: u64 = 6;

/// A timeout that outlasts the orphaned sessions of a round.
const AMPLE: Duration = Duration::from_secs(40);

/// The shortest cut of a link.
const CUT_MIN: Duration = Duration::from_millis(300);

/// More than the requests of a round.
const REQUESTS_MAX: usize = 48;

const WORKLOAD: Workload<Call> = Workload::DEFAULT.operations(30).with_own_faults();

pub(crate) fn scenario() -> Arc<dyn Scenario> {
    let description =
        "concurrent and cancelled calls of all coordination primitives agree with the store";
    // The standard versions stop checking at the first lost entry, which is a bug here.
    let replaced = ["lock_holders", "leaderships", "gates", "assemblies"];
    builder("session_races", description, WORKLOAD, run)
        .checkers(move || standard_except(&replaced))
        .checker(LockHolders::new)
        .checker(Leaderships::new)
        .checker(Barriers::new)
        .build()
}

/// A coordinator and its link.
#[derive(Clone)]
struct Site {
    coordinator: Coordinator,
    link: Link,
}

impl Site {
    fn client(&self, rng: &mut Rng, name: String) -> Client {
        Client {
            runtime: self.link.runtime.clone(),
            coordinator: self.coordinator.clone(),
            store: self.link.store.clone(),
            rng: Rng::new(rng.between(0, u32::MAX.into()), "call"),
            name,
            limit: AMPLE,
            ttl: TTL,
            may_orphan: true,
            may_vary_participants: true,
            preset: None,
            fail_value: Box::new(fail),
        }
    }
}

#[derive(Clone, Copy)]
struct Round {
    number: usize,
    call: Call,
    name: &'static str,
    has_faults: bool,
    /// The link that is cut.
    cut: Option<usize>,
}

fn is_store_error(error: &(dyn Error + 'static)) -> bool {
    error.is::<TransactError>()
        || error.is::<ReadError>()
        || error.is::<Unknown>()
        || error.source().is_some_and(is_store_error)
}

impl Round {
    /// Makes the calls of one client.
    async fn take_part(self, site: Site, seed: u64) {
        let mut rng = Rng::new(seed, "client");
        let runtime = &site.link.runtime;
        for step in 0..rng.between(1, 2) {
            runtime.sleep(ms(rng.one_of(&[0, 0, 3, 10, 30]))).await;
            let mut call = self.call;
            if call == Call::MultiLock && rng.chance(0.4) {
                call = Call::Mutex;
            } else if call == Call::Observe && rng.chance(0.6) {
                call = Call::Campaign;
            }
            let mut name = if rng.chance(0.85) {
                self.name
            } else {
                rng.one_of(&NAMES)
            }
            .to_owned();
            let has_history = matches!(call, Call::Counter | Call::Consensus);
            if call == Call::Rendezvous {
                name = format!("{}/{seed}/{step}", self.number);
            } else if has_history || call == Call::DoubleBarrier {
                // Resets and unknown outcomes would otherwise weaken the checks of later rounds.
                name = format!("{}/{name}", self.number);
            }
            let mut client = site.client(&mut rng, name);
            if has_history && client.rng.chance(0.2) {
                client.limit = ms(client.rng.one_of(&[0, 5, 15, 40]));
            }
            if self.cut == Some(site.link.index) && client.rng.chance(0.5) {
                // The call gives up while it recovers, and its session may outlast the cut.
                client.limit = CUT_MIN / 2;
            }
            let Err(error) = client.call(call).await else {
                continue;
            };
            // A participant whose link is cut may still count for the others after its timeout.
            let is_cut = self
                .cut
                .is_some_and(|index| index == site.link.index || call == Call::DoubleBarrier);
            if !(is_cut || client.limit < AMPLE || self.has_faults && is_store_error(&*error)) {
                let detail = format!("{call:?} of {}: {error}", client.name);
                fail(runtime, EXPECTED_ERRORS, detail);
            }
        }
    }

    fn begin(number: usize, call: Call, link: &Link, rng: &mut Rng) -> Self {
        let mut conditions = link.conditions.lock();
        conditions.rng = Rng::new(rng.between(0, u32::MAX.into()), "links");
        conditions.faults = rng.one_of(&[0, FAULTS_MAX, FAULTS_MAX, FAULTS_MAX]);
        conditions.fault_rate = rng.one_of(&[0.05, 0.15, 0.3]);
        conditions.late_rate = rng.one_of(&[0.02, 0.1, 0.5]);
        let cut = rng.chance(0.25).then(|| rng.one_of(&[0, 1]));
        let start = link.runtime.now() + rng.time(ms(0), ms(80));
        let duration = rng.one_of(&[CUT_MIN, CUT_MIN, STORE_LIMIT + ms(50), TTL, TTL * 3 / 2]);
        let in_recovery = rng.chance(0.6);
        conditions.rejects = rng.chance(0.6);
        conditions.cut_in_recovery = cut.filter(|_| in_recovery).map(|link| (link, duration));
        conditions.cut = (cut.filter(|_| !in_recovery)).map(|link| (link, start..start + duration));
        Self {
            number,
            call,
            name: rng.one_of(&NAMES),
            has_faults: conditions.faults > 0,
            cut,
        }
    }
}

/// Checks that only the long-lived sessions remain, without any entry, even after the last late
/// transaction.
async fn check_remains(sites: &[Site], rng: &mut Rng) -> Checked {
    let link = &sites[0].link;
    let Link { runtime, store, .. } = link;
    link.conditions.lock().faults = 0;
    let cut = link.conditions.lock().cut.clone();
    if let Some((_, time)) = cut {
        runtime.sleep_until(time.end + STORE_LIMIT).await;
    }
    let deadline = runtime.now() + TTL * 2;
    loop {
        runtime.sleep(ms(200)).await;
        let mut leases = store.leases().await?;
        for site in sites {
            let client = site.client(rng, String::new());
            client.pool(|pool| {
                leases.retain(|lease| pool.iter().all(|session| session.id() != *lease));
            });
        }
        let mut entries = store.read(Read::new(KeyRange::all())).await?.entries;
        entries.retain(|entry| entry.lease.is_some() && is_request(&entry.key));
        if (!leases.is_empty() || !entries.is_empty()) && runtime.now() < deadline {
            continue;
        }
        expect_eq!(NOTHING_REMAINS, (leases, entries), (vec![], vec![]))?;
        if !link.deliver_late().await {
            return Ok(());
        }
        while link.deliver_late().await {}
    }
}

async fn run(world: World, context: Context) -> Checked {
    let node = context.node();
    let link = Link::to_new_store(&context)?;
    let mut sites = Vec::new();
    for (index, name) in ["first", "second"].into_iter().enumerate() {
        let link = Link {
            index,
            ..link.clone()
        };
        let linked = link.client().within(STORE_LIMIT);
        let options = CoordinatorOptions::default().requests_max(REQUESTS_MAX);
        let coordinator = Coordinator::start(node, name, linked, options).await?;
        sites.push(Site { coordinator, link });
    }
    for (number, (call, mut rng)) in WORKLOAD.steps(&world).enumerate() {
        // The last round must have time to fail within the limit of the run.
        if world.time() > LONG / 4 {
            break;
        }
        let round = Round::begin(number, call, &sites[0].link, &mut rng);
        let mut clients = Vec::new();
        for _ in 0..if call == Call::Rendezvous {
            1
        } else {
            rng.between(2, 6)
        } {
            let site = sites[rng.one_of(&[0, 1])].clone();
            let seed = rng.between(0, u32::MAX.into());
            let client = node.start(ProcessSpec::new("caller"), move |_| {
                round.take_part(site, seed)
            })?;
            clients.push(node.exited(client));
        }
        // Discarded: a client reports its errors itself, and a checker reports its panic.
        join_all(clients).await;
        check_remains(&sites, &mut rng).await?;
    }
    // No request has kept its share of the coordinator's limit.
    world.sleep(STORE_LIMIT).await;
    for Site { coordinator, .. } in &sites {
        let session = coordinator.session(SessionOptions::default()).await?;
        let names = (0..REQUESTS_MAX).map(|number| format!("{}/{number}", coordinator.name()));
        let semaphores = Vec::from_iter(names.map(|name| Semaphore::new(&session, name, 1)));
        try_join_all(Vec::from_iter(
            semaphores.iter().map(|semaphore| semaphore.try_acquire(1)),
        ))
        .await?;
    }
    Ok(())
}
