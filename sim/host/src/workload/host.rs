//! The description of a workload's host.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use super::readiness::Ready;
use crate::Process;

/// A host of a [`Workload`](crate::Workload): a process that keeps running, and the condition under which it is
/// ready. By default, one of the [`servers`](crate::servers) is ready once it accepts requests,
/// and any other process as soon as it has started.
#[derive(Debug, Clone)]
#[must_use = "pass the host to `Workload::host`"]
pub struct Host {
    pub(super) name: &'static str,
    pub(super) process: Process,
    pub(super) ready: Ready,
    pub(super) after: Vec<&'static str>,
    pub(super) start_at: Option<Duration>,
    pub(super) exit_codes: Vec<u8>,
    /// The times of its upgrades, each with its process unless it is a rollback.
    pub(super) upgrades: Vec<(Duration, Option<Process>)>,
}

impl Host {
    /// Creates a host that other programs reach by `name`.
    pub fn new(name: &'static str, process: Process) -> Self {
        let ready = match &process.server {
            Some(server) => Ready::Log(server.ready_text().to_owned()),
            None => Ready::Started,
        };
        Self {
            name,
            process,
            ready,
            after: Vec::new(),
            start_at: None,
            exit_codes: Vec::new(),
            upgrades: Vec::new(),
        }
    }

    /// Makes the host ready once it accepts a TCP connection on `port`.
    pub fn ready_on_port(mut self, port: u16) -> Self {
        self.ready = Ready::Port(port);
        self
    }

    /// Makes the host ready once it has printed `text`.
    pub fn ready_on_log(mut self, text: impl Into<String>) -> Self {
        self.ready = Ready::Log(text.into());
        self
    }

    /// Makes the host ready once `probe` succeeds. It is repeated on the clients' machine.
    pub fn ready_on_command(mut self, probe: Process) -> Self {
        self.ready = Ready::Command(Arc::new(probe));
        self
    }

    /// Delays the first start of the host until another one is ready. Restarts do not wait.
    pub fn after(mut self, host: &'static str) -> Self {
        self.after.push(host);
        self
    }

    /// Makes the host join late: its first start is `time` after that of the clients.
    pub const fn start_at(mut self, time: Duration) -> Self {
        self.start_at = Some(time);
        self
    }

    /// Allows the host to exit with one of `codes` once the setup has started. It then stays down.
    pub fn exit_codes(mut self, codes: impl IntoIterator<Item = u8>) -> Self {
        self.exit_codes.extend(codes);
        self
    }

    /// Stops the host `time` after the start of the clients, and runs `process` on it from then on.
    ///
    /// The upgrades of a workload are rolling: each waits until the host of the previous one is
    /// ready. The check waits for all of them.
    pub fn upgrade(mut self, time: Duration, process: Process) -> Self {
        self.upgrades.push((time, Some(process)));
        self
    }

    /// Adds an [upgrade](Self::upgrade) to the process with which the host was created.
    pub fn rollback(mut self, time: Duration) -> Self {
        self.upgrades.push((time, None));
        self
    }

    /// Returns the time of its last upgrade or late start.
    pub(super) fn last_change(&self) -> Option<Duration> {
        let upgrades = self.upgrades.iter().map(|(time, _)| *time);
        upgrades.chain(self.start_at).max()
    }

    pub(super) fn is_upgraded_early(&self) -> bool {
        (self.upgrades.iter()).any(|(time, _)| Some(*time) <= self.start_at)
    }
}

/// Returns the first host whose dependencies can never all be ready. A late host is not ready in time
/// for one that starts before the setup.
pub(super) fn first_blocked(hosts: &[Host]) -> Option<&'static str> {
    let mut started = BTreeSet::new();
    let is_late = |name: &str| {
        hosts
            .iter()
            .any(|host| host.name == name && host.start_at.is_some())
    };
    loop {
        let mut waiting = hosts.iter().filter(|host| !started.contains(host.name));
        let can_start = |host: &&Host| {
            let is_ready = |name| started.contains(name) && (is_late(host.name) || !is_late(name));
            host.after.iter().copied().all(is_ready)
        };
        let Some(next) = waiting.clone().find(can_start) else {
            return waiting.next().map(|host| host.name);
        };
        started.insert(next.name);
    }
}
