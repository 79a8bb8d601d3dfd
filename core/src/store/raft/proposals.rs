//! Writes proposals into the log, in batches.
//!
//! Every entry, however small, costs a write, an fsync and a message to every other node,
//! so concurrently queued proposals share one. A proposal is never delayed to fill a batch:
//! the first is written immediately, and those that arrive meanwhile share the next entry.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use openraft::error::RaftError;

use super::codec::encoded_len;
use super::consensus::{Batch, Step};
use super::current_runtime::WithRuntime;
use super::rpc::RpcError;
use super::running::Running;
use super::state::Shared;
use crate::failure::Severity;
use crate::process::ExitReason;
use crate::process::reply::{ReplyReceiver, ReplySender, reply};
use crate::runtime::BoxFuture;
use crate::store::error::TransactError;
use crate::store::machine::{self, Refusal, SessionId};
use crate::sync::Mutex;

/// The maximum number of queued proposals.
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

/// The session and serial number of a proposal.
type Id = (SessionId, u64);

/// The outcome of a proposal.
pub(super) type Answer = Result<Result<machine::Response, Refusal>, RpcError>;

struct Waiting {
    step: Step,
    bytes: usize,
    answer: ReplySender<Answer>,
}

/// The receiver of a proposal's outcome. Dropping it withdraws the proposal if that is still
/// queued.
pub(super) struct Queued(ReplyReceiver<Answer>);

impl Queued {
    pub(super) async fn outcome(self) -> Answer {
        self.0.await.unwrap_or(Err(RpcError::Unknown))
    }

    /// Returns `true` once the proposal is applied or has failed, and discards the outcome.
    pub(super) fn is_settled(&mut self) -> bool {
        self.0.try_take().is_some()
    }
}

/// The steps of one entry, and the receivers of their outcomes.
#[derive(Default)]
struct Taken {
    steps: Vec<Step>,
    answers: Vec<(ReplySender<Answer>, Option<Id>)>,
}

struct Queue {
    open: bool,
    waiting: VecDeque<Waiting>,
    /// The large proposals in flight, each with the receivers of its retries.
    in_flight: BTreeMap<Id, Vec<ReplySender<Answer>>>,
    /// Whether this run has reported that the store is full.
    is_full_reported: bool,
    writer: Option<Waker>,
}

/// The proposal queue. Shared by the processes of one run.
#[derive(Clone)]
pub(super) struct Proposals(Arc<Mutex<Queue>>);

impl Proposals {
    /// Creates an empty queue, which accepts proposals before its writer runs.
    pub(super) fn new() -> Self {
        Self(Arc::new(Mutex::new(Queue {
            open: true,
            waiting: VecDeque::new(),
            in_flight: BTreeMap::new(),
            is_full_reported: false,
            writer: None,
        })))
    }

    /// Queues a step. Steps are written in the order in which they are queued.
    pub(super) fn enqueue(&self, step: Step) -> Result<Queued, RpcError> {
        let bytes = encoded_len(&step);
        let (answer, answered) = reply();
        let writer = {
            let mut queue = self.0.lock();
            if !queue.open {
                return Err(RpcError::NotLeader(None));
            }
            if bytes >= BATCH_BYTES_MAX || queue.waiting.len() == WAITING_MAX {
                queue.waiting.retain(|waiting| waiting.answer.is_awaited());
            }
            if queue.waiting.len() == WAITING_MAX {
                return Err(RpcError::Busy);
            }
            queue.waiting.push_back(Waiting {
                step,
                bytes,
                answer,
            });
            queue.writer.take()
        };
        if let Some(writer) = writer {
            writer.wake();
        }
        Ok(Queued(answered))
    }

    /// Waits for proposals, and takes those for the next entry.
    fn poll_batch(&self, shared: &Shared, waker: &Waker) -> Poll<Taken> {
        // In this order, because lease checkpoints are queued under the lock of the state.
        let (state, mut queue) = (shared.lock(), self.0.lock());
        let (mut taken, mut repeated, mut bytes) = (Taken::default(), Vec::new(), 0);
        while let Some(next) = queue.waiting.pop_front() {
            // A proposal whose receiver was dropped has been withdrawn.
            if !next.answer.is_awaited() {
                continue;
            }
            let full = taken.steps.len() == BATCH_LEN_MAX || bytes + next.bytes > BATCH_BYTES_MAX;
            if full && !taken.steps.is_empty() {
                queue.waiting.push_front(next);
                break;
            }
            let mut id = None;
            if let Step::Stamped(stamp, _) = next.step
                && next.bytes >= DEDUPLICATED_FROM
            {
                let key = (stamp.session, stamp.serial);
                if let Some(retries) = queue.in_flight.get_mut(&key) {
                    retries.retain(ReplySender::is_awaited);
                    retries.push(next.answer);
                    continue;
                }
                if let Some(answer) = state.machine.answer(stamp) {
                    repeated.push((next.answer, Ok(answer)));
                    continue;
                }
                queue.in_flight.insert(key, Vec::new());
                id = Some(key);
            }
            bytes += next.bytes;
            taken.steps.push(next.step);
            taken.answers.push((next.answer, id));
        }
        if taken.steps.is_empty() {
            queue.writer = Some(waker.clone());
        }
        drop((queue, state));
        for (receiver, answer) in repeated {
            // The receiver may have been dropped.
            drop(receiver.send(answer));
        }
        if taken.steps.is_empty() {
            return Poll::Pending;
        }
        Poll::Ready(taken)
    }

    /// Sends the outcomes of an entry's proposals to their receivers.
    fn settle(
        &self,
        answers: Vec<(ReplySender<Answer>, Option<Id>)>,
        outcomes: impl Iterator<Item = Answer>,
    ) {
        for ((receiver, id), outcome) in answers.into_iter().zip(outcomes) {
            let retries = id.and_then(|id| self.0.lock().in_flight.remove(&id));
            // The receivers may have been dropped.
            for retry in retries.unwrap_or_default() {
                drop(retry.send(outcome.clone()));
            }
            drop(receiver.send(outcome));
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
        drop(in_flight);
        let answers = waiting.into_iter().map(|it| (it.answer, None)).collect();
        self.settle(answers, std::iter::repeat(Err(RpcError::NotLeader(None))));
    }
}

/// A guard that closes the queue when its writer exits for any reason.
struct Closing(Proposals);

impl Drop for Closing {
    fn drop(&mut self) {
        self.0.close();
    }
}

/// The write of one entry. Resolves to whether openraft is still running.
type Entry = BoxFuture<'static, bool>;

/// Writes proposals into the log until openraft stops.
pub(super) async fn run(running: Arc<Running>) -> ExitReason {
    let _closing = Closing(running.proposals.clone());
    let host = running.host.clone();
    let mut entries: Vec<Entry> = Vec::new();
    let write = std::future::poll_fn(move |task| poll_write(&running, &mut entries, task));
    WithRuntime::new(host, write).await
}

fn poll_write(
    running: &Arc<Running>,
    entries: &mut Vec<Entry>,
    task: &mut Context<'_>,
) -> Poll<ExitReason> {
    loop {
        let mut stopped = false;
        entries.retain_mut(|entry| match entry.as_mut().poll(task) {
            Poll::Pending => true,
            Poll::Ready(still_runs) => {
                stopped |= !still_runs;
                false
            }
        });
        if stopped {
            return Poll::Ready(ExitReason::Normal);
        }
        if entries.len() == ENTRIES_MAX {
            return Poll::Pending;
        }
        let batch = running.proposals.poll_batch(&running.shared, task.waker());
        entries.push(Box::pin(write(running.clone(), std::task::ready!(batch))));
    }
}

async fn write(running: Arc<Running>, Taken { steps, answers }: Taken) -> bool {
    let leader = running.leader();
    let (error, still_runs) = if leader != Some(running.id()) {
        (RpcError::NotLeader(leader), true)
    } else if running.is_backlogged() {
        (RpcError::Busy, true)
    } else {
        match running.commit(Batch(steps)).await {
            Some(Ok(written)) => {
                report_full(&running, &written.data.0);
                running
                    .proposals
                    .settle(answers, written.data.0.into_iter().map(Ok));
                return true;
            }
            // The entry may have been written before this node lost leadership.
            Some(Err(error)) => (RpcError::Unknown, !matches!(error, RaftError::Fatal(_))),
            None => (RpcError::Unknown, true),
        }
    };
    running
        .proposals
        .settle(answers, std::iter::repeat(Err(error)));
    still_runs
}

/// Reports the first write of this run that is rejected because the store is full.
fn report_full(running: &Running, answers: &[Result<machine::Response, Refusal>]) {
    for answer in answers {
        if let Err(Refusal::Full { bytes, bytes_max }) = *answer
            && !std::mem::replace(&mut running.proposals.0.lock().is_full_reported, true)
        {
            let full = TransactError::Full { bytes, bytes_max };
            running.node.failure(full).report(Severity::Warning);
        }
    }
}
