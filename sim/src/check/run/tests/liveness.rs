//! Tests of the checker of phases.

use crate::check::Liveness;
use crate::check::fixture::Trace;
use crate::trace::Phase;

fn violated(phases: &[Phase]) -> Vec<String> {
    let trace = phases
        .iter()
        .fold(Trace::new(), |trace, phase| trace.phase(*phase));
    trace.violated(&mut Liveness::new())
}

#[test]
fn ordered_phases_pass_even_if_some_are_skipped() {
    use Phase::{Boot, Liveness, Safety, Stop};
    assert!(violated(&[Boot, Safety, Liveness, Stop]).is_empty());
    assert!(violated(&[Boot, Stop]).is_empty());
    assert!(violated(&[Boot, Safety]).is_empty());
}

#[test]
fn phases_out_of_order_are_reported() {
    use Phase::{Boot, Safety, Stop};
    assert_eq!(violated(&[Safety, Boot]), ["phases_come_in_order"]);
    assert_eq!(violated(&[Boot, Boot]), ["phases_come_in_order"]);
    assert_eq!(violated(&[Boot, Stop, Safety]), ["phases_come_in_order"]);
}

#[test]
fn run_that_ends_in_liveness_phase_is_reported() {
    use Phase::{Boot, Liveness};
    assert_eq!(violated(&[Boot, Liveness]), ["the_healed_core_converges"]);
}
