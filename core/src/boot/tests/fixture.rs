//! Test-controlled services and helpers that summarize their events.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::boot::{BootSpec, Health, HealthCheck, ServiceSpec};
use crate::event::{BootEvent, Event, HealthStatus};
use crate::process::{Context, ExitReason, Node};
use crate::runtime::Clock;
use crate::supervision::{ChildSpec, ShutdownPolicy};
use crate::testing::{self, TestRuntime};

pub(super) type Rt = TestRuntime;

const SEEDS: u64 = 30;

pub(super) const fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

pub(super) const fn millis(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// See [`testing::story`].
pub(super) fn story<F: Future<Output = ()>>(body: impl Fn(Node<Rt>) -> F) {
    testing::story(SEEDS, seconds(600), body);
}

/// Controls the behaviour of services and health checks from a test.
#[derive(Clone, Default)]
pub(super) struct ServiceControl(Arc<Mutex<BTreeMap<String, Act>>>);

/// The behaviour of a service or health check.
#[derive(Clone, PartialEq)]
pub(super) enum Act {
    /// Exit with this reason.
    End(ExitReason),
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
    /// Sets the behaviour of `who` until it is changed or released.
    pub(super) fn tell(&self, who: &str, act: Act) {
        self.0.lock().unwrap().insert(who.to_owned(), act);
    }

    /// Restores the default behaviour.
    pub(super) fn release(&self, who: &str) {
        self.0.lock().unwrap().remove(who);
    }

    /// Crashes the service once.
    pub(super) fn crash(&self, who: &str) {
        self.tell(
            &format!("{who} once"),
            Act::End(ExitReason::failed("crash")),
        );
    }

    fn told(&self, who: &str) -> Option<Act> {
        let mut control = self.0.lock().unwrap();
        let once = control.remove(&format!("{who} once"));
        once.or_else(|| control.get(who).cloned())
    }

    /// Returns a controlled service that acknowledges its start explicitly.
    pub(super) fn service(&self, name: &str, phase: &str, needs: &[&str]) -> ServiceSpec<Rt> {
        ServiceSpec::new(phase, self.child(name)).depends_on(needs.iter().copied())
    }

    pub(super) fn child(&self, name: &str) -> ChildSpec<Rt> {
        let (control, own) = (self.clone(), name.to_owned());
        let body = move |context: Context<Rt>| service_body(context, control.clone(), own.clone());
        let child = ChildSpec::worker(name, body).acknowledged(seconds(5));
        child.shutdown(ShutdownPolicy::Timeout(seconds(2)))
    }

    /// Returns a health check that runs every second and is controlled under the key
    /// `name?`.
    pub(super) fn check(&self, name: &str) -> HealthCheck<Rt> {
        let (control, own) = (self.clone(), format!("{name}?"));
        let check = HealthCheck::new(seconds(1), move |context, _process| {
            let told = control.told(&own);
            answer(context, told)
        });
        check.limit(millis(100)).failures_to_unhealthy(2)
    }
}

async fn service_body(context: Context<Rt>, control: ServiceControl, own: String) -> ExitReason {
    // Starting takes time, so that the order is observable.
    context.runtime().sleep(millis(1)).await;
    let mut acknowledged = false;
    loop {
        match control.told(&own) {
            Some(Act::End(reason)) => return reason,
            Some(Act::Panic) => panic!("told to"),
            Some(Act::Ignore) => return context.ignore(),
            Some(Act::Hang) => {
                context.trap_exit(true);
                std::future::pending::<()>().await;
            }
            Some(Act::Degraded(_)) | None => {}
        }
        if !std::mem::replace(&mut acknowledged, true) {
            context.ready();
        }
        context.runtime().sleep(millis(10)).await;
    }
}

async fn answer(context: Context<Rt>, told: Option<Act>) -> Result<Health, ExitReason> {
    match told {
        None | Some(Act::Ignore) => Ok(Health::Good),
        Some(Act::Degraded(how)) => Ok(Health::Degraded(how.into())),
        Some(Act::End(reason)) => Err(reason),
        Some(Act::Panic) => panic!("told to"),
        Some(Act::Hang) => {
            context.trap_exit(true);
            std::future::pending().await
        }
    }
}

/// Returns a spec with two phases; the second has the chain `store`, `web` and an
/// independent service.
///
/// `web` needs `store`, which needs `disk`; `clock` and `mail` need nothing.
pub(super) fn shop(control: &ServiceControl) -> BootSpec<Rt> {
    BootSpec::new(["base", "rest"])
        .intensity(10, seconds(60))
        .service(control.service("web", "rest", &["store"]))
        .service(control.service("disk", "base", &[]))
        .service(control.service("mail", "rest", &[]))
        .service(control.service("store", "rest", &["disk"]))
        .service(control.service("clock", "base", &[]))
}

/// Summarizes the boot events: `[base` phase, `+a` started, `-a` stopped, `a<b` restarted
/// with b, `a:HU` health from H to U, `done`, `failed a`.
pub(super) fn script(node: &Node<Rt>) -> String {
    let mut words = Vec::new();
    for event in node.runtime().events() {
        let Event::Boot(event) = event else {
            continue;
        };
        words.push(match event {
            BootEvent::Planned { order } => order.join(","),
            BootEvent::PhaseStarted { phase } => format!("[{phase}"),
            BootEvent::ServiceStarted { service, .. } => format!("+{service}"),
            BootEvent::ServiceStopped { service } => format!("-{service}"),
            BootEvent::DependentRestarted {
                service,
                dependency,
            } => format!("{service}<{dependency}"),
            BootEvent::HealthChanged {
                service, from, to, ..
            } => {
                format!("{service}:{}{}", letter(from), letter(to))
            }
            BootEvent::Completed => "done".to_owned(),
            BootEvent::Failed { service, .. } => format!("failed {service}"),
        });
    }
    words.join(" ")
}

/// As [`script`], without health.
pub(super) fn moves(node: &Node<Rt>) -> String {
    let script = script(node);
    let words = script.split(' ').filter(|word| !word.contains(':'));
    words.collect::<Vec<_>>().join(" ")
}

const fn letter(health: HealthStatus) -> char {
    match health {
        HealthStatus::Healthy => 'H',
        HealthStatus::Degraded => 'D',
        HealthStatus::Unhealthy => 'U',
    }
}
