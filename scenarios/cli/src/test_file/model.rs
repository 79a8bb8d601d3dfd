//! The model of a test file's history.

use steadfast_host::Workload;
use steadfast_sim::check::linearizability::{Counter, Kv, Lock, Register};
use toml::Spanned;

use super::format::{Keyword, WorkloadTable};
use super::source::Mistake;
use crate::model::{Model, Parameter, ParameterError, reject_parameters};

/// Adds the model that `table` names, if any.
pub(super) fn add(workload: Workload, table: &WorkloadTable) -> Result<Workload, Mistake> {
    let (isolation, delivery) = (
        value(table.isolation.as_ref()),
        value(table.delivery.as_ref()),
    );
    let model = match value(table.model.as_ref()) {
        Some(name) => Model::new(name, isolation, delivery).map(Some),
        None => reject_parameters(isolation, delivery).map(|()| None),
    };
    let model = model.map_err(|error| {
        let span = match error {
            ParameterError::Missing(_) => table.model.as_ref().map(Spanned::span),
            ParameterError::Unused(Parameter::Isolation) => {
                table.isolation.as_ref().map(Spanned::span)
            }
            ParameterError::Unused(Parameter::Delivery) => {
                table.delivery.as_ref().map(Spanned::span)
            }
        };
        let (message, hint) = error.describe("");
        Mistake {
            span,
            message,
            hint,
        }
    })?;
    Ok(match model {
        None => workload,
        Some(Model::Register) => workload.linearizable(Register),
        Some(Model::Counter) => workload.linearizable(Counter),
        Some(Model::Kv) => workload.linearizable(Kv),
        Some(Model::Lock) => workload.linearizable(Lock),
        Some(Model::Set) => workload.set_model(),
        Some(Model::ListAppend(isolation)) => workload.list_append_model(isolation),
        Some(Model::Queue(delivery)) => workload.queue_model(delivery),
    })
}

fn value<T: Copy>(key: Option<&Spanned<Keyword<T>>>) -> Option<T> {
    key.map(|value| value.get_ref().0)
}
