//! Human-readable evidence that a history is not linearizable.

mod explain;
mod minimal_conflict;
mod positions;

use std::fmt;

use serde::Serialize;
use steadfast_base::label::Label;

pub(super) use self::explain::explain;
#[cfg(test)]
pub(super) use self::minimal_conflict::minimal_conflict;
pub(crate) use self::positions::WitnessPositions;
use crate::history::{Moment, Operation, Outcome};

/// Maximum number of entries shown per list.
pub(crate) const SHOWN_MAX: usize = 8;

/// Maximum number of linearization entries shown in the text.
const ORDER_MAX: usize = 4;

/// Maximum number of characters shown of a call, result or state.
const CHARS_MAX: usize = 48;

/// An operation, formatted for display.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Fact {
    /// The invoking process.
    pub process: Label,
    /// The call.
    pub call: String,
    /// The result, or `None` if it is unknown.
    pub answer: Option<String>,
    /// The position of the invocation.
    pub invoked: u64,
    /// The position of the completion, if there is one.
    pub completed: Option<u64>,
    /// The invocation time in nanoseconds, if known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time: Option<u64>,
}

impl Fact {
    pub(crate) fn new<C: fmt::Display, A: fmt::Display>(operation: &Operation<C, A>) -> Self {
        Self {
            process: operation.process.clone(),
            call: truncate(&operation.call),
            answer: match &operation.outcome {
                Outcome::Ok(answer) => Some(truncate(answer)),
                Outcome::Failed | Outcome::Unknown => None,
            },
            invoked: operation.invoked.position,
            completed: match operation.outcome {
                Outcome::Ok(_) => operation.completed.map(|Moment { position, .. }| position),
                Outcome::Failed | Outcome::Unknown => None,
            },
            time: operation.invoked.time,
        }
    }
}

impl fmt::Display for Fact {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let end = self
            .completed
            .map(|end| end.to_string())
            .unwrap_or_else(|| "?".to_owned());
        let process = truncate(&self.process);
        write!(
            f,
            "{:>6} to {end:<6}  process {process}: {}",
            self.invoked, self.call
        )?;
        match &self.answer {
            Some(answer) => write!(f, " -> {answer}"),
            None => f.write_str(" -> unknown"),
        }
    }
}

/// An operation in a linearization, with the resulting state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Placement {
    /// The operation.
    pub operation: Fact,
    /// The state after it.
    pub state: String,
}

/// Evidence that one object's history is not linearizable.
///
/// All statements refer to the original history, with no operation removed:
///
/// - [`culprit`](Self::culprit) is an operation whose completion ends a non-linearizable
///   prefix.
/// - [`facts`](Self::facts) contradict each other even if every other operation may take
///   effect at any instant in its interval, or not at all.
/// - [`possible`](Self::possible) lists the states that the object can have had while the
///   culprit was pending, given the preceding history.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Witness {
    /// The key of the object; empty if there is only one.
    pub key: Label,
    /// The operation that cannot be linearized.
    pub culprit: Fact,
    /// Whether the history before the culprit's completion is known to be linearizable,
    /// which makes this the earliest contradiction.
    pub earliest: bool,
    /// The first few states that were possible while the culprit was pending.
    pub possible: Vec<String>,
    /// Total number of possible states, or `None` if they could not all be found.
    pub possible_count: Option<usize>,
    /// The last few contradicting operations, in completion order.
    pub facts: Vec<Fact>,
    /// Total number of contradicting operations.
    pub facts_count: usize,
    /// Whether removing any one of these operations resolves the contradiction.
    pub minimal: bool,
    /// The positions of their first invocation and last completion.
    pub window: (u64, u64),
    /// Other operations with an effect that may overlap the window: the last few, in
    /// invocation order.
    pub others: Vec<Fact>,
    /// Total number of such operations.
    pub others_count: usize,
    /// The end of a linearization of the operations that completed before the culprit.
    pub order: Vec<Placement>,
    /// Total number of operations in that linearization.
    pub order_count: usize,
}

impl Witness {
    /// Formats the witness in at most 40 lines. `place` names the unit of positions, such
    /// as "line".
    #[must_use]
    pub fn text(&self, place: &str) -> String {
        let shown = DisplayWitness {
            witness: self,
            place,
        };
        shown.to_string().trim_end().to_owned()
    }

    /// Writes the contradicting results first, because short reports truncate the end.
    /// [`WitnessPositions`] parses this format.
    fn write(&self, text: &mut fmt::Formatter<'_>, place: &str) -> fmt::Result {
        let (start, end) = self.window;
        if !self.key.is_empty() {
            write!(text, "key {:?}: ", truncate(&self.key))?;
        }
        let folded = self.facts_count - self.facts.len();
        let facts: Vec<&Fact> = self
            .facts
            .iter()
            .filter(|fact| fact.invoked != self.culprit.invoked)
            .collect();
        let alone = facts.is_empty() && folded == 0;
        writeln!(
            text,
            "no order of the operations explains {} up to {place} {end}, with the {place}s of \
             invocation and completion:",
            if alone { "this" } else { "these together" }
        )?;
        writeln!(text, "{}", self.culprit)?;
        facts.iter().try_for_each(|fact| writeln!(text, "{fact}"))?;
        more(text, folded, "earlier ones")?;
        self.write_possible(text)?;
        if !alone && !self.minimal {
            writeln!(text, "this set of operations may not be minimal")?;
        }
        if !self.earliest {
            writeln!(text, "there may be an earlier violation")?;
        }
        if !self.order.is_empty() {
            writeln!(
                text,
                "a linearization of the earlier operations, with the states:"
            )?;
            let shown = &self.order[self.order.len().saturating_sub(ORDER_MAX)..];
            more(text, self.order_count - shown.len(), "before these")?;
            for Placement { operation, state } in shown {
                writeln!(text, "{operation}  => {state}")?;
            }
        }
        if !self.others.is_empty() {
            writeln!(
                text,
                "other operations with an effect, pending between {place} {start} and {end}:"
            )?;
            more(text, self.others_count - self.others.len(), "before these")?;
            for fact in &self.others {
                writeln!(text, "{fact}")?;
            }
        }
        Ok(())
    }

    fn write_possible(&self, text: &mut fmt::Formatter<'_>) -> fmt::Result {
        text.write_str("while the first was open, ")?;
        let all = self.possible_count == Some(self.possible.len());
        if self.possible.is_empty() {
            return writeln!(text, "the possible states are unknown");
        }
        write!(text, "the object could be: {}", self.possible.join(", "))?;
        match self.possible_count {
            Some(_) if all => writeln!(text),
            Some(count) => writeln!(text, " and {} more", count - self.possible.len()),
            None => writeln!(text, " and perhaps more"),
        }
    }
}

/// A witness with the unit of its positions.
struct DisplayWitness<'a> {
    witness: &'a Witness,
    place: &'a str,
}

impl fmt::Display for DisplayWitness<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.witness.write(f, self.place)
    }
}

impl fmt::Display for Witness {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text("line"))
    }
}

fn more(text: &mut fmt::Formatter<'_>, count: usize, which: &str) -> fmt::Result {
    match count {
        0 => Ok(()),
        _ => writeln!(text, "        … {count} {which}"),
    }
}

/// Truncates a long string to a window around the character index `place`.
pub(crate) fn truncate_at(shown: &str, place: usize) -> String {
    let count = shown.chars().count();
    if count <= CHARS_MAX {
        return shown.to_owned();
    }
    let start = place.saturating_sub(CHARS_MAX / 2).min(count - CHARS_MAX);
    let part: String = shown.chars().skip(start).take(CHARS_MAX).collect();
    let before = if start > 0 { "…" } else { "" };
    let after = if start + CHARS_MAX < count { "…" } else { "" };
    format!("{before}{part}{after}")
}

/// Truncates a long value to its start and end.
pub(crate) fn truncate(shown: &impl fmt::Display) -> String {
    let text = shown.to_string();
    let count = text.chars().count();
    if count <= CHARS_MAX {
        return text;
    }
    let half = CHARS_MAX / 2;
    let begin: String = text.chars().take(half).collect();
    let end: String = text.chars().skip(count - half).collect();
    format!("{begin}…{end}")
}
