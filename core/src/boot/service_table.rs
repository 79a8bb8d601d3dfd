//! The state of the services of one boot.
//!
//! The table performs no side effects. It consumes supervisor events and health check
//! results, and returns the resulting boot events.

use std::collections::BTreeMap;

use super::health::{Observation, Thresholds, Tracker};
use super::plan::{BootPlan, PlannedService};
use super::status::{BootState, BootStatus, ServiceState, ServiceStatus};
use crate::event::{BootEvent, HealthStatus, SupervisionEvent};
use crate::label::Label;
use crate::process::{ExitReason, ProcessId};
use crate::runtime::Timestamp;

/// Per-service settings that are not part of the plan.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ServiceOptions {
    /// Whether a normal exit means that the service has finished.
    pub(super) transient: bool,
    pub(super) thresholds: Thresholds,
}

struct Service {
    /// The service's index in the plan.
    index: usize,
    options: ServiceOptions,
    state: ServiceState,
    process: Option<ProcessId>,
    since: Timestamp,
    tracker: Tracker,
    /// The reason the service is not running.
    down_reason: Label,
    /// The last recorded health, once the service has run.
    last_health: Option<HealthStatus>,
    starts: u64,
    /// The sequence numbers of the events for its last start and its last exit.
    last_start: u64,
    last_exit: u64,
}

pub(super) struct ServiceTable {
    plan: BootPlan,
    services: BTreeMap<Label, Service>,
    state: BootState,
    /// The number of services, in plan order, that have completed their first start.
    first_starts: usize,
    /// The number of phases that have begun.
    phases: usize,
    failed: Option<(Label, ExitReason)>,
    /// The number of supervisor events so far. It orders starts and exits at the same instant.
    sequence: u64,
}

impl ServiceTable {
    /// Creates a table. `options` must be in start order.
    pub(super) fn new(plan: BootPlan, options: Vec<ServiceOptions>) -> Self {
        let services = plan.services().iter().zip(options).enumerate();
        let service = |(index, (planned, options)): (usize, (&PlannedService, _))| {
            (planned.name.clone(), Service::new(index, options))
        };
        Self {
            services: services.map(service).collect(),
            plan,
            state: BootState::Waiting,
            first_starts: 0,
            phases: 0,
            failed: None,
            sequence: 0,
        }
    }

    /// Begins a boot, resetting any state from a previous one.
    pub(super) fn begin(&mut self) -> Vec<BootEvent> {
        for service in self.services.values_mut() {
            *service = Service::new(service.index, service.options);
        }
        self.state = BootState::Starting;
        self.first_starts = 0;
        self.phases = 0;
        self.failed = None;
        let order = self.plan.order();
        let mut events = vec![BootEvent::Planned { order }];
        self.begin_phases(&mut events);
        events
    }

    /// Handles an event of the services' supervisor.
    pub(super) fn handle_event(
        &mut self,
        event: &SupervisionEvent,
        now: Timestamp,
    ) -> Vec<BootEvent> {
        let mut events = Vec::new();
        self.sequence += 1;
        match event {
            SupervisionEvent::ChildStarted { child, process, .. } => {
                self.handle_start(child, *process, now, &mut events);
            }
            SupervisionEvent::ChildIgnored { child, .. } => {
                if let Some(service) = self.services.get_mut(child) {
                    service.state = ServiceState::Ignored;
                    service.down_reason = "declined to start".into();
                }
                self.emit_health_change(child, &mut events);
                self.first_start_done(child, &mut events);
            }
            SupervisionEvent::ChildStartFailed { child, reason, .. } => {
                self.start_failed(child, reason, &mut events);
            }
            SupervisionEvent::ChildExited {
                child,
                process,
                reason,
                expected,
                ..
            } => self.handle_exit(child, *process, reason, *expected, &mut events),
            SupervisionEvent::SupervisorStopping { .. } => self.state = BootState::Stopping,
            SupervisionEvent::SupervisorStopped { .. } => self.state = BootState::Stopped,
            SupervisionEvent::SupervisorStarted { .. }
            | SupervisionEvent::SupervisorReconfigured { .. }
            | SupervisionEvent::ChildAdded { .. }
            | SupervisionEvent::ChildRemoved { .. }
            | SupervisionEvent::RestartScheduled { .. }
            | SupervisionEvent::RestartCancelled { .. }
            | SupervisionEvent::ChildStopping { .. }
            | SupervisionEvent::ChildKilled { .. }
            | SupervisionEvent::ChildLimitExceeded { .. }
            | SupervisionEvent::IntensityExceeded { .. }
            | SupervisionEvent::AutoShutdown { .. } => {}
        }
        events
    }

    /// Records a health check result for `process`. Ignored if the service has since
    /// changed its process.
    pub(super) fn record(
        &mut self,
        name: &Label,
        process: ProcessId,
        observation: Observation,
    ) -> Vec<BootEvent> {
        let mut events = Vec::new();
        if let Some(service) = self.services.get_mut(name)
            && service.process == Some(process)
        {
            service.tracker.observe(observation);
            self.emit_health_change(name, &mut events);
        }
        events
    }

    /// Marks all services as stopped after their supervisor was killed.
    pub(super) fn close(&mut self) {
        self.state = BootState::Stopped;
        for service in self.services.values_mut() {
            if service.process.is_some() {
                service.process = None;
                service.state = ServiceState::Down;
                service.down_reason = "terminated with the boot".into();
            }
        }
    }

    pub(super) const fn plan(&self) -> &BootPlan {
        &self.plan
    }

    pub(super) const fn state(&self) -> BootState {
        self.state
    }

    /// Returns the service whose failed start aborted the boot, if any.
    pub(super) const fn failed(&self) -> Option<&(Label, ExitReason)> {
        self.failed.as_ref()
    }

    /// Returns the process of a running service.
    pub(super) fn process(&self, name: &str) -> Option<ProcessId> {
        self.services.get(name)?.process
    }

    pub(super) fn status(&self, now: Timestamp) -> BootStatus {
        let services = self.plan.services().iter();
        BootStatus {
            state: self.state,
            services: services
                .filter_map(|planned| self.service_status(planned, now))
                .collect(),
        }
    }

    pub(super) fn service(&self, name: &str, now: Timestamp) -> Option<ServiceStatus> {
        let planned = self.plan.services().get(self.services.get(name)?.index)?;
        self.service_status(planned, now)
    }

    fn service_status(&self, planned: &PlannedService, now: Timestamp) -> Option<ServiceStatus> {
        let service = self.services.get(&planned.name)?;
        let (health, detail) = service.health();
        Some(ServiceStatus {
            name: planned.name.clone(),
            phase: planned.phase.clone(),
            state: service.state,
            process: service.process,
            health,
            detail: detail.clone(),
            starts: service.starts,
            running_for: service.process.map(|_| now.since(service.since)),
        })
    }

    fn handle_start(
        &mut self,
        name: &Label,
        process: ProcessId,
        now: Timestamp,
        events: &mut Vec<BootEvent>,
    ) {
        if let Some(dependency) = self.restarted_dependency(name) {
            events.push(BootEvent::DependentRestarted {
                service: name.clone(),
                dependency,
            });
        }
        let Some(service) = self.services.get_mut(name) else {
            return;
        };
        service.state = ServiceState::Running;
        service.process = Some(process);
        service.since = now;
        service.tracker = Tracker::new(service.options.thresholds);
        service.starts += 1;
        service.last_start = self.sequence;
        events.push(BootEvent::ServiceStarted {
            service: name.clone(),
            process,
        });
        self.emit_health_change(name, events);
        self.first_start_done(name, events);
    }

    fn handle_exit(
        &mut self,
        name: &Label,
        process: ProcessId,
        reason: &ExitReason,
        expected: bool,
        events: &mut Vec<BootEvent>,
    ) {
        let Some(service) = self.services.get_mut(name) else {
            return;
        };
        if service.process != Some(process) {
            // The service had not started, so there is no stop to report.
            return;
        }
        let finished = service.options.transient && !expected && !reason.is_abnormal();
        service.process = None;
        if finished {
            service.state = ServiceState::Finished;
            service.down_reason = "finished".into();
        } else {
            service.state = ServiceState::Down;
            service.down_reason = format!("not running: {reason}").into();
        }
        service.last_exit = self.sequence;
        events.push(BootEvent::ServiceStopped {
            service: name.clone(),
        });
        self.emit_health_change(name, events);
    }

    fn start_failed(&mut self, name: &Label, reason: &ExitReason, events: &mut Vec<BootEvent>) {
        if let Some(service) = self.services.get_mut(name) {
            service.state = ServiceState::Down;
            service.down_reason = format!("failed to start: {reason}").into();
        }
        if self.state == BootState::Starting {
            self.failed = Some((name.clone(), reason.clone()));
            events.push(BootEvent::Failed {
                service: name.clone(),
                reason: reason.clone(),
            });
        }
        // A service that has finished or has declined to start was healthy until now.
        self.emit_health_change(name, events);
    }

    /// Returns the first dependency that was restarted while the service was down.
    fn restarted_dependency(&self, name: &Label) -> Option<Label> {
        let service = self.services.get(name)?;
        if service.starts == 0 {
            return None;
        }
        let planned = self.plan.services().get(service.index)?;
        let restarted = |dependency: &&Label| {
            let dependency = self.services.get(*dependency);
            dependency.is_some_and(|dependency| dependency.last_start > service.last_exit)
        };
        planned.dependencies.iter().find(restarted).cloned()
    }

    /// Records an event if a service's health changed, except before its first start and
    /// during shutdown.
    fn emit_health_change(&mut self, name: &Label, events: &mut Vec<BootEvent>) {
        if !matches!(self.state, BootState::Starting | BootState::Running) {
            return;
        }
        let Some(service) = self.services.get_mut(name) else {
            return;
        };
        if service.last_health.is_none() && service.state == ServiceState::Down {
            // Its first start has failed, so it has no health from which a later one could change.
            return;
        }
        let (to, detail) = service.health();
        let detail = detail.clone();
        let previous = service.last_health.replace(to);
        if let Some(from) = previous.filter(|from| *from != to) {
            events.push(BootEvent::HealthChanged {
                service: name.clone(),
                from,
                to,
                detail,
            });
        }
    }

    /// Advances the plan if this was the first start of its next service.
    fn first_start_done(&mut self, name: &Label, events: &mut Vec<BootEvent>) {
        let next = self.plan.services().get(self.first_starts);
        if self.state == BootState::Starting && next.is_some_and(|next| next.name == *name) {
            self.first_starts += 1;
            self.begin_phases(events);
        }
    }

    /// Begins all phases up to that of the next service, or all remaining phases after the
    /// last service.
    fn begin_phases(&mut self, events: &mut Vec<BootEvent>) {
        let phases = self.plan.phases();
        let next = self.plan.services().get(self.first_starts);
        let end = next.and_then(|next| phases.iter().position(|phase| *phase == next.phase));
        let end = end.map_or(phases.len(), |index| index + 1);
        for phase in phases.iter().take(end).skip(self.phases) {
            let phase = phase.clone();
            events.push(BootEvent::PhaseStarted { phase });
        }
        self.phases = self.phases.max(end);
        if next.is_none() {
            self.state = BootState::Running;
            events.push(BootEvent::Completed);
        }
    }
}

impl Service {
    fn new(index: usize, options: ServiceOptions) -> Self {
        Self {
            index,
            options,
            state: ServiceState::Waiting,
            process: None,
            since: Timestamp::ZERO,
            tracker: Tracker::new(options.thresholds),
            down_reason: "not started yet".into(),
            last_health: None,
            starts: 0,
            last_start: 0,
            last_exit: 0,
        }
    }

    const fn health(&self) -> (HealthStatus, &Label) {
        match self.state {
            ServiceState::Running => (self.tracker.status(), self.tracker.detail()),
            ServiceState::Waiting | ServiceState::Down => {
                (HealthStatus::Unhealthy, &self.down_reason)
            }
            ServiceState::Finished | ServiceState::Ignored => {
                (HealthStatus::Healthy, &self.down_reason)
            }
        }
    }
}
