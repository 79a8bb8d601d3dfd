//! The state of a session, shared by its handles, its process and its requests.

use std::any::Any;
use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use super::claims::Claims;
use super::error::CloseError;
use super::expulsion::expel_holders;
use super::hold::{Hold, HoldEnd};
use super::options::SessionOptions;
use crate::coordination::client::StoreClient;
use crate::coordination::keyspace::Keyspace;
use crate::coordination::resource::Resource;
use crate::coordination::retry::CallBackoff;
use crate::event::{CoordinationEvent, SessionEvent};
use crate::label::Label;
use crate::process::Held;
use crate::runtime::audit::{CoordinationEvidence, Evidence, Namespace};
use crate::runtime::{AnyRuntime, BoxFuture, Clock as _, Timestamp};
use crate::store::{
    Compare, Key, KeyRange, LeaseEnd, LeaseError, LeaseHandle, LeaseId, LeaseState, Operand,
    Operation, Relation, Revision, Store, TransactError, Transaction, Value,
};
use crate::sync::{Either, Latch, Mutex, either};
use crate::types::{LossCause, SessionEnd};

/// The requested way to end a session.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CloseRequest {
    /// Revoke the lease immediately.
    Close,
    /// Let the lease expire.
    Orphan,
}

/// Weak references to values shared by the handles with the same recipe and name.
type SharedValues = BTreeMap<(&'static str, Label), Weak<dyn Any + Send + Sync>>;

/// One session.
pub(crate) struct SessionState {
    client: Arc<StoreClient>,
    /// The identity of the store that granted the lease, if the runtime is audited.
    store_id: Option<u128>,
    lease: LeaseHandle,
    delay: Duration,
    allows_lost_holders: bool,
    /// The key whose revision every request of the session compares. Rewriting it makes all
    /// earlier requests fail.
    fence: Key,
    /// The value of that key, which identifies the session's owner.
    owner: Value,
    fence_revision: AtomicU64,
    attempts: AtomicU64,
    claims: Arc<Claims>,
    holds: Mutex<BTreeMap<u64, Arc<Hold>>>,
    shared: Mutex<SharedValues>,
    ended: Latch<SessionEnd>,
    pub(super) close_request: Latch<CloseRequest>,
    pub(super) removed: Latch<Result<(), LeaseError>>,
}

impl SessionState {
    pub(super) fn new(
        client: Arc<StoreClient>,
        lease: LeaseHandle,
        options: SessionOptions,
        (fence, owner): (Key, Value),
        fence_revision: Revision,
    ) -> Self {
        Self {
            store_id: client.coordination_store.audited_id(),
            client,
            lease,
            delay: options.delay,
            allows_lost_holders: options.allows_lost_holders,
            fence,
            owner,
            fence_revision: AtomicU64::new(fence_revision.0),
            attempts: AtomicU64::new(0),
            claims: Arc::default(),
            holds: Mutex::default(),
            shared: Mutex::default(),
            ended: Latch::default(),
            close_request: Latch::default(),
            removed: Latch::default(),
        }
    }

    pub(crate) const fn id(&self) -> LeaseId {
        self.lease.lease()
    }

    pub(crate) fn client(&self) -> &StoreClient {
        &self.client
    }

    pub(crate) fn runtime(&self) -> &AnyRuntime {
        self.client().runtime()
    }

    pub(crate) fn store(&self) -> &Store {
        &self.client().coordination_store
    }

    /// Returns a new backoff for the store requests of one call.
    pub(crate) fn backoff(&self) -> CallBackoff<'_> {
        CallBackoff::new(self.client())
    }

    pub(crate) const fn claims(&self) -> &Arc<Claims> {
        &self.claims
    }

    /// Returns the keyspace of a recipe and name.
    pub(crate) fn keyspace(&self, recipe: &str, name: &Label) -> Keyspace {
        self.client().keyspace(recipe, name)
    }

    /// Returns a number that is unique among this session's attempts.
    pub(crate) fn next_attempt(&self) -> u64 {
        self.attempts.fetch_add(1, Ordering::Relaxed) + 1
    }

    /// Returns the time, on the holder's clock, until which it relies on the session.
    pub(super) fn until(&self) -> Option<Timestamp> {
        match self.lease.state() {
            LeaseState::Valid { until } => Some(until),
            LeaseState::Ended(_) => None,
        }
    }

    /// Returns the latest time at which the lease expires. Call while it is still being
    /// renewed.
    pub(super) fn expiry(&self) -> Timestamp {
        match self.lease.state() {
            LeaseState::Valid { until } => until + self.delay,
            LeaseState::Ended(_) => self.runtime().now(),
        }
    }

    /// Returns how long before its lease's expiry the session ends.
    pub(super) const fn delay(&self) -> Duration {
        self.delay
    }

    /// Checks that the session is still valid, and ends it if its deadline has passed.
    pub(crate) fn check(&self) -> Result<(), SessionEnd> {
        if self.ended.get().is_none() {
            match (self.until(), self.lease.state()) {
                // The clock is read on each call: after a pause, the session's timer may not have
                // fired yet.
                (Some(until), _) if self.runtime().now() < until => return Ok(()),
                // The session's process is about to detect the same.
                (_, LeaseState::Ended(end)) => self.end(end.into()),
                (_, LeaseState::Valid { .. }) => self.end(SessionEnd::Lapsed),
            }
        }
        Err(self.ended.get().unwrap_or(SessionEnd::Lapsed))
    }

    /// Ends the session if its deadline has passed.
    pub(crate) fn end_if_due(&self) {
        self.check().unwrap_or(());
    }

    /// Returns the latch that is set when the session ends.
    pub(crate) const fn ended(&self) -> &Latch<SessionEnd> {
        &self.ended
    }

    /// Waits for the end of the session.
    pub(super) fn wait_for_end(&self) -> BoxFuture<'_, SessionEnd> {
        Box::pin(self.ended.wait())
    }

    /// Ends the session and waits for the store's acknowledgement.
    pub(super) fn close(&self) -> BoxFuture<'_, Result<(), CloseError>> {
        Box::pin(async {
            self.request_end(CloseRequest::Close);
            let removed = self.removed.wait().await;
            removed.map_err(CloseError::Unconfirmed)
        })
    }

    /// Requests the end of the session, by which the calling process gives up all that it holds
    /// under it.
    pub(super) fn request_end(&self, request: CloseRequest) {
        if let Some(caller) = self.client().node.current_process() {
            let holds = Vec::from_iter(self.holds.lock().values().cloned());
            for hold in holds {
                hold.holders.remove(caller);
            }
        }
        self.close_request.set(request);
    }

    /// Records that the lease no longer exists in the store. Returns the reason why the
    /// session ended, which may be an earlier one.
    pub(crate) fn mark_gone(&self) -> SessionEnd {
        self.end(SessionEnd::Gone);
        self.check().err().unwrap_or(SessionEnd::Gone)
    }

    /// Ends the session, unless it has already ended. Its holds are reported as lost before
    /// any task is notified.
    pub(crate) fn end(&self, end: SessionEnd) {
        self.end_with_holds(end);
    }

    /// Like [`end`](Self::end), and returns the holds that are lost by this call.
    pub(super) fn end_with_holds(&self, end: SessionEnd) -> Vec<Arc<Hold>> {
        let holds = {
            let mut holds = self.holds.lock();
            if self.ended.get().is_some() {
                return Vec::new();
            }
            // No hold can be added from here on: `hold` checks under the same lock.
            let held = std::mem::take(&mut *holds);
            self.emit_end(&held, end);
            self.ended.set(end);
            held
        };
        let cause = LossCause::Session(end);
        for hold in holds.values() {
            self.notify_holders(hold, HoldEnd::Lost(cause));
        }
        holds.into_values().collect()
    }

    /// Publishes the end of a hold. After a loss, the processes that keep its guard are stopped.
    fn notify_holders(&self, hold: &Hold, end: HoldEnd) {
        if let HoldEnd::Lost(cause) = end
            && self.stops_holders_of(hold)
        {
            expel_holders(&self.client().node, hold, cause, self.delay);
        }
        hold.end(end);
    }

    /// Returns `true` if the holders of `hold` must not outlast it.
    pub(super) fn stops_holders_of(&self, hold: &Hold) -> bool {
        !self.allows_lost_holders && !matches!(*hold.resource(), Resource::Barrier(_))
    }

    fn emit_end(&self, held: &BTreeMap<u64, Arc<Hold>>, end: SessionEnd) {
        let session = self.id();
        let now = self.runtime().now();
        let cause = LossCause::Session(end);
        for hold in held.values() {
            let resource = hold.resource();
            self.emit_all(resource.lost(session, hold.token(), hold.held(now), cause));
        }
        self.emit(CoordinationEvent::Session(SessionEvent::Ended {
            session,
            end,
        }));
    }

    /// Adds a hold, unless the session has ended. Emits the `granted` events first.
    pub(crate) fn hold(
        &self,
        hold: Hold,
        granted: Vec<CoordinationEvent>,
    ) -> Result<Arc<Hold>, SessionEnd> {
        // A grant that arrives after the deadline is void, because the next waiter may already hold
        // it.
        self.check()?;
        let node = &self.client().node;
        if let Some(process) = node.current_process()
            && self.stops_holders_of(&hold)
        {
            hold.holders.add_acquirer(process);
            node.record_gain(process, &Held::Lock(hold.resource().name()));
        }
        let mut holds = self.holds.lock();
        if let Some(end) = self.ended.get() {
            return Err(end);
        }
        self.emit_all(granted);
        let hold = Arc::new(hold);
        hold.begin(self.id());
        holds.insert(hold.key(), hold.clone());
        Ok(hold)
    }

    /// Ends one hold. If it has already ended, returns that earlier end as the error.
    pub(crate) fn end_hold(&self, hold: &Arc<Hold>, end: HoldEnd) -> Result<(), HoldEnd> {
        let mut holds = self.holds.lock();
        if holds.remove(&hold.key()).is_none() {
            drop(holds);
            // The task that removed the hold may not have set its end yet.
            let ended = hold.ended.get();
            let session = self.ended.get().unwrap_or(SessionEnd::Lapsed);
            return Err(ended.unwrap_or(HoldEnd::Lost(LossCause::Session(session))));
        }
        let session = self.id();
        let token = hold.token();
        let held = hold.held(self.runtime().now());
        let resource = hold.resource();
        self.emit_all(match end {
            HoldEnd::Released => resource.released(session, token, held),
            HoldEnd::Lost(cause) => resource.lost(session, token, held, cause),
        });
        drop(holds);
        self.notify_holders(hold, end);
        Ok(())
    }

    /// Shares a value among the handles of a recipe and name, replacing any earlier one.
    pub(crate) fn share<T>(&self, recipe: &'static str, name: &Label, value: &Arc<T>)
    where
        T: Send + Sync + 'static,
    {
        let value: Weak<T> = Arc::downgrade(value);
        let mut shared = self.shared.lock();
        shared.retain(|_, value| value.strong_count() > 0);
        shared.insert((recipe, name.clone()), value);
    }

    /// Returns the last shared value, if it is still referenced.
    pub(crate) fn shared<T>(&self, recipe: &'static str, name: &Label) -> Option<Arc<T>>
    where
        T: Send + Sync + 'static,
    {
        let key = (recipe, name.clone());
        let value = self.shared.lock().get(&key)?.upgrade()?;
        value.downcast().ok()
    }

    /// Returns the output of `work`, or an error if the session ends first.
    pub(crate) async fn unless_ended<F: Future>(&self, work: F) -> Result<F::Output, SessionEnd> {
        match either(self.ended.wait(), pin!(work)).await {
            Either::Left(end) => Err(end),
            Either::Right(output) => Ok(output),
        }
    }

    /// Returns the fence comparison that every request of the session includes.
    pub(crate) fn fence(&self) -> Compare {
        let revision = Revision(self.fence_revision.load(Ordering::Acquire));
        Compare::mod_revision(&self.fence, revision)
    }

    /// Returns a comparison that succeeds if a key was last changed before the fence was
    /// raised.
    pub(crate) fn unchanged_since_fence(&self, key: &Key) -> Compare {
        let revision = Revision(self.fence_revision.load(Ordering::Acquire));
        Compare::new(
            KeyRange::key(key),
            Relation::Less,
            Operand::ModRevision(revision),
        )
    }

    /// Returns the fence key.
    pub(crate) const fn fence_key(&self) -> &Key {
        &self.fence
    }

    /// Records the observed revision of the fence key, which later requests compare.
    pub(crate) fn observe_fence(&self, revision: Revision) {
        // Responses can arrive out of order, and an older revision would fail every later
        // comparison.
        self.fence_revision.fetch_max(revision.0, Ordering::AcqRel);
    }

    /// Ensures that no earlier request of this session can still take effect. Never
    /// completes if the session has ended.
    pub(crate) async fn fence_late_requests(&self) {
        let mut backoff = self.backoff();
        let raise = Operation::put_leased(&self.fence, &self.owner, self.id());
        // The comparison keeps this from recreating a key whose deletion has revoked the session.
        let raise = Transaction::when([Compare::exists(&self.fence)]).then([raise]);
        loop {
            match self.store().transact(raise.clone()).await {
                Ok(done) if done.succeeded => return self.observe_fence(done.revision),
                Ok(_) | Err(TransactError::LeaseNotFound { .. }) => {
                    self.end(SessionEnd::Gone);
                    // The key is gone, so the caller's `unless_ended` returns the end of the
                    // session.
                    return std::future::pending().await;
                }
                Err(error) => backoff.sleep("fencing late requests", error).await,
            }
        }
    }

    pub(crate) fn emit_all(&self, events: Vec<CoordinationEvent>) {
        for event in events {
            self.emit(event);
        }
    }

    pub(crate) fn emit(&self, event: CoordinationEvent) {
        self.runtime().attest(|| {
            Evidence::Coordination(CoordinationEvidence::Namespace(Namespace {
                kind: self.store().kind(),
                store: self.store_id,
                root: self.client().root.clone(),
            }))
        });
        self.client().emit(event);
    }
}

impl From<LeaseEnd> for SessionEnd {
    fn from(end: LeaseEnd) -> Self {
        match end {
            LeaseEnd::Gone => Self::Gone,
            LeaseEnd::Lapsed => Self::Lapsed,
            LeaseEnd::Closed => Self::Closed,
            LeaseEnd::Orphaned => Self::Orphaned,
        }
    }
}
