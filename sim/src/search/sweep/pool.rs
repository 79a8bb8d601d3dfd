//! A pool of pre-forked workers that process jobs one at a time.

use std::collections::{BTreeMap, VecDeque};
use std::convert::Infallible;
use std::io::{self, PipeReader, PipeWriter};
use std::marker::PhantomData;
use std::mem;
use std::ops::ControlFlow;
use std::os::fd::AsFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use postcard::{DeserializerError, SerializerError, UnexpectedEnd};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::run::isolation::{Child, ForkError, STACK_BYTES, fork, on_lone_thread};
use crate::run::{FrameError, FrameReader, read_frame, wait_readable, write_frame};

/// The maximum number of jobs per worker: the current one and the next.
const OUTSTANDING_MAX: usize = 2;

/// The maximum number of results per worker that are buffered behind a slow earlier job.
const WAITING_MAX: usize = 64;

/// The interval for checking the stop flag while no results arrive.
const STOP_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// An error of the worker pool. Earlier results have already been delivered, and retrying
/// the whole sweep may succeed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum PoolError {
    /// A worker could not be started. See [`ForkError`].
    #[error(transparent)]
    Fork(#[from] ForkError),
    /// An I/O error occurred on a worker's pipe.
    #[error("the pipe to a worker failed")]
    Io(#[from] io::Error),
    /// A worker exited while it had a job, for example because it ran out of memory.
    #[error("a worker exited before finishing its job ({end})")]
    WorkerEnded {
        /// A description of how the exit was detected.
        end: String,
    },
    /// A worker failed to perform its job.
    #[error("{reason}")]
    Failed {
        /// The cause.
        reason: String,
    },
    /// A job cannot be encoded.
    #[error("a message to a worker cannot be encoded")]
    Encoding(#[from] SerializerError<Infallible, Infallible>),
    /// A result cannot be decoded.
    #[error("a message from a worker cannot be decoded")]
    Decoding(#[from] DeserializerError<UnexpectedEnd, Infallible>),
}

/// The result of a job, or the reason why it failed.
type JobResult<T> = Result<T, String>;

struct Worker {
    child: Child,
    jobs: PipeWriter,
    results: PipeReader,
    reader: FrameReader,
    /// The numbers of its pending jobs, oldest first.
    outstanding: VecDeque<u64>,
}

/// A pool of forked, single-threaded workers.
pub(crate) struct Pool<J, T> {
    workers: Vec<Worker>,
    stop: Arc<AtomicBool>,
    messages: PhantomData<fn(J) -> T>,
}

impl<J, T> Pool<J, T>
where
    J: Serialize + DeserializeOwned,
    T: Serialize + DeserializeOwned,
{
    /// Forks `count` workers that call `work` for each job. The calling process must be
    /// single-threaded, but may start threads afterwards.
    pub(crate) fn fork(
        count: usize,
        mut work: impl FnMut(J) -> Result<T, String> + Send,
    ) -> Result<Self, PoolError> {
        let mut pool = Self {
            workers: Vec::with_capacity(count),
            stop: Arc::default(),
            messages: PhantomData,
        };
        for _ in 0..count {
            let (worker_jobs, jobs) = io::pipe()?;
            let (results, worker_results) = io::pipe()?;
            let workers = &mut pool.workers;
            let work = &mut work;
            let child = fork(move || {
                // An inherited copy of another worker's pipe would keep that worker from
                // seeing EOF.
                drop(mem::take(workers));
                // If the thread cannot be spawned, the parent sees the worker exit.
                drop(on_lone_thread(STACK_BYTES, || {
                    serve(worker_jobs, worker_results, work);
                }));
            })?;
            pool.workers.push(Worker {
                child,
                jobs,
                results,
                reader: FrameReader::default(),
                outstanding: VecDeque::new(),
            });
        }
        Ok(pool)
    }

    /// Abandons the remaining jobs once `stop` is set.
    pub(crate) fn stopped_by(mut self, stop: Arc<AtomicBool>) -> Self {
        self.stop = stop;
        self
    }

    /// Runs all jobs and passes the results to `take` in job order. A `Break` abandons the
    /// remaining jobs. `tick` is called for every completed job, in completion order.
    pub(crate) fn run(
        mut self,
        jobs: impl Iterator<Item = J>,
        mut tick: impl FnMut(&T),
        mut take: impl FnMut(T) -> ControlFlow<()>,
    ) -> Result<(), PoolError> {
        let mut jobs = (0_u64..).zip(jobs).fuse().peekable();
        let mut waiting: BTreeMap<u64, JobResult<T>> = BTreeMap::new();
        let mut next = 0;
        let window = (self.workers.len() * WAITING_MAX) as u64;
        while !self.stop.load(Ordering::Relaxed) {
            // Each worker gets its first job before any gets a second. The window bounds `waiting`.
            for depth in 1..=OUTSTANDING_MAX {
                for worker in &mut self.workers {
                    if worker.outstanding.len() >= depth {
                        continue;
                    }
                    if let Some((number, job)) = jobs.next_if(|(n, _)| n - next < window) {
                        worker.send_job(number, &job)?;
                    }
                }
            }
            let is_idle = |worker: &Worker| worker.outstanding.is_empty();
            if self.workers.iter().all(is_idle) {
                return Ok(());
            }
            for (number, result) in self.collect()? {
                if let Ok(result) = &result {
                    tick(result);
                }
                waiting.insert(number, result);
            }
            while let Some(result) = waiting.remove(&next) {
                next += 1;
                // An error is delivered in order too, so that all earlier jobs keep their results.
                let result = result.map_err(|reason| PoolError::Failed { reason })?;
                if take(result).is_break() {
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    /// Waits briefly for the workers and returns the available results.
    fn collect(&mut self) -> Result<Vec<(u64, JobResult<T>)>, PoolError> {
        let pipes: Vec<_> = self
            .workers
            .iter()
            .map(|worker| worker.results.as_fd())
            .collect();
        let ready = wait_readable(&pipes, Some(STOP_POLL_INTERVAL))?;
        let mut results = Vec::new();
        for (worker, is_ready) in self.workers.iter_mut().zip(ready) {
            if is_ready {
                results.extend(worker.receive_result()?);
            }
        }
        Ok(results)
    }
}

impl<J, T> Drop for Pool<J, T> {
    fn drop(&mut self) {
        for worker in self.workers.drain(..) {
            worker.child.end();
        }
    }
}

impl Worker {
    fn send_job(&mut self, number: u64, job: &impl Serialize) -> Result<(), PoolError> {
        let written = write_frame(&mut self.jobs, &postcard::to_vec(job)?);
        self.outstanding.push_back(number);
        match written {
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => {
                Err(PoolError::WorkerEnded {
                    end: "its job pipe is closed".to_owned(),
                })
            }
            written => Ok(written?),
        }
    }

    fn receive_result<T: DeserializeOwned>(
        &mut self,
    ) -> Result<Option<(u64, JobResult<T>)>, PoolError> {
        let frame = match self.reader.read(&mut self.results) {
            Ok(None) => return Ok(None),
            Ok(Some(frame)) => frame,
            Err(FrameError::Io(error)) => return Err(error.into()),
            Err(
                error @ (FrameError::Closed | FrameError::TimedOut | FrameError::TooLong { .. }),
            ) => {
                return Err(PoolError::WorkerEnded {
                    end: error.to_string(),
                });
            }
        };
        match self.outstanding.pop_front() {
            Some(number) => Ok(Some((number, postcard::from_bytes(&frame)?))),
            None => Err(PoolError::WorkerEnded {
                end: "it sent a result without a job".to_owned(),
            }),
        }
    }
}

/// Processes jobs on a worker's lone thread until there are no more. It must not create
/// hash maps or use randomness, because the children forked for the jobs inherit its
/// thread-local state.
fn serve<J: DeserializeOwned, T: Serialize>(
    mut jobs: PipeReader,
    mut results: PipeWriter,
    mut work: impl FnMut(J) -> Result<T, String>,
) {
    while let Ok(frame) = read_frame(&mut jobs, None) {
        let result = match postcard::from_bytes(&frame) {
            Ok(job) => work(job),
            Err(error) => Err(error.to_string()),
        };
        let Ok(bytes) = postcard::to_vec(&result) else {
            return;
        };
        if write_frame(&mut results, &bytes).is_err() {
            return;
        }
    }
}
