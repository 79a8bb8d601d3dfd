//! Tests of the monitor and its failover.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::join;

use super::faulty_backend::{Faults, FaultyBackend};
use super::fixture::{Fixture, on_faulty_backend};
use crate::event::HealthStatus::{self, Healthy, Unhealthy};
use crate::event::{Event, ProcessEvent, RegistryEvent};
use crate::registry::consistent::ConsistentConfig;
use crate::registry::data::Registration;
use crate::registry::{
    BackendConfig, FailOver, MonitorConfig, Registry, RegistryConfig, SwitchOptions,
};

const SECOND: Duration = Duration::from_secs(1);

type Monitored = (Arc<Faults>, Registry);

async fn monitored(fixture: &Fixture, monitor: MonitorConfig) -> Monitored {
    let (faults, spec) = FaultyBackend::spec("faulty");
    let config = RegistryConfig::new().monitor(monitor);
    (faults, fixture.start_on(spec, config).await)
}

fn transitions(fixture: &Fixture) -> Vec<(HealthStatus, HealthStatus)> {
    let mut transitions = Vec::new();
    for event in fixture.events() {
        if let RegistryEvent::BackendHealthChanged { from, to, .. } = event {
            transitions.push((from, to));
        }
    }
    transitions
}

fn incidents(fixture: &Fixture) -> Vec<String> {
    let incidents = crate::testing::incidents(&fixture.node).into_iter();
    let texts = incidents.map(|(_, what)| what);
    texts.filter(|what| what.contains("fail-over")).collect()
}

#[test]
fn health_change_is_emitted_once_after_the_threshold() {
    on_faulty_backend(async |fixture| {
        let (faults, registry) = monitored(&fixture, MonitorConfig::new()).await;

        faults.set_health(Unhealthy);
        fixture.sleep(SECOND * 5 / 2).await;
        assert_eq!(transitions(&fixture), []);
        fixture.sleep(SECOND * 3).await;
        assert_eq!(transitions(&fixture), [(Healthy, Unhealthy)]);
        faults.set_health(Healthy);
        fixture.sleep(SECOND * 5).await;
        let expected = [(Healthy, Unhealthy), (Unhealthy, Healthy)];
        assert_eq!(transitions(&fixture), expected);
        assert_eq!(registry.backend_kind(), "faulty");
    });
}

#[test]
fn restarted_monitor_reports_the_recovery() {
    on_faulty_backend(async |fixture| {
        let (faults, _registry) = monitored(&fixture, MonitorConfig::new()).await;
        faults.set_health(Unhealthy);
        fixture.sleep(SECOND * 5).await;
        let mut events = fixture.node.test_runtime().events().into_iter();
        let monitor = events.find_map(|event| {
            let Event::Process(ProcessEvent::Spawned { process, path, .. }) = event else {
                return None;
            };
            path.ends_with("/monitor").then_some(process)
        });
        fixture.kill(monitor.unwrap()).await;
        faults.set_health(Healthy);
        fixture.sleep(SECOND * 5).await;
        assert_eq!(transitions(&fixture).last(), Some(&(Unhealthy, Healthy)));
    });
}

#[test]
fn failing_writes_mark_a_backend_unhealthy() {
    on_faulty_backend(async |fixture| {
        let (faults, registry) = monitored(&fixture, MonitorConfig::new()).await;
        faults.reject_writes.store(true, Ordering::SeqCst);
        let process = fixture.idle_process();
        for _ in 0..10 {
            let registration = Registration::new("names", "a", process);
            registry.register(registration).await.unwrap_err();
            fixture.sleep(SECOND / 2).await;
        }
        assert_eq!(transitions(&fixture).first(), Some(&(Healthy, Unhealthy)));
    });
}

#[test]
fn drain_suspends_the_failover_until_a_switch() {
    on_faulty_backend(async |fixture| {
        let monitor = MonitorConfig::new().fail_over(FailOver::to(BackendConfig::memory()));
        let backend = BackendConfig::consistent(ConsistentConfig::default());
        let config = RegistryConfig::new().monitor(monitor).backend(backend);
        let spec = config.backend_spec().unwrap();
        let registry = fixture.start_on(spec, config).await;
        assert_eq!(registry.drain().await, Ok(0));
        fixture.sleep(SECOND * 5).await;
        assert_eq!(registry.backend_kind(), "consistent");
        assert_eq!(incidents(&fixture), Vec::<String>::new());

        let (faults, spec) = FaultyBackend::spec("faulty");
        let options = SwitchOptions::within(SECOND);
        registry.switch_to(spec, options).await.unwrap();
        faults.set_health(Unhealthy);
        fixture.sleep(SECOND * 5).await;
        assert_eq!(registry.backend_kind(), "memory");
    });
}

#[test]
fn failover_that_has_begun_does_not_undo_a_drain() {
    on_faulty_backend(async |fixture| {
        let monitor = MonitorConfig::new().fail_over(FailOver::to(BackendConfig::memory()));
        let (faults, registry) = monitored(&fixture, monitor).await;
        faults.can_drain.store(true, Ordering::SeqCst);
        faults.delay_responses(true);
        faults.set_health(Unhealthy);
        let respond = async {
            fixture.sleep(SECOND * 7 / 2).await;
            faults.delay_responses(false);
        };
        assert_eq!(join(registry.drain(), respond).await.0, Ok(0));
        fixture.sleep(SECOND * 5).await;
        assert_eq!(registry.backend_kind(), "faulty");
        let incidents = incidents(&fixture);
        assert_eq!(incidents.len(), 1, "{incidents:?}");
        assert!(incidents[0].contains("has been drained"), "{incidents:?}");
    });
}

#[test]
fn lossy_failover_is_rejected_with_an_incident() {
    on_faulty_backend(async |fixture| {
        let fail_over = FailOver::to(BackendConfig::partitioned(2));
        let monitor = MonitorConfig::new().fail_over(fail_over);
        let (faults, registry) = monitored(&fixture, monitor).await;
        let process = fixture.idle_process();
        let registration = Registration::new("names", "a", process);
        registry.register(registration).await.unwrap();
        faults.reject_export.store(true, Ordering::SeqCst);
        faults.set_health(Unhealthy);
        fixture.sleep(SECOND * 7 / 2).await;
        assert_eq!(registry.backend_kind(), "faulty");
        assert_eq!(registry.whereis("names", "a"), Ok(Some(process)));
        let incidents = incidents(&fixture);
        assert_eq!(incidents.len(), 1, "{incidents:?}");
        assert!(incidents[0].contains("export refused"), "{incidents:?}");
        faults.reject_export.store(false, Ordering::SeqCst);
        fixture.sleep(SECOND).await;
        assert_eq!(registry.backend_kind(), "partitioned");
        assert_eq!(registry.whereis("names", "a"), Ok(Some(process)));
        fixture.kill(process).await;
        assert_eq!(registry.whereis("names", "a"), Ok(None));
        assert_eq!(self::incidents(&fixture), incidents);
    });
}
