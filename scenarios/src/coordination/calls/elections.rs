//! Candidates, leaders and observers of elections.

use futures_util::future::try_join;
use steadfast::coordination::{
    Election, ElectionError, FencingToken, Leader, LeaderChange, LeaderObserver, Leadership,
    SessionEnd,
};
use steadfast::runtime::timeout;
use steadfast::store::{Done, Entry, Operation, Revision};

use super::client::{Client, keys_of};
use super::preset::{MATCHES_PROCLAMATION, WRITES_IN_TERM_ORDER};
use super::sessions::{Reuse, SessionUse, is_own};
use super::{ENDED_IS_FINAL, LEADER_IS_STORED, WRITE_IS_FENCED};
use crate::common::model::Checked;
use crate::common::{CONFIRMED_HOLDS, ensure, listed, outcome};

const RECIPE: &str = "election";

/// The candidates' values. The set is small, so values repeat within a term and across terms.
const VALUES: [&str; 3] = ["", "x", "y"];

/// The length of the version, the permits and the length of the value in a candidate's entry.
const HEADER_LEN: usize = 4;

fn leader_of(queue: &[Entry]) -> Option<Leader> {
    queue.first().map(|entry| Leader {
        term: FencingToken(entry.create_revision),
        session: entry.lease,
        value: entry.value[HEADER_LEN..].into(),
        said: entry.mod_revision,
    })
}

fn describe(leader: Option<&Leader>) -> String {
    let Some(leader) = leader else {
        return "no leader".to_owned();
    };
    let (term, session, value) = (leader.term, listed(leader.session), &leader.value);
    format!("{term} of {session} ({value:?} at {})", leader.said)
}

impl Client {
    /// Campaigns, and again after a timeout, a cancellation and sometimes a resignation.
    pub(super) async fn campaign(&mut self, used: &SessionUse) -> Checked {
        let election = Election::new(&used.session, &*self.name);
        // A guard that has ended must neither affect nor stand in for a later leadership.
        let mut former: Option<Leadership> = None;
        for _ in 0..3 {
            let value = self.rng.one_of(&VALUES);
            let (within, is_short) = self.wait_limit();
            let campaign = Election::campaign(&election, value, within);
            let campaign = self.in_time("campaign", within, campaign);
            let leadership = match self.or_cancel(campaign).await {
                None => continue,
                Some(Err(ElectionError::TimedOut { .. })) if is_short => continue,
                Some(leadership) => leadership?,
            };
            if let Some(former) = former.take() {
                let result = former.proclaim("late").await;
                let has_ended = matches!(result, Err(ElectionError::NotLeader { .. }));
                let (old, new) = (former.term(), leadership.term());
                ensure!(self, has_ended, ENDED_IS_FINAL:
                    "`proclaim` with {old} returned {}", outcome(&result.map(|()| "success")));
                ensure!(self, old < new, ENDED_IS_FINAL: "`campaign` returned {new} after {old}");
            }
            Box::pin(self.lead(&election, &leadership, value)).await?;
            if self.rng.chance(0.3) {
                return Box::pin(self.resume(used, leadership)).await;
            }
            self.resign(&leadership).await?;
            former = Some(leadership).filter(|held| !held.is_leading());
            if self.rng.chance(0.8) {
                break;
            }
        }
        Ok(())
    }

    async fn resign(&mut self, leadership: &Leadership) -> Checked {
        let name = self.name.clone();
        let resign = || Leadership::resign(leadership);
        let grant = (leadership.session(), leadership.term());
        let is_held = || leadership.is_leading();
        self.release(grant, (RECIPE, &name), resign, is_held).await
    }

    async fn lead(&mut self, election: &Election, leadership: &Leadership, value: &str) -> Checked {
        let term = leadership.term();
        self.await_faults().await;
        // The last confirmed value, and those of the cancelled calls since then.
        let mut possible = vec![value];
        for _ in 0..self.rng.one_of(&[0, 1, 2, 4]) {
            let [value, other] = [(); 2].map(|()| self.rng.one_of(&VALUES));
            let proclaim = Leadership::proclaim(leadership, value);
            match self.rng.between(0, 4) {
                0 => self.write_fenced(leadership).await?,
                1 if leadership.is_leading() => {
                    let ((), again) =
                        try_join(proclaim, election.campaign(other, self.limit)).await?;
                    ensure!(again.term() == term, "a leader keeps its term":
                        "`campaign` in {:?} returned {} to {term}", self.name, again.term())?;
                    possible = vec![value, other];
                }
                _ => match self.or_cancel(proclaim).await.transpose()? {
                    Some(()) => possible = vec![value],
                    None => possible.push(value),
                },
            }
        }
        if self.rng.chance(0.5) {
            let pause = self.moment();
            let lost = timeout(&self.runtime, pause, leadership.lost()).await;
            ensure!(lost.is_err(), "a leader stays elected":
                "{term} of {:?} was lost", self.name)?;
        }
        let leader = Election::leader(election).await;
        self.check_leading(election, leadership, &leader);
        let leader = leader?;
        let found = describe(Some(&leader));
        ensure!(self, leader.term >= term, LEADER_IS_STORED:
            "`leader` returned {found} to the later {term}");
        let is_proclaimed = |value: &&str| value.as_bytes() == leader.value.as_bytes();
        ensure!(self, leader.term != term || possible.iter().any(is_proclaimed), CONFIRMED_HOLDS:
            "`leader` returned {found}, but the proclaimed value is one of {possible:?}");
        let is_own = leader.term != term || leader.session == Some(leadership.session().id());
        ensure!(self, is_own && leader.said >= leader.term.0, MATCHES_PROCLAMATION:
            "`leader` returned {found} to {term} of {}", leadership.session().id());
        let own = election
            .leadership()
            .map(|held| (held.term(), Some(held.session().id())));
        ensure!(own == Some((leader.term, leader.session)), "a leader stays elected":
            "`leader` of {:?} returned {found}, but the caller had {term}", self.name)?;
        Ok(())
    }

    /// Writes the term, in a transaction that also reads the candidates.
    async fn write_fenced(&mut self, leadership: &Leadership) -> Checked {
        let term = leadership.term();
        let value = term.0.0.to_be_bytes();
        let put = Operation::put(format!("fenced/{}", self.name), &value[..]);
        let read = Operation::Read(keys_of(RECIPE, &self.name));
        let Some(done) = self
            .or_cancel(Leadership::transact(leadership, [put, read]))
            .await
        else {
            return Ok(());
        };
        let done = done?;
        let is_fenced = matches!(&done.done[..], [Done::Put { .. }, Done::Read(queue)]
            if queue.entries.first().is_some_and(|entry| is_own(entry, leadership.session(), term)));
        ensure!(self, is_fenced, WRITE_IS_FENCED:
            "`transact` succeeded at {}, when {term} was not the leader", done.revision);
        if let Some(Done::Put {
            previous: Some(previous),
        }) = done.done.first()
        {
            ensure!(self, previous.value.as_bytes() <= &value[..], WRITES_IN_TERM_ORDER:
                "`transact` with {term} followed a later term at {}", previous.mod_revision);
        }
        Ok(())
    }

    /// Resumes a leadership whose session is orphaned, or whose entry is being removed. A live leader
    /// is never replaced, because the checkers of mutual exclusion would then stop.
    async fn resume(&mut self, used: &SessionUse, leadership: Leadership) -> Checked {
        let record = leadership.record().ok_or("a leader has no record")?;
        let next = self.session(Reuse::Idle).await?;
        let mut session = &next.session;
        let mut must_exist = false;
        if self.may_orphan && used.is_private && self.rng.chance(0.7) {
            used.session.orphan();
            must_exist = used.session.ended().await == SessionEnd::Orphaned;
        } else if self.rng.chance(0.3) {
            session = &used.session;
        }
        // A guard that has ended is dropped only after the takeover.
        let former = Some(leadership).filter(|held| !held.is_leading());
        let election = Election::new(session, &*self.name);
        let (resumed, value) = loop {
            let value = self.rng.one_of(&VALUES);
            match self
                .or_cancel(Election::resume(&election, &record, value))
                .await
            {
                None => must_exist = false,
                Some(Err(ElectionError::NotLeader { .. })) if !must_exist => return Ok(()),
                Some(resumed) => break (resumed?, value),
            }
        };
        drop(former);
        ensure!(self, resumed.term() == record.term(), CONFIRMED_HOLDS:
            "`resume` returned {}, expected {}", resumed.term(), record.term());
        Box::pin(self.lead(&election, &resumed, value)).await?;
        self.resign(&resumed).await
    }

    /// Follows an election with one observer, whose calls are often cancelled.
    pub(super) async fn observe(&mut self, used: &SessionUse) -> Checked {
        let mut observer = Election::new(&used.session, &*self.name).observe();
        let start = self.store.read(keys_of(RECIPE, &self.name)).await?.revision;
        let mut last: Option<LeaderChange> = None;
        for _ in 0..self.rng.between(2, 12) {
            let current = leader_of(&self.entries(RECIPE, &self.name).await?);
            // After a compaction, the observer may find that there is again no leader.
            let is_due = last
                .as_ref()
                .is_none_or(|last| last.leader.is_some() && last.leader != current);
            let wait = if is_due {
                self.limit
            } else {
                self.moment() * 3
            };
            let next = self.or_cancel(LeaderObserver::next(&mut observer));
            match timeout(&self.runtime, wait, next).await {
                Ok(Some(change)) => {
                    let change = change?;
                    ensure!(self, change.revision >= start, LEADER_IS_STORED:
                        "an observer from {start} on reported a change at {}", change.revision);
                    self.check_change(last.as_ref(), &change).await?;
                    last = Some(change);
                }
                Ok(None) => {}
                Err(_) => ensure!(!is_due, "an observer reports each change":
                    "`next` of {:?} did not report {}", self.name, describe(current.as_ref()))?,
            }
            self.linger().await;
        }
        Ok(())
    }

    async fn check_change(&self, last: Option<&LeaderChange>, change: &LeaderChange) -> Checked {
        let (found, at) = (describe(change.leader.as_ref()), change.revision);
        if let Some(queue) = self.entries_at(RECIPE, at).await? {
            let stored = leader_of(&queue);
            let term = |leader: &Option<Leader>| leader.as_ref().map(|leader| leader.term);
            let is_first = term(&stored) == term(&change.leader);
            let invariant = [LEADER_IS_STORED, MATCHES_PROCLAMATION][usize::from(is_first)];
            ensure!(self, stored == change.leader, invariant:
                "an observer reported {found} at {at}, expected {}", describe(stored.as_ref()));
        }
        let Some(last) = last else { return Ok(()) };
        let is_new = at > last.revision && change.leader != last.leader;
        ensure!(self, is_new, LEADER_IS_STORED:
            "an observer reported {found} at {at}, after {} at {}",
            describe(last.leader.as_ref()), last.revision);
        let before = self.entries_at(RECIPE, Revision(at.0 - 1)).await?;
        // Only a compaction lets an observer skip a change.
        let is_complete = before.is_none_or(|queue| leader_of(&queue) == last.leader)
            || self.entries_at(RECIPE, last.revision).await?.is_none();
        ensure!(is_complete, "an observer reports each change":
            "the observer of {:?} skipped one before {at}", self.name)?;
        Ok(())
    }
}
