//! The configuration of the nodes, and the two releases of their service.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use steadfast::actor::ActorType;
use steadfast::cluster::ChildType;
use steadfast::membership::MembershipConfig;
use steadfast::process::FullPolicy;
use steadfast::registry::consistent::ConsistentConfig;
use steadfast::registry::replicated::ReplicatedConfig;
use steadfast::registry::{BackendConfig, FailOver, MonitorConfig, RegistryConfig};
use steadfast::{System, SystemBuilder, SystemConfig};
use steadfast_sim::{Plan, SimRuntime};

use super::actors::Wallet;
use super::calm::Kind;
use super::database::Database;
use super::ledger::{Ledger, member};
use super::notes::Note;
use super::plan::ends_program;
use super::programs::{self, ACCOUNTS, GROUPS, NAMES, ROGUES, SINGLETON};
use super::roles::Roles;
use super::variations::Variation;
use super::{give_up, placement};
use crate::common::{Mutex, Rng};
use crate::registry::workload::exerciser::{Domain, options};

/// The quota of a store that the run fills at its end.
pub(super) const SMALL_QUOTA: usize = 1 << 20;

/// The TTL of the session of a registry that fails over.
pub(super) const FAILOVER_TTL: Duration = Duration::from_secs(2);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Engine {
    Memory,
    Raft,
    Etcd,
}

/// The release that a node runs after a restart.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Deployment {
    None,
    /// Either one, so nodes are upgraded and rolled back.
    Mixed,
    /// The second one, which moves the states of actors to a database and cannot be rolled back.
    AddsDatabase,
}

/// Returns whether the calling node runs the second release. That has another layout of the wallets'
/// states, and other limits.
pub(super) fn is_second_release() -> bool {
    SimRuntime::current().is_some_and(|runtime| {
        let ledger = runtime.shared_state::<Mutex<Ledger>>();
        ledger.lock().upgraded.contains(&member(&runtime))
    })
}

/// Returns whether the wallets store each change before they show it.
pub(super) fn has_gate() -> bool {
    SimRuntime::current()
        .is_some_and(|runtime| runtime.shared_state::<Mutex<Ledger>>().lock().has_gate)
}

/// Returns a registry in which the services of all nodes are visible and never exceed a limit.
fn registry(
    plan: &Plan,
    system: &SystemConfig,
    domain: &Domain,
    is_consistent: bool,
) -> RegistryConfig {
    let mut rng = Rng::new(plan.seed, "registry options");
    let config = options::common(&mut rng).deadline_ms(rng.one_of(&[3_000, 5_000]));
    let is_alone = plan.topology.nodes == 1;
    config.backend(if is_consistent {
        let mut session =
            ConsistentConfig::default().ttl(Duration::from_secs(rng.one_of(&[4, 10])));
        session.retry = Duration::from_millis(rng.one_of(&[50, 250]));
        session.answer_limit = Duration::from_secs(rng.one_of(&[2, 4]));
        if rng.chance(0.4) {
            // The system replaces it with the default `consistent` backend.
            BackendConfig::memory()
        } else {
            BackendConfig::consistent(session)
        }
    } else if is_alone {
        options::local(&mut rng)
    } else if domain.has_resolver || rng.chance(0.6) {
        let members = MembershipConfig::lan(system.cluster.clone()).seeds(plan.topology.ids());
        BackendConfig::replicated(members, options::replicated(domain, &mut rng))
    } else {
        // The system supplies the cluster name and the seeds.
        BackendConfig::replicated(MembershipConfig::lan(""), ReplicatedConfig::default())
    })
}

/// Returns a registry on a private store, whose session a long pause ends.
fn with_failover(config: RegistryConfig, rng: &mut Rng) -> RegistryConfig {
    let monitor = MonitorConfig::new()
        .interval_ms(rng.one_of(&[50, 1_000]))
        .threshold(rng.one_of(&[1, 1, 2]))
        .fail_over(FailOver::to(options::local(rng)));
    let session = ConsistentConfig::default().ttl(FAILOVER_TTL);
    let backend = BackendConfig::consistent(session);
    config.backend(backend).monitor(monitor)
}

/// The choices that all nodes share.
pub(super) struct Settings {
    pub(super) kind: Kind,
    pub(super) engine: Engine,
    config: SystemConfig,
    pub(super) registry_domain: Domain,
    mailbox_len: usize,
    /// The time after which an actor is passivated.
    pub(super) idle_limit: Duration,
    pub(super) has_database: bool,
    /// Whether some callers that misbehave have very short timeouts.
    pub(super) has_short_timeouts: bool,
    pub(super) deployment: Deployment,
    pub(super) roles: Roles,
    pub(super) has_failover: bool,
    /// The seed of the function that places the accounts.
    pub(super) placement: Option<u64>,
    /// The setting of the child that always fails, if the nodes have it.
    pub(super) retries_given_up: Option<bool>,
    /// The number of the start, among those of all nodes, at which the application fails.
    pub(super) failing_start: Option<u64>,
}

impl Settings {
    pub(super) fn generate(plan: &Plan) -> Self {
        let mut rng = Rng::new(plan.seed, "settings");
        let nodes = plan.topology.nodes;
        let engines = [Engine::Memory, Engine::Raft, Engine::Raft, Engine::Etcd];
        let mut engine = rng.one_of(&engines[usize::from(nodes > 1)..]);
        let mut faults = plan.episodes.iter().map(|episode| episode.fault);
        // Shrinking to one node must not select a store that the plan's restarts would erase.
        if engine == Engine::Memory && faults.any(ends_program) {
            engine = Engine::Raft;
        }
        let mut config = SystemConfig::default();
        config.session_ttl = Duration::from_secs(rng.between(2, 4));
        config.stop_limit = Duration::from_secs(rng.one_of(&[1, 5]));
        config.start_limit = Duration::from_secs(3_600);
        // A node with a memory store never restarts.
        config.allow_fencing_token_reset = engine == Engine::Memory;
        config.snapshot_entries = rng.one_of(&[None, Some(10), Some(100)]);
        let mut registry_domain = Domain::generate(plan.seed);
        registry_domain.varies_joins = nodes > 1;
        let is_consistent = nodes > 1 && rng.chance(0.4);
        let mut options = Rng::new(plan.seed, "options");
        config.cluster = options.one_of(&["steadfast", "shop"]).into();
        config.snapshot_bytes = options.one_of(&[None, None, None, Some(20_000)]);
        let mut registry = registry(plan, &config, &registry_domain, is_consistent);
        // In a cluster, a failover hides the services from the other nodes.
        let mut failover = Variation::FailOver.of(plan).filter(|_| nodes == 1);
        if let Some(rng) = &mut failover {
            registry = with_failover(registry, rng);
        }
        config.registry = Some(registry);
        if let Some(mut rng) = Variation::EtcdPrefix.of(plan) {
            // The second is also the beginning of keys that the library and the workload use.
            config.etcd_prefix = Some(rng.one_of(&["shop/", "s"]).to_owned());
        }
        let placement = Variation::Placement.of(plan);
        let mailbox_len = rng.one_of(&[1, 2, 1_024]);
        let idle_limit = Duration::from_millis(rng.one_of(&[5, 200, 120_000]));
        let has_database = rng.chance(0.3);
        let deployment = match rng.between(0, 9) {
            _ if engine == Engine::Memory => Deployment::None,
            0..=3 => Deployment::Mixed,
            4 if !has_database => Deployment::AddsDatabase,
            _ => Deployment::None,
        };
        let stores_states = !has_database && deployment != Deployment::AddsDatabase;
        if rng.chance(0.03) && engine == Engine::Raft && stores_states {
            config.quota_bytes = Some(SMALL_QUOTA);
            config.snapshot_entries = None;
            config.snapshot_bytes = None;
        }
        let has_learner = rng.chance(0.4) && engine == Engine::Raft && nodes > 3;
        let failing_start = rng.between(1, u64::from(nodes) + 2);
        let has_failing_start = rng.chance(0.15) && engine != Engine::Memory;
        let kind = Kind::of(plan);
        Self {
            kind,
            engine,
            config,
            registry_domain,
            mailbox_len,
            idle_limit,
            has_database,
            has_short_timeouts: plan.seed.is_multiple_of(3),
            deployment,
            roles: Roles::generate(plan, engine == Engine::Raft, has_learner),
            has_failover: failover.is_some(),
            placement: placement.map(|mut rng| rng.between(0, u32::MAX.into())),
            retries_given_up: Variation::GiveUp.of(plan).map(|mut rng| rng.chance(0.4)),
            failing_start: (has_failing_start && kind == Kind::Chaotic).then_some(failing_start),
        }
    }

    /// Returns whether a variation has an effect.
    pub(super) fn allows(&self, variation: Variation, nodes: u32) -> bool {
        match variation {
            Variation::EtcdPrefix => self.engine == Engine::Etcd,
            Variation::Voters | Variation::Join | Variation::RaftCalls => {
                self.engine == Engine::Raft && nodes > 1
            }
            // With a round trip of almost a heartbeat, the leader's window stays at its minimum, and
            // the states that fill the store take longer to replicate than a call may wait.
            Variation::Election => self.engine == Engine::Raft && !self.has_small_quota(),
            Variation::DrainNames => self.engine == Engine::Raft,
            Variation::FailOver => nodes == 1,
            Variation::Placement | Variation::Unpolled => nodes > 1,
            Variation::Restarts => true,
            // Only the final saves of unstored changes can use up the reserve of a small quota.
            Variation::OutputGate => !self.has_small_quota(),
            Variation::GiveUp => self.kind != Kind::Calm,
            // An operator would have to remove the files of a bootstrap that a crash interrupts.
            Variation::Bootstrap => {
                self.engine == Engine::Raft && nodes > 1 && self.kind != Kind::Chaotic
            }
        }
    }

    pub(super) const fn stop_limit(&self) -> Duration {
        self.config.stop_limit
    }

    pub(super) const fn has_small_quota(&self) -> bool {
        self.config.quota_bytes.is_some()
    }

    /// Returns the builder of a node that is starting.
    pub(super) fn builder(&self, runtime: &SimRuntime, plan: &Plan) -> SystemBuilder {
        let member = member(runtime);
        let is_upgraded = member.incarnation.0 > 1
            && match self.deployment {
                Deployment::None => false,
                Deployment::Mixed => Rng::new(plan.seed, &member.to_string()).chance(0.6),
                Deployment::AddsDatabase => true,
            };
        let mut wallets = ActorType::new().prepare(Wallet::prepare);
        let mut accounts = ChildType::new(ACCOUNTS, programs::account);
        if let Some(seed) = self.placement {
            accounts = accounts.placement(placement::function(runtime.clone(), seed));
        }
        if let Some(mut rng) = Variation::Restarts.of(plan) {
            let (restarts, rate) = (rng.one_of(&[1, 3, 20]), rng.one_of(&[0, 20, 500]));
            let period = Duration::from_millis(rng.one_of(&[500, 5_000]));
            let first = Duration::from_millis(rng.one_of(&[1, 50]));
            let longest = first * rng.one_of(&[1, 30]);
            accounts = accounts
                .intensity(restarts, period)
                .backoff(first, longest)
                .rebalance(rate);
            wallets = wallets
                .intensity(restarts, period)
                .backoff(first, longest)
                .rebalance(rate);
        }
        if self.has_failover {
            runtime.fact(Note::MayFailOver(member));
        }
        let ledger = runtime.shared_state::<Mutex<Ledger>>();
        ledger.lock().has_gate = Variation::OutputGate.of(plan).is_some();
        if is_upgraded {
            ledger.lock().upgraded.insert(member);
        } else {
            wallets = wallets.passivate_after(self.idle_limit);
            accounts = accounts.mailbox(self.mailbox_len, FullPolicy::Wait);
        }
        if self.deployment == Deployment::AddsDatabase {
            runtime.fact(Note::HasDatabase(member, is_upgraded));
        }
        if self.has_database || is_upgraded && self.deployment == Deployment::AddsDatabase {
            wallets = wallets.checkpoints(Database(runtime.clone()));
        }
        let mut builder = System::from_config(self.config.clone()).id(member.node.0);
        if plan.topology.nodes > 1 || self.engine == Engine::Raft {
            let has_data = ledger.lock().has_been_ready(member.node);
            builder = self.roles.configure(builder, member.node, has_data);
        }
        if let Some(retries) = self.retries_given_up {
            builder = give_up::child_types(retries).fold(builder, SystemBuilder::child_type);
        }
        builder
            .names(NAMES)
            .groups(GROUPS)
            .child_type(accounts)
            .actors_with(wallets)
            .child_type(ChildType::new(ROGUES, programs::rogue))
            .singleton(SINGLETON, programs::account)
            .task(programs::behave)
            .task(programs::look_up)
            .task(programs::kill)
            .worker("echo", programs::echo)
    }
}
