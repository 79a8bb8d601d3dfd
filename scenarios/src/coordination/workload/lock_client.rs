//! A client that repeatedly acquires and releases locks.

use std::time::Duration;

use steadfast::coordination::{Coordinator, Session, SessionOptions};
use steadfast::process::Context;
use steadfast::runtime::{Clock as _, Entropy as _, EntropyStream, Timestamp, timeout};
use steadfast_sim::__private::notes::RequestAnswer;
use steadfast_sim::SimRuntime;

use super::fenced_resources::FencedResources;
use super::fixture::{TTL, close, millis};
use super::lock::{Held, LockImpl, LockRequest};
use crate::common::{fail, invariants};

invariants! {
    DEADLINE_MATCHES_TTL = "sessions last as long as they are asked for":
        "a session's deadline matches its TTL";
    TOKEN_ACCEPTED = "holders are let in": "a resource accepts the current holder's fencing token";
}

/// The configuration of a lock client.
#[derive(Clone, Copy)]
pub(crate) struct LockClient {
    /// The lock implementation under test.
    pub(crate) implementation: LockImpl,
    /// The session TTL.
    pub(crate) ttl: Duration,
    /// Maximum time for which a lock is held, in milliseconds.
    pub(crate) hold_max: u64,
    /// Whether the protected resources check fencing tokens.
    pub(crate) checks_tokens: bool,
    /// Whether the resource must accept every access by a lock holder. This holds only if
    /// no node is paused and clock drift is small.
    pub(crate) strict: bool,
}

/// Fails the run unless a newly opened session is valid for the requested TTL.
fn check_ttl(
    runtime: &SimRuntime,
    session: &Session<SimRuntime>,
    started_at: Timestamp,
    ttl: Duration,
) {
    let until = session.until();
    let latest = runtime.now() + ttl;
    if until.is_some_and(|until| until < started_at + ttl || until > latest) {
        let id = session.id();
        let detail = format!("{id} until {until:?}, {ttl:?}");
        fail(runtime, DEADLINE_MATCHES_TTL, detail);
    }
}

impl LockClient {
    /// A client of the library's locks whose every access must be accepted.
    pub(crate) const STRICT: Self = Self {
        implementation: LockImpl::Library,
        ttl: TTL,
        hold_max: 250,
        checks_tokens: true,
        strict: true,
    };

    /// A client that relies on fencing, because a paused holder may not notice that it has
    /// lost its lock.
    pub(crate) const FENCED: Self = Self {
        strict: false,
        ..Self::STRICT
    };

    /// Acquires locks until the workload is closed, then idles with its current session.
    pub(crate) async fn run(
        self,
        context: Context<SimRuntime>,
        name: &'static str,
        coordinator: Coordinator<SimRuntime>,
    ) {
        let runtime = context.runtime();
        let mut rng = runtime.stream(name);
        let resources = runtime.shared_state::<FencedResources>();
        while !resources.is_closing() {
            runtime.sleep(millis(&mut rng, 200)).await;
            let options = SessionOptions::ttl(self.ttl);
            let started_at = runtime.now();
            let Ok(session) = coordinator.session(options).await else {
                continue;
            };
            check_ttl(runtime, &session, started_at, self.ttl);
            for _ in 0..1 + rng.below(8) {
                if !session.is_alive() {
                    break;
                }
                if resources.is_closing() {
                    // Keep the session alive, so that any leaked queue entry stays in the
                    // queue.
                    std::future::pending::<()>().await;
                }
                self.step(runtime, &session, &mut rng).await;
                runtime.sleep(millis(&mut rng, 80)).await;
            }
            match rng.below(4) {
                0 | 1 => close(runtime, &session).await,
                2 => session.orphan(),
                _ => drop(session),
            }
        }
        std::future::pending::<()>().await;
    }

    async fn step(
        &self,
        runtime: &SimRuntime,
        session: &Session<SimRuntime>,
        rng: &mut EntropyStream,
    ) {
        let request = LockRequest::from_random(rng.next_u64());
        let within = millis(rng, 2_000);
        let soon = millis(rng, 60);
        let cancel_after = match self.implementation {
            // Cancel some requests while they are in flight.
            LockImpl::Library if rng.below(6) == 0 => soon,
            // A cancelled request for a broken lock would stay queued forever, which is not
            // the planted bug.
            LockImpl::Library | LockImpl::Broken(_) => Duration::from_secs(60),
        };
        let hold = millis(rng, self.hold_max);
        let releases = rng.below(4) > 0;
        let tries = self.implementation.is_library() && rng.below(4) == 0;
        let acquiring = async {
            if tries {
                return LockImpl::try_acquire(session, runtime, request).await;
            }
            let acquiring = self
                .implementation
                .acquire(session, runtime, request, within);
            acquiring.await
        };
        let Ok(Some(held)) = timeout(runtime, cancel_after, acquiring).await else {
            return;
        };
        self.access(runtime, request, &held);
        runtime.sleep(hold).await;
        self.access(runtime, request, &held);
        if matches!(held, Held::Broken(_)) {
            held.release(runtime).await;
        } else if releases && held.release(runtime).await {
            let note = RequestAnswer {
                name: request.name(),
                session: session.id(),
                word: "removed",
            };
            runtime.note(note.to_string());
        }
    }

    /// Accesses the resources that a lock protects. Broken locks protect none, because
    /// their events suffice to detect the bug.
    fn access(&self, runtime: &SimRuntime, request: LockRequest, held: &Held) {
        let Some(guard) = held.guard() else {
            return;
        };
        let resources = runtime.shared_state::<FencedResources>();
        for name in request.resources() {
            // Non-strict clients skip this check and rely on fencing.
            if self.strict && !guard.is_held() {
                return;
            }
            let allowed = resources.access(runtime, name, guard.token().0.0, self.checks_tokens);
            // With real processes, the lock may be lost between the check and the access.
            if !allowed && self.strict && guard.is_held() {
                let token = guard.token().0.0;
                let detail = format!("resource {name} rejected fencing token {token}");
                fail(runtime, TOKEN_ACCEPTED, detail);
            }
        }
    }
}
