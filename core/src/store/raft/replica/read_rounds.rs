//! Concurrent reads share the round of requests that confirms the leadership, as in section 6.4 of
//! Ongaro's dissertation.

use crate::store::raft::semaphore::Semaphore;
use crate::store::raft::transport::RpcError;
use crate::sync::Mutex;

/// The maximum number of concurrent rounds. Up to this many readers never wait for each other.
const IN_FLIGHT_MAX: usize = 3;

type ReadIndex = Result<u64, RpcError>;

#[derive(Default)]
struct State {
    /// The number of rounds that have started.
    started: u64,
    /// The number and the result of the latest round that has completed.
    completed: Option<(u64, ReadIndex)>,
}

/// The rounds of one run.
pub(crate) struct ReadRounds {
    in_flight: Semaphore,
    state: Mutex<State>,
}

impl ReadRounds {
    pub(crate) fn new() -> Self {
        let in_flight = Semaphore::default();
        in_flight.set_capacity(IN_FLIGHT_MAX);
        let state = Mutex::default();
        Self { in_flight, state }
    }

    /// Returns the result of a round that has started after this call, and runs `round` if there is
    /// none. An earlier round could miss an acknowledged write. Cancel safe.
    pub(super) async fn join<F: Future<Output = ReadIndex>>(
        &self,
        round: impl FnOnce() -> F,
    ) -> ReadIndex {
        let earlier = self.state.lock().started;
        let _permit = self.in_flight.acquire().await;
        let own = {
            let mut state = self.state.lock();
            if let Some((number, result)) = state.completed
                && number > earlier
            {
                return result;
            }
            state.started += 1;
            state.started
        };
        let result = round().await;
        let mut state = self.state.lock();
        if state.completed.is_none_or(|(number, _)| number < own) {
            state.completed = Some((own, result));
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::future::poll_fn;
    use std::task::{Context, Poll, Waker};

    use super::*;

    /// Starts the maximum number of rounds, and tries every order of the next five polls.
    #[test]
    fn reader_never_receives_an_index_from_before_its_arrival() {
        const READERS: usize = IN_FLIGHT_MAX + 2;
        let mut shared = 0;
        for order in 0..READERS.pow(5) {
            let (rounds, committed, started) = (ReadRounds::new(), Cell::new(0), Cell::new(0));
            let round = || {
                started.set(started.get() + 1);
                let mut polls = [Poll::Pending, Poll::Ready(Ok(committed.get()))].into_iter();
                poll_fn(move |_| polls.next().unwrap())
            };
            let read = async || {
                let acknowledged = committed.get();
                assert!(rounds.join(round).await.unwrap() >= acknowledged, "{order}");
            };
            let mut readers = [(); READERS].map(|()| Some(Box::pin(read())));
            let chosen = (0..5).map(|digit| order / READERS.pow(digit) % READERS);
            let rest = (0..READERS).cycle().take(READERS * 4);
            for index in (0..IN_FLIGHT_MAX).chain(chosen).chain(rest) {
                committed.set(committed.get() + 1);
                let task = &mut Context::from_waker(Waker::noop());
                readers[index].take_if(|it| it.as_mut().poll(task).is_ready());
            }
            assert!(readers.iter().all(Option::is_none), "{order}");
            shared += READERS - started.get();
        }
        assert!(shared > 0);
    }
}
