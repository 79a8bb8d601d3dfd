//! Tests of the checker of phases.

use crate::check::builtin::Liveness;
use crate::check::fixture::Trace;
use crate::trace::Phase::{self, Boot, Safety, Stop};

fn violated(phases: &[Phase]) -> Vec<String> {
    let trace = phases.iter().copied().fold(Trace::new(), Trace::phase);
    trace.violated(&mut Liveness::new())
}

#[test]
fn ordered_phases_pass_even_if_some_are_skipped() {
    assert!(violated(&[Boot, Safety, Phase::Liveness, Stop]).is_empty());
    assert!(violated(&[Boot, Stop]).is_empty());
    assert!(violated(&[Boot, Safety]).is_empty());
}

#[test]
fn phases_out_of_order_are_reported() {
    assert_eq!(violated(&[Safety, Boot]), ["phases_come_in_order"]);
    assert_eq!(violated(&[Boot, Boot]), ["phases_come_in_order"]);
    assert_eq!(violated(&[Boot, Stop, Safety]), ["phases_come_in_order"]);
}

#[test]
fn run_that_ends_in_liveness_phase_is_reported() {
    let unfinished = [Boot, Phase::Liveness];
    assert_eq!(violated(&unfinished), ["the_healed_core_converges"]);
}
