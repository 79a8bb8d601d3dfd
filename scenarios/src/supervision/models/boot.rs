//! Boots random service graphs and checks start order, restarts, health and status.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use steadfast::__private::collections::SortedSet;
use steadfast::Label;
use steadfast::boot::{
    Boot, BootError, BootRef, BootSpec, BootState, Health, HealthCheck, PlanError,
    RestartServiceError, ServiceSpec, ServiceState,
};
use steadfast::event::HealthStatus;
use steadfast::process::{Context, ExitReason, Node};
use steadfast::supervision::{Backoff, ChildSpec};
use steadfast_sim::{Scenario, World};

use crate::common::model::{
    Checked, LONG, Workload, builder, expect_counts, expect_eq, expect_matches, ms,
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
        FailCheck = "fail_check",
        FailStart = "fail_start",
        Cycle = "cycle",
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
    /// Index of the service whose starts and health checks fail. Out of range if there is
    /// none.
    broken: Arc<AtomicUsize>,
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
            broken: Arc::new(usize::MAX.into()),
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
            let broken = self.broken.clone();
            let works = move || {
                if broken.load(Ordering::Relaxed) == service {
                    Err(ExitReason::failed("broken"))
                } else {
                    Ok(Health::Good)
                }
            };
            let starts = works.clone();
            let child = ChildSpec::worker(NAMES[service], move |context: Context| {
                let started = starts();
                async move {
                    started?;
                    context.ready();
                    std::future::pending::<Result<(), ExitReason>>().await
                }
            });
            let check = HealthCheck::new(CHECK_INTERVAL, move |_, _| std::future::ready(works()));
            let needs = self.needs[service].iter().map(|needed| NAMES[*needed]);
            spec = spec.service(
                ServiceSpec::new(
                    PHASES[usize::from(service >= self.late)],
                    child.acknowledged(LONG),
                )
                .depends_on(needs.clone().chain(needs))
                .health(check.failures_to_unhealthy(2).successes_to_healthy(2)),
            );
        }
        spec
    }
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
            Action::Cycle => cycle(&mut graph, service)?,
            Action::InvalidSpec => {
                let spec = graph.spec().intensity(1, Duration::ZERO);
                expect_matches!(
                    "a period of zero",
                    Boot::child_spec("boot", spec).map(drop),
                    Err(_)
                )?;
            }
            Action::FailStart => {
                graph.broken.store(service, Ordering::Relaxed);
                let error = Boot::start(node, "boot", graph.spec()).await.err();
                let service = NAMES[service].into();
                let reason = ExitReason::failed("broken");
                expect_eq!(
                    "a failed boot",
                    error,
                    Some(BootError::ServiceFailed { service, reason }),
                )?;
            }
            Action::Restart | Action::Crash | Action::FailCheck => {
                let boot = Boot::start(node, "boot", graph.spec()).await?;
                expect_eq!("the order", boot.plan().order(), names(graph.order()))?;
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
                if action == Action::FailCheck {
                    fail_check(&world, &graph, &boot, service).await?;
                } else {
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
                }
                end(node, &boot, rng.chance(0.5)).await?;
            }
            Action::DeclineStart => decline_start(&world, node).await?,
        }
        expect_eq!("processes after a boot", node.process_count(), 1)?;
    }
    Ok(())
}

/// Checks that a cycle error lists each service of the cycle once and ends with the first
/// one.
fn cycle(graph: &mut Graph, service: usize) -> Checked {
    let needed = (0..service).find(|other| graph.depends(service, *other));
    graph.needs[needed.unwrap_or(service)].push(service);
    let Err(PlanError::Cycle { path }) = graph.spec().plan() else {
        return Err(format!("no cycle is found in {:?}", graph.needs).into());
    };
    let path = Vec::from_iter(
        path.iter()
            .filter_map(|name| NAMES.iter().position(|known| **known == **name)),
    );
    let is_path = path
        .windows(2)
        .all(|pair| graph.needs[pair[0]].contains(&pair[1]));
    let is_cycle = is_path
        && path.len() > 1
        && SortedSet::from_iter(&path).len() == path.len() - 1
        && path.first() == path.last();
    expect_eq!(
        &format!("the error names a cycle: {path:?}"),
        is_cycle,
        true,
    )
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
            boot.service(name)?.state,
            ServiceState::Down,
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

/// Checks that two consecutive results change the health status, and a single result does
/// not.
async fn fail_check(world: &World, graph: &Graph, boot: &BootRef, service: usize) -> Checked {
    use HealthStatus::{Healthy, Unhealthy};
    let none = usize::MAX;
    let steps = [
        (none, Healthy),
        (service, Healthy),
        (none, Healthy),
        (service, Healthy),
        (service, Unhealthy),
        (none, Unhealthy),
        (none, Healthy),
    ];
    for (broken, health) in steps {
        graph.broken.store(broken, Ordering::Relaxed);
        world.sleep(CHECK_INTERVAL).await;
        expect_eq!("health", boot.status().overall(), health)?;
    }
    expect_counts(world, "boot", &[("health_changed", 2)]);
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
