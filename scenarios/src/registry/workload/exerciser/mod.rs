//! Random calls on any registry, with checks that hold under all faults and cancellations.
//!
//! Holders, subscriptions and addresses outlive the calls that create them, and are never cleaned up.
//!
//! | file | contents |
//! |---|---|
//! | `domain.rs`, `options.rs` | the arguments of calls; the configuration |
//! | `request.rs`, `writes.rs` | a write and its specification; the check of its result |
//! | `invalid.rs` | requests that must be rejected |
//! | `reads.rs` | queries, messages and locks, and the comparison of two nodes |
//! | `subscriber.rs` | a subscription that is read and modified at random times |

mod domain;
mod invalid;
pub(crate) mod options;
mod reads;
mod request;
mod subscriber;
mod writes;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use steadfast::process::{
    Address, Context, ExitReason, FullPolicy, Mailbox, ProcessId, ProcessSpec, mailbox,
};
use steadfast::registry::{Registry, RegistryConfig, RegistryKey, Via};
use steadfast::runtime::Identity as _;
use steadfast_sim::SimRuntime;

use crate::common::model::{Checked, ms};
use crate::common::{Mutex, Rng, invariants};
pub(crate) use domain::{Domain, SCOPES};
pub(crate) use reads::{describe, differences, row};
use request::Stored;
use subscriber::Subscriber;
pub(crate) use writes::{Write, is_outage};

invariants! {
    WRITE_AS_SPECIFIED = "a registry write has its specified result and effect";
    ENTRY_AS_REQUESTED = "a registration keeps its requested priority and handle";
    NOTICES_MATCH = "the notices of a subscription add up to the registry's entries";
    SUBSCRIBER_WOKEN = "a subscriber is woken by a notice and by the exit of its process";
    CONFLICT_RULES = "rank and priority decide a name conflict";
    LOCKS_IN_ORDER = "the lock on a name is granted in FIFO order";
    REACHES_HOLDER = "a message reaches the holder of the name";
    DISPATCH_ONCE = "a dispatch reaches each member once";
    pub(super) WAITER_FINDS_NAME = "a waiter finds the registered name";
    TABLES_CONSISTENT = "what is stored twice agrees":
        "the registry's internal tables are consistent";
    MEMBERS_AGREE = "members and lookup agree";
    FILTER_REMOVED_ONCE = "a filter is removed once";
}

/// The path of the holders, which may be killed at any time.
pub(crate) const HOLDER: &str = "registrant";

/// The number of holders, and of subscriptions, on each node.
const SLOTS: usize = 3;

/// The time that a holder which traps exits takes to shut down.
const SHUTDOWN: Duration = ms(10);

/// The registrations that any node of the run has requested.
#[derive(Default)]
struct Requested(Mutex<BTreeMap<(RegistryKey, ProcessId), Vec<Stored>>>);

/// The workload of one node. Any number of its steps may run concurrently.
pub(crate) struct Exerciser {
    pub(crate) registry: Registry,
    runtime: SimRuntime,
    pub(crate) domain: Domain,
    /// The options of the backend.
    pub(crate) config: RegistryConfig,
    state: Mutex<State>,
    writes: Mutex<writes::Writes>,
}

#[derive(Default)]
struct State {
    holders: [Option<ProcessId>; SLOTS],
    /// The processes of the scenario that take the place of the holders, by its own index.
    adopted: BTreeMap<u64, ProcessId>,
    /// The mailboxes stay here, so that a sender can see at once which has received its message.
    mailboxes: BTreeMap<ProcessId, (Address<()>, Mailbox<()>)>,
    vias: BTreeMap<RegistryKey, Via<()>>,
    subscribers: [Option<Subscriber>; SLOTS],
}

fn any_slot(rng: &mut Rng) -> usize {
    rng.between(0, SLOTS as u64 - 1) as usize
}

impl Exerciser {
    pub(crate) fn new(registry: Registry, runtime: SimRuntime, domain: Domain) -> Self {
        Self {
            config: registry.config().clone(),
            registry,
            runtime,
            domain,
            state: Mutex::default(),
            writes: Mutex::default(),
        }
    }

    /// Makes one random call. Fails the run on a result that no fault can explain, and returns an
    /// error for one that needs a fault.
    pub(crate) async fn step(&self, limit: Duration, rng: &mut Rng) -> Checked {
        match rng.between(0, 19) {
            0 if self.domain.ends_holders => self.end_holder(rng)?,
            1 => self.change_scope(limit, rng).await?,
            2 => self.lock(rng),
            3..=5 => self.use_subscription(rng)?,
            6 | 7 => self.read(rng),
            _ => self.write(None, limit, rng).await?,
        }
        Ok(())
    }

    /// Returns a number that is unique in the run, for a subscription or a registry.
    pub(super) fn next_id(&self) -> u64 {
        #[derive(Default)]
        struct Ids(AtomicU64);
        let ids = self.runtime.shared_state::<Ids>();
        ids.0.fetch_add(1, Ordering::Relaxed)
    }

    fn is_alive(&self, process: ProcessId) -> bool {
        self.registry.node().is_alive(process)
    }

    fn is_local(&self, process: ProcessId) -> bool {
        process.node == self.runtime.node()
    }

    fn requested(&self, key: &RegistryKey, process: ProcessId) -> Vec<Stored> {
        let all = self.runtime.shared_state::<Requested>();
        let found = all.0.lock().get(&(key.clone(), process)).cloned();
        found.unwrap_or_default()
    }

    /// Registers names for `process` instead of its predecessor at `index`, and for no holder.
    pub(crate) fn adopt(&self, index: u64, process: ProcessId) {
        let mut state = self.state.lock();
        state.adopted.insert(index, process);
        let mailbox = mailbox(1, FullPolicy::Reject);
        state.mailboxes.insert(process, mailbox);
    }

    /// Returns one of the holders, which is rarely one that has exited.
    fn holder(&self, rng: &mut Rng) -> Checked<ProcessId> {
        let mut state = self.state.lock();
        if !state.adopted.is_empty() {
            return Ok(rng.one_of(&Vec::from_iter(state.adopted.values().copied())));
        }
        let slot = any_slot(rng);
        if let Some(holder) = state.holders[slot]
            && (self.is_alive(holder) || rng.chance(0.1))
        {
            return Ok(holder);
        }
        let spec = ProcessSpec::new(HOLDER).trap_exit(rng.chance(0.3));
        let holder = self.registry.node().start(spec, async |context: Context| {
            context.exit_requested().await;
            context.sleep(SHUTDOWN).await;
        })?;
        state.holders[slot] = Some(holder);
        state
            .mailboxes
            .insert(holder, mailbox(1, FullPolicy::Reject));
        Ok(holder)
    }

    fn end_holder(&self, rng: &mut Rng) -> Checked {
        let holder = self.holder(rng)?;
        if rng.chance(0.5) {
            self.registry.node().kill(holder);
        } else {
            self.registry.node().exit(holder, &ExitReason::SHUTDOWN);
        }
        Ok(())
    }
}
