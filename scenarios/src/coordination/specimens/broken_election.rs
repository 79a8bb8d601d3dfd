//! Hand-written elections over a store, with one planted bug each. They emit the same
//! events as the library's.

use std::time::Duration;

use steadfast::Label;
use steadfast::coordination::{FencingToken, Session};
use steadfast::event::{CoordinationEvent, ElectionEvent, Event};
use steadfast::runtime::{BoxFuture, Clock as _, EntropyStream, Observer as _, Timestamp, timeout};
use steadfast::store::{Compare, KeyRange, Operation, Read, Revision, Transaction};
use steadfast_sim::SimRuntime;

use crate::coordination::workload::{BrokenElection, millis};

/// The election's name, and its leader key.
const NAME: &str = "homemade";
const KEY: &str = "homemade/leader";

/// Polling interval.
const PACE: Duration = Duration::from_millis(30);

/// Timeout of an observer's read.
const PATIENCE: Duration = Duration::from_millis(40);

/// A bug planted in an election.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ElectionBug {
    /// Checks that there is no leader and then becomes leader, non-atomically.
    LeadsWhatSeemsFree,
    /// Derives terms from the clock of the leader's node.
    CountsByClock,
    /// An observer whose read fails reports the first state that it saw.
    ShowsThePast,
}

impl BrokenElection for ElectionBug {
    fn run_round<'a>(
        &self,
        runtime: &'a SimRuntime,
        session: &'a Session<SimRuntime>,
        draw: &'a mut EntropyStream,
    ) -> BoxFuture<'a, ()> {
        let participant = Participant {
            runtime,
            session,
            bug: *self,
        };
        Box::pin(async move {
            // Observer IDs must be unique on this node.
            let observer = draw.next_u64();
            participant.watch(observer, draw).await;
            participant.stand(draw).await;
        })
    }
}

/// A participant with one session.
pub(crate) struct Participant<'a> {
    runtime: &'a SimRuntime,
    session: &'a Session<SimRuntime>,
    bug: ElectionBug,
}

fn announce(runtime: &SimRuntime, event: ElectionEvent) {
    let event = Event::Coordination(CoordinationEvent::Election(event));
    runtime.observe(&event);
}

impl Participant<'_> {
    /// Observes the election for a while, using `observer` as the observer ID.
    async fn watch(&self, observer: u64, draw: &mut EntropyStream) {
        let (mut first, mut shown) = (None, None);
        for _ in 0..draw.below(16) {
            let looked = timeout(self.runtime, PATIENCE, self.look()).await;
            let past = first.filter(|_| self.bug == ElectionBug::ShowsThePast);
            let seen = looked.ok().flatten().or(past);
            first = first.or(seen);
            if let Some((term, revision)) = seen
                && shown != Some(term)
            {
                let election = Label::from(NAME);
                announce(
                    self.runtime,
                    ElectionEvent::Observed {
                        election,
                        observer,
                        term,
                        revision,
                    },
                );
                shown = Some(term);
            }
            self.runtime.sleep(millis(draw, 60)).await;
        }
    }

    /// Reads the current term and the store revision.
    async fn look(&self) -> Option<(Option<FencingToken>, Revision)> {
        let read = Read::new(KeyRange::key(KEY));
        let found = self.session.store().read(read).await.ok()?;
        let revision = found.revision;
        let leader = found.into_first();
        let term = leader.map(|entry| FencingToken(entry.create_revision));
        Some((term, revision))
    }

    /// Campaigns for a limited time and, if elected, leads for a while.
    async fn stand(&self, draw: &mut EntropyStream) {
        let (began, within) = (self.runtime.now(), millis(draw, 2_000));
        let created = loop {
            if self.runtime.now().since(began) > within || !self.session.is_alive() {
                return;
            }
            match self.take().await {
                Some(created) => break created,
                None => self.runtime.sleep(PACE).await,
            }
        };
        let term = match self.bug {
            ElectionBug::CountsByClock => self.runtime.unix_time().as_micros() as u64,
            ElectionBug::LeadsWhatSeemsFree | ElectionBug::ShowsThePast => created.0,
        };
        let term = FencingToken(Revision(term));
        let waited = self.runtime.now().since(began);
        let (election, session) = (Label::from(NAME), self.session.id());
        announce(
            self.runtime,
            ElectionEvent::Elected {
                election,
                session,
                term,
                waited,
            },
        );
        let reign = Reign {
            election: self,
            term,
            since: self.runtime.now(),
        };
        self.runtime.sleep(millis(draw, 200)).await;
        drop(reign);
        let same = Compare::create_revision(KEY, created);
        let gone = Transaction::when([same]).then([Operation::delete(KEY)]);
        // If the delete fails, the key is removed with the session.
        drop(self.session.store().transact(gone).await);
    }

    /// Creates the leader key if it is free. Returns the revision of the write.
    async fn take(&self) -> Option<Revision> {
        let store = self.session.store();
        let put = Operation::put_leased(KEY, "here", self.session.id());
        let mut change = Transaction::default();
        if self.bug == ElectionBug::LeadsWhatSeemsFree {
            let free = store.get(KEY).await.ok()?.is_none();
            if !free {
                return None;
            }
        } else {
            change = Transaction::when([Compare::missing(KEY)]);
        }
        let done = store.transact(change.then([put])).await.ok()?;
        done.succeeded.then_some(done.revision)
    }
}

/// A guard that emits the resignation event on drop, including when the process is killed.
struct Reign<'a> {
    election: &'a Participant<'a>,
    term: FencingToken,
    since: Timestamp,
}

impl Drop for Reign<'_> {
    fn drop(&mut self) {
        let Participant {
            runtime, session, ..
        } = self.election;
        let resigned = ElectionEvent::Resigned {
            election: Label::from(NAME),
            session: session.id(),
            term: self.term,
            led: runtime.now().since(self.since),
        };
        announce(runtime, resigned);
    }
}
