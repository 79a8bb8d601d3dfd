//! Writes proposals into the log, in batches.
//!
//! Every entry, however small, costs a write, an fsync and a message to every other node,
//! so concurrently queued proposals share one. A proposal is never delayed to fill a batch:
//! the first is written immediately, and those that arrive meanwhile share the next entry.

use std::collections::VecDeque;
use std::future::Future;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};

use openraft::error::RaftError;

use super::consensus::Batch;
use super::current_runtime::WithRuntime;
use super::rpc::RpcError;
use super::running::Running;
use crate::process::ExitReason;
use crate::process::reply::{ReplySender, reply};
use crate::runtime::timeout;
use crate::store::machine::{self, Proposal, Refusal};

/// The maximum number of queued proposals.
const WAITING_MAX: usize = 1_024;

/// The maximum number of proposals and bytes per entry. A single proposal may exceed the
/// byte limit.
const BATCH_LEN_MAX: usize = 256;
const BATCH_BYTES_MAX: usize = 1 << 17;

/// The maximum number of entries in flight.
const ENTRIES_MAX: usize = 3;

/// The timeout for committing an entry, in election timeouts. A leader without a quorum for
/// that long has probably been replaced.
const ELECTIONS_MAX: u32 = 5;

/// The outcome of a proposal.
pub(super) type Answer = Result<Result<machine::Response, Refusal>, RpcError>;

struct Waiting {
    proposal: Proposal,
    bytes: usize,
    answer: ReplySender<Answer>,
}

struct Queue {
    open: bool,
    waiting: VecDeque<Waiting>,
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
            writer: None,
        })))
    }

    fn lock(&self) -> MutexGuard<'_, Queue> {
        // Nothing that can panic runs under this lock.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Queues a proposal, and waits for its outcome.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the proposal may or may not be applied.
    pub(super) async fn propose(&self, proposal: Proposal) -> Answer {
        let bytes = postcard::experimental::serialized_size(&proposal);
        let bytes = bytes.unwrap_or(BATCH_BYTES_MAX);
        let (answer, answered) = reply();
        let writer = {
            let mut queue = self.lock();
            if !queue.open {
                return Err(RpcError::NotLeader(None));
            }
            if queue.waiting.len() == WAITING_MAX {
                return Err(RpcError::Busy);
            }
            queue.waiting.push_back(Waiting {
                proposal,
                bytes,
                answer,
            });
            queue.writer.take()
        };
        if let Some(writer) = writer {
            writer.wake();
        }
        answered.await.unwrap_or(Err(RpcError::Unknown))
    }

    /// Waits for proposals, and takes those for the next entry.
    fn poll_batch(&self, waker: &Waker) -> Poll<(Vec<Proposal>, Vec<ReplySender<Answer>>)> {
        let mut queue = self.lock();
        let (mut proposals, mut answers, mut bytes) = (Vec::new(), Vec::new(), 0);
        while let Some(next) = queue.waiting.pop_front() {
            bytes += next.bytes;
            let full = proposals.len() == BATCH_LEN_MAX || bytes > BATCH_BYTES_MAX;
            if full && !proposals.is_empty() {
                queue.waiting.push_front(next);
                break;
            }
            // A proposal whose receiver was dropped has been withdrawn.
            if next.answer.is_awaited() {
                proposals.push(next.proposal);
                answers.push(next.answer);
            }
        }
        if proposals.is_empty() {
            queue.writer = Some(waker.clone());
            return Poll::Pending;
        }
        Poll::Ready((proposals, answers))
    }

    /// Rejects all queued and future proposals.
    fn close(&self) {
        let waiting = {
            let mut queue = self.lock();
            queue.open = false;
            std::mem::take(&mut queue.waiting)
        };
        let answers = waiting.into_iter().map(|it| it.answer);
        let refuse = |()| Err(RpcError::NotLeader(None));
        answer_all(answers, refuse, std::iter::repeat(()));
    }
}

/// Sends a result to each receiver.
fn answer_all<T>(
    answers: impl IntoIterator<Item = ReplySender<Answer>>,
    answer: impl Fn(T) -> Answer,
    values: impl Iterator<Item = T>,
) {
    for (receiver, value) in answers.into_iter().zip(values) {
        // The receiver may have been dropped.
        drop(receiver.send(answer(value)));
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
type Entry = Pin<Box<dyn Future<Output = bool> + Send>>;

/// Writes proposals into the log until openraft stops.
pub(super) async fn run(running: Running) -> ExitReason {
    let _closing = Closing(running.proposals.clone());
    let host = running.host.clone();
    let mut entries: Vec<Entry> = Vec::new();
    let write = std::future::poll_fn(move |task| poll_write(&running, &mut entries, task));
    WithRuntime::new(host, write).await
}

fn poll_write(
    running: &Running,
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
        match running.proposals.poll_batch(task.waker()) {
            Poll::Pending => return Poll::Pending,
            Poll::Ready((proposals, answers)) => {
                entries.push(Box::pin(write(running.clone(), proposals, answers)));
            }
        }
    }
}

async fn write(
    running: Running,
    proposals: Vec<Proposal>,
    answers: Vec<ReplySender<Answer>>,
) -> bool {
    let leader = running.leader();
    if leader != Some(running.id()) {
        answer_all(
            answers,
            |()| Err(RpcError::NotLeader(leader)),
            std::iter::repeat(()),
        );
        return true;
    }
    if running.is_backlogged() {
        answer_all(answers, |()| Err(RpcError::Busy), std::iter::repeat(()));
        return true;
    }
    // openraft never responds if another leader's snapshot replaced the entry.
    let limit = running.timeouts.election * ELECTIONS_MAX;
    let written = running.raft.client_write(Batch(proposals));
    let Ok(written) = timeout(running.node.runtime(), limit, written).await else {
        answer_all(answers, |()| Err(RpcError::Unknown), std::iter::repeat(()));
        return true;
    };
    match written {
        Ok(written) => {
            answer_all(answers, Ok, written.data.0.into_iter());
            true
        }
        // The entry may have been written before this node lost leadership.
        Err(error) => {
            let still_runs = !matches!(error, RaftError::Fatal(_));
            answer_all(answers, |()| Err(RpcError::Unknown), std::iter::repeat(()));
            still_runs
        }
    }
}
