//! Boots random service graphs and checks start order, restarts, health and status.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use steadfast::Label;
use steadfast::boot::{
    Boot, BootError, BootRef, BootSpec, BootState, Health, HealthCheck, RestartServiceError,
    ServiceSpec, ServiceState,
};
use steadfast::event::HealthStatus;
use steadfast::process::{Context, ExitReason, Node};
use steadfast::supervision::{Backoff, ChildSpec};
use steadfast_sim::{Scenario, World};

use crate::common::model::{
    Checked, LONG, Workload, builder, expect_counts, expect_eq, expect_matches, idle, ms,
};
use crate::common::{Rng, actions};

const NAMES: [&str; 5] = ["a", "b", "c", "d", "e"];
const PHASES: [&str; 2] = ["early", "late"];
const DELAY: Duration = ms(40);
const CHECK_INTERVAL: Duration = ms(200);

actions! {
    enum Action {
        DeclineStart = "ignore",
        Restart = "restart",
        Crash = "crash",
        FailStart = "fail_start",
        InvalidSpec = "invalid",
    }
}

const WORKLOAD: Workload<Action> = Workload::DEFAULT.operations(3);

pub(crate) fn scenario() -> Arc<dyn Scenario> {
    let description =
        "services with random dependencies start, restart and stop; their status matches a model";
    builder("boot_model", description, WORKLOAD, run).build()
}

struct Graph {
    /// The dependencies of each service. They all have lower indices than the service.
    needs: Vec<Vec<usize>>,
    /// The services in declaration order.
    declared: Vec<usize>,
    /// The first service of the second phase.
    late: usize,
    /// The service whose starts fail.
    broken: Option<usize>,
}

impl Graph {
    fn generate(rng: &mut Rng) -> Self {
        let mut declared = Vec::from_iter(0..NAMES.len());
        let needs = declared
            .iter()
            .map(|service| (0..*service).filter(|_| rng.chance(0.35)).collect())
            .collect();
        declared.sort_by_cached_key(|_| rng.between(0, 99));
        let late = rng.between(0, 5) as usize;
        Self {
            needs,
            declared,
            late,
            broken: None,
        }
    }

    fn depends(&self, service: usize, on: usize) -> bool {
        service == on
            || self.needs[service]
                .iter()
                .any(|needed| self.depends(*needed, on))
    }

    /// Returns the expected start order: by phase, and within a phase the first declared
    /// service whose dependencies have started.
    fn order(&self) -> Vec<usize> {
        let mut order = Vec::new();
        loop {
            let waiting = self
                .declared
                .iter()
                .filter(|service| !order.contains(*service));
            let ready = waiting.filter(|service| {
                self.needs[**service]
                    .iter()
                    .all(|needed| order.contains(needed))
            });
            match ready.min_by_key(|service| **service >= self.late) {
                Some(next) => order.push(*next),
                None => return order,
            }
        }
    }

    fn spec(&self) -> BootSpec {
        let backoff = Backoff {
            base: DELAY,
            factor: 1.0,
            cap: DELAY,
            jitter: 0.0,
            reset_after: LONG,
        };
        let mut spec = BootSpec::new(PHASES).backoff(backoff);
        for &service in &self.declared {
            let is_broken = self.broken == Some(service);
            let child = ChildSpec::worker(NAMES[service], move |context: Context| async move {
                if is_broken {
                    return ExitReason::failed("broken");
                }
                context.ready();
                std::future::pending().await
            });
            let needs = self.needs[service].iter().map(|needed| NAMES[*needed]);
            spec = spec.service(
                ServiceSpec::new(
                    PHASES[usize::from(service >= self.late)],
                    child.acknowledged(LONG),
                )
                .depends_on(needs.clone().chain(needs))
                .health(check(CHECK_INTERVAL)),
            );
        }
        spec
    }
}

fn check(interval: Duration) -> HealthCheck {
    HealthCheck::new(interval, |_, _| {
        std::future::ready(Ok::<_, ExitReason>(Health::Good))
    })
}

fn names(services: impl IntoIterator<Item = usize>) -> Vec<Label> {
    services
        .into_iter()
        .map(|service| NAMES[service].into())
        .collect()
}

async fn run(world: World, context: Context) -> Checked {
    let node = context.node();
    for (action, mut rng) in WORKLOAD.steps(&world) {
        let mut graph = Graph::generate(&mut rng);
        let service = rng.between(0, 4) as usize;
        match action {
            Action::InvalidSpec => invalid_specs(&graph)?,
            Action::FailStart => {
                graph.broken = Some(service);
                let error = Boot::start(node, "boot", graph.spec()).await.err();
                let service = NAMES[service].into();
                let reason = ExitReason::failed("broken");
                expect_eq!(
                    "a failed boot",
                    error,
                    Some(BootError::ServiceFailed { service, reason }),
                )?;
            }
            Action::Restart | Action::Crash => {
                let boot = Boot::start(node, "boot", graph.spec()).await?;
                expect_eq!("the order", boot.plan().order(), names(graph.order()))?;
                expect_eq!("the phases", boot.plan().phases(), &PHASES.map(Label::from))?;
                let status = boot.status();
                expect_eq!(
                    "a completed boot",
                    (status.state, status.overall()),
                    (BootState::Running, HealthStatus::Healthy)
                )?;
                expect_counts(
                    &world,
                    "boot",
                    &[
                        ("planned", 1),
                        ("phase_started", PHASES.len()),
                        ("completed", 1),
                    ],
                );
                world.sleep(ms(100)).await;
                restart(&context, &graph, &boot, service, action == Action::Crash).await?;
                let restarted = (0..NAMES.len())
                    .filter(|other| graph.depends(*other, service))
                    .count();
                expect_counts(
                    &world,
                    "boot",
                    &[
                        ("service_stopped", restarted),
                        ("dependent_restarted", restarted - 1),
                        ("health_changed", 2 * restarted),
                    ],
                );
                end(node, &boot, rng.chance(0.5)).await?;
            }
            Action::DeclineStart => decline_start(&world, node).await?,
        }
        expect_eq!("processes after a boot", node.process_count(), 1)?;
    }
    Ok(())
}

async fn restart(
    context: &Context,
    graph: &Graph,
    boot: &BootRef,
    service: usize,
    crashes: bool,
) -> Checked {
    let name = NAMES[service];
    let dependents = graph
        .order()
        .into_iter()
        .filter(|other| *other != service && graph.depends(*other, service));
    expect_eq!(
        "dependents",
        boot.plan().dependents(name),
        names(dependents),
    )?;
    if crashes {
        context.node().kill(
            boot.service(name)?
                .process
                .ok_or("a service has no process")?,
        );
        context.sleep(DELAY / 2).await;
        expect_eq!(
            "during the back-off",
            (boot.service(name)?.state, boot.status().overall()),
            (ServiceState::Down, HealthStatus::Unhealthy),
        )?;
    } else {
        boot.restart_service(name, LONG).await?;
    }
    context.sleep(DELAY).await;
    for planned in boot.plan().services() {
        let other = NAMES
            .iter()
            .position(|name| **name == *planned.name)
            .ok_or("an unknown service")?;
        expect_eq!(
            "dependencies",
            &planned.dependencies,
            &names(graph.needs[other].clone()),
        )?;
        let status = boot.service(&planned.name)?;
        let age = status.running_for.map(|age| age.as_millis());
        expect_matches!(
            "depends, starts, ms since the start",
            (graph.depends(other, service), status.starts, age),
            (true, 2, Some(15..45)) | (false, 1, Some(135..170))
        )?;
    }
    Ok(())
}

/// Checks that a cycle, an invalid restart limit or an invalid health check is rejected.
fn invalid_specs(graph: &Graph) -> Checked {
    let with = |check| {
        graph
            .spec()
            .service(ServiceSpec::new(PHASES[0], idle("checked")).health(check))
    };
    let cyclic = ServiceSpec::new(PHASES[0], idle("own")).depends_on(["own"]);
    for (spec, expected) in [
        (graph.spec().service(cyclic), "cycle"),
        (
            graph.spec().intensity(1, Duration::ZERO),
            "period of a restart limit is zero",
        ),
        (with(check(Duration::ZERO).limit(DELAY)), "interval is zero"),
        (with(check(DELAY).limit(Duration::ZERO)), "timeout is zero"),
        (
            with(check(DELAY).failures_to_unhealthy(0)),
            "threshold is zero",
        ),
    ] {
        let error = Boot::child_spec("boot", spec).err();
        let text = error.map(|error| ExitReason::error(&error).to_string());
        expect_matches!("an invalid spec", text, Some(text) if text.contains(expected))?;
    }
    Ok(())
}

async fn end(node: &Node, boot: &BootRef, is_killed: bool) -> Checked {
    if is_killed {
        let top = boot.supervisor().ok_or("a boot has no supervisor")?;
        node.kill(top.id());
        expect_eq!(
            "the reason of a kill",
            top.ended().await,
            ExitReason::Killed
        )?;
    } else {
        drop(boot.stop(LONG).await?);
    }
    let status = boot.status();
    expect_eq!(
        "an ended boot",
        (status.state, status.overall()),
        (BootState::Stopped, HealthStatus::Unhealthy),
    )?;
    for service in status.services {
        expect_eq!(
            "a service of an ended boot",
            (service.state, service.process),
            (ServiceState::Down, None),
        )?;
        let words = if is_killed {
            "terminated with the boot"
        } else {
            "not running"
        };
        expect_matches!("its detail", service.detail, detail if detail.contains(words))?;
    }
    let restarted = boot.restart_service(NAMES[0], LONG).await;
    expect_eq!(
        "a restart after the end",
        restarted,
        Err(RestartServiceError::NotRunning),
    )
}

/// Checks that a service that declines to start after a restart becomes healthy again.
async fn decline_start(world: &World, node: &Node) -> Checked {
    let starts = AtomicUsize::new(0);
    let child = ChildSpec::worker("a", move |context: Context| {
        let is_first = starts.fetch_add(1, Ordering::Relaxed) == 0;
        async move {
            if is_first {
                context.ready();
                std::future::pending::<()>().await;
            }
            context.ignore()
        }
    });
    let spec = BootSpec::new(PHASES).service(ServiceSpec::new(PHASES[0], child.acknowledged(LONG)));
    let boot = Boot::start(node, "boot", spec).await?;
    boot.restart_service("a", LONG).await?;
    expect_counts(world, "boot", &[("health_changed", 2)]);
    let status = boot.service("a")?;
    expect_eq!(
        "a service that declines",
        (status.state, &*status.detail),
        (ServiceState::Ignored, "declined to start"),
    )?;
    Ok(boot.stop(LONG).await.map(drop)?)
}
