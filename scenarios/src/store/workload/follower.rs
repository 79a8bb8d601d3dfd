//! Followers: clients that watch the registers and record every change that they receive.

use std::time::Duration;

use steadfast::collections::SortedMap;
use steadfast::process::Context;
use steadfast::runtime::Clock as _;
use steadfast::store::{Change, KeyRange, Store};
use steadfast_sim::SimRuntime;
use steadfast_sim::check::{Checker, Findings};
use steadfast_sim::trace::{Record, RunEvent, TraceEvent};

use super::registers::PREFIX;
use crate::common::invariants;

invariants! {
    pub(crate) EVERY_CHANGE = "every_change": "a watch delivers every change, in order";
    DELIVERS_CHANGES = "told": "watches deliver changes while writes succeed";
}

/// The first word of a follower's note. It is followed by the watch, the register and the
/// register's version.
const FOLLOWED: &str = "followed";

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
                        let register = entry.key;
                        let version = entry.version;
                        let watch = format!("{}/{number}", context.id());
                        runtime.note(format!("{FOLLOWED} {watch} {register} {version}"));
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
    versions: SortedMap<String, u64>,
    /// The number of client operations that succeeded. Faults can prevent all of them.
    successes: u32,
}

impl Followers {
    /// The names of the checker and of its main invariant.
    pub(crate) const NAME: &str = "followers";
}

impl Checker for Followers {
    fn name(&self) -> &'static str {
        Self::NAME
    }

    fn reads_traffic(&self) -> bool {
        false
    }

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        let TraceEvent::Run(RunEvent::Note { text }) = &record.event else {
            return;
        };
        self.successes += u32::from(text.contains(r#""type":"ok""#));
        let Some((key, version)) = text
            .strip_prefix(FOLLOWED)
            .and_then(|noted| noted.trim_start().rsplit_once(' '))
        else {
            return;
        };
        let version: u64 = version
            .parse()
            .expect("a follower note ends with a version number");
        if let Some(before) = self.versions.insert(key.to_owned(), version)
            && version != before + 1
        {
            let detail = format!("{key}: received version {version} after version {before}");
            findings.violated(EVERY_CHANGE, detail);
        }
    }

    fn finish(&mut self, findings: &mut Findings) {
        if self.successes >= SUCCESSES_MIN && self.versions.is_empty() {
            findings.violated(DELIVERS_CHANGES, "no follower received any change");
        }
    }
}
