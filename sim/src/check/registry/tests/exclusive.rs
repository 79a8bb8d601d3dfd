//! Claims about the checker of names in a store.

use super::fixture::{key, of};
use crate::check::fixture::History;
use crate::check::{Exclusive, Reading};

fn broken(history: History) -> Vec<String> {
    history.broken(&mut Exclusive::new())
}

/// Two nodes, of which the first holds `a`.
fn shared(backend: &str) -> History {
    (1..=2)
        .fold(History::new(), |history, node| {
            history.on(node, 1).started().serves(backend)
        })
        .on(1, 1)
        .registered("a", of(1, 1), 1)
}

const TWICE: [&str; 1] = ["a_name_has_one_holder_everywhere"];

#[test]
fn a_name_that_goes_from_one_node_to_the_other_is_fine() {
    let moved = shared("consistent").left("a", of(1, 1), 1);
    assert!(broken(moved.on(2, 1).registered("a", of(2, 1), 1)).is_empty());
    let crashed = shared("consistent").crashed();
    assert!(broken(crashed.on(2, 1).registered("a", of(2, 1), 1)).is_empty());
    // What another node holds is seen by all.
    let seen = shared("consistent").on(2, 1).registered("a", of(1, 1), 1);
    assert!(broken(seen).is_empty());
    let groups = shared("consistent").joined("g", of(1, 1), 2);
    assert!(broken(groups.on(2, 1).joined("g", of(2, 1), 1)).is_empty());
}

#[test]
fn two_holders_on_two_nodes_are_caught() {
    let both = shared("consistent").on(2, 1).registered("a", of(2, 1), 1);
    assert_eq!(broken(both), TWICE);
    let alone = || shared("memory").on(2, 1).registered("a", of(2, 1), 1);
    assert!(broken(alone()).is_empty());
    let one = || alone().switched("consistent");
    assert!(broken(one()).is_empty());
    assert_eq!(broken(one().on(1, 1).switched("consistent")), TWICE);
}

#[test]
fn who_says_that_it_lets_go_may_be_seen_a_little_longer() {
    let leaves = Reading::Leaves {
        registry: "names".into(),
        process: of(1, 1),
        key: key("a"),
    };
    let leaving = || shared("consistent").reads(1, &leaves);
    assert!(broken(leaving().on(2, 1).registered("a", of(2, 1), 1)).is_empty());
    let again = leaving().on(1, 1).registered("a", of(1, 1), 2);
    assert_eq!(broken(again.on(2, 1).registered("a", of(2, 1), 1)), TWICE);
}

#[test]
fn any_order_of_records_is_survived() {
    for seed in 0..200 {
        let both = shared("consistent").on(2, 1).registered("a", of(2, 1), 1);
        broken(both.switched("memory").shuffled(seed));
    }
}
