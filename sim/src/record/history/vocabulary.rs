//! The mapping from history events to a model's calls and results.

use std::fmt;

use steadfast_base::label::Label;

use super::log::History;
use super::value::Value;

/// The contents of an invocation.
#[derive(Debug, Clone, Copy)]
pub struct Invocation<'a> {
    /// The invoking process.
    pub process: &'a Label,
    /// The operation.
    pub op: &'a str,
    /// The key, if any.
    pub key: Option<&'a Label>,
    /// The argument.
    pub value: &'a Value,
}

/// Defines how a model's operations are written in histories.
pub trait Vocabulary {
    /// The type of calls. Its `Display` output appears in reports.
    type Call: Clone + Ord + fmt::Display;
    /// The type of results.
    type Answer: Clone + fmt::Display;

    /// Returns the name of a call's operation, as written in histories.
    fn op(&self, call: &Self::Call) -> &str;

    /// Parses an invocation.
    ///
    /// # Errors
    ///
    /// Returns a message with the cause and the offending input if the invocation is
    /// invalid.
    fn call(&self, invocation: Invocation<'_>) -> Result<Self::Call, String>;

    /// Parses the value of an `ok` completion.
    ///
    /// # Errors
    ///
    /// Returns a message with the cause and the offending input if the value is not a valid
    /// result of the call.
    fn answer(&self, call: &Self::Call, value: &Value) -> Result<Self::Answer, String>;

    /// Returns the result that means only "succeeded", for a call whose `ok` value is
    /// ambiguous. For an addition, the value could be the amount or the sum.
    ///
    /// Jepsen clients echo the invocation's value in `ok` unless they received a result. If
    /// all such calls in a file echo their arguments, they are given this result. The
    /// default, `None`, treats every value as a result.
    fn done(&self, _call: &Self::Call) -> Option<Self::Answer> {
        None
    }

    /// Returns whether a call's result is a list, which Jepsen's `[key value]` must not be confused
    /// with.
    #[doc(hidden)]
    fn returns_list(&self, _call: &Self::Call) -> bool {
        false
    }
}

/// A history of a model's calls and results.
pub type HistoryOf<V> = History<<V as Vocabulary>::Call, <V as Vocabulary>::Answer>;
