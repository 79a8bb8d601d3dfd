//! State shared between a boot's processes and its handles.

use std::sync::Arc;

use super::service_table::ServiceTable;
use super::status::{BootState, BootStatus, ServiceStatus};
use crate::event::{BootEvent, Event, SupervisionEvent};
use crate::process::{Context, Node};
use crate::runtime::{Clock, Timestamp};
use crate::supervision::{Listener, SupervisorRef};
use crate::sync::Mutex;

/// The supervisors of the current start, and their node.
#[derive(Default)]
struct Supervisors {
    node: Option<Node>,
    top: Option<SupervisorRef>,
    services: Option<SupervisorRef>,
}

/// The state of the services, and the supervisors. Kept when the boot is restarted.
pub(super) struct SharedState {
    table: Mutex<ServiceTable>,
    supervisors: Mutex<Supervisors>,
}

impl SharedState {
    pub(super) fn new(table: ServiceTable) -> Arc<Self> {
        Arc::new(Self {
            table: Mutex::new(table),
            supervisors: Mutex::default(),
        })
    }

    /// Returns the boot's top supervisor.
    pub(super) fn top(&self) -> Option<SupervisorRef> {
        self.supervisors.lock().top.clone()
    }

    /// Returns the supervisor of the services.
    pub(super) fn services(&self) -> Option<SupervisorRef> {
        self.supervisors.lock().services.clone()
    }

    /// Reads the state of the services.
    pub(super) fn with_table<T>(&self, read: impl FnOnce(&ServiceTable) -> T) -> T {
        self.close_if_killed();
        read(&self.table.lock())
    }

    pub(super) fn status(&self) -> BootStatus {
        let now = self.now();
        self.with_table(|table| table.status(now))
    }

    pub(super) fn service(&self, name: &str) -> Option<ServiceStatus> {
        let now = self.now();
        self.with_table(|table| table.service(name, now))
    }

    /// Updates the service table and emits the resulting events.
    pub(super) fn update(
        &self,
        context: &Context,
        change: impl FnOnce(&mut ServiceTable) -> Vec<BootEvent>,
    ) {
        let mut table = self.table.lock();
        for event in change(&mut table) {
            // Emit under the lock, so that events are ordered like the updates.
            context.emit(&Event::Boot(event));
        }
    }

    /// Closes the table if the supervisor was killed, in which case it emitted no stop
    /// event.
    fn close_if_killed(&self) {
        let (node, services) = {
            let supervisors = self.supervisors.lock();
            (supervisors.node.clone(), supervisors.services.clone())
        };
        if let (Some(node), Some(services)) = (node, services)
            && !node.is_alive(services.id())
        {
            let mut table = self.table.lock();
            if table.state() != BootState::Stopped {
                table.close();
            }
        }
    }

    fn now(&self) -> Timestamp {
        let node = self.supervisors.lock().node.clone();
        node.map_or(Timestamp::ZERO, |node| node.runtime().now())
    }
}

/// A listener that records the top supervisor.
pub(super) struct TopListener(pub(super) Arc<SharedState>);

impl Listener for TopListener {
    fn on_start(&self, context: &Context, supervisor: &SupervisorRef) {
        let mut supervisors = self.0.supervisors.lock();
        supervisors.node = Some(context.node().clone());
        supervisors.top = Some(supervisor.clone());
    }

    fn on_event(&self, _context: &Context, _event: &SupervisionEvent) {}
}

/// A listener that records the supervisor of the services and handles its events.
pub(super) struct ServicesListener(pub(super) Arc<SharedState>);

impl Listener for ServicesListener {
    fn on_start(&self, context: &Context, supervisor: &SupervisorRef) {
        self.0.supervisors.lock().services = Some(supervisor.clone());
        self.0.update(context, ServiceTable::begin);
    }

    fn on_event(&self, context: &Context, event: &SupervisionEvent) {
        let now = context.runtime().now();
        self.0
            .update(context, |table| table.handle_event(event, now));
    }
}
