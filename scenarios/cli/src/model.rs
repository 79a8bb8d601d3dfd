//! The models of histories, under the names that test files and `steadfast check` share.

use clap::ValueEnum;
use serde::{Deserialize, Serialize};
use steadfast_sim::check::consistency::{Delivery, Isolation};

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum ModelName {
    /// A register: read, write, cas.
    Register,
    /// A counter: read, add, write, cas.
    Counter,
    /// A key-value store of strings: get, put, append, delete, cas.
    Kv,
    /// A lock: acquire, release.
    Lock,
    /// A set with a final read: add, read.
    Set,
    /// Transactions that append to lists and read them: txn.
    ListAppend,
    /// A queue with a final drain: enqueue, dequeue, drain.
    Queue,
}

#[derive(Debug, Clone, Copy, ValueEnum, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum IsolationName {
    ReadCommitted,
    SnapshotIsolation,
    RepeatableRead,
    Serializable,
    StrictSerializable,
}

#[derive(Debug, Clone, Copy, ValueEnum, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum DeliveryName {
    AtLeastOnce,
    ExactlyOnce,
}

/// A model with its parameter.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Model {
    Register,
    Counter,
    Kv,
    Lock,
    Set,
    ListAppend(Isolation),
    Queue(Delivery),
}

/// A parameter of a model, by the name of its key and of its option.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Parameter {
    Isolation,
    Delivery,
}

/// A parameter that does not fit the model. No guarantee is a default, so that each test states its own.
#[derive(Debug, Clone, Copy)]
pub(crate) enum ParameterError {
    Missing(Parameter),
    Unused(Parameter),
}

impl Model {
    pub(crate) fn new(
        name: ModelName,
        mut isolation: Option<IsolationName>,
        mut delivery: Option<DeliveryName>,
    ) -> Result<Self, ParameterError> {
        let missing = ParameterError::Missing;
        let model = match name {
            ModelName::Register => Self::Register,
            ModelName::Counter => Self::Counter,
            ModelName::Kv => Self::Kv,
            ModelName::Lock => Self::Lock,
            ModelName::Set => Self::Set,
            ModelName::ListAppend => {
                let isolation = isolation.take().ok_or(missing(Parameter::Isolation))?;
                Self::ListAppend(isolation.into())
            }
            ModelName::Queue => {
                Self::Queue(delivery.take().ok_or(missing(Parameter::Delivery))?.into())
            }
        };
        reject_parameters(isolation, delivery).map(|()| model)
    }
}

/// Returns an error if there is a parameter.
pub(crate) const fn reject_parameters(
    isolation: Option<IsolationName>,
    delivery: Option<DeliveryName>,
) -> Result<(), ParameterError> {
    match (isolation, delivery) {
        (Some(_), _) => Err(ParameterError::Unused(Parameter::Isolation)),
        (_, Some(_)) => Err(ParameterError::Unused(Parameter::Delivery)),
        (None, None) => Ok(()),
    }
}

impl ParameterError {
    /// Returns the message and the hint. The user writes `prefix` before the name of a parameter.
    pub(crate) fn describe(self, prefix: &str) -> (String, String) {
        let (Self::Missing(parameter) | Self::Unused(parameter)) = self;
        let (name, model, choices) = match parameter {
            Parameter::Isolation => ("isolation", "list-append", choices::<IsolationName>()),
            Parameter::Delivery => ("delivery", "queue", choices::<DeliveryName>()),
        };
        match self {
            Self::Missing(_) => (
                format!("the {model} model needs `{prefix}{name}`"),
                format!("choose one of {choices}"),
            ),
            Self::Unused(_) => (
                format!("`{prefix}{name}` applies only to the {model} model"),
                "remove it, or choose that model".to_owned(),
            ),
        }
    }
}

fn choices<T: ValueEnum>() -> String {
    let values = T::value_variants().iter().filter_map(T::to_possible_value);
    let names: Vec<String> = values.map(|value| value.get_name().to_owned()).collect();
    names.join(", ")
}

impl From<IsolationName> for Isolation {
    fn from(name: IsolationName) -> Self {
        match name {
            IsolationName::ReadCommitted => Self::ReadCommitted,
            IsolationName::SnapshotIsolation => Self::SnapshotIsolation,
            IsolationName::RepeatableRead => Self::RepeatableRead,
            IsolationName::Serializable => Self::Serializable,
            IsolationName::StrictSerializable => Self::StrictSerializable,
        }
    }
}

impl From<DeliveryName> for Delivery {
    fn from(name: DeliveryName) -> Self {
        match name {
            DeliveryName::AtLeastOnce => Self::AtLeastOnce,
            DeliveryName::ExactlyOnce => Self::ExactlyOnce,
        }
    }
}
