//! Test-controlled services and helpers that summarize their events.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use crate::boot::{BootSpec, Health, HealthCheck, ServiceSpec};
use crate::event::{BootEvent, Event, HealthStatus};
use crate::label::Label;
use crate::process::{Context, ExitReason, Node};
use crate::runtime::Clock;
use crate::supervision::{ChildSpec, ShutdownPolicy};
use crate::testing::{self};
pub(super) use crate::testing::{millis, seconds};

const SEEDS: u64 = 30;

/// See [`testing::for_each_seed`].
pub(super) fn for_all_seeds<F: Future<Output = ()>>(body: impl Fn(Node, ServiceControl) -> F) {
    let body = |node| body(node, ServiceControl::default());
    testing::for_each_seed(SEEDS, seconds(600), body);
}

/// Controls the behaviour of services and health checks from a test.
#[derive(Clone, Default)]
pub(super) struct ServiceControl(Arc<Mutex<BTreeMap<String, Action>>>);

/// The behaviour of a service or health check.
#[derive(Clone, PartialEq)]
pub(super) enum Action {
    /// Exit with this reason.
    Exit(ExitReason),
    /// Panic.
    Panic,
    /// Hang and ignore all requests.
    Hang,
    /// Decline to start.
    Ignore,
    /// Report degraded health.
    Degraded(&'static str),
}

impl ServiceControl {
    /// Sets the behaviour of `name` until it is changed or released.
    pub(super) fn set(&self, name: &str, action: Action) {
        self.0.lock().unwrap().insert(name.to_owned(), action);
    }

    /// Restores the default behaviour.
    pub(super) fn release(&self, name: &str) {
        self.0.lock().unwrap().remove(name);
    }

    /// Crashes the service once.
    pub(super) fn crash(&self, name: &str) {
        let exit = Action::Exit(ExitReason::failed("crash"));
        self.set(&format!("{name} once"), exit);
    }

    fn action(&self, name: &str) -> Option<Action> {
        let mut control = self.0.lock().unwrap();
        let once = control.remove(&format!("{name} once"));
        once.or_else(|| control.get(name).cloned())
    }

    /// Returns a controlled service that acknowledges its start explicitly.
    pub(super) fn service(&self, name: &str, phase: &str, dependencies: &[&str]) -> ServiceSpec {
        ServiceSpec::new(phase, self.child(name)).depends_on(dependencies.iter().copied())
    }

    pub(super) fn child(&self, name: &str) -> ChildSpec {
        let control = self.clone();
        let own = name.to_owned();
        let body = move |context: Context| service_body(context, control.clone(), own.clone());
        let child = ChildSpec::worker(name, body).acknowledged(seconds(5));
        child.shutdown(ShutdownPolicy::Timeout(seconds(2)))
    }

    /// Returns a health check that runs every second and is controlled under the key
    /// `name?`.
    pub(super) fn check(&self, name: &str) -> HealthCheck {
        let control = self.clone();
        let own = format!("{name}?");
        let check = HealthCheck::new(seconds(1), move |context, _process| {
            let action = control.action(&own);
            run_check(context, action)
        });
        check.limit(millis(100)).failures_to_unhealthy(2)
    }
}

async fn service_body(context: Context, control: ServiceControl, own: String) -> ExitReason {
    // Starting takes time, so that the order is observable.
    context.runtime().sleep(millis(1)).await;
    let mut acknowledged = false;
    loop {
        match control.action(&own) {
            Some(Action::Exit(reason)) => return reason,
            Some(Action::Panic) => panic!("injected"),
            Some(Action::Ignore) => return context.ignore(),
            Some(Action::Hang) => {
                context.trap_exit(true);
                std::future::pending::<()>().await;
            }
            Some(Action::Degraded(_)) | None => {}
        }
        if !std::mem::replace(&mut acknowledged, true) {
            context.ready();
        }
        context.runtime().sleep(millis(10)).await;
    }
}

async fn run_check(context: Context, action: Option<Action>) -> Result<Health, ExitReason> {
    match action {
        None | Some(Action::Ignore) => Ok(Health::Good),
        Some(Action::Degraded(how)) => Ok(Health::Degraded(how.into())),
        Some(Action::Exit(reason)) => Err(reason),
        Some(Action::Panic) => panic!("injected"),
        Some(Action::Hang) => {
            context.trap_exit(true);
            std::future::pending().await
        }
    }
}

/// Returns a spec with two phases; the second has the chain `store`, `web` and an
/// independent service.
///
/// `web` needs `store`, which needs `disk`; `clock` and `mail` need nothing.
pub(super) fn shop(control: &ServiceControl) -> BootSpec {
    BootSpec::new(["base", "rest"])
        .intensity(10, seconds(60))
        .service(control.service("web", "rest", &["store"]))
        .service(control.service("disk", "base", &[]))
        .service(control.service("mail", "rest", &[]))
        .service(control.service("store", "rest", &["disk"]))
        .service(control.service("clock", "base", &[]))
}

/// A [`BootEvent`] without its process, detail or exit reason.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Step<'a> {
    Planned(Vec<&'a str>),
    Phase(&'a str),
    Started(&'a str),
    Stopped(&'a str),
    /// A service, and the dependency that caused its restart.
    RestartedWith(&'a str, &'a str),
    /// A service, its previous status and its new status.
    HealthChanged(&'a str, HealthStatus, HealthStatus),
    Completed,
    Failed(&'a str),
}

/// Returns the boot events among `events`.
pub(super) fn steps(events: &[Event]) -> Vec<Step<'_>> {
    let mut steps = Vec::new();
    for event in events {
        let Event::Boot(event) = event else {
            continue;
        };
        steps.push(match event {
            BootEvent::Planned { order } => {
                Step::Planned(order.iter().map(Label::as_str).collect())
            }
            BootEvent::PhaseStarted { phase } => Step::Phase(phase),
            BootEvent::ServiceStarted { service, .. } => Step::Started(service),
            BootEvent::ServiceStopped { service } => Step::Stopped(service),
            BootEvent::DependentRestarted {
                service,
                dependency,
            } => Step::RestartedWith(service, dependency),
            BootEvent::HealthChanged {
                service, from, to, ..
            } => Step::HealthChanged(service, *from, *to),
            BootEvent::Completed => Step::Completed,
            BootEvent::Failed { service, .. } => Step::Failed(service),
        });
    }
    steps
}

/// Like [`steps`], without the health changes.
pub(super) fn lifecycle(events: &[Event]) -> Vec<Step<'_>> {
    let mut steps = steps(events);
    steps.retain(|step| !matches!(step, Step::HealthChanged(..)));
    steps
}
