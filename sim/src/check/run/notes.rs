//! Checkers for the notes that a workload records.

use crate::check::framework::{Checker, Findings, checker_metadata};
use crate::trace::Record;

/// Lets a workload fail a run by recording a note.
///
/// A note that starts with `failed: ` is a violation. The text up to the next `: ` is the
/// invariant, and the rest is the detail. For example, `failed: one leader: n1 and n3`
/// violates `one leader`.
#[derive(Debug, Default)]
pub struct Claims;

impl Claims {
    /// The prefix of these notes.
    pub const PREFIX: &str = "failed: ";

    /// Creates the checker.
    #[must_use]
    pub const fn new() -> Self {
        Self
    }
}

impl Checker for Claims {
    checker_metadata!(name: "claims", reads_traffic: false);

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        if let Some(text) = record.note()
            && let Some(claim) = text.strip_prefix(Self::PREFIX)
        {
            let (invariant, detail) = claim.split_once(": ").unwrap_or((claim, claim));
            findings.violated(invariant, detail);
        }
    }
}

/// A custom checker for a workload's notes, built from two closures that share a state. The
/// first is called for each note, and the second at the end of the run.
///
/// ```
/// use steadfast_sim::check::{Checker, NoteChecker};
///
/// let leaders: Box<dyn Checker> = Box::new(NoteChecker::new(
///     "leaders",
///     0_u32,
///     |count, note, findings| {
///         *count += u32::from(note.starts_with("leads "));
///         if *count > 1 {
///             findings.violated("one leader", note);
///         }
///     },
///     |count, findings| {
///         if *count == 0 {
///             findings.violated("some leader", "no leader was elected");
///         }
///     },
/// ));
/// ```
pub struct NoteChecker<S, N, F> {
    name: &'static str,
    state: S,
    note: N,
    finish: F,
}

impl<S, N, F> NoteChecker<S, N, F>
where
    S: Send,
    N: FnMut(&mut S, &str, &mut Findings) + Send,
    F: FnMut(&mut S, &mut Findings) + Send,
{
    /// Creates a checker with the given name and initial state.
    pub const fn new(name: &'static str, state: S, note: N, finish: F) -> Self {
        Self {
            name,
            state,
            note,
            finish,
        }
    }
}

impl<S, N, F> Checker for NoteChecker<S, N, F>
where
    S: Send,
    N: FnMut(&mut S, &str, &mut Findings) + Send,
    F: FnMut(&mut S, &mut Findings) + Send,
{
    checker_metadata!(name: self.name, reads_traffic: false);

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        if let Some(text) = record.note() {
            (self.note)(&mut self.state, text, findings);
        }
    }

    fn finish(&mut self, findings: &mut Findings) {
        (self.finish)(&mut self.state, findings);
    }
}
