//! A reference model of the whole store API, which shares no code with the library.
//!
//! `call` has the requests and responses that clients record. `checker` compares them with
//! the model's keys (`state`) and `leases`.

mod call;
mod checker;
mod leases;
mod state;
#[cfg(test)]
mod tests;

pub(crate) use call::{
    Bounds, By, Call, Change, Done, Found, Is, Keys, Note, Property, Refusal, Row, Search, Step,
    Test, Told,
};
pub(crate) use checker::{RESTARTS, StoreAnswers};
