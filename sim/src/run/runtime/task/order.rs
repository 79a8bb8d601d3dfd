//! The choices of each [`Order`] but the uniform one. They are pure: `schedule` applies them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::plan::{Key, Order};

/// The polls after which tokio's `current_thread` runtime returns to the future that it blocks on.
const EVENT_INTERVAL: u32 = 61;

/// The mean numbers of polls between two rare choices. A seed picks one, because the length of its run
/// is unknown. The largest also bounds the time for which a loop of `yield_now` can starve a task.
const PERIODS: [u64; 6] = [2, 4, 8, 16, 64, 256];

/// The number of stalls in one second. More would add up to delays that no test should expect.
const STALLS_MAX: u32 = 3;

/// The longest stall, which is about one time slice of Linux.
const STALL_MAX: Duration = Duration::from_millis(3);

/// The number of a host's first task, which is the one that its runtime blocks on.
const MAIN: u64 = 0;

/// Random ranks are below this one, and those of demoted tasks above it.
const DEMOTED: u64 = 1 << 63;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Status {
    Waiting,
    /// It is in the queue with this rank, or will be after the current round.
    Ready(u64),
    /// Its turn has begun, but not its poll.
    Chosen,
    Running,
}

#[derive(Debug)]
struct Task {
    status: Status,
    /// Its rank under [`Order::RankedTasks`].
    rank: u64,
}

/// The tasks of a host, of which one at a time has its turn.
#[derive(Debug)]
pub(super) struct RunQueue {
    order: Order,
    key: Key,
    draws: u64,
    period: u64,
    tasks: BTreeMap<u64, Task>,
    added: u64,
    /// The ready tasks with their ranks. The lowest is next.
    ready: BTreeSet<(u64, u64)>,
    /// The task whose turn it is.
    turn: Option<u64>,
    /// The last rank that was not random.
    sequence: u64,
    /// Under [`Order::FirstIn`], the tasks that wait for the end of the round, and its polls so far.
    deferred: Vec<u64>,
    round: u32,
    /// The second of the last stall, and the number of stalls in it.
    stall_second: u64,
    stalls: u32,
}

impl RunQueue {
    pub(super) fn new(order: Order, key: Key) -> Self {
        let period = key.with_text("period").below(PERIODS.len() as u64);
        Self {
            order,
            key,
            draws: 0,
            period: PERIODS[period as usize],
            tasks: BTreeMap::new(),
            added: 0,
            ready: BTreeSet::new(),
            turn: None,
            sequence: DEMOTED,
            deferred: Vec::new(),
            round: 0,
            stall_second: 0,
            stalls: 0,
        }
    }

    /// Adds a task that is ready, and returns its number.
    pub(super) fn add(&mut self) -> u64 {
        let number = self.added;
        self.added += 1;
        let (status, rank) = (Status::Waiting, self.draw(DEMOTED));
        self.tasks.insert(number, Task { status, rank });
        self.wake(number);
        number
    }

    pub(super) fn remove(&mut self, number: u64) {
        if let Some(Status::Ready(rank)) = self.tasks.remove(&number).map(|task| task.status) {
            self.ready.remove(&(rank, number));
        }
        self.turn.take_if(|turn| *turn == number);
    }

    pub(super) fn wake(&mut self, number: u64) {
        let is_running = match self.tasks.get(&number).map(|task| task.status) {
            Some(Status::Waiting) => false,
            Some(Status::Running) => true,
            Some(Status::Ready(_) | Status::Chosen) | None => return,
        };
        if self.order == Order::FirstIn && (is_running || number == MAIN) {
            self.deferred.push(number);
            return self.set_status(number, Status::Ready(0));
        }
        let rank = match self.order {
            Order::FirstIn => self.next_in_sequence(),
            Order::RankedWakeUps | Order::Stalling => self.draw(DEMOTED),
            Order::Uniform => unreachable!("madsim makes the uniform choice"),
            Order::RankedTasks => self.tasks[&number].rank,
        };
        self.enqueue(number, rank);
    }

    /// Returns the task whose turn it is, unless none is ready.
    pub(super) fn choose(&mut self) -> Option<u64> {
        if self.turn.is_some() {
            return self.turn;
        }
        if self.ready.is_empty() || self.round >= EVENT_INTERVAL {
            self.begin_round();
        }
        let (_, number) = self.ready.pop_first()?;
        self.round += u32::from(number != MAIN);
        self.set_status(number, Status::Chosen);
        self.turn = Some(number);
        self.turn
    }

    /// Begins the poll of the chosen task at the time `now`. Returns a delay if it is to stall instead.
    pub(super) fn begin_poll(&mut self, number: u64, now: Duration) -> Option<Duration> {
        assert_eq!(self.turn, Some(number), "only the chosen task runs");
        self.set_status(number, Status::Running);
        if self.draw(self.period) != 0 {
            return None;
        }
        match self.order {
            Order::RankedTasks => {
                let last = self.next_in_sequence();
                self.tasks.entry(number).and_modify(|task| task.rank = last);
                None
            }
            Order::Stalling => self.stall(now),
            Order::Uniform | Order::RankedWakeUps | Order::FirstIn => None,
        }
    }

    /// Returns the length of a stall, unless this second has had enough.
    fn stall(&mut self, now: Duration) -> Option<Duration> {
        if self.stall_second != now.as_secs() {
            self.stall_second = now.as_secs();
            self.stalls = 0;
        }
        if self.stalls == STALLS_MAX {
            return None;
        }
        self.stalls += 1;
        Some(Duration::from_nanos(self.draw(STALL_MAX.as_nanos() as u64)))
    }

    pub(super) fn end_poll(&mut self, number: u64) {
        self.turn = None;
        if self.tasks[&number].status == Status::Running {
            self.set_status(number, Status::Waiting);
        }
    }

    /// As in tokio, the main task goes first, and the tasks that have yielded follow in reverse order.
    fn begin_round(&mut self) {
        self.round = 0;
        while let Some(number) = self.deferred.pop() {
            let rank = match number {
                MAIN => 0,
                _ => self.next_in_sequence(),
            };
            if self.tasks.contains_key(&number) {
                self.enqueue(number, rank);
            }
        }
    }

    fn enqueue(&mut self, number: u64, rank: u64) {
        self.set_status(number, Status::Ready(rank));
        self.ready.insert((rank, number));
    }

    fn set_status(&mut self, number: u64, status: Status) {
        (self.tasks.entry(number)).and_modify(|task| task.status = status);
    }

    const fn next_in_sequence(&mut self) -> u64 {
        self.sequence += 1;
        self.sequence
    }

    const fn draw(&mut self, bound: u64) -> u64 {
        self.draws += 1;
        self.key.with(self.draws).below(bound)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the order of the first polls of three tasks that always yield.
    fn polls(order: Order, seed: u64, count: usize) -> Vec<u64> {
        let mut queue = RunQueue::new(order, Key::new(seed, "order"));
        for _ in 0..3 {
            queue.add();
        }
        let mut poll = || {
            let number = queue.choose().unwrap();
            queue.begin_poll(number, Duration::ZERO);
            queue.wake(number);
            queue.end_poll(number);
            number
        };
        (0..count).map(|_| poll()).collect()
    }

    #[test]
    fn round_begins_with_the_main_task_and_reverses_those_that_have_yielded() {
        assert_eq!(polls(Order::FirstIn, 0, 8), [1, 2, 0, 2, 1, 0, 1, 2]);
    }

    #[test]
    fn each_second_has_its_own_three_stalls() {
        let mut queue = RunQueue::new(Order::Stalling, Key::new(0, "order"));
        let number = queue.add();
        for second in 0..3 {
            let mut poll = || {
                queue.choose();
                let stall = queue.begin_poll(number, Duration::from_secs(second));
                queue.wake(number);
                queue.end_poll(number);
                stall
            };
            let stalls = Vec::from_iter((0..10_000).filter_map(|_| poll()));
            assert_eq!(stalls.len(), 3);
            assert!(stalls.iter().all(|stall| *stall < STALL_MAX));
        }
    }

    #[test]
    fn ranked_task_can_get_far_ahead_but_starves_no_other() {
        let runs = Vec::from_iter((0..20).map(|seed| polls(Order::RankedTasks, seed, 5_000)));
        let is_far_ahead = |run: &Vec<u64>| run[..50].iter().all(|number| *number == run[0]);
        assert!(runs.iter().any(is_far_ahead));
        for run in runs {
            assert_eq!(BTreeSet::from_iter(run).len(), 3);
        }
    }
}
