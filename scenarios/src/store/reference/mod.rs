//! A reference model of the whole store API, which shares no logic with the library.
//!
//! `call` has the requests and responses that clients record. `checker` compares them with
//! the model's keys (`state`) and `leases`.

mod call;
mod checker;
mod leases;
pub(super) mod state;
#[cfg(test)]
mod tests;
mod wording;

pub(crate) use call::{
    AMPLE_LIMIT, Call, Change, Condition, Found, Keys, Note, Operator, Property, ReadRequest,
    Rejection, Response, Row, SortBy, Step, StepResult, Transaction, WatchEvent,
};
pub(crate) use checker::{RESTARTS, StoreResponses};
pub(crate) use wording::verdict;

#[cfg(test)]
use crate::manual::Names;

#[cfg(test)]
pub(crate) const INVARIANT_NAMES: &[Names] = &[Names::new(
    "store_answers",
    "store model",
    &[checker::INVARIANTS],
)];
