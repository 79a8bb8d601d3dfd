//! The options that only some plans use.
//!
//! Each is an operation of the plan, such as `with.join`, whose value selects its details. Shrinking
//! can therefore remove it, and a new one changes no stored plan.

use std::time::Duration;

use steadfast::runtime::NodeId;
use steadfast_sim::{Operation, Plan};

use crate::common::Rng;

const MARK: &str = "with.";

#[derive(Clone, Copy)]
pub(super) enum Variation {
    EtcdPrefix,
    /// Only some nodes may vote.
    Voters,
    /// Some nodes bootstrap the store, and the others join it.
    Join,
    /// Another election timeout.
    Election,
    /// The registry of a single node replaces its `consistent` backend once that is unhealthy.
    FailOver,
    /// A function places the accounts.
    Placement,
    /// Other restart limits, backoffs and rates of rebalancing for children and actors.
    Restarts,
    /// A child always fails, and gets further attempts or none once it is given up.
    GiveUp,
    /// One node bootstraps the store before it starts, and all join it.
    Bootstrap,
    /// A node drains its registry during each planned stop.
    DrainNames,
    /// The operator removes a node with the calls of the Raft store.
    RaftCalls,
    /// Calls of the store stay unpolled during the last round.
    Unpolled,
    /// The wallets have the default durability. In other plans, they may lose changes.
    OutputGate,
}

impl Variation {
    pub(super) const ALL: [Self; 13] = [
        Self::EtcdPrefix,
        Self::Voters,
        Self::Join,
        Self::Election,
        Self::FailOver,
        Self::Placement,
        Self::Restarts,
        Self::GiveUp,
        Self::Bootstrap,
        Self::DrainNames,
        Self::RaftCalls,
        Self::Unpolled,
        Self::OutputGate,
    ];

    /// Returns its name, and its share of the plans to which it applies.
    const fn definition(self) -> (&'static str, f64) {
        match self {
            Self::EtcdPrefix => ("etcd_prefix", 0.5),
            Self::Voters => ("voters", 0.2),
            Self::Join => ("join", 0.3),
            Self::Election => ("election", 0.2),
            Self::FailOver => ("fail_over", 0.4),
            Self::Placement => ("placement", 0.2),
            Self::Restarts => ("restarts", 0.3),
            Self::GiveUp => ("give_up", 0.3),
            Self::Bootstrap => ("bootstrap", 0.2),
            Self::DrainNames => ("drain_names", 0.3),
            Self::RaftCalls => ("raft_calls", 0.5),
            Self::Unpolled => ("unpolled", 0.3),
            Self::OutputGate => ("output_gate", 0.7),
        }
    }

    /// Returns whether an action is that of a variation.
    pub(super) fn is_known(action: &str) -> bool {
        let mut names = Self::ALL
            .into_iter()
            .map(|variation| variation.definition().0);
        names.any(|name| action.strip_prefix(MARK) == Some(name))
    }

    /// Adds it to some plans.
    pub(super) fn draw(self, plan: &mut Plan) {
        let (name, share) = self.definition();
        let action = format!("{MARK}{name}");
        let mut rng = Rng::new(plan.seed, &action);
        if rng.chance(share) {
            let operation = rng.operation(Duration::ZERO, NodeId(1), &action);
            plan.operations.insert(0, operation);
        }
    }

    /// Returns the source of its details, if the plan has it.
    pub(super) fn of(self, plan: &Plan) -> Option<Rng> {
        let (name, _) = self.definition();
        let mut operations = plan.operations.iter();
        let operation = operations.find(|op| op.action.strip_prefix(MARK) == Some(name))?;
        Some(Rng::new(operation.value, name))
    }
}

pub(super) fn is_variation(operation: &Operation) -> bool {
    operation.action.starts_with(MARK)
}
