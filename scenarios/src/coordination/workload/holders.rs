//! Workers that use a resource under a lock or a leadership, and never check whether they still
//! hold it. The library alone must keep two of them from being in the critical section.

use std::sync::OnceLock;

use steadfast::coordination::{
    Coordinator, Election, FencingToken, LockGuard, MultiLock, Mutex, ReadWriteLock, Semaphore,
    SessionOptions,
};
use steadfast::process::{Context, ProcessSpec, Signal};
use steadfast::runtime::{Clock as _, Entropy as _, EntropyStream, Observer as _};
use steadfast_sim::{SimRuntime, Simulated as _};

use super::clients::probe_in_session;
use super::fenced_resources::FencedResources;
use super::fixture::{FINAL_TIMEOUT, TTL, pause};
use crate::common::model::{Checked, ms};
use crate::common::{EXPECTED_ERRORS, ensure, invariants, is_unexpected};

invariants! {
    ONE_HOLDER = "no two unpaused holders are in a critical section";
}

/// The primitive that protects the resource. A run uses only one, so that its workers contend.
#[derive(Clone, Copy)]
enum Kind {
    Mutex,
    MultiLock,
    Writer,
    Semaphore,
    Leader,
}

const KINDS: [Kind; 5] = [
    Kind::Mutex,
    Kind::MultiLock,
    Kind::Writer,
    Kind::Semaphore,
    Kind::Leader,
];

const NAME: &str = "press";

/// One visit to the critical section.
struct Visit {
    runtime: SimRuntime,
    coordinator: Coordinator,
    kind: Kind,
    /// The number of accesses, which are 25 ms apart.
    accesses: u64,
    /// Whether the work runs under `while_held`, with no exit signal to stop it.
    is_cancelled: bool,
    /// Whether the holder checks its guard once, which postpones its exit signal.
    checks_once: bool,
}

impl Visit {
    async fn run(&self) -> Checked {
        // The last quarter of the delay must cover the largest drift of the scenario.
        let mut options = SessionOptions::ttl(TTL).delay(TTL);
        if self.is_cancelled {
            options = options.allow_lost_holders();
        }
        let session = self.coordinator.session(options).await?;
        let limit = FINAL_TIMEOUT;
        match self.kind {
            Kind::Mutex => {
                let mutex = Mutex::new(&session, NAME);
                self.under_lock(&mutex.lock(limit).await?).await
            }
            Kind::MultiLock => {
                let mutexes = MultiLock::new(&session, [NAME, "paper"]);
                self.under_lock(&mutexes.lock(limit).await?).await
            }
            Kind::Writer => {
                let guard = ReadWriteLock::new(&session, NAME).write(limit).await?;
                self.under_lock(&guard).await
            }
            Kind::Semaphore => {
                let semaphore = Semaphore::new(&session, NAME, 3);
                self.under_lock(&semaphore.acquire(2, limit).await?).await
            }
            Kind::Leader => {
                let leadership = Election::new(&session, NAME).campaign("", limit).await?;
                let work = self.work(leadership.term());
                if self.is_cancelled {
                    leadership.while_leading(work).await?;
                } else if !self.checks_once || leadership.is_leading() {
                    work.await;
                }
                Ok(leadership.resign().await?)
            }
        }
    }

    async fn under_lock(&self, guard: &LockGuard) -> Checked {
        let work = self.work(guard.token());
        if self.is_cancelled {
            guard.while_held(work).await?;
        } else if !self.checks_once || guard.is_held() {
            work.await;
        }
        Ok(guard.release().await?)
    }

    /// Accesses the resource, which rejects a token only after a later holder has entered.
    async fn work(&self, token: FencingToken) {
        let resources = self.runtime.shared_state::<FencedResources>();
        for _ in 0..self.accesses {
            let is_alone = resources.access(&self.runtime, NAME, token.get(), true);
            ensure!(self.runtime, is_alone, ONE_HOLDER:
                "the holder of {NAME:?} with {token} still runs after its successor has entered");
            self.runtime.sleep(ms(25)).await;
        }
    }
}

/// Makes visits until the workload is closed, each in a process of its own.
pub(crate) async fn visit_critical_section(
    context: Context,
    name: &'static str,
    coordinator: Coordinator,
) {
    let runtime = context.simulator();
    let mut rng = runtime.stream(name);
    let kind = shared_kind(runtime, &mut rng);
    loop {
        pause(runtime, &mut rng, 300).await;
        let visit = Visit {
            runtime: runtime.clone(),
            coordinator: coordinator.clone(),
            kind,
            // The longest visits outlast the session and its delay.
            accesses: 1 + rng.below(240),
            is_cancelled: rng.below(4) == 0,
            checks_once: rng.below(3) == 0,
        };
        // A holder that traps exits never reads its signal.
        let spec = ProcessSpec::new("holder").trap_exit(rng.below(3) == 0);
        let body = |_| async move {
            if let Err(error) = visit.run().await {
                ensure!(visit.runtime, !is_unexpected(&error), EXPECTED_ERRORS: "{error}");
            }
        };
        if context.spawn_child(spec, body).is_err() {
            return;
        }
        if let Signal::ChildExited { reason, .. } = context.signal().await {
            runtime.sometimes("a holder is stopped for a lost lock", reason.is_abnormal());
        }
    }
}

/// Returns the kind that the first worker of the run has drawn.
fn shared_kind(runtime: &SimRuntime, rng: &mut EntropyStream) -> Kind {
    let drawn = KINDS[rng.below(KINDS.len() as u64) as usize];
    *runtime
        .shared_state::<OnceLock<Kind>>()
        .get_or_init(|| drawn)
}

/// Returns whether a lock can still be acquired.
pub(crate) async fn is_lock_available(coordinator: Coordinator) -> bool {
    probe_in_session(&coordinator, |session| async move {
        let guard = Mutex::new(&session, NAME).lock(FINAL_TIMEOUT).await?;
        Ok(guard.release().await?)
    })
    .await
}
