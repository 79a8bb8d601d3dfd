//! The state that the programs of one run share.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use steadfast_base::__private::Mutex;
use steadfast_sim::__private::host;
use steadfast_sim::{NodeId, SimRuntime};

use super::census::Turns;
use super::history::Tally;
use super::repetition::Repetition;

/// The progress of a run.
#[derive(Default)]
pub(super) struct Progress {
    /// The programs that may start.
    pub(super) released: BTreeSet<&'static str>,
    /// The programs, other than hosts, that have succeeded.
    pub(super) finished: BTreeSet<&'static str>,
    /// The hosts that have exited with one of their expected codes.
    pub(super) exited: BTreeSet<&'static str>,
    /// The version that each upgraded host must run, and the one that each host has last started.
    pub(super) wanted_versions: BTreeMap<&'static str, usize>,
    pub(super) started_versions: BTreeMap<&'static str, usize>,
    /// The number of starts of each client.
    pub(super) client_starts: BTreeMap<&'static str, u32>,
    /// The standard output of each selector that is running.
    pub(super) selections: BTreeMap<&'static str, Vec<String>>,
    /// The nodes of the hosts, and of the clients that have their own machines.
    pub(super) nodes: BTreeMap<&'static str, NodeId>,
    /// The last incarnation in which each host has printed the text that marks it as ready.
    pub(super) announced: BTreeMap<&'static str, u32>,
    /// The furthest that any client has got on its way to a host.
    pub(super) contact: Option<Contact>,
    pub(super) has_setup_started: bool,
    pub(super) have_faults_ended: bool,
    /// The time at which a host last started again, or failed.
    pub(super) last_restart: Option<Duration>,
    pub(super) history: Tally,
    /// Present once the history has ended, if the clients run again.
    pub(super) repetition: Option<Repetition>,
    pub(super) turns: Turns,
    /// The messages of the reachability assertions.
    pub(super) assertions: BTreeSet<&'static str>,
    pub(super) bytes_printed: usize,
}

/// A step of a program towards another one, in the order in which they occur.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Contact {
    /// It has looked up an unknown name, or has begun a TCP handshake.
    Attempted,
    /// That handshake has completed, or it has received a datagram other than of DNS.
    Made,
}

/// The record of a client's contacts.
pub(crate) struct Contacts(pub(super) SimRuntime);

impl Contacts {
    pub(crate) fn note(&self, contact: Contact) {
        Progress::with(&self.0, |progress| {
            progress.contact = progress.contact.max(Some(contact));
        });
    }
}

impl Progress {
    /// Calls `access` with the progress of the runtime's run.
    pub(super) fn with<T>(runtime: &SimRuntime, access: impl FnOnce(&mut Self) -> T) -> T {
        let shared = runtime.shared_state::<Mutex<Self>>();
        access(&mut shared.lock())
    }
}

/// Returns the incarnation of a host, unless it is down or stopping.
pub(super) fn incarnation(runtime: &SimRuntime, host: &str) -> Option<u32> {
    let node = Progress::with(runtime, |progress| progress.nodes.get(host).copied())?;
    host::running_incarnation(runtime, node)
}

/// The reason why a workload fails its run.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Violation {
    pub(super) invariant: &'static str,
    pub(super) detail: String,
}

impl Violation {
    /// Ends the run.
    pub(super) fn report(self, runtime: &SimRuntime) {
        host::fail(runtime, "workload", self.invariant, self.detail);
    }
}
