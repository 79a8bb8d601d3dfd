//! Typed actions, and the names under which plans store them.

use steadfast_sim::__private::with_actions;
use steadfast_sim::{Operation, ScenarioBuilder};

/// The actions of a workload. Implement it with [`actions`].
///
/// A plan stores each operation as an action name and one integer. A scenario generates its
/// plan from typed actions, and its driver decodes each operation before it performs it.
/// A stored plan with an action that has since been renamed or removed is refused.
pub(crate) trait PlanAction: Copy {
    /// Returns the name under which plans store the action.
    fn name(self) -> &'static str;

    /// Returns the action that is stored as `name`, if any.
    fn from_name(name: &str) -> Option<Self>;

    /// Returns all actions in declaration order, each repeated according to its weight.
    fn weighted() -> Vec<Self>;

    /// Returns whether an action is stored as `name`.
    fn is_known(name: &str) -> bool {
        Self::from_name(name).is_some()
    }

    /// Returns the action of an operation.
    ///
    /// # Panics
    ///
    /// Panics if the scenario [accepts](Accepts::accepts) an action of another type.
    fn of(operation: &Operation) -> Self {
        Self::from_name(&operation.action).expect("a plan with an unknown action does not start")
    }
}

/// Returns a builder whose plans may have no operation until it [accepts](Accepts::accepts) some.
/// Every built-in scenario starts from it, so none can skip an unknown action.
pub(crate) fn bare_builder(name: &'static str, description: &'static str) -> ScenarioBuilder {
    ScenarioBuilder::new(name, description).accepts(|_| false)
}

/// Declares the actions of a scenario.
pub(crate) trait Accepts {
    /// Makes the simulator refuse a plan with an action for which `is_known` returns `false`.
    fn accepts(self, is_known: impl Fn(&str) -> bool + Send + Sync + 'static) -> Self;
}

impl Accepts for ScenarioBuilder {
    fn accepts(self, is_known: impl Fn(&str) -> bool + Send + Sync + 'static) -> Self {
        with_actions(self, is_known)
    }
}

/// Declares an enum that implements [`PlanAction`]. A variant has one of these forms:
///
/// - `Restart = "restart"` is stored under that name.
/// - `Call = "call" * 3` has a [weight](PlanAction::weighted) of 3 instead of 1.
/// - `Worker(WorkerAction)` includes the actions of another such enum.
macro_rules! actions {
    (
        $(#[$attribute:meta])*
        $visibility:vis enum $action:ident {
            $(
                $(#[$variant_attribute:meta])*
                $variant:ident $(($inner:ty))?
                $(= $name:literal $(* $weight:literal)?)?,
            )+
        }
    ) => {
        $(#[$attribute])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        $visibility enum $action {
            $($(#[$variant_attribute])* $variant $(($inner))?,)+
        }

        impl $crate::common::PlanAction for $action {
            fn name(self) -> &'static str {
                match self {
                    $($(Self::$variant => $name,)?)+
                    $($(Self::$variant(inner) => <$inner>::name(inner),)?)+
                }
            }

            fn from_name(name: &str) -> Option<Self> {
                $($(if name == $name {
                    return Some(Self::$variant);
                })?)+
                $($(if let Some(inner) = <$inner>::from_name(name) {
                    return Some(Self::$variant(inner));
                })?)+
                None
            }

            fn weighted() -> Vec<Self> {
                let mut actions = Vec::new();
                $(
                    $(actions.extend([Self::$variant; [$($weight,)? 1][0]]);)?
                    $(actions.extend(<$inner>::weighted().into_iter().map(Self::$variant));)?
                )+
                actions
            }
        }

        impl From<$action> for &'static str {
            fn from(action: $action) -> Self {
                $crate::common::PlanAction::name(action)
            }
        }
    };
}
pub(crate) use actions;
