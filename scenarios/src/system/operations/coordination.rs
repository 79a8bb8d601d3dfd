//! Locks, elections, counters and barriers. The standard checkers verify mutual exclusion.

use futures_util::future::try_join;
use steadfast::System;
use steadfast::coordination::{
    Barrier, BarrierError, BarrierGuard, Consensus, Coordinator, Counter, DoubleBarrier,
    DoubleBarrierGuard, Election, LeaderObserver, Leadership, LockError, LockGuard, MultiLock,
    Mutex, ReadWriteLock, Semaphore, Session, SessionOptions, WriteGuard,
};
use steadfast::store::Operation;
use steadfast_sim::TestError;

use super::{Outcome, unless};
use crate::common::invariants;
use crate::system::caller::Caller;

super::operations! {
    coordination: mutex, system_lock, read_write_lock, semaphore, multi_lock, lose_session,
        election, counter, consensus, barrier, double_barrier, revoke_session,
}

invariants! {
    INCREMENT_ONCE = "an_increment_counts_once": "an increment is applied at most once";
    DECISION_FINAL = "a_decision_is_final": "a decided value never changes";
    REVOKED_IS_FENCED = "a_revoked_session_is_fenced":
        "a session cannot write after its lease was revoked";
}

/// The number of sessions that stay open until their node stops.
const KEPT_MAX: usize = 12;

async fn session(caller: &mut Caller) -> Result<Session, TestError> {
    let session = if caller.rng.chance(0.5) {
        System::session(&caller.system).await?
    } else {
        let options = SessionOptions::ttl(caller.system.config().session_ttl);
        Coordinator::session(caller.system.coordinator()?, options).await?
    };
    // Otherwise, the end of its session would clean up after every call.
    let kept = &mut caller.ledger.lock().sessions;
    if caller.id.is_multiple_of(2) && !caller.is_in_last_round {
        kept.retain(Session::is_alive);
        kept.extend((kept.len() < KEPT_MAX).then(|| session.clone()));
    }
    Ok(session)
}

/// Revokes the lease of a session that is in use. Only the store's fences can stop it at once.
pub(super) async fn revoke_session(caller: &mut Caller) -> Outcome {
    let session = System::session(&caller.system).await?;
    let name = caller.own_name();
    let election = Election::new(&session, &*name);
    let leadership = election.campaign("", caller.limit).await?;
    let mutex = Mutex::new(&session, &*name);
    caller.store()?.revoke(session.id()).await?;
    let has_succeeded = match caller.rng.between(0, 2) {
        0 => leadership
            .transact([Operation::put(name, "")])
            .await
            .is_ok(),
        1 => leadership.proclaim(name).await.is_ok(),
        _ => mutex.try_lock().await.is_ok(),
    };
    caller.ensure(!has_succeeded, REVOKED_IS_FENCED, session.id());
    Ok(())
}

/// Holds a lock for a moment, and releases it in one of the possible ways.
async fn hold(caller: &mut Caller, guard: LockGuard) -> Outcome {
    caller.linger().await;
    match caller.rng.between(0, 2) {
        0 => LockGuard::release(&guard).await?,
        1 => Session::close(guard.session()).await?,
        _ => drop(guard),
    }
    Ok(())
}

pub(super) async fn mutex(caller: &mut Caller) -> Outcome {
    let session = session(caller).await?;
    let mutex = Mutex::new(&session, caller.shared_name("mutex"));
    let guard = if caller.rng.chance(0.3) {
        unless!(Mutex::try_lock(&mutex).await, LockError::Locked { .. })
    } else {
        Mutex::lock(&mutex, caller.limit).await?
    };
    if caller.rng.chance(0.3) {
        Mutex::request_revocation(&mutex).await?;
        caller
            .within(LockGuard::revocation_requested(&guard))
            .await?;
    }
    hold(caller, guard).await
}

pub(super) async fn system_lock(caller: &mut Caller) -> Outcome {
    let name = caller.shared_name("mutex");
    let guard = System::lock(&caller.system, name, caller.limit).await?;
    hold(caller, guard).await
}

pub(super) async fn read_write_lock(caller: &mut Caller) -> Outcome {
    let session = session(caller).await?;
    let lock = ReadWriteLock::new(&session, caller.shared_name("shared"));
    let guard = match caller.rng.between(0, 3) {
        0 => ReadWriteLock::read(&lock, caller.limit).await?,
        1 => unless!(
            ReadWriteLock::try_read(&lock).await,
            LockError::Locked { .. }
        ),
        choice => {
            let writer = if choice == 2 {
                ReadWriteLock::write(&lock, caller.limit).await?
            } else {
                unless!(
                    ReadWriteLock::try_write(&lock).await,
                    LockError::Locked { .. }
                )
            };
            caller.linger().await;
            WriteGuard::downgrade(writer).await?
        }
    };
    if caller.rng.chance(0.2) {
        ReadWriteLock::request_revocation(&lock).await?;
    }
    hold(caller, guard).await
}

pub(super) async fn semaphore(caller: &mut Caller) -> Outcome {
    let session = session(caller).await?;
    let semaphore = Semaphore::new(&session, caller.shared_name("semaphore"), 3);
    let permits = caller.rng.between(1, 3);
    let guard = if caller.rng.chance(0.3) {
        let tried = Semaphore::try_acquire(&semaphore, permits).await;
        unless!(tried, LockError::Locked { .. })
    } else {
        Semaphore::acquire(&semaphore, permits, caller.limit).await?
    };
    if caller.rng.chance(0.2) {
        Semaphore::request_revocation(&semaphore).await?;
    }
    hold(caller, guard).await
}

pub(super) async fn multi_lock(caller: &mut Caller) -> Outcome {
    let session = session(caller).await?;
    let names = [caller.shared_name("mutex"), caller.shared_name("other")];
    let locks = MultiLock::new(&session, names);
    let guard = if caller.rng.chance(0.3) {
        unless!(MultiLock::try_lock(&locks).await, LockError::Locked { .. })
    } else {
        MultiLock::lock(&locks, caller.limit).await?
    };
    hold(caller, guard).await
}

/// Ends a session, which every holder under it must notice.
pub(super) async fn lose_session(caller: &mut Caller) -> Outcome {
    let session = session(caller).await?;
    let name = caller.own_name();
    let lock = Mutex::new(&session, &*name).lock(caller.limit).await?;
    let election = Election::new(&session, &*name);
    let leadership = election.campaign("", caller.limit).await?;
    let barrier = Barrier::new(&session, &*name).hold().await?;
    let round = DoubleBarrier::new(&session, &*name, 1);
    let round = round.enter(caller.limit).await?;
    session.close().await?;
    caller.within(Session::ended(&session)).await?;
    caller.within(LockGuard::lost(&lock)).await?;
    caller.within(Leadership::lost(&leadership)).await?;
    caller.within(BarrierGuard::lost(&barrier)).await?;
    caller.within(DoubleBarrierGuard::lost(&round)).await?;
    Ok(())
}

pub(super) async fn election(caller: &mut Caller) -> Outcome {
    let session = session(caller).await?;
    let name = caller.own_name();
    let election = Election::new(&session, caller.shared_name("election"));
    let leadership = Election::campaign(&election, "", caller.limit).await?;
    Leadership::proclaim(&leadership, &*name).await?;
    Leadership::transact(&leadership, [Operation::put("fenced", &*name)]).await?;
    let leader = Election::leader(&election).await?;
    let mut observer = election.observe();
    let observed = caller.within(LeaderObserver::next(&mut observer)).await??;
    if leader.term != leadership.term() || observed.leader.as_ref() != Some(&leader) {
        return Err(format!("the leader is {leader:?}, and then {observed:?}").into());
    }
    if caller.rng.chance(0.5) {
        Leadership::resign(&leadership).await?;
    }
    Ok(())
}

pub(super) async fn counter(caller: &mut Caller) -> Outcome {
    let coordinator = caller.system.coordinator()?;
    let limit = caller.limit;
    let shared = Counter::new(coordinator, "shared");
    let confirmed = {
        let (begun, confirmed) = &mut caller.ledger.lock().increments;
        *begun += 1;
        *confirmed
    };
    Counter::add(&shared, 1, limit).await?;
    caller.ledger.lock().increments.1 += 1;
    let value = Counter::load(&shared, limit).await?;
    let possible = confirmed + 1..=caller.ledger.lock().increments.0;
    let is_possible = possible.contains(&value);
    caller.ensure(is_possible, INCREMENT_ONCE, (value, possible));
    let own = Counter::new(coordinator, caller.own_name());
    Counter::store(&own, 7, limit).await?;
    Ok(Counter::compare_and_set(&own, 7, 8, limit).await?)
}

pub(super) async fn consensus(caller: &mut Caller) -> Outcome {
    let instance = format!("instance-{}", caller.id / 20);
    let consensus = Consensus::new(caller.system.coordinator()?, instance);
    let decision = Consensus::propose(&consensus, caller.own_name(), caller.limit).await?;
    let learned = Consensus::learn(&consensus, caller.limit).await?;
    let is_same = learned.as_ref() == Some(&decision);
    caller.ensure(is_same, DECISION_FINAL, (decision, learned));
    Ok(())
}

pub(super) async fn barrier(caller: &mut Caller) -> Outcome {
    let session = session(caller).await?;
    let barrier = Barrier::new(&session, caller.shared_name("barrier"));
    if caller.rng.chance(0.5) {
        return Ok(Barrier::wait(&barrier, caller.limit).await?);
    }
    let guard = unless!(
        Barrier::hold(&barrier).await,
        BarrierError::AlreadyHeld { .. }
    );
    caller.linger().await;
    Ok(BarrierGuard::release(&guard).await?)
}

pub(super) async fn double_barrier(caller: &mut Caller) -> Outcome {
    let name = caller.own_name();
    let limit = caller.limit;
    let first = DoubleBarrier::new(&session(caller).await?, &*name, 2);
    let second = DoubleBarrier::new(&session(caller).await?, &*name, 2);
    let entering = try_join(DoubleBarrier::enter(&first, limit), second.enter(limit));
    let (one, other) = Box::pin(entering).await?;
    if caller.rng.chance(0.2) {
        DoubleBarrier::reset(&first).await?;
        return Ok(());
    }
    Box::pin(try_join(
        DoubleBarrierGuard::leave(one, limit),
        other.leave(limit),
    ))
    .await?;
    Ok(())
}
