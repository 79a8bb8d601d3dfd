//! Renders coordination events: sessions, locks, elections, barriers, counters and
//! consensus.

use steadfast_base::event::{
    BarrierEvent, ConsensusEvent, CoordinationEvent, CounterEvent, ElectionEvent, LockEvent,
    SessionEvent,
};

use super::core::CoreRenderer;
use super::style::Style;
use super::template::{optional, templates};
use super::text::OneLine;

/// Renders an event as `session L ...`, `lock N ...`, `election N ...` and so on.
pub(super) fn event(renderer: &CoreRenderer<'_>, event: &CoordinationEvent) -> String {
    let style = renderer.style;
    match event {
        CoordinationEvent::Session(event) => session(renderer, event),
        CoordinationEvent::Lock(event) => lock(style, event),
        CoordinationEvent::Election(event) => election(style, event),
        CoordinationEvent::Barrier(event) => barrier(style, event),
        CoordinationEvent::Counter(event) => counter(style, event),
        CoordinationEvent::Consensus(event) => consensus(style, event),
    }
}

fn session(renderer: &CoreRenderer<'_>, event: &SessionEvent) -> String {
    use SessionEvent as E;
    templates! { event;
        E::Opened { session, process, coordinator, ttl } =>
            "session {} opened by {} of {}, {ttl:?}",
            session.0, renderer.process(*process), renderer.style.name(coordinator);
        E::Ended { session, end } => "session {} ended: {end}", session.0;
        E::Removed { session } => "session {} removed", session.0;
    }
}

fn lock(style: Style<'_>, event: &LockEvent) -> String {
    use LockEvent as E;
    templates! { event;
        E::Requested { lock, kind, session } =>
            "lock {} requested by {}: {kind}", style.name(lock), style.session(*session);
        E::Queued { lock, kind, session, token, ahead } =>
            "lock {} queued for {}: {kind}, {token}, {ahead} ahead",
            style.name(lock), style.session(*session);
        E::Granted { lock, kind, session, token, waited, queue } =>
            "lock {} granted to {}: {kind}, {token}, waited {waited:?}, {queue} in line",
            style.name(lock), style.session(*session);
        E::Refused { lock, kind, session, why } =>
            "lock {} refused to {}: {kind}: {}",
            style.name(lock), style.session(*session), OneLine(why);
        E::Withdrawn { lock, kind, session, token } =>
            "lock {} withdrawn by {}: {kind}{}",
            style.name(lock), style.session(*session), optional(", ", *token);
        E::Downgraded { lock, kind, session, token } =>
            "lock {} downgraded by {}: {kind}, {token}", style.name(lock), style.session(*session);
        E::RevocationRequested { lock, kind, session, token } =>
            "lock {} wanted back from {}: {kind}, {token}",
            style.name(lock), style.session(*session);
        E::Released { lock, kind, session, token, held } =>
            "lock {} released by {}: {kind}, {token}, held {held:?}",
            style.name(lock), style.session(*session);
        E::Lost { lock, kind, session, token, held, cause } =>
            "lock {} lost by {}: {kind}, {token}, held {held:?}: {cause}",
            style.name(lock), style.session(*session);
        E::Removed { lock, session, token } =>
            "lock {} place of {} removed{}",
            style.name(lock), style.session(*session), optional(", ", *token);
    }
}

fn election(style: Style<'_>, event: &ElectionEvent) -> String {
    use ElectionEvent as E;
    templates! { event;
        E::Campaigned { election, session, term, ahead } =>
            "election {} candidate {}, {term}, {ahead} ahead",
            style.name(election), style.session(*session);
        E::Elected { election, session, term, waited } =>
            "election {} elected {}, {term}, waited {waited:?}",
            style.name(election), style.session(*session);
        E::Resumed { election, session, term } =>
            "election {} resumed by {}, {term}", style.name(election), style.session(*session);
        E::Proclaimed { election, session, term } =>
            "election {} proclaimed by {}, {term}", style.name(election), style.session(*session);
        E::Refused { election, session, why } =>
            "election {} refused {}: {}",
            style.name(election), style.session(*session), OneLine(why);
        E::Withdrawn { election, session, term } =>
            "election {} candidate {} withdrawn{}",
            style.name(election), style.session(*session), optional(", ", *term);
        E::Resigned { election, session, term, led } =>
            "election {} resigned by {}, {term}, led {led:?}",
            style.name(election), style.session(*session);
        E::Lost { election, session, term, led, cause } =>
            "election {} lost by {}, {term}, led {led:?}: {cause}",
            style.name(election), style.session(*session);
        E::Removed { election, session, term } =>
            "election {} place of {} removed{}",
            style.name(election), style.session(*session), optional(", ", *term);
        E::Observed { election, observer, term: Some(term), revision } =>
            "election {} observer {observer} sees {term} at {revision}", style.name(election);
        E::Observed { election, observer, term: None, revision } =>
            "election {} observer {observer} sees no leader at {revision}", style.name(election);
    }
}

fn barrier(style: Style<'_>, event: &BarrierEvent) -> String {
    use BarrierEvent as E;
    templates! { event;
        E::Held { barrier, session, generation } =>
            "barrier {} held by {}, generation {generation}",
            style.name(barrier), style.session(*session);
        E::Lifted { barrier, generation } =>
            "barrier {} lifted, generation {generation}", style.name(barrier);
        E::Arrived { barrier, session, generation, arrived, expected } =>
            "barrier {} reached by {}, generation {generation}, {arrived} of {expected}",
            style.name(barrier), style.session(*session);
        E::Passed { barrier, session, generation } =>
            "barrier {} passed by {}, generation {generation}",
            style.name(barrier), style.session(*session);
        E::Left { barrier, session, generation } =>
            "barrier {} left by {}, generation {generation}",
            style.name(barrier), style.session(*session);
        E::Withdrawn { barrier, session, generation } =>
            "barrier {} given up by {}{}",
            style.name(barrier), style.session(*session), optional(", generation ", *generation);
        E::Reset { barrier, generation } =>
            "barrier {} reset, generation {generation}", style.name(barrier);
        E::Refused { barrier, session, why } =>
            "barrier {} refused to {}: {}",
            style.name(barrier), style.session(*session), OneLine(why);
    }
}

fn counter(style: Style<'_>, event: &CounterEvent) -> String {
    use CounterEvent as E;
    templates! { event;
        E::Added { counter, by, value, revision } =>
            "counter {} added {by}: {value} at {revision}", style.name(counter);
        E::Stored { counter, from, to, revision } =>
            "counter {} set{} to {to} at {revision}",
            style.name(counter), optional(" from ", *from);
        E::Loaded { counter, value, revision } =>
            "counter {} read: {value} at {revision}", style.name(counter);
        E::Unknown { counter, by } => "counter {} may have {by} added", style.name(counter);
        E::Refused { counter, why } => "counter {} refused: {}", style.name(counter), OneLine(why);
    }
}

fn consensus(style: Style<'_>, event: &ConsensusEvent) -> String {
    use ConsensusEvent as E;
    templates! { event;
        E::Proposed { instance, value } =>
            "consensus {} proposed: {}", style.name(instance), OneLine(value);
        E::Committed { instance, value, index, took } =>
            "consensus {} committed at {index} after {took:?}: {}",
            style.name(instance), OneLine(value);
        E::Aborted { instance, value, why } =>
            "consensus {} aborted {}: {}", style.name(instance), OneLine(value), OneLine(why);
        E::TimedOut { instance, value, waited, pending } =>
            "consensus {} no answer for {waited:?}, {} {} chosen",
            style.name(instance), OneLine(value), if *pending { "may be" } else { "is not" };
    }
}
