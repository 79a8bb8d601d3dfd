//! Holders and waiters of barriers, and participants of double barriers.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::try_join_all;
use steadfast::coordination::{
    Barrier, BarrierError, BarrierGuard, DoubleBarrier, DoubleBarrierGuard, FencingToken,
};
use steadfast::store::{Entry, LeaseId, Revision};
use steadfast_sim::__private::notes::Leaving;

use super::client::{Client, NAMES};
use super::sessions::{Reuse, SessionUse, is_own};
use super::{GRANT_FITS, PASS_IS_STORED};
use crate::common::model::Checked;
use crate::common::{CONFIRMED_HOLDS, Mutex, ensure, listed};

const SINGLE: &str = "barrier";
const DOUBLE: &str = "double-barrier";

#[derive(Default)]
struct Attendance {
    /// The number of participants that have entered each generation.
    passes: BTreeMap<Revision, u64>,
    /// The sessions that have completed a generation, and those whose only call has timed out.
    counted: BTreeSet<LeaseId>,
    withdrawn: BTreeSet<LeaseId>,
    /// The barriers whose reset has begun.
    reset: BTreeSet<String>,
}

/// Returns the record of a generation, unless that has ended.
fn record(entries: &[Entry], generation: Revision) -> Option<&Entry> {
    entries
        .iter()
        .find(|entry| entry.create_revision == generation)
}

fn participants(entries: &[Entry], generation: Revision) -> impl Iterator<Item = &Entry> {
    let name = format!("{:016x}", generation.0);
    let is_member = move |entry: &&Entry| {
        entry.key.rsplit(|byte| *byte == b'/').nth(1) == Some(name.as_bytes())
    };
    entries.iter().filter(is_member)
}

impl Client {
    pub(super) async fn barrier(&mut self, used: &SessionUse) -> Checked {
        let barrier = Barrier::new(&used.session, &*self.name);
        for _ in 0..self.rng.between(1, 3) {
            if self.rng.chance(0.4) {
                self.pass(&barrier).await?;
                continue;
            }
            let hold = self.in_time("hold", Duration::ZERO, Barrier::hold(&barrier));
            match self.or_cancel(hold).await {
                None => {}
                Some(Err(BarrierError::AlreadyHeld { .. })) => self.pass(&barrier).await?,
                Some(guard) => self.hold_barrier(&guard?).await?,
            }
        }
        Ok(())
    }

    async fn hold_barrier(&mut self, guard: &BarrierGuard) -> Checked {
        let name = self.name.clone();
        let token = FencingToken(guard.generation());
        self.linger().await;
        let holders = self.entries(SINGLE, &name).await?;
        ensure!(self, holders.len() <= 1, GRANT_FITS:
            "the barrier has {} holders, expected one", holders.len());
        let is_stored = holders
            .iter()
            .any(|holder| is_own(holder, guard.session(), token));
        ensure!(is_stored && guard.is_held(), "a barrier stays held":
            "{token} of the barrier {name:?} was lost")?;
        let release = || BarrierGuard::release(guard);
        let (grant, is_held) = ((guard.session(), token), || guard.is_held());
        self.release(grant, (SINGLE, &name), release, is_held).await
    }

    async fn pass(&mut self, barrier: &Barrier) -> Checked {
        let before = self.entries(SINGLE, &self.name).await?;
        let (within, is_short) = self.wait_limit();
        let wait = self.in_time("wait", within, Barrier::wait(barrier, within));
        match self.or_cancel(wait).await {
            None => return Ok(()),
            Some(Err(BarrierError::TimedOut { .. })) if is_short => return Ok(()),
            Some(passed) => passed?,
        }
        if !before.is_empty() {
            let after = self.entries(SINGLE, &self.name).await?;
            ensure!(self, after != before, PASS_IS_STORED:
                "`wait` returned, but {} still holds the barrier", listed(before[0].lease));
        }
        Ok(())
    }

    fn attendance<T>(&self, access: impl FnOnce(&mut Attendance) -> T) -> T {
        access(&mut self.runtime.shared_state::<Mutex<Attendance>>().lock())
    }

    /// Enters and leaves a double barrier whose other participants are concurrent calls.
    pub(super) async fn double_barrier(&mut self, used: &SessionUse) -> Checked {
        let varies = self.may_vary_participants;
        let mut count = if self.name.ends_with(NAMES[1]) { 3 } else { 2 };
        if varies && self.rng.chance(0.15) {
            count = self.rng.between(1, 3);
        }
        let barrier = DoubleBarrier::new(&used.session, &*self.name, count);
        if varies && self.rng.chance(0.1) {
            return self.reset(&barrier).await;
        }
        let within = self.moment() * self.rng.one_of(&[1, 3, 30]);
        let enter = self.in_time("enter", within, DoubleBarrier::enter(&barrier, within));
        let result = match self.or_cancel(enter).await {
            None | Some(Err(BarrierError::TooMany { .. })) => Ok(()),
            Some(Err(BarrierError::Mismatch { found, .. })) if varies && found != count => Ok(()),
            Some(Err(BarrierError::Incomplete { .. })) => {
                let own = used.is_private.then(|| used.session.id());
                self.attendance(|all| all.withdrawn.extend(own));
                return self.check_withdrawals(own);
            }
            Some(Err(error)) => Err(error),
            Some(Ok(guard)) => {
                self.check_entry(&guard, count).await?;
                self.linger().await;
                ensure!(guard.is_inside(), "a participant stays inside":
                    "{} is outside {:?}", guard.session().id(), self.name)?;
                if self.rng.chance(0.2) {
                    return Ok(());
                }
                let generation = guard.generation();
                let (within, is_short) = self.wait_limit();
                self.note_leaving(&guard);
                let leave = self.in_time("leave", within, DoubleBarrierGuard::leave(guard, within));
                match self.or_cancel(leave).await {
                    None => Ok(()),
                    Some(Err(BarrierError::TimedOut { .. })) if is_short => Ok(()),
                    Some(Err(error)) => Err(error),
                    Some(Ok(())) => return self.check_exit(generation).await,
                }
            }
        };
        match result {
            Err(BarrierError::Reset { .. }) if self.was_reset() => Ok(()),
            result => Ok(result?),
        }
    }

    fn note_leaving(&self, guard: &DoubleBarrierGuard) {
        let (barrier, session) = (self.name.as_str(), guard.session().id());
        self.note(Leaving { barrier, session });
    }

    fn was_reset(&self) -> bool {
        self.attendance(|all| all.reset.contains(&self.name))
    }

    async fn reset(&self, barrier: &DoubleBarrier) -> Checked {
        self.attendance(|all| all.reset.insert(self.name.clone()));
        let before = self.entries(DOUBLE, &self.name).await?;
        let ended = self
            .in_time("reset", Duration::ZERO, DoubleBarrier::reset(barrier))
            .await?;
        let after = self.entries(DOUBLE, &self.name).await?;
        let current = before.iter().find(|entry| entry.lease.is_none());
        let current_generation = current.map(|entry| entry.create_revision);
        for generation in current_generation.into_iter().chain(ended) {
            ensure!(self, record(&after, generation).is_none(), CONFIRMED_HOLDS:
                "generation {generation} still exists after `reset`");
        }
        Ok(())
    }

    /// Takes all participants of an unshared double barrier through successive generations.
    pub(super) async fn rendezvous(&mut self) -> Checked {
        let count = self.rng.one_of(&[1, 2, 2, 2, 3, 3]);
        let generations = self.rng.between(1, 2);
        let mut barriers = Vec::new();
        for _ in 0..count {
            let used = self.session(Reuse::Never).await?;
            barriers.push(DoubleBarrier::new(&used.session, &*self.name, count));
        }
        let is_reset = self.rng.chance(0.2);
        let this = &*self;
        let participants = barriers.iter().map(|barrier| async move {
            for _ in 0..generations {
                // A participant that has missed the last arrival would still pass at its timeout.
                let guard = this.within(barrier.enter(this.limit * 2)).await??;
                let generation = guard.generation();
                this.check_entry(&guard, count).await?;
                this.note_leaving(&guard);
                guard.leave(this.limit).await?;
                this.check_exit(generation).await?;
            }
            Checked::Ok(())
        });
        try_join_all(Vec::from_iter(participants)).await?;
        if is_reset {
            let entering = Vec::from_iter(barriers.iter().map(|barrier| barrier.enter(this.limit)));
            let _inside = try_join_all(entering).await?;
            this.reset(&barriers[0]).await?;
        }
        Ok(())
    }

    /// Checks that all participants had an entry when the generation's record was last written.
    async fn check_entry(&self, guard: &DoubleBarrierGuard, count: u64) -> Checked {
        let generation = guard.generation();
        let passes = self.attendance(|all| {
            let passes = all.passes.entry(generation).or_default();
            *passes += 1;
            *passes
        });
        ensure!(self, passes <= count, PASS_IS_STORED:
            "{passes} participants entered generation {generation}, expected {count}");
        let entries = self.entries(DOUBLE, &self.name).await?;
        let Some(record) = record(&entries, generation) else {
            ensure!(self.was_reset(), "a generation lasts while it is in use":
                "generation {generation} of {:?} has no record", self.name)?;
            return Ok(());
        };
        let Some(entries) = self.entries_at(DOUBLE, record.mod_revision).await? else {
            return Ok(());
        };
        let sessions =
            Vec::from_iter(participants(&entries, generation).filter_map(|entry| entry.lease));
        let own = guard.session().id();
        ensure!(self, sessions.len() as u64 == count && sessions.contains(&own), PASS_IS_STORED:
            "{own} entered generation {generation} of {count}, which has {}", listed(&sessions));
        self.attendance(|all| all.counted.extend(sessions.iter().copied()));
        self.check_withdrawals(sessions)
    }

    fn check_withdrawals(&self, sessions: impl IntoIterator<Item = LeaseId>) -> Checked {
        let both = self.attendance(|all| {
            sessions
                .into_iter()
                .find(|lease| all.counted.contains(lease) && all.withdrawn.contains(lease))
        });
        ensure!(both.is_none(), "a participant that has timed out does not count":
            "{} completed a generation of {:?}", listed(both), self.name)?;
        Ok(())
    }

    async fn check_exit(&self, generation: Revision) -> Checked {
        let entries = self.entries(DOUBLE, &self.name).await?;
        let inside = participants(&entries, generation).find(|entry| entry.value.is_empty());
        ensure!(self, inside.is_none(), PASS_IS_STORED:
            "`leave` returned while {} is still inside", listed(inside.map(|entry| &entry.key)));
        Ok(())
    }
}
