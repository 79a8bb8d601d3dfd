//! Hand-written elections over a store, with one planted bug each. They emit the same
//! events as the library's.

use std::time::Duration;

use steadfast::Label;
use steadfast::coordination::{Coordinator, FencingToken, Session, SessionOptions};
use steadfast::event::{CoordinationEvent, ElectionEvent, Event};
use steadfast::process::Context;
use steadfast::runtime::{
    Clock as _, Entropy as _, EntropyStream, Observer as _, Timestamp, timeout,
};
use steadfast::store::{Compare, KeyRange, Operation, Read, Revision, Transaction};
use steadfast_sim::SimRuntime;

use super::LONG;
use crate::coordination::workload::{millis, pause};

/// The election's name, and its leader key.
const NAME: &str = "homemade";
const KEY: &str = "homemade/leader";

/// Polling interval.
const POLL_INTERVAL: Duration = Duration::from_millis(30);

/// Timeout of an observer's read.
const READ_TIMEOUT: Duration = Duration::from_millis(40);

/// A bug planted in an election.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ElectionBug {
    /// Checks that there is no leader and then becomes leader, non-atomically.
    ChecksThenLeads,
    /// Derives terms from the clock of the leader's node.
    CountsByClock,
    /// An observer whose read fails reports the first state that it saw.
    ReportsStaleLeader,
}

impl ElectionBug {
    /// Alternately observes the election and campaigns, until the workload is closed.
    pub(super) async fn run(
        self,
        context: Context<SimRuntime>,
        name: &'static str,
        coordinator: Coordinator<SimRuntime>,
    ) {
        let runtime = context.runtime();
        let mut rng = runtime.stream(name);
        loop {
            pause(runtime, &mut rng, 200).await;
            let Ok(session) = coordinator.session(SessionOptions::ttl(LONG)).await else {
                continue;
            };
            let participant = Participant {
                runtime,
                session: &session,
                bug: self,
            };
            for _ in 0..1 + rng.below(4) {
                // Observer IDs must be unique on this node.
                participant.watch(rng.next_u64(), &mut rng).await;
                participant.campaign(&mut rng).await;
            }
        }
    }
}

/// A participant with one session.
struct Participant<'a> {
    runtime: &'a SimRuntime,
    session: &'a Session<SimRuntime>,
    bug: ElectionBug,
}

impl Participant<'_> {
    fn emit(&self, event: ElectionEvent) {
        let event = Event::Coordination(CoordinationEvent::Election(event));
        self.runtime.observe(&event);
    }

    /// Observes the election for a while, using `observer` as the observer ID.
    async fn watch(&self, observer: u64, rng: &mut EntropyStream) {
        let mut first = None;
        let mut reported = None;
        for _ in 0..rng.below(16) {
            let result = timeout(self.runtime, READ_TIMEOUT, self.read()).await;
            let past = first.filter(|_| self.bug == ElectionBug::ReportsStaleLeader);
            let seen = result.ok().flatten().or(past);
            first = first.or(seen);
            if let Some((term, revision)) = seen
                && reported != Some(term)
            {
                let election = Label::from(NAME);
                self.emit(ElectionEvent::Observed {
                    election,
                    observer,
                    term,
                    revision,
                });
                reported = Some(term);
            }
            self.runtime.sleep(millis(rng, 60)).await;
        }
    }

    /// Reads the current term and the store revision.
    async fn read(&self) -> Option<(Option<FencingToken>, Revision)> {
        let read = Read::new(KeyRange::key(KEY));
        let found = self.session.store().read(read).await.ok()?;
        let revision = found.revision;
        let leader = found.into_first();
        let term = leader.map(|entry| FencingToken(entry.create_revision));
        Some((term, revision))
    }

    /// Campaigns for a limited time and, if elected, leads for a while.
    async fn campaign(&self, rng: &mut EntropyStream) {
        let started_at = self.runtime.now();
        let within = millis(rng, 2_000);
        let created = loop {
            if self.runtime.now().since(started_at) > within || !self.session.is_alive() {
                return;
            }
            match self.take().await {
                Some(created) => break created,
                None => self.runtime.sleep(POLL_INTERVAL).await,
            }
        };
        let term = match self.bug {
            ElectionBug::CountsByClock => self.runtime.unix_time().as_micros() as u64,
            ElectionBug::ChecksThenLeads | ElectionBug::ReportsStaleLeader => created.0,
        };
        let term = FencingToken(Revision(term));
        let waited = self.runtime.now().since(started_at);
        let election = Label::from(NAME);
        let session = self.session.id();
        self.emit(ElectionEvent::Elected {
            election,
            session,
            term,
            waited,
        });
        let leadership = Term {
            election: self,
            term,
            since: self.runtime.now(),
        };
        self.runtime.sleep(millis(rng, 200)).await;
        drop(leadership);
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
        if self.bug == ElectionBug::ChecksThenLeads {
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
struct Term<'a> {
    election: &'a Participant<'a>,
    term: FencingToken,
    since: Timestamp,
}

impl Drop for Term<'_> {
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
        self.election.emit(resigned);
    }
}
