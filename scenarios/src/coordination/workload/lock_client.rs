//! A client that repeatedly acquires and releases locks.

use std::time::Duration;

use steadfast::coordination::{Coordinator, Session, SessionOptions};
use steadfast::process::Context;
use steadfast::runtime::{Clock as _, Entropy as _, EntropyStream, Timestamp, timeout};
use steadfast_sim::SimRuntime;
use steadfast_sim::check::RequestAnswer;

use super::fenced_resources::FencedResources;
use super::fixture::{TTL, millis};
use super::lock::{Held, LockImpl, Wanted};
use super::lock_edge_cases::RareRequests;
use crate::common::fail;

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
    pub(crate) looks: bool,
    /// Whether the resource must accept every access by a lock holder. This holds only if
    /// no node is paused and clock drift is small.
    pub(crate) strict: bool,
}

/// Fails the run unless a newly opened session is valid for the requested TTL.
fn lasts(runtime: &SimRuntime, session: &Session<SimRuntime>, began: Timestamp, ttl: Duration) {
    let until = session.until();
    let latest = runtime.now() + ttl;
    if until.is_some_and(|until| until < began + ttl || until > latest) {
        let id = session.id();
        let detail = format!("{id} until {until:?}, {ttl:?}");
        fail(
            runtime,
            "sessions last as long as they are asked for",
            detail,
        );
    }
}

impl LockClient {
    /// A client of the library's locks whose every access must be accepted.
    pub(crate) const STRICT: Self = Self {
        implementation: LockImpl::Library,
        ttl: TTL,
        hold_max: 250,
        looks: true,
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
        let mut draw = runtime.stream(name);
        let guards = runtime.shared_state::<FencedResources>();
        while !guards.is_closing() {
            runtime.sleep(millis(&mut draw, 200)).await;
            let options = SessionOptions::ttl(self.ttl);
            let began = runtime.now();
            let Ok(session) = coordinator.session(options).await else {
                continue;
            };
            lasts(runtime, &session, began, self.ttl);
            for _ in 0..1 + draw.below(8) {
                if !session.is_alive() {
                    break;
                }
                if guards.is_closing() {
                    // Keep the session alive, so that any leaked queue entry stays in the
                    // queue.
                    std::future::pending::<()>().await;
                }
                let seldom = self.implementation.is_library() && self.strict;
                if seldom && draw.below(10) == 0 {
                    let rare = RareRequests {
                        runtime,
                        coordinator: &coordinator,
                        session: &session,
                        number: draw.next_u64(),
                    };
                    rare.make().await;
                    continue;
                }
                self.turn(runtime, &session, &mut draw).await;
                runtime.sleep(millis(&mut draw, 80)).await;
            }
            match draw.below(4) {
                // If the close fails, the session expires.
                0 | 1 => drop(session.close().await),
                2 => session.orphan(),
                _ => drop(session),
            }
        }
        std::future::pending::<()>().await;
    }

    async fn turn(
        &self,
        runtime: &SimRuntime,
        session: &Session<SimRuntime>,
        draw: &mut EntropyStream,
    ) {
        let wanted = Wanted::drawn(draw.next_u64());
        let within = millis(draw, 2_000);
        let dropped = millis(draw, 60);
        let patience = match self.implementation {
            // Cancel some requests while they are in flight.
            LockImpl::Library if draw.below(6) == 0 => dropped,
            // A cancelled request for a broken lock would stay queued forever, which is not
            // the planted bug.
            LockImpl::Library | LockImpl::Broken(_) => Duration::from_secs(60),
        };
        let hold = millis(draw, self.hold_max);
        let let_go = draw.below(4) > 0;
        let tries = self.implementation.is_library() && draw.below(4) == 0;
        let asked = async {
            if tries {
                return LockImpl::try_acquire(session, runtime, wanted).await;
            }
            let asked = self
                .implementation
                .acquire(session, runtime, wanted, within);
            asked.await
        };
        let Ok(Some(held)) = timeout(runtime, patience, asked).await else {
            return;
        };
        self.used(runtime, wanted, &held);
        runtime.sleep(hold).await;
        self.used(runtime, wanted, &held);
        if matches!(held, Held::Broken(_)) {
            held.release().await;
        } else if let_go && held.release().await {
            let answer = RequestAnswer {
                name: wanted.name(),
                session: session.id(),
                word: "removed",
            };
            runtime.note(answer.to_string());
        }
    }

    /// Accesses the resources that a lock protects. Broken locks protect none, because
    /// their events suffice to detect the bug.
    fn used(&self, runtime: &SimRuntime, wanted: Wanted, held: &Held) {
        let Some(guard) = held.guard() else {
            return;
        };
        let guards = runtime.shared_state::<FencedResources>();
        for name in wanted.guarded() {
            // Non-strict clients skip this check and rely on fencing.
            if self.strict && !guard.is_held() {
                return;
            }
            let allowed = guards.used(runtime, name, guard.token().0.0, self.looks);
            // With real processes, the lock may be lost between the check and the access.
            if !allowed && self.strict && guard.is_held() {
                let token = guard.token().0.0;
                let detail = format!("resource {name} rejected fencing token {token}");
                fail(runtime, "holders are let in", detail);
            }
        }
    }
}
