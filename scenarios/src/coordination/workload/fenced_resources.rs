//! The resources that the locks protect.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};

use steadfast_sim::SimRuntime;
use steadfast_sim::check::Use;

use crate::common::Mutex;

/// External resources that are accessed under locks and reject any fencing token lower than
/// the highest they have seen.
#[derive(Default)]
pub(crate) struct FencedResources {
    highest: Mutex<BTreeMap<String, u64>>,
    closing: AtomicBool,
}

impl FencedResources {
    /// Accesses a resource and returns whether the access was accepted. If `checks_tokens` is
    /// false, every token is accepted.
    pub(crate) fn access(
        &self,
        runtime: &SimRuntime,
        name: &str,
        token: u64,
        checks_tokens: bool,
    ) -> bool {
        let mut highest = self.highest.lock();
        let highest = highest.entry(name.to_owned()).or_default();
        if token < *highest && checks_tokens {
            return false;
        }
        *highest = token.max(*highest);
        runtime.note(Use { name, token }.to_string());
        true
    }

    /// Closes the workload: clients finish their current operation and start no new ones.
    pub(crate) fn close(&self) {
        self.closing.store(true, Ordering::Relaxed);
    }

    /// Returns whether the workload is closed.
    pub(crate) fn is_closing(&self) -> bool {
        self.closing.load(Ordering::Relaxed)
    }
}
