//! Concurrent reads share the round of requests that confirms the leadership, as in section 6.4 of
//! Ongaro's dissertation.
//!
//! A round serves the readers that were queued when it started, because it could miss a write that
//! precedes a later one. Rounds run in the store's own tasks: a reader's future need not be polled,
//! so it must hold nothing that other readers wait for.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Poll, Waker};

use super::run::Replica;
use crate::process::reply::{ReplySender, reply};
use crate::store::raft::transport::RpcError;
use crate::sync::Mutex;

/// The maximum number of concurrent rounds. Up to this many readers never wait for each other.
const IN_FLIGHT_MAX: usize = 3;

type Readers = Vec<ReplySender<Result<u64, RpcError>>>;

#[derive(Default)]
struct Queue {
    /// The limits on concurrent requests bound their number.
    readers: Readers,
    /// The tasks that wait for readers.
    idle: [Option<Waker>; IN_FLIGHT_MAX],
    is_closed: bool,
}

/// The readers that wait for the next round.
#[derive(Default)]
pub(crate) struct ReadRounds(Mutex<Queue>);

impl ReadRounds {
    /// Returns the read index of a round that starts after this call. Cancel safe.
    pub(super) async fn join(&self) -> Result<u64, RpcError> {
        let stopped = Err(RpcError::NotLeader(None));
        let (sender, receiver) = reply();
        let idle = {
            let mut queue = self.0.lock();
            if queue.is_closed {
                return stopped;
            }
            // Cancelled reads must not pile up while a stalled disk blocks the rounds.
            if queue.readers.len() == queue.readers.capacity() {
                queue.readers.retain(ReplySender::is_awaited);
            }
            queue.readers.push(sender);
            queue.idle.iter_mut().find_map(Option::take)
        };
        if let Some(idle) = idle {
            idle.wake();
        }
        receiver.await.unwrap_or(stopped)
    }

    fn poll_readers(&self, worker: usize, waker: &Waker) -> Poll<Readers> {
        let mut queue = self.0.lock();
        if queue.readers.is_empty() {
            queue.idle[worker] = Some(waker.clone());
            return Poll::Pending;
        }
        queue.idle[worker] = None;
        Poll::Ready(std::mem::take(&mut queue.readers))
    }
}

/// A guard that fails all queued and future reads when the store stops.
struct CloseOnDrop(Arc<Replica>);

impl Drop for CloseOnDrop {
    fn drop(&mut self) {
        let mut queue = self.0.read_rounds.0.lock();
        queue.is_closed = true;
        let readers = std::mem::take(&mut queue.readers);
        drop((queue, readers));
    }
}

/// Starts the tasks that run the rounds until the store stops.
pub(crate) fn start(replica: &Arc<Replica>) {
    for worker in 0..IN_FLIGHT_MAX {
        let guard = CloseOnDrop(replica.clone());
        replica.host.spawn(Box::pin(run(guard, worker)));
    }
}

async fn run(guard: CloseOnDrop, worker: usize) {
    let replica = &guard.0;
    // This node's vote during the last round, if that has failed.
    let mut failed_with = None;
    loop {
        let readers = poll_fn(|task| replica.read_rounds.poll_readers(worker, task.waker())).await;
        let vote = replica.log.vote();
        // Every reader retries until its timeout, and heartbeats already show when a quorum returns.
        let is_futile = failed_with == vote
            && replica.is_leader()
            && !replica.has_quorum()
            && replica.committed_if_indispensable().is_none();
        let index = if is_futile {
            Err(RpcError::NotLeader(None))
        } else {
            replica.confirm_leadership().await
        };
        failed_with = vote.filter(|_| index.is_err());
        for reader in readers {
            // The read may have been cancelled.
            reader.send(index).unwrap_or(());
        }
    }
}
