//! Tests of the checkers of notes.

use crate::check::builtin::Claims;
use crate::check::fixture::Trace;
use crate::check::{Findings, NoteChecker};

#[test]
fn failed_claim_is_split_into_invariant_and_detail() {
    let trace = Trace::new()
        .note("all is well")
        .note("failed: one leader: n1 and n3: both")
        .note("failed: no more");
    let violations = trace.violations(&mut Claims::new());
    let actual: Vec<_> = violations
        .iter()
        .map(|violation| (&*violation.invariant, &*violation.detail))
        .collect();
    assert_eq!(
        actual,
        [("one leader", "n1 and n3: both"), ("no more", "no more")]
    );
}

#[test]
fn note_checker_keeps_state_until_finish() {
    let violated = |notes: &[&str]| {
        let observe = |open: &mut i32, note: &str, findings: &mut Findings| {
            *open += if note == "begin" { 1 } else { -1 };
            if *open < 0 {
                findings.violated("begin_first", note);
            }
        };
        let mut checker = NoteChecker::new("pairs", 0, observe, |open, findings| {
            if *open > 0 {
                findings.violated("end_at_last", format!("{open} open"));
            }
        });
        let trace = notes.iter().copied().fold(Trace::running(), Trace::note);
        trace.violated(&mut checker)
    };
    assert!(violated(&["begin", "end"]).is_empty());
    assert_eq!(violated(&["end"]), ["begin_first"]);
    assert_eq!(violated(&["begin"]), ["end_at_last"]);
}
