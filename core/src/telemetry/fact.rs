//! Converts any event into a `tracing` event.

use tracing::level_filters::LevelFilter;

use super::emit::Source;
use super::{boot, coordination, failure, membership, process, registry, store, supervision};
use crate::event::Event;
use crate::runtime::{Incarnation, NodeId};

/// Returns `true` if a subscriber may be interested in events. Costs one comparison.
pub(crate) fn is_heard() -> bool {
    LevelFilter::current() != LevelFilter::OFF
}

/// Returns `true` if a subscriber may be interested in the high-volume `debug` events.
pub(crate) fn is_heard_in_detail() -> bool {
    LevelFilter::current() >= LevelFilter::DEBUG
}

/// Emits an event of one incarnation of a node.
pub(crate) fn emit(node: NodeId, incarnation: Incarnation, event: &Event) {
    if !is_heard() {
        return;
    }
    let source = Source(node, incarnation);
    match event {
        Event::Process(event) => process::process(source, event, None, None),
        Event::Supervision(event) => supervision::supervision(source, event),
        Event::Boot(event) => boot::boot(source, event),
        Event::Membership(event) => membership::membership(source, event, None),
        Event::Registry(event) => registry::registry(source, event),
        Event::Coordination(event) => coordination::coordination(source, event),
        Event::Store(event) => store::store(source, event),
        Event::Failure(event) => failure::failure(source, event),
    }
}
