//! Watches the process of a run: prints its progress if it is slow, and kills it at its timeout.
//!
//! A killed run loses its state, so its [`observer`] describes it first.

use std::io::PipeReader;
use std::os::fd::AsFd as _;
use std::os::unix::net::UnixStream;
use std::time::Duration;

use nix::unistd::Pid;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::observer::{self, Request, Status};
use crate::run::isolation::{Ending, IsolationError, Stopwatch, isolate_with, print_note};
use crate::run::os::{
    Budget, Expiry, FrameError, Sample, Standstill, Usage, read_frame, wait_readable,
};

/// The real time between the progress lines of a run.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(30);

const BUSY: &str = "a task runs without yielding";
const COMPUTING: &str = "a thread of a process host runs without a system call. To locate it, \
                         lower `spin_limit` or raise the watchdog";
const BLOCKED: &str = "a task blocks the simulation's only thread. `spawn_blocking` closures run \
                       on that thread too, so they must not wait for a channel, a lock or another \
                       task: use an async task instead";

/// The watcher of one run.
pub(crate) struct Watcher<'a> {
    scenario: &'a str,
    seed: u64,
    budget: Budget,
    /// The real time of the last progress line.
    reported_at: Duration,
    /// The description of the run, if it has timed out.
    diagnosis: Vec<String>,
}

impl<'a> Watcher<'a> {
    pub(crate) const fn new(scenario: &'a str, seed: u64, budget: Budget) -> Self {
        Self {
            scenario,
            seed,
            budget,
            reported_at: Duration::ZERO,
            diagnosis: Vec::new(),
        }
    }

    /// Runs `work` like [`isolate`](crate::run::isolation::isolate), within the budget.
    pub(crate) fn run<T: Serialize + DeserializeOwned + Send>(
        &mut self,
        work: impl FnOnce() -> T + Send,
    ) -> Result<Ending<T>, IsolationError> {
        let (socket, observer_socket) = UnixStream::pair().map_err(IsolationError::Pipe)?;
        let work = || {
            observer::start(observer_socket);
            work()
        };
        isolate_with(work, |run, result| self.receive(run, result, socket))
    }

    /// Returns the lines that describe the run at its timeout.
    pub(crate) fn into_diagnosis(self) -> Vec<String> {
        self.diagnosis
    }

    /// Prints a line about the run to standard error.
    pub(crate) fn note(&self, text: &str) {
        print_note(&format!("{} seed {}: {text}", self.scenario, self.seed));
    }

    /// Waits for the run's result, and samples the run in the meantime.
    fn receive(
        &mut self,
        run: Pid,
        result: &mut PipeReader,
        socket: UnixStream,
    ) -> Result<Vec<u8>, FrameError> {
        let since = Stopwatch::start();
        let mut socket = Some(socket);
        let mut query = |request| {
            let status = observer::query(socket.as_mut()?, request);
            // A late response would be taken for that of the next request.
            socket.take_if(|_| status.is_none());
            status
        };
        let mut sample = Sample::default();
        let mut expiry = None;
        loop {
            // A run that has finished during the last sample has not timed out.
            let wait = expiry.map_or(self.budget.interval(), |_| Duration::ZERO);
            if wait_readable(&[result.as_fd()], Some(wait))?[0] {
                return read_frame(result, Some(self.budget.real_limit()));
            }
            if let Some(expiry) = expiry {
                let standstill = self.budget.standstill();
                // In a run that advances, the task of this instant is arbitrary.
                let request = standstill.map_or(Request::Progress, |_| Request::Last);
                self.diagnosis = diagnose(query(request), standstill, expiry);
                return Err(FrameError::TimedOut);
            }
            // This comes first, because a request makes the observer runnable.
            sample.usage = Usage::of(run);
            sample.real = since.elapsed();
            if let Some(status) = query(Request::Progress) {
                sample.simulated = status.simulated;
                sample.own_cpu = status.cpu;
                if let Some(line) = self.progress_line(sample.real, &status) {
                    self.note(&line);
                }
            }
            expiry = self.budget.charge(sample);
        }
    }

    /// Returns a line about the progress of the run, if one is due.
    fn progress_line(&mut self, real: Duration, status: &Status) -> Option<String> {
        if real < self.reported_at + PROGRESS_INTERVAL {
            return None;
        }
        self.reported_at = real;
        Some(format!(
            "still running after {}s, at +{:.3}s of simulated time, {}",
            real.as_secs(),
            status.simulated.as_secs_f64(),
            status.phase
        ))
    }
}

/// Describes a run that has timed out.
fn diagnose(status: Option<Status>, standstill: Option<Standstill>, expiry: Expiry) -> Vec<String> {
    let Some(status) = status else {
        return vec![expiry.to_string()];
    };
    let Status {
        simulated, phase, ..
    } = &status;
    let time = format!("+{}.{:09}s", simulated.as_secs(), simulated.subsec_nanos());
    let stuck = |cause| format!("simulated time is stuck at {time}, {phase}: {cause}");
    let mut lines = vec![match standstill {
        None => format!("simulated time had reached {time}, {phase}"),
        Some(_) if status.is_process_running => stuck(COMPUTING),
        Some(Standstill::Blocked) => stuck(BLOCKED),
        Some(Standstill::Busy) => stuck(BUSY),
    }];
    lines.extend(status.tasks);
    lines.push(expiry.to_string());
    lines
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use steadfast::runtime::NodeId;

    use super::*;
    use crate::record::{Outcome, StallBound};
    use crate::run::isolation;
    use crate::run::os::SharedList;
    use crate::run::script::script;
    use crate::sweep::{Watchdog, run_seed};

    #[test]
    fn busy_loop_is_reported_with_its_node_and_time_without_a_second_run() {
        let ended = isolation::relay(|separation| {
            let starts = Arc::new(SharedList::new().unwrap());
            let list = starts.clone();
            let scenario = script()
                .plan(move |plan| drop(list.push(&plan.seed)))
                .process(|context| async move {
                    context.sleep(Duration::from_secs(3)).await;
                    while context.id().node == NodeId(2) {
                        std::hint::spin_loop();
                    }
                })
                .build();
            let watchdog = Watchdog::new(Duration::from_secs(1)).with_separation(separation);
            let planned = run_seed(&*scenario, 1, watchdog).unwrap();
            (planned.run.report.outcome, starts.read().unwrap().len())
        });
        // The plan is generated for the run, and once more for its report.
        let Ok((Outcome::Stalled { bound, live }, 2)) = ended else {
            panic!("{ended:?}");
        };
        assert_eq!(bound, StallBound::WallClock);
        assert!(live[0].contains("+3.0"), "{live:?}");
        assert!(live[0].ends_with(BUSY), "{live:?}");
        assert!(live[1].starts_with("n2.1 main"), "{live:?}");
    }

    #[test]
    fn slow_run_gets_one_progress_line_per_interval() {
        let mut watcher = Watcher::new("slow", 7, Budget::new(Duration::MAX, false));
        let status = Status {
            simulated: Duration::from_millis(2_500),
            phase: "in the boot phase".to_owned(),
            ..Status::default()
        };
        let lines: Vec<_> = (1..90)
            .filter_map(|second| watcher.progress_line(Duration::from_secs(second), &status))
            .collect();
        let line = |real| {
            format!("still running after {real}s, at +2.500s of simulated time, in the boot phase")
        };
        assert_eq!(lines, [line(30), line(60)]);
    }
}
