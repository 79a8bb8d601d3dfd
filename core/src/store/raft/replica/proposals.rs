//! Writes proposals into the log, in batches.
//!
//! Every entry, however small, costs a write, an fsync and a message to every other node,
//! so concurrently queued proposals share one. A proposal is never delayed to fill a batch:
//! the first is written immediately, and those that arrive meanwhile share the next entry.
//!
//! Behind a backlog of large proposals, every other entry takes small ones first. Otherwise
//! one client's upload would make the writes of all locks and registries time out.

use std::collections::{BTreeMap, VecDeque};
use std::ops::ControlFlow;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use openraft::error::RaftError;

use super::run::Replica;
use crate::failure::Severity;
use crate::process::ExitReason;
use crate::process::reply::{ReplyReceiver, ReplySender, reply};
use crate::runtime::{AnyRuntime, BoxFuture};
use crate::store::TransactError;
use crate::store::machine::{self, Control, Refusal, SessionId};
use crate::store::raft::adapter::{Batch, Step, WithRuntime};
use crate::store::raft::codec::encoded_len;
use crate::store::raft::state::SharedState;
use crate::store::raft::transport::RpcError;
use crate::sync::Mutex;

/// The maximum number of queued proposals. Control commands are exempt, so that clients' writes
/// cannot make a lease expire.
const WAITING_MAX: usize = 1_024;

/// The maximum number of proposals and bytes per entry. A single proposal may exceed the
/// byte limit.
const BATCH_LEN_MAX: usize = 256;
const BATCH_BYTES_MAX: usize = 1 << 17;

/// The maximum number of entries in flight.
const ENTRIES_MAX: usize = 3;

/// The size from which a retried proposal is not written again while it is in flight, in
/// bytes. On a slow link, the copies would pile up faster than they are replicated.
const DEDUPLICATED_FROM: usize = 1 << 10;

/// The size above which a proposal is large, in bytes.
const SMALL_BYTES_MAX: usize = 16 << 10;

/// The total size of the queued large proposals above which small ones overtake them.
const BACKLOG_BYTES: usize = 1 << 20;

/// The session and serial number of a proposal.
type Id = (SessionId, u64);

/// The outcome of a proposal.
pub(crate) type Outcome = Result<Result<machine::Response, Refusal>, RpcError>;

struct QueuedStep {
    step: Step,
    bytes: usize,
    sender: ReplySender<Outcome>,
}

impl QueuedStep {
    /// Returns `true` if it may be overtaken. Control commands depend on their order.
    const fn is_large(&self) -> bool {
        self.bytes > SMALL_BYTES_MAX && !matches!(self.step, Step::Control(_))
    }
}

/// The receiver of a proposal's outcome. Dropping it withdraws the proposal if that is still
/// queued.
pub(crate) struct PendingProposal(ReplyReceiver<Outcome>);

impl PendingProposal {
    pub(crate) async fn outcome(self) -> Outcome {
        self.0.await.unwrap_or(Err(RpcError::Unknown))
    }

    /// Takes the outcome, once the proposal is applied or has failed.
    pub(crate) fn try_outcome(&mut self) -> Option<Outcome> {
        self.0.try_take()
    }
}

/// The destination of the outcome of a proposal that has left the queue.
struct Proposer {
    sender: ReplySender<Outcome>,
    /// The proposal's key in [`Queue::in_flight`], if it is deduplicated.
    id: Option<Id>,
}

/// The steps of one entry, and the receivers of their outcomes.
#[derive(Default)]
struct NextEntry {
    steps: Vec<Step>,
    senders: Vec<Proposer>,
}

struct Queue {
    open: bool,
    waiting: VecDeque<QueuedStep>,
    /// The large proposals in flight, each with the receivers of its retries.
    in_flight: BTreeMap<Id, Vec<ReplySender<Outcome>>>,
    /// Whether this run has reported that the store is full.
    is_full_reported: bool,
    /// Whether the last entry has taken small proposals first.
    has_overtaken: bool,
    writer: Option<Waker>,
}

impl Queue {
    /// Returns `true` if the next entry takes small proposals first.
    fn begin_entry(&mut self) -> bool {
        let large = self.waiting.iter().filter(|queued| queued.is_large());
        let is_backlog = large.map(|queued| queued.bytes).sum::<usize>() > BACKLOG_BYTES;
        self.has_overtaken = is_backlog && !self.has_overtaken;
        self.has_overtaken
    }

    /// Removes the oldest proposal, or the oldest small one if it has priority and exists.
    fn pop(&mut self, prefers_small: bool) -> Option<QueuedStep> {
        let mut waiting = self.waiting.iter();
        let position = waiting.position(|queued| !(prefers_small && queued.is_large()));
        self.waiting.remove(position.unwrap_or(0))
    }
}

/// The proposal queue. Shared by the processes of one run.
#[derive(Clone)]
pub(crate) struct Proposals(Arc<Mutex<Queue>>);

impl Proposals {
    /// Creates an empty queue, which accepts proposals before its writer runs.
    pub(crate) fn new() -> Self {
        Self(Arc::new(Mutex::new(Queue {
            open: true,
            waiting: VecDeque::new(),
            in_flight: BTreeMap::new(),
            is_full_reported: false,
            has_overtaken: false,
            writer: None,
        })))
    }

    /// Queues a step. Steps are written in order, except that others can overtake a large proposal.
    pub(crate) fn enqueue(&self, step: Step) -> Result<PendingProposal, RpcError> {
        let bytes = encoded_len(&step);
        let (sender, receiver) = reply();
        let writer = {
            let mut queue = self.0.lock();
            if !queue.open {
                return Err(RpcError::NotLeader(None));
            }
            // Withdrawn proposals must not fill the queue, and large retries must not pile up in
            // it.
            if bytes >= BATCH_BYTES_MAX || queue.waiting.len() >= WAITING_MAX {
                queue.waiting.retain(|waiting| waiting.sender.is_awaited());
            }
            if queue.waiting.len() >= WAITING_MAX && !matches!(step, Step::Control(_)) {
                return Err(RpcError::Busy);
            }
            queue.waiting.push_back(QueuedStep {
                step,
                bytes,
                sender,
            });
            queue.writer.take()
        };
        if let Some(writer) = writer {
            writer.wake();
        }
        Ok(PendingProposal(receiver))
    }

    /// Waits for proposals, and takes those for the next entry.
    fn poll_batch(
        &self,
        shared: &SharedState,
        runtime: &AnyRuntime,
        waker: &Waker,
    ) -> Poll<NextEntry> {
        let len_max = runtime.threshold("store.batch", BATCH_LEN_MAX);
        let bytes_max = runtime.tuned("store.batch.bytes", BATCH_BYTES_MAX, 256);
        let deduplicated_from = runtime.threshold("store.deduplication", DEDUPLICATED_FROM);
        // In this order, because lease checkpoints are queued under the lock of the state.
        let state = shared.lock();
        let mut queue = self.0.lock();
        let mut entry = NextEntry::default();
        let mut repeated = Vec::new();
        let mut bytes = 0;
        let prefers_small = queue.begin_entry();
        while let Some(next) = queue.pop(prefers_small) {
            // A proposal whose receiver was dropped has been withdrawn.
            if !next.sender.is_awaited() {
                continue;
            }
            let full = entry.steps.len() == len_max || bytes + next.bytes > bytes_max;
            if full && !entry.steps.is_empty() {
                queue.waiting.push_front(next);
                break;
            }
            let mut id = None;
            if let Step::Stamped(stamp, _) = next.step
                && next.bytes >= deduplicated_from
            {
                let key = (stamp.session, stamp.serial);
                if let Some(retries) = queue.in_flight.get_mut(&key) {
                    retries.retain(ReplySender::is_awaited);
                    retries.push(next.sender);
                    continue;
                }
                // An earlier copy has been applied.
                if let Some(response) = state.machine.answer(stamp) {
                    repeated.push((next.sender, Ok(response)));
                    continue;
                }
                queue.in_flight.insert(key, Vec::new());
                id = Some(key);
            }
            bytes += next.bytes;
            entry.steps.push(next.step);
            let sender = next.sender;
            entry.senders.push(Proposer { sender, id });
        }
        if entry.steps.is_empty() {
            queue.writer = Some(waker.clone());
        }
        drop((queue, state));
        for (sender, response) in repeated {
            // The receiver may have been dropped.
            drop(sender.send(response));
        }
        if entry.steps.is_empty() {
            return Poll::Pending;
        }
        Poll::Ready(entry)
    }

    /// Sends the outcomes of an entry's proposals to their receivers.
    fn complete(&self, senders: Vec<Proposer>, outcomes: impl Iterator<Item = Outcome>) {
        for (Proposer { sender, id }, outcome) in senders.into_iter().zip(outcomes) {
            let retries = id.and_then(|id| self.0.lock().in_flight.remove(&id));
            // The receivers may have been dropped.
            for retry in retries.unwrap_or_default() {
                drop(retry.send(outcome.clone()));
            }
            drop(sender.send(outcome));
        }
    }

    /// Rejects all queued and future proposals.
    fn close(&self) {
        let (waiting, in_flight) = {
            let mut queue = self.0.lock();
            queue.open = false;
            let waiting = std::mem::take(&mut queue.waiting);
            (waiting, std::mem::take(&mut queue.in_flight))
        };
        // These entries may still commit. Their dropped senders yield `RpcError::Unknown`.
        drop(in_flight);
        // Queued proposals have not reached the log, so their error can state that they had no
        // effect.
        let senders = waiting
            .into_iter()
            .map(|QueuedStep { sender, .. }| Proposer { sender, id: None })
            .collect();
        self.complete(senders, std::iter::repeat(Err(RpcError::NotLeader(None))));
    }
}

/// A guard that closes the queue when its writer exits for any reason.
struct CloseOnDrop(Proposals);

impl Drop for CloseOnDrop {
    fn drop(&mut self) {
        self.0.close();
    }
}

/// The write of one entry. Resolves to `Break` if openraft has stopped.
type EntryWrite = BoxFuture<'static, ControlFlow<()>>;

/// Writes proposals into the log until openraft stops.
pub(crate) async fn run(replica: Arc<Replica>) -> ExitReason {
    let _guard = CloseOnDrop(replica.proposals.clone());
    let host = replica.host.clone();
    let mut entries: Vec<EntryWrite> = Vec::new();
    let write = std::future::poll_fn(move |task| poll_write(&replica, &mut entries, task));
    WithRuntime::new(host, write).await
}

fn poll_write(
    replica: &Arc<Replica>,
    entries: &mut Vec<EntryWrite>,
    task: &mut Context<'_>,
) -> Poll<ExitReason> {
    loop {
        let mut stopped = false;
        entries.retain_mut(|entry| match entry.as_mut().poll(task) {
            Poll::Pending => true,
            Poll::Ready(flow) => {
                stopped |= flow.is_break();
                false
            }
        });
        if stopped {
            return Poll::Ready(ExitReason::Normal);
        }
        if entries.len() >= replica.runtime().threshold("store.entries", ENTRIES_MAX) {
            return Poll::Pending;
        }
        let proposals = &replica.proposals;
        let batch = proposals.poll_batch(&replica.shared, replica.runtime(), task.waker());
        entries.push(Box::pin(write(replica.clone(), std::task::ready!(batch))));
    }
}

async fn write(replica: Arc<Replica>, entry: NextEntry) -> ControlFlow<()> {
    let NextEntry { steps, senders } = entry;
    let leader = replica.leader();
    let mut flow = ControlFlow::Continue(());
    let error = if leader != Some(replica.id()) {
        RpcError::NotLeader(leader)
    } else if replica.is_backlogged() {
        RpcError::Busy
    } else {
        let (batch, added) = grant_reserves(&replica, steps);
        match replica.commit(batch).await {
            Some(Ok(written)) => {
                let mut responses = written.data.0;
                for index in added.into_iter().rev() {
                    drop(responses.remove(index));
                }
                report_full(&replica, &responses);
                replica
                    .proposals
                    .complete(senders, responses.into_iter().map(Ok));
                return ControlFlow::Continue(());
            }
            // The entry may have been written before this node lost leadership.
            Some(Err(RaftError::APIError(_))) | None => RpcError::Unknown,
            Some(Err(RaftError::Fatal(_))) => {
                flow = ControlFlow::Break(());
                RpcError::Unknown
            }
        }
    };
    replica
        .proposals
        .complete(senders, std::iter::repeat(Err(error)));
    flow
}

/// Raises the quota around each step that may use a reserve. Returns the batch, and the positions
/// of the added steps in ascending order.
fn grant_reserves(replica: &Replica, steps: Vec<Step>) -> (Batch, Vec<usize>) {
    let (is_upgraded, applied) = {
        let machine = &replica.shared.lock().machine;
        (machine.is_upgraded(), machine.occupancy())
    };
    let raised = |step: &Step| applied.raised_quota(step.command()?);
    if !is_upgraded || steps.iter().find_map(raised).is_none() {
        return (Batch::from(steps), Vec::new());
    }
    // The applied quota would undo this leader's change of it, if that is in flight.
    let quota = replica.quota.unwrap_or(applied.quota);
    let mut batch = Vec::new();
    let mut added = Vec::new();
    for step in steps {
        if let Some(raised) = raised(&step) {
            added.extend([batch.len(), batch.len() + 2]);
            let raise = Step::Control(Control::Quota(raised));
            batch.extend([raise, step, Step::Control(Control::Quota(quota))]);
        } else {
            batch.push(step);
        }
    }
    (Batch::from(batch), added)
}

/// Reports the first write of this run that is rejected because the store is full.
fn report_full(replica: &Replica, responses: &[Result<machine::Response, Refusal>]) {
    for response in responses {
        let Err(Refusal::Full { bytes, bytes_max }) = *response else {
            continue;
        };
        let was_reported =
            std::mem::replace(&mut replica.proposals.0.lock().is_full_reported, true);
        if !was_reported {
            let full = TransactError::Full { bytes, bytes_max };
            replica.node.failure(full).report(Severity::Warning);
        }
    }
}
