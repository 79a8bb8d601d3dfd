//! The set of start acknowledgements that a supervisor is waiting for.

use std::collections::{BTreeMap, VecDeque};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

use crate::process::reply::ReplyReceiver;
use crate::process::{ProcessId, Start};
use crate::sync::Mutex;

#[derive(Default)]
struct Woken {
    processes: VecDeque<ProcessId>,
    supervisor: Option<Waker>,
}

/// A waker that records which child responded and wakes the supervisor, so that the cost of
/// an acknowledgement is independent of the number outstanding.
struct ChildWaker {
    process: ProcessId,
    shared: Arc<Mutex<Woken>>,
}

impl Wake for ChildWaker {
    fn wake(self: Arc<Self>) {
        let waker = {
            let mut woken = self.shared.lock();
            woken.processes.push_back(self.process);
            woken.supervisor.take()
        };
        if let Some(waker) = waker {
            waker.wake();
        }
    }
}

/// The outstanding acknowledgements, at most one for each child.
#[derive(Default)]
pub(super) struct Acknowledgements {
    receivers: BTreeMap<ProcessId, ReplyReceiver<Start>>,
    /// Acknowledgements that arrived before [`expect`](Self::expect).
    early: VecDeque<(ProcessId, Start)>,
    shared: Arc<Mutex<Woken>>,
}

impl Acknowledgements {
    /// Registers `process` as awaiting acknowledgement.
    pub(super) fn expect(&mut self, process: ProcessId, mut receiver: ReplyReceiver<Start>) {
        let shared = self.shared.clone();
        let waker = Waker::from(Arc::new(ChildWaker { process, shared }));
        match Pin::new(&mut receiver).poll(&mut Context::from_waker(&waker)) {
            Poll::Pending => {
                self.receivers.insert(process, receiver);
            }
            Poll::Ready(start) => self.early.extend(start.map(|start| (process, start))),
        }
    }

    /// Removes an exited process and returns its acknowledgement, if it sent one.
    pub(super) fn close(&mut self, process: ProcessId) -> Option<Start> {
        if let Some(index) = self.early.iter().position(|(early, _)| *early == process) {
            return self.early.remove(index).map(|(_, start)| start);
        }
        self.receivers.remove(&process)?.try_take()
    }

    /// Returns the next acknowledgement, or registers `waker` if there is none.
    pub(super) fn next(&mut self, waker: &Waker) -> Option<(ProcessId, Start)> {
        if let Some(early) = self.early.pop_front() {
            return Some(early);
        }
        loop {
            let process = {
                let mut woken = self.shared.lock();
                let next = woken.processes.pop_front();
                if next.is_none() {
                    woken.supervisor = Some(waker.clone());
                }
                next?
            };
            let receiver = self.receivers.get_mut(&process);
            if let Some(start) = receiver.and_then(ReplyReceiver::try_take) {
                self.receivers.remove(&process);
                return Some((process, start));
            }
        }
    }
}
