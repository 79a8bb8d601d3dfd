//! Ordering and renumbering, on synthetic records.

use std::time::Duration;

use steadfast::coordination::{FencingToken, LockKind};
use steadfast::event::{CoordinationEvent, Event, LockEvent};
use steadfast::store::{LeaseId, Revision};

use super::StableTrace;
use crate::trace::TraceEvent;
use crate::trace::fixture::{note, trace};
use crate::trace::render::Domain;

/// Renders a lock history: each node acquires at its first mention and releases at its second.
/// Its token is ten times its number.
fn lock_history(nodes: &[u32]) -> String {
    let event = |(position, node): (usize, &u32)| {
        let lock = "archive".into();
        let kind = LockKind::Mutex;
        let session = LeaseId(u64::from(*node));
        let token = FencingToken(Revision(u64::from(*node) * 10));
        let measured = Duration::from_millis(position as u64);
        let event = if nodes[..position].contains(node) {
            LockEvent::Released {
                lock,
                kind,
                session,
                token,
                held: measured,
            }
        } else {
            LockEvent::Granted {
                lock,
                kind,
                session,
                token,
                waited: measured,
                queue: 1,
            }
        };
        let event = Event::Coordination(CoordinationEvent::Lock(event));
        (*node, TraceEvent::Core(event))
    };
    let records = trace(1, nodes.iter().enumerate().map(event));
    StableTrace::new().render(&records).unwrap()
}

#[test]
fn other_nodes_sessions_and_tokens_give_the_same_text() {
    assert_eq!(lock_history(&[1, 1, 2, 2]), lock_history(&[3, 3, 7, 7]));
}

#[test]
fn overlapping_holds_are_marked_in_either_order() {
    let text = lock_history(&[1, 2, 1, 2]);
    assert!(text.contains("token 1; overlaps token 2\n"), "{text}");
    assert_eq!(text, lock_history(&[2, 1, 1, 2]));
}

#[test]
fn grant_out_of_token_order_is_marked() {
    let text = lock_history(&[2, 2, 1, 1]);
    assert!(text.contains("token 1; after token 2\n"), "{text}");
}

#[test]
fn identifiers_in_free_text_are_renumbered_and_other_words_are_kept() {
    let text = "<n7.1.9> on n7: token 90 < token 400, n3.1!8, lease 5 at r12; n7x run2 Zoë\n";

    let records = trace(1, [(3, note(text))]);
    let notes = StableTrace::new().domain(Domain::Run);
    insta::assert_snapshot!(notes.render(&records).unwrap(), @r#"
    run
      on node A
        note: text "<process 1> on node B: token 1 < token 2, #1, session 1 at revision 1; n7x run2 Zoë\n"
    "#);
    let named = notes.keep_node_names().render(&records).unwrap();
    assert!(named.contains("on n3\n"), "{named}");
    assert!(named.contains("on n7:"), "{named}");
}
