//! Nodes that the client itself starts, partitions and stops.

use std::ops::Deref;
use std::sync::MutexGuard;

use steadfast::event::{Event, ProcessEvent};
use steadfast::process::{Node, ProcessId};
use steadfast::runtime::{Incarnation, NodeId};
use steadfast::supervision::{ChildSpec, SupervisorRef};
use steadfast_sim::World;
use steadfast_sim::check::builtin::{Membership, Orphans};
use steadfast_sim::check::{Checker, Findings};
use steadfast_sim::trace::{Record, TraceEvent};

use super::faulty_runtime::{Faults, FaultyRuntime};
use super::harness::{Checked, LONG, expect_eq, node, standard_except, supervise};
use crate::common::{Mutex, Rng};

pub(crate) const NODES: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];

/// Host incarnation numbers start above this value.
const INCARNATION_BASE: u32 = 100;

/// The hosts of a run.
#[derive(Default)]
struct Hosts {
    all: Vec<Node>,
}

fn with_hosts<T>(world: &World, change: impl FnOnce(&mut Hosts) -> T) -> T {
    let hosts = world.shared_state::<Mutex<Hosts>>();
    change(&mut hosts.lock())
}

/// An additional incarnation of a simulated node, sharing its network and disk.
#[derive(Clone)]
pub(crate) struct Host {
    pub(crate) id: NodeId,
    pub(crate) node: Node,
    runtime: FaultyRuntime,
}

impl Host {
    /// Creates a host whose incarnation number is higher than all earlier ones.
    pub(crate) fn new(world: &World, id: NodeId) -> Checked<Self> {
        let inner = node(world, id)?.runtime().clone();
        with_hosts(world, |hosts| {
            let number = hosts.all.len() as u32 + 1;
            let runtime = FaultyRuntime::new(inner, Incarnation(INCARNATION_BASE + number));
            let node = Node::new(runtime.clone()).clone();
            hosts.all.push(node.clone());
            Ok(Self { id, node, runtime })
        })
    }

    /// Returns the hosts that have not stopped, newest first. A model has checked the result of a
    /// stop that it has made itself.
    pub(super) fn running(world: &World) -> Vec<Node> {
        let all = with_hosts(world, |hosts| hosts.all.clone());
        let running = all.into_iter().filter(|node| node.process_count() > 0);
        running.rev().collect()
    }

    /// Stops all hosts of the run in reverse start order.
    pub(crate) async fn stop_all(world: &World) -> Checked {
        for node in Self::running(world) {
            expect_eq!("a node stops in time", node.stop(LONG).await, true)?;
        }
        Ok(())
    }

    pub(crate) fn faults(&self) -> MutexGuard<'_, Faults> {
        self.runtime.faults()
    }

    /// Makes fault points fire in half of the runs, so that pages and batches reach their limits.
    pub(crate) fn with_fault_points(self, world: &World) -> Self {
        let mut rng = Rng::new(world.plan().seed, "fault points");
        self.faults().points = rng.chance(0.5).then_some(rng);
        self
    }

    /// Drops all further messages between the two hosts.
    pub(crate) fn cut(&self, other: &Self) {
        self.faults().cut.insert(other.id);
        other.faults().cut.insert(self.id);
    }

    /// Restores delivery of this host's outgoing messages.
    pub(crate) fn heal(&self) {
        let mut faults = self.faults();
        faults.cut.clear();
        faults.send_error = None;
    }

    /// Closes the inboxes in [`Faults::inboxes`]. Inboxes bound later work normally.
    pub(crate) fn close_inboxes(&self) {
        let inboxes = self.faults().inboxes.take();
        inboxes
            .into_iter()
            .flatten()
            .for_each(|inbox| inbox.close());
    }

    /// Returns and resets the number of messages sent to a node.
    pub(crate) fn take_sent(&self, to: NodeId) -> usize {
        self.faults().sent.remove(&to).unwrap_or(0)
    }

    /// Runs a child under a supervisor. `handle` is the child's client handle.
    pub(crate) async fn supervise<T>(self, child: ChildSpec, handle: T) -> Checked<Service<T>> {
        let top = supervise(&self.node, child).await?;
        Ok(Service {
            host: self,
            top,
            handle,
        })
    }
}

/// A host with one supervised child.
#[derive(Clone)]
pub(crate) struct Service<T> {
    host: Host,
    pub(crate) top: SupervisorRef,
    pub(crate) handle: T,
}

impl<T> Deref for Service<T> {
    type Target = Host;

    fn deref(&self) -> &Host {
        &self.host
    }
}

/// Returns the standard checkers for hosts with a registry. That of membership would reject their
/// incarnations, which the simulator has not started.
pub(crate) fn checkers_without_membership() -> Vec<Box<dyn Checker>> {
    standard_except(&[Membership::new().name()])
}

/// Adapts the orphan checker, which tracks one incarnation per node at a time, by
/// renumbering the processes of hosts as processes of the underlying simulated node.
#[derive(Default)]
pub(crate) struct HostOrphans(Orphans);

impl Checker for HostOrphans {
    fn name(&self) -> &'static str {
        self.0.name()
    }

    fn reads_traffic(&self) -> bool {
        false
    }

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        let renumber = |process: &mut ProcessId| {
            if process.incarnation.0 > INCARNATION_BASE {
                process.local += u64::from(process.incarnation.0) * 1_000_000;
                process.incarnation = Incarnation(1);
            }
        };
        let mut record = record.clone();
        if let TraceEvent::Core(Event::Process(event)) = &mut record.event {
            match event {
                ProcessEvent::Spawned {
                    process, parent, ..
                } => {
                    renumber(process);
                    parent.iter_mut().for_each(renumber);
                }
                ProcessEvent::Exited { process, .. }
                | ProcessEvent::MessageDiscarded { process, .. } => renumber(process),
            }
        }
        self.0.observe(&record, findings);
    }
}
