//! The process that renews and closes a session.

use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use super::coordinator_state::{CoordinatorState, SessionRef, Sessions};
use super::error::SessionError;
use super::expulsion::grace_period;
use super::handle::Session;
use super::hold::Hold;
use super::options::SessionOptions;
use super::state::{CloseRequest, SessionState};
use crate::event::{CoordinationEvent, SessionEvent};
use crate::process::{Context, ExitReason, Signal};
use crate::runtime::audit::{Evidence, WorkEvidence};
use crate::runtime::{AnyRuntime, BoxFuture, Clock as _, Timestamp, timeout};
use crate::store::{
    KeepAlive, LeaseError, Operation, Reserve, TransactError, Transaction, Unknown, Value,
};
use crate::sync::{Either, Mutex, either, first};
use crate::types::{LossCause, SessionEnd};

/// The slot in which the process stores the opened session or the error.
pub(crate) type OpenResult = Arc<Mutex<Option<Result<Session, SessionError>>>>;

/// A guard that ends the session when the process exits for any reason.
struct EndOnDrop<'a> {
    session: &'a SessionState,
    sessions: &'a Sessions,
}

impl Drop for EndOnDrop<'_> {
    fn drop(&mut self) {
        self.session.end(SessionEnd::Orphaned);
        self.sessions.remove(self.session);
        // The lease is not revoked; it expires.
        self.session.removed.set(Ok(()));
    }
}

/// The body of the process.
pub(crate) async fn run_session(
    context: Context,
    coordinator: Arc<CoordinatorState>,
    options: SessionOptions,
    owner: Value,
    outcome: OpenResult,
) -> ExitReason {
    let opening = open(&context, &coordinator, options, owner);
    let (session, keep_alive) = match either(context.exit_requested(), opening).await {
        Either::Left(reason) => return reason,
        Either::Right(Err(error)) => {
            *outcome.lock() = Some(Err(error));
            // The caller receives the error through `outcome`; the supervisor does not need
            // it.
            return context.ignore();
        }
        Either::Right(Ok(opened)) => opened,
    };
    coordinator.sessions.add(&session);
    let end_on_drop = EndOnDrop {
        session: &session,
        sessions: &coordinator.sessions,
    };
    let reference = SessionRef::new(session.clone(), coordinator.clone());
    *outcome.lock() = Some(Ok(Session::new(reference, context.id())));
    drop(outcome);
    context.ready();
    let ended = renew(&context, &session, keep_alive).await;
    let stopping = || Evidence::Work(WorkEvidence::Stopping(context.id()));
    context.runtime().attest(stopping);
    // The holders are stopped before the lease is revoked, which grants the next waiter.
    let holds = session.end_with_holds(ended.end);
    if ended.end == SessionEnd::Closed {
        await_holders(&session, &holds).await;
        let removed = revoke(&context, &session, &ended).await;
        session.removed.set(removed);
    }
    drop(end_on_drop);
    ended.exit.unwrap_or(ExitReason::Normal)
}

/// Grants a lease and writes the fence key that all requests of the session compare.
async fn open(
    context: &Context,
    coordinator: &CoordinatorState,
    options: SessionOptions,
    owner: Value,
) -> Result<(Arc<SessionState>, KeepAlive<AnyRuntime>), SessionError> {
    let clock = context.runtime().clone();
    let SessionOptions { ttl, delay, .. } = options;
    let store = coordinator.client.store_for_session(options.uses_reserve);
    // The store keeps the lease for `delay` longer than the holder relies on it, so that the holder
    // stops before the next one starts.
    let keep_alive = KeepAlive::grant_beyond(&store, clock, ttl, delay).await?;
    let lease = keep_alive.handle();
    let id = lease.lease();
    let key = format!("{}/session/{:016x}", coordinator.client.root, id.0);
    let put = Operation::put_leased(key.as_str(), &owner, id);
    let put = Transaction::of([put]);
    let mut attempts = 0;
    let revision = loop {
        attempts += 1;
        let outcome = if options.uses_reserve {
            Box::pin(store.transact_with_reserve(Reserve::Records, put.clone())).await
        } else {
            store.transact(put.clone()).await
        };
        match outcome {
            Ok(done) => break done.revision,
            // The put is idempotent.
            Err(TransactError::Unknown(_)) if attempts < 3 => {}
            Err(error) => {
                // The lease is unused; if revoking it fails, it expires.
                drop(lease.close().await);
                return Err(error.into());
            }
        }
    };
    let session = SessionState::new(
        coordinator.client.clone(),
        lease,
        options,
        (key.into(), owner),
        revision,
    );
    session.emit(CoordinationEvent::Session(SessionEvent::Opened {
        session: id,
        process: context.id(),
        coordinator: coordinator.client.name.clone(),
        ttl,
    }));
    Ok((Arc::new(session), keep_alive))
}

/// The outcome of a session, as seen by its process.
struct Termination {
    end: SessionEnd,
    /// The exit reason, if the process received an exit signal.
    exit: Option<ExitReason>,
    /// The latest time at which the lease expires.
    deadline: Timestamp,
}

/// Renews the lease until the session ends.
async fn renew(
    context: &Context,
    session: &Arc<SessionState>,
    keep_alive: KeepAlive<AnyRuntime>,
) -> Termination {
    let mut renewals = Box::pin(keep_alive.run());
    let mut close = pin!(session.close_request.wait());
    let mut ended = pin!(session.ended().wait());
    loop {
        let mut signal = pin!(context.signal());
        let mut timer: Option<(Timestamp, BoxFuture<'_, ()>)> = None;
        let next = std::future::poll_fn(|task| {
            if let Poll::Ready(signal) = signal.as_mut().poll(task) {
                return Poll::Ready(Err(signal));
            }
            if let Poll::Ready(end) = ended.as_mut().poll(task) {
                return Poll::Ready(Ok(end));
            }
            if let Poll::Ready(request) = close.as_mut().poll(task) {
                return Poll::Ready(Ok(match request {
                    CloseRequest::Close => SessionEnd::Closed,
                    CloseRequest::Orphan => SessionEnd::Orphaned,
                }));
            }
            if let Poll::Ready(end) = renewals.as_mut().poll(task) {
                return Poll::Ready(Ok(end.into()));
            }
            let Some(until) = session.until() else {
                return Poll::Ready(Ok(SessionEnd::Lapsed));
            };
            let known = timer.take().filter(|(deadline, _)| *deadline == until);
            let (_, sleep) = timer.insert(known.unwrap_or_else(|| {
                let sleep = context.runtime().sleep_until(until);
                (until, Box::pin(sleep) as BoxFuture<'_, ()>)
            }));
            sleep.as_mut().poll(task).map(|()| Ok(SessionEnd::Lapsed))
        });
        let (end, exit) = match next.await {
            Ok(end) => (end, None),
            Err(Signal::Exit {
                reason,
                linked: false,
                ..
            }) => (SessionEnd::Closed, Some(reason)),
            // The exit of a linked process does not end the session.
            Err(
                Signal::Exit { linked: true, .. }
                | Signal::Down { .. }
                | Signal::ChildExited { .. },
            ) => continue,
        };
        // Must be read before dropping the renewals, which track the lease's deadline.
        let deadline = session.expiry();
        return Termination {
            end,
            exit,
            deadline,
        };
    }
}

/// Waits until no process holds a guard of `holds`, which the close of the session has lost.
async fn await_holders(session: &SessionState, holds: &[Arc<Hold>]) {
    let released = async {
        for hold in holds.iter().filter(|hold| session.stops_holders_of(hold)) {
            hold.holders.released().await;
        }
    };
    // Even a kill cannot stop a process that blocks its thread.
    let grace = grace_period(session.delay(), LossCause::Session(SessionEnd::Closed));
    first(released, async { session.runtime().sleep(grace).await }).await;
}

/// The longest time for which a stopping session tries to revoke its lease. Without a quorum every
/// attempt fails, and its supervisor kills it after 5 seconds.
const LAST_REVOKE_MAX: Duration = Duration::from_secs(2);

/// Revokes the lease, deleting all its keys. Retries until the store acknowledges it or the
/// lease expires; a process that receives an exit signal stops earlier.
async fn revoke(
    context: &Context,
    session: &SessionState,
    ended: &Termination,
) -> Result<(), LeaseError> {
    let runtime = session.runtime();
    let started_at = session.runtime().now();
    let mut backoff = session.backoff();
    let mut last = None;
    let revoking = async {
        loop {
            match session.store().revoke(session.id()).await {
                // An earlier attempt whose response was lost may have revoked the lease.
                Ok(_) | Err(LeaseError::NotFound { .. }) => return true,
                Err(error) => {
                    last = Some(error.clone());
                    backoff.sleep("closing a session", error).await;
                }
            }
        }
    };
    let exiting = async {
        if ended.exit.is_none() {
            // The process is already exiting, so the signal's reason is ignored.
            drop(context.exit_requested().await);
        }
        runtime.sleep(session.delay().min(LAST_REVOKE_MAX)).await;
        false
    };
    let rest = ended.deadline.since(started_at);
    if timeout(runtime, rest, first(revoking, exiting)).await == Ok(true) {
        let id = session.id();
        session.emit(CoordinationEvent::Session(SessionEvent::Removed {
            session: id,
        }));
        return Ok(());
    }
    let limit = runtime.now().since(started_at);
    Err(last.unwrap_or(Unknown::TimedOut { limit }.into()))
}
