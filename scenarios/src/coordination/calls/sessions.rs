//! The session of a call: a new one that ends at a random time, or one that outlives its calls, so
//! that its end cannot clean up after them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::join;
use steadfast::Label;
use steadfast::coordination::{
    Coordinator, FencingToken, ReleaseError, Session, SessionEnd, SessionOptions,
};
use steadfast::runtime::{BoxFuture, Clock as _, Identity as _, Incarnation, NodeId};
use steadfast::store::{Entry, Key, LeaseError};

use super::client::Client;
use super::{Call, ENDED_IS_FINAL, NOTHING_REMAINS};
use crate::common::model::{Checked, ms};
use crate::common::{CONFIRMED_HOLDS, Checks as _, Mutex, ensure, is_unexpected, outcome};

/// The number of long-lived sessions of a coordinator.
const POOL_LEN: usize = 2;

/// The long-lived sessions of each coordinator. Each call that uses one holds a reference.
type Pools = Mutex<BTreeMap<(NodeId, Incarnation, Label), Vec<Arc<Session>>>>;

/// A session while a call uses it.
pub(super) struct SessionUse {
    pub(super) session: Arc<Session>,
    /// Whether no other call ever uses it.
    pub(super) is_private: bool,
}

impl SessionUse {
    /// Returns whether another call uses the session now.
    pub(super) fn is_shared(&self) -> bool {
        Arc::strong_count(&self.session) > 2
    }
}

/// Returns whether a key under a session's lease must end with a request. The session's own key
/// lasts as long as the lease.
pub(crate) fn is_request(key: &Key) -> bool {
    let recipe = key.split(|byte| *byte == b'/').nth(1).unwrap_or_default();
    recipe != b"session"
}

/// Returns whether an entry is that of a grant to this session.
pub(super) fn is_own(entry: &Entry, session: &Session, token: FencingToken) -> bool {
    entry.create_revision == token.0 && entry.lease == Some(session.id())
}

impl Client {
    /// Makes a call.
    pub(crate) fn call(&mut self, call: Call) -> BoxFuture<'_, Checked> {
        match call {
            Call::Mutex | Call::MultiLock | Call::ReadWriteLock | Call::Semaphore => self
                .in_session(Reuse::Any, move |this, used| {
                    Box::pin(this.lock(call, used))
                }),
            // The candidates of one session would share their leadership.
            Call::Campaign => {
                self.in_session(Reuse::Idle, |this, used| Box::pin(this.campaign(used)))
            }
            Call::Observe => self.in_session(Reuse::Any, |this, used| Box::pin(this.observe(used))),
            Call::Barrier => self.in_session(Reuse::Any, |this, used| Box::pin(this.barrier(used))),
            Call::DoubleBarrier => {
                let reuse = if self.may_vary_participants && self.preset.is_none() {
                    Reuse::Any
                } else {
                    Reuse::Never
                };
                self.in_session(reuse, |this, used| Box::pin(this.double_barrier(used)))
            }
            Call::Rendezvous => Box::pin(self.rendezvous()),
            Call::Counter => Box::pin(self.counter()),
            Call::Consensus => Box::pin(self.consensus()),
        }
    }

    /// Runs `body` under a session. A private one ends during or after it.
    fn in_session(
        &mut self,
        reuse: Reuse,
        body: impl for<'a> FnOnce(&'a mut Self, &'a SessionUse) -> BoxFuture<'a, Checked>
        + Send
        + 'static,
    ) -> BoxFuture<'_, Checked> {
        Box::pin(async move {
            let used = self.session(reuse).await?;
            if !used.is_private || self.rng.chance(0.4) {
                return body(self, &used).await;
            }
            let session = &used.session;
            let is_orphaned = self.may_orphan && self.rng.chance(0.2);
            let runtime = self.runtime.clone();
            let end = async {
                if is_orphaned {
                    session.orphan();
                }
                let closed = Session::close(session).await;
                ensure!(runtime, closed.is_err() || !session.is_alive(), CONFIRMED_HOLDS:
                    "{} is alive after `close`", session.id());
                closed
            };
            if self.rng.chance(0.4) {
                body(self, &used).await?;
                end.await?;
            } else {
                let pause = self.moment() + self.moment();
                let pause = self.runtime.sleep(pause);
                let is_ending = AtomicBool::new(false);
                let using = async {
                    let result = body(self, &used).await;
                    let has_ended = is_ending.load(Ordering::Relaxed) && !session.is_alive();
                    if has_ended && !result.as_ref().is_err_and(is_unexpected) {
                        Ok(())
                    } else {
                        result
                    }
                };
                let ending = async {
                    pause.await;
                    is_ending.store(true, Ordering::Relaxed);
                    end.await
                };
                let (result, closed) = join(using, ending).await;
                result?;
                closed?;
            }
            self.check_closed(session).await
        })
    }

    async fn check_closed(&self, session: &Session) -> Checked {
        ensure!(self, session.until().is_none(), CONFIRMED_HOLDS:
            "{} is still valid after `close`", session.id());
        if session.end() != Some(SessionEnd::Closed) {
            return Ok(());
        }
        match self.store.lease(session.id()).await {
            Err(LeaseError::NotFound { .. }) => Ok(()),
            found => Err(format!("a closed session has no lease: {} exists", found?.lease).into()),
        }
    }

    /// Passes the live sessions in the coordinator's pool to `access`.
    pub(crate) fn pool<T>(&self, access: impl FnOnce(&mut Vec<Arc<Session>>) -> T) -> T {
        let runtime = &self.runtime;
        let owner = (
            runtime.node(),
            runtime.incarnation(),
            self.coordinator.name().clone(),
        );
        let pools = runtime.shared_state::<Pools>();
        let mut pools = pools.lock();
        let pool = pools.entry(owner).or_default();
        pool.retain(|session| session.is_alive());
        access(pool)
    }

    pub(super) async fn session(&mut self, reuse: Reuse) -> Checked<SessionUse> {
        let is_pooled = reuse != Reuse::Never && self.rng.chance(0.6);
        let index = self.rng.between(0, POOL_LEN as u64 - 1) as usize;
        let may_share = reuse == Reuse::Any && self.preset.is_none();
        let fits = |session: &&Arc<Session>| is_pooled && (may_share || is_idle(session));
        if let Some(session) = self.pool(|pool| pool.get(index).filter(fits).cloned()) {
            return Ok(SessionUse {
                session,
                is_private: false,
            });
        }
        let shift = self.rng.one_of(&[Duration::ZERO, self.ttl / 10]);
        let options = SessionOptions::ttl(self.ttl - shift).delay(self.ttl / 10 + shift);
        // The calls check that the store and the resources refuse a holder that has lost its grant.
        let options = options.allow_lost_holders();
        let coordinator = self.coordinator.clone();
        let session = loop {
            let requested_at = self.runtime.now();
            let opening = Coordinator::session(&coordinator, options);
            if let Some(session) = self.or_cancel(opening).await {
                let session = session?;
                self.check_ttl(&session, requested_at, self.ttl - shift);
                break Arc::new(session);
            }
        };
        let is_private = self.pool(|pool| {
            let is_added = is_pooled && pool.len() < POOL_LEN;
            pool.extend(is_added.then(|| session.clone()));
            !is_added
        });
        Ok(SessionUse {
            session,
            is_private,
        })
    }

    /// Closes an idle long-lived session, once the entries of its past requests are gone.
    pub(crate) async fn retire_session(&self) -> Checked {
        let idle = self.pool(|pool| Some(pool.remove(pool.iter().position(is_idle)?)));
        let Some(session) = idle else { return Ok(()) };
        let deadline = self.runtime.now() + self.limit;
        loop {
            let keys = self.store.lease(session.id()).await?.keys;
            let Some(key) = keys.into_iter().find(is_request) else {
                session.close().await?;
                return self.check_closed(&session).await;
            };
            ensure!(self.runtime.now() < deadline, NOTHING_REMAINS:
                "{key} remains under the idle {}", session.id())?;
            self.runtime.sleep(ms(100)).await;
        }
    }

    /// Releases a grant, unless it is left to the destructor of its guard.
    pub(super) async fn release<F: Future<Output = Result<(), ReleaseError>>>(
        &mut self,
        (session, token): (&Session, FencingToken),
        (recipe, name): (&str, &str),
        release: impl Fn() -> F,
        is_held: impl Fn() -> bool,
    ) -> Checked {
        if self.rng.chance(0.3) {
            return Ok(());
        }
        let released = self.in_time("release", Duration::ZERO, release());
        let released = self.or_cancel(released).await;
        // The second release would end the grant.
        if let Some(released) = &released {
            self.check(&format!("release({token})"), released, |()| !is_held());
        }
        let is_lock = !matches!(recipe, "election" | "barrier");
        if is_lock && matches!(released, Some(Ok(()))) {
            self.note_result(name, session, "removed");
        }
        let again = Box::pin(release()).await;
        let has_ended = matches!(
            again,
            Err(ReleaseError::NotHeld | ReleaseError::Lost { .. })
        );
        ensure!(self, has_ended, ENDED_IS_FINAL:
            "a second release of {token} returned {}", outcome(&again.map(|()| "success")));
        if released.transpose()?.is_some() {
            let entries = self.entries(recipe, name).await?;
            let remains = entries.iter().any(|entry| is_own(entry, session, token));
            ensure!(self, !remains, NOTHING_REMAINS:
                "{token} of the {recipe} {name:?} is still in the store after its release");
        }
        Ok(())
    }
}

/// The long-lived sessions that a call can use.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Reuse {
    Any,
    /// Those that no other call uses.
    Idle,
    Never,
}

fn is_idle(pooled: &Arc<Session>) -> bool {
    Arc::strong_count(pooled) == 1
}
