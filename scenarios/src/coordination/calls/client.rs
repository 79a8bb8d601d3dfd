//! The arguments of a call, its view of the store, and the cancellation of its steps.

use std::time::Duration;

use steadfast::coordination::Coordinator;
use steadfast::runtime::{Clock as _, timeout};
use steadfast::store::{Entry, KeyRange, Order, Read, ReadError, Revision, Store};
use steadfast_sim::SimRuntime;

use super::Preset;
use super::values::{DECISION_FINAL, INCREMENT_ONCE};
use crate::common::model::{Checked, ms};
use crate::common::{Cancel, Checks, Rng, Verdict, fail, in_time, poll_at_most};

/// Names that are prefixes of each other, with and without the separator of keys.
pub(crate) const NAMES: [&str; 3] = ["a", "a/b", "ab"];

/// A function that fails the run with an invariant and its detail.
type Fail = dyn Fn(&SimRuntime, &str, String) + Send + Sync;

pub(crate) struct Client {
    pub(crate) runtime: SimRuntime,
    pub(crate) coordinator: Coordinator,
    /// The store through which results are checked.
    pub(crate) store: Store,
    pub(crate) rng: Rng,
    /// The name of the primitive.
    pub(crate) name: String,
    /// The timeout of each request.
    pub(crate) limit: Duration,
    /// No lease lasts longer than that of a session with this TTL and the default delay.
    pub(crate) ttl: Duration,
    /// Whether the other users of the name can wait until an orphaned lease has expired.
    pub(crate) may_orphan: bool,
    /// Whether the run lacks the standard checker of double barriers, which assumes that each
    /// participant has its own session, that a name has one count, and that resets are announced
    /// before their effects.
    pub(crate) may_vary_participants: bool,
    /// The settings of a scenario of one primitive, whose store is replicated.
    pub(crate) preset: Option<Preset>,
    /// Reports a violated invariant of a counter or a decision. The stored outcomes of
    /// `whole_system` attribute these to its own checker.
    pub(crate) fail_value: Box<Fail>,
}

/// Enforces the invariants that hold under all faults. A call returns any other as its error.
impl Checks for Client {
    fn enforce(&self, verdict: Verdict) {
        let Err(violation) = verdict else { return };
        let detail = format!("on {:?}, {}", self.name, violation.detail);
        if [INCREMENT_ONCE, DECISION_FINAL].contains(&violation.invariant) {
            (self.fail_value)(&self.runtime, violation.invariant, detail);
        } else {
            fail(&self.runtime, violation.invariant, detail);
        }
    }
}

impl Client {
    /// Returns one of a few short durations, so that deadlines coincide with each other and with
    /// the first retries. A replicated store takes about ten times as long for each request.
    pub(super) fn moment(&mut self) -> Duration {
        let scale = if self.preset.is_some() { 10 } else { 1 };
        ms(scale * self.rng.one_of(&[0, 1, 2, 5, 10, 10, 30]))
    }

    /// Returns the timeout of a wait, and whether contention can exhaust it.
    pub(super) fn wait_limit(&mut self) -> (Duration, bool) {
        if self.rng.chance(0.2) {
            (self.moment(), true)
        } else {
            (self.limit, false)
        }
    }

    /// Lets other calls overlap with this one. Without a pause, the next step overtakes the
    /// background work of the previous one.
    pub(super) async fn linger(&mut self) {
        if self.rng.chance(0.6) {
            let pause = self.moment();
            self.runtime.sleep(pause).await;
        }
    }

    /// Awaits something that has no timeout of its own.
    pub(super) async fn within<T>(&self, future: impl Future<Output = T>) -> Checked<T> {
        Ok(timeout(&self.runtime, self.limit, future).await?)
    }

    /// Fails the run if a call overruns its timeout by more than two requests to the store: one that
    /// is in flight, and its withdrawal.
    pub(super) fn in_time<F: Future>(
        &self,
        name: &str,
        within: Duration,
        call: F,
    ) -> impl Future<Output = F::Output> + use<F> {
        let limit = within + self.coordinator.store().limit() * 2;
        in_time(
            &self.runtime,
            format!("`{name}` of {:?}", self.name),
            limit,
            call,
        )
    }

    /// Sometimes drops a step and returns `None`: after a poll, or instead of the next one, when
    /// the response that it waits for has arrived.
    pub(super) fn or_cancel<F: Future>(
        &mut self,
        step: F,
    ) -> impl Future<Output = Option<F::Output>> + use<F> {
        let mut points = u64::MAX;
        if self.rng.chance(0.2) {
            let points_max = self.rng.one_of(&[2, 4, 12]);
            points = self.rng.between(1, points_max);
        }
        // Each poll is followed by two points.
        let cancel = [Cancel::AtWakeup, Cancel::AtOnce][(points % 2) as usize];
        poll_at_most(points.div_ceil(2), cancel, Box::pin(step))
    }

    /// Returns the keys of a primitive, oldest first.
    pub(super) async fn entries(&self, recipe: &str, name: &str) -> Checked<Vec<Entry>> {
        Ok(self.store.read(keys_of(recipe, name)).await?.entries)
    }

    /// Returns those of the call's primitive at a revision, unless that is compacted.
    pub(super) async fn entries_at(
        &self,
        recipe: &str,
        revision: Revision,
    ) -> Checked<Option<Vec<Entry>>> {
        let read = keys_of(recipe, &self.name).at(revision);
        match self.store.read(read).await {
            Err(ReadError::Compacted { .. }) => Ok(None),
            reading => Ok(Some(reading?.entries)),
        }
    }
}

/// Returns a read of a primitive's keys, whose layout is a stored format.
pub(super) fn keys_of(recipe: &str, name: &str) -> Read {
    let prefix = format!("steadfast/{recipe}/{}:{name}/", name.len());
    Read::new(KeyRange::prefix(prefix)).order(Order::CreateRevision)
}
