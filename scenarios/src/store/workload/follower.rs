//! Followers: clients that watch the registers and record every change that they receive.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use steadfast::process::Context;
use steadfast::runtime::Clock as _;
use steadfast::store::{Change, KeyRange, Store};
use steadfast_sim::__private::HistoryEvent;
use steadfast_sim::SimRuntime;
use steadfast_sim::check::{Checker, Findings};
use steadfast_sim::trace::Record;

use super::registers::PREFIX;
use crate::common::{Order, checker_metadata, invariants};

invariants! {
    pub(crate) EVERY_CHANGE = "every_change": "a watch delivers every change, in order";
    DELIVERS_CHANGES = "told": "watches deliver changes while writes succeed";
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

/// The number of successful operations from which some change must have reached a follower. The
/// first few can complete before any watch has opened.
const SUCCESSES_MIN: u32 = 50;

/// Watches all registers forever, opening a new watch whenever the store terminates one.
pub(crate) async fn follow(context: Context<SimRuntime>, store: Store) {
    let runtime = context.runtime();
    for number in 0_u64.. {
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

/// Checks the changes that followers receive.
///
/// | invariant | violated when |
/// |---|---|
/// | `every_change` | a watch reports a change that is not the next version of its key |
/// | `told` | no watch reports any change, although many client operations succeeded |
#[derive(Default)]
pub(crate) struct Followers {
    /// The last reported version, by watch and register.
    versions: Order<String>,
    /// The number of client operations that succeeded. Faults can prevent all of them.
    successes: u32,
}

impl Followers {
    /// The names of the checker and of its main invariant.
    pub(crate) const NAME: &str = "followers";
}

impl Checker for Followers {
    checker_metadata!(name: Self::NAME, reads_traffic: false);

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        let event = findings.fact::<HistoryEvent>(record);
        self.successes += u32::from(event.is_some_and(|event| event.is_ok()));
        if let Some(Followed(key, version)) = findings.fact(record)
            && let Err(violation) = self.versions.increments(EVERY_CHANGE, &key, version)
        {
            findings.violated(violation.invariant, violation.detail);
        }
    }

    fn finish(&mut self, findings: &mut Findings) {
        if self.successes >= SUCCESSES_MIN && self.versions.is_empty() {
            findings.violated(DELIVERS_CHANGES, "no follower received any change");
        }
    }
}
