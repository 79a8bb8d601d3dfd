//! Followers: clients that watch keys, and the checks of what they receive.

use std::collections::VecDeque;
use std::fmt;
use std::future::pending;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use steadfast::process::{Context, ProcessId};
use steadfast::runtime::{Clock as _, Entropy as _};
use steadfast::store::{Change, KeyRange, Store};
use steadfast::supervision::{ChildSpec, SupervisorSpec};
use steadfast_sim::__private::host;
use steadfast_sim::Simulated as _;
use steadfast_sim::check::{Checker, Findings, Obligation};
use steadfast_sim::trace::Record;

use super::registers::PREFIX;
use crate::common::{Mutex, Order, checker_metadata, invariants};

invariants! {
    pub(crate) EVERY_CHANGE = "every_change": "a watch delivers every change, in order";
}

/// The name of a watch and a register, and the version that the watch has reported.
#[derive(Clone, Serialize, Deserialize)]
struct Followed(String, u64);

impl fmt::Display for Followed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "followed {} {}", self.0, self.1)
    }
}

/// Delay before a watch is reopened.
const PAUSE: Duration = Duration::from_millis(50);

/// Watches all registers forever, opening a new watch whenever the store terminates one.
pub(crate) async fn follow(context: Context, store: Store) {
    let runtime = context.simulator();
    for number in 0..u64::MAX {
        if let Ok(mut watch) = store.watch(KeyRange::prefix(PREFIX)).await {
            while let Ok(changes) = watch.next().await {
                for change in changes.changes {
                    if let Change::Put { entry, .. } = change {
                        let stream = format!("{}/{number} {}", context.id(), entry.key);
                        runtime.fact(Followed(stream, entry.version));
                    }
                }
            }
        }
        runtime.sleep(PAUSE).await;
    }
}

/// The open watches whose keys have not been written yet, and their numbers.
#[derive(Default)]
struct Unwritten(Mutex<VecDeque<(ProcessId, u64)>>);

fn watched_key(watcher: ProcessId) -> String {
    format!("watched/{}", watcher.node)
}

fn report_of(watcher: ProcessId, number: u64) -> String {
    format!("watch {number} of {watcher} reports a change or an error")
}

/// Adds watches whose keys are written only once, so that no later change makes up for a lost
/// wake-up. Neither may the timers of the writer, which is therefore a process of its own.
pub(crate) fn with_single_changes(spec: SupervisorSpec, store: &Store) -> SupervisorSpec {
    let (watched, written) = (store.clone(), store.clone());
    let watcher = move |context| await_changes(context, watched.clone());
    let changer = move |context| change_watched(context, written.clone());
    spec.child(ChildSpec::worker("watcher", watcher))
        .child(ChildSpec::worker("changer", changer))
}

async fn await_changes(context: Context, store: Store) {
    let (runtime, id) = (context.simulator(), context.id());
    let unwritten = runtime.shared_state::<Unwritten>();
    for number in 0..u64::MAX {
        if let Ok(mut watch) = store.watch(KeyRange::key(watched_key(id))).await {
            unwritten.0.lock().push_back((id, number));
            // Discarded: an error also tells the client to read again.
            drop(watch.next().await);
            unwritten.0.lock().retain(|(watcher, _)| *watcher != id);
            runtime.fulfill(report_of(id, number));
        }
        runtime.sleep(PAUSE).await;
    }
}

/// Writes the keys that the watchers of all nodes wait for.
async fn change_watched(context: Context, store: Store) {
    let runtime = context.simulator();
    let unwritten = runtime.shared_state::<Unwritten>();
    let mut rng = runtime.stream("watched keys");
    let world = host::world(runtime);
    // Later changes would prolong the idle phase.
    while world.time() < world.plan().limits.safety {
        runtime.sleep(PAUSE * (1 + rng.below(40) as u32)).await;
        let Some((watcher, number)) = unwritten.0.lock().pop_front() else {
            continue;
        };
        if store.put(watched_key(watcher), "").await.is_ok() {
            runtime.owe(Obligation::new(report_of(watcher, number)).unless_process_exits(watcher));
        } else {
            unwritten.0.lock().push_back((watcher, number));
        }
    }
    pending::<()>().await;
}

/// Checks that each change that a follower receives is the next version of its key.
#[derive(Default)]
pub(crate) struct Followers {
    /// The last reported version, by watch and register.
    versions: Order<String>,
}

impl Followers {
    /// The names of the checker and of its main invariant.
    pub(crate) const NAME: &str = "followers";
}

impl Checker for Followers {
    checker_metadata!(name: Self::NAME, reads_traffic: false);

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        if let Some(Followed(key, version)) = findings.fact(record)
            && let Err(violation) = self.versions.increments(EVERY_CHANGE, &key, version)
        {
            findings.violated(violation.invariant, violation.detail);
        }
    }
}
