//! Renders coordination events: sessions, locks, elections, barriers, counters and
//! consensus.

use steadfast::event::{
    BarrierEvent, ConsensusEvent, CoordinationEvent, CounterEvent, ElectionEvent, LockEvent,
    SessionEvent,
};

use super::core::CoreRenderer;
use super::names::{Name, OneLine, Session};
use super::template::{optional, templates};

/// Renders an event as `session L ...`, `lock N ...`, `election N ...` and so on.
pub(super) fn event(renderer: &CoreRenderer<'_>, event: &CoordinationEvent) -> String {
    match event {
        CoordinationEvent::Session(event) => session(renderer, event),
        CoordinationEvent::Lock(event) => lock(event),
        CoordinationEvent::Election(event) => election(event),
        CoordinationEvent::Barrier(event) => barrier(event),
        CoordinationEvent::Counter(event) => counter(event),
        CoordinationEvent::Consensus(event) => consensus(event),
    }
}

fn session(renderer: &CoreRenderer<'_>, event: &SessionEvent) -> String {
    use SessionEvent as E;
    templates! { event;
        E::Opened { session, process, coordinator, ttl } =>
            "session {} opened by {} of {}, {ttl:?}",
            session.0, renderer.process(*process), Name(coordinator);
        E::Ended { session, end } => "session {} ended: {end}", session.0;
        E::Removed { session } => "session {} removed", session.0;
    }
}

fn lock(event: &LockEvent) -> String {
    use LockEvent as E;
    templates! { event;
        E::Requested { lock, kind, session } =>
            "lock {} requested by {}: {kind}", Name(lock), Session(session);
        E::Queued { lock, kind, session, token, ahead } =>
            "lock {} queued for {}: {kind}, {token}, {ahead} ahead", Name(lock), Session(session);
        E::Granted { lock, kind, session, token, waited, queue } =>
            "lock {} granted to {}: {kind}, {token}, waited {waited:?}, {queue} in line",
            Name(lock), Session(session);
        E::Refused { lock, kind, session, why } =>
            "lock {} refused to {}: {kind}: {}", Name(lock), Session(session), OneLine(why);
        E::Withdrawn { lock, kind, session, token } =>
            "lock {} withdrawn by {}: {kind}{}",
            Name(lock), Session(session), optional(", ", *token);
        E::Downgraded { lock, kind, session, token } =>
            "lock {} downgraded by {}: {kind}, {token}", Name(lock), Session(session);
        E::RevocationRequested { lock, kind, session, token } =>
            "lock {} wanted back from {}: {kind}, {token}", Name(lock), Session(session);
        E::Released { lock, kind, session, token, held } =>
            "lock {} released by {}: {kind}, {token}, held {held:?}", Name(lock), Session(session);
        E::Lost { lock, kind, session, token, held, cause } =>
            "lock {} lost by {}: {kind}, {token}, held {held:?}: {cause}",
            Name(lock), Session(session);
        E::Removed { lock, session, token } =>
            "lock {} place of {} removed{}", Name(lock), Session(session), optional(", ", *token);
    }
}

fn election(event: &ElectionEvent) -> String {
    use ElectionEvent as E;
    templates! { event;
        E::Campaigned { election, session, term, ahead } =>
            "election {} candidate {}, {term}, {ahead} ahead", Name(election), Session(session);
        E::Elected { election, session, term, waited } =>
            "election {} elected {}, {term}, waited {waited:?}", Name(election), Session(session);
        E::Resumed { election, session, term } =>
            "election {} resumed by {}, {term}", Name(election), Session(session);
        E::Proclaimed { election, session, term } =>
            "election {} proclaimed by {}, {term}", Name(election), Session(session);
        E::Refused { election, session, why } =>
            "election {} refused {}: {}", Name(election), Session(session), OneLine(why);
        E::Withdrawn { election, session, term } =>
            "election {} candidate {} withdrawn{}",
            Name(election), Session(session), optional(", ", *term);
        E::Resigned { election, session, term, led } =>
            "election {} resigned by {}, {term}, led {led:?}", Name(election), Session(session);
        E::Lost { election, session, term, led, cause } =>
            "election {} lost by {}, {term}, led {led:?}: {cause}",
            Name(election), Session(session);
        E::Removed { election, session, term } =>
            "election {} place of {} removed{}",
            Name(election), Session(session), optional(", ", *term);
        E::Observed { election, observer, term: Some(term), revision } =>
            "election {} observer {observer} sees {term} at {revision}", Name(election);
        E::Observed { election, observer, term: None, revision } =>
            "election {} observer {observer} sees no leader at {revision}", Name(election);
    }
}

fn barrier(event: &BarrierEvent) -> String {
    use BarrierEvent as E;
    templates! { event;
        E::Held { barrier, session, generation } =>
            "barrier {} held by {}, generation {generation}", Name(barrier), Session(session);
        E::Lifted { barrier, generation } =>
            "barrier {} lifted, generation {generation}", Name(barrier);
        E::Arrived { barrier, session, generation, arrived, expected } =>
            "barrier {} reached by {}, generation {generation}, {arrived} of {expected}",
            Name(barrier), Session(session);
        E::Passed { barrier, session, generation } =>
            "barrier {} passed by {}, generation {generation}", Name(barrier), Session(session);
        E::Left { barrier, session, generation } =>
            "barrier {} left by {}, generation {generation}", Name(barrier), Session(session);
        E::Withdrawn { barrier, session, generation } =>
            "barrier {} given up by {}{}",
            Name(barrier), Session(session), optional(", generation ", *generation);
        E::Reset { barrier, generation } =>
            "barrier {} reset, generation {generation}", Name(barrier);
        E::Refused { barrier, session, why } =>
            "barrier {} refused to {}: {}", Name(barrier), Session(session), OneLine(why);
    }
}

fn counter(event: &CounterEvent) -> String {
    use CounterEvent as E;
    templates! { event;
        E::Added { counter, by, value, revision } =>
            "counter {} added {by}: {value} at {revision}", Name(counter);
        E::Stored { counter, from, to, revision } =>
            "counter {} set{} to {to} at {revision}", Name(counter), optional(" from ", *from);
        E::Loaded { counter, value, revision } =>
            "counter {} read: {value} at {revision}", Name(counter);
        E::Unknown { counter, by } => "counter {} may have {by} added", Name(counter);
        E::Refused { counter, why } => "counter {} refused: {}", Name(counter), OneLine(why);
    }
}

fn consensus(event: &ConsensusEvent) -> String {
    use ConsensusEvent as E;
    templates! { event;
        E::Proposed { instance, value } =>
            "consensus {} proposed: {}", Name(instance), OneLine(value);
        E::Committed { instance, value, index, took } =>
            "consensus {} committed at {index} after {took:?}: {}", Name(instance), OneLine(value);
        E::Aborted { instance, value, why } =>
            "consensus {} aborted {}: {}", Name(instance), OneLine(value), OneLine(why);
        E::TimedOut { instance, value, waited, pending } =>
            "consensus {} no answer for {waited:?}, {} {} chosen",
            Name(instance), OneLine(value), if *pending { "may be" } else { "is not" };
    }
}
