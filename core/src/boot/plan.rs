//! The start order of services, from their phases and dependencies.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::error::PlanError;
use crate::label::Label;

/// A service with its phase and dependencies.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannedService {
    /// Its name.
    pub name: Label,
    /// The phase in which it starts.
    pub phase: Label,
    /// The service's dependencies, in declaration order and without duplicates.
    pub dependencies: Vec<Label>,
}

/// The start order of all services.
///
/// Services start by phase; within a phase after all their dependencies, and otherwise in
/// the order of declaration. The same declaration always gives the same order.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BootPlan {
    phases: Vec<Label>,
    services: Vec<PlannedService>,
}

impl BootPlan {
    /// Computes the start order of `services`, which are given in declaration order.
    ///
    /// # Errors
    ///
    /// See [`PlanError`]. If there are several problems, returns the first in variant
    /// order, then in declaration order.
    pub fn new(phases: Vec<Label>, services: Vec<PlannedService>) -> Result<Self, PlanError> {
        let graph = Graph::new(&phases, &services)?;
        if let Some(path) = graph.cycle() {
            let names = path.into_iter().map(|index| services[index].name.clone());
            return Err(PlanError::Cycle {
                path: names.collect(),
            });
        }
        graph.check_phases(&services)?;
        let order = graph.order();
        let mut declared: Vec<_> = services.into_iter().map(Some).collect();
        let mut take = |index: usize| declared[index].take().map(dedup_dependencies);
        let services = order.into_iter().filter_map(&mut take).collect();
        Ok(Self { phases, services })
    }

    /// Returns the phases in order. A phase can be empty.
    #[must_use]
    pub fn phases(&self) -> &[Label] {
        &self.phases
    }

    /// Returns the services in start order. They stop in reverse order.
    #[must_use]
    pub fn services(&self) -> &[PlannedService] {
        &self.services
    }

    /// Returns the service names in start order.
    #[must_use]
    pub fn order(&self) -> Vec<Label> {
        let services = self.services.iter();
        services.map(|service| service.name.clone()).collect()
    }

    /// Returns the transitive dependents of `name` in start order, or an empty list if the
    /// name is unknown.
    #[must_use]
    pub fn dependents(&self, name: &str) -> Vec<Label> {
        let mut affected = BTreeSet::from([name]);
        let mut dependents = Vec::new();
        // A service comes after its dependencies, so one pass is enough.
        for service in &self.services {
            let mut dependencies = service.dependencies.iter();
            if dependencies.any(|dependency| affected.contains(dependency.as_str())) {
                affected.insert(&service.name);
                dependents.push(service.name.clone());
            }
        }
        dependents
    }
}

fn dedup_dependencies(mut service: PlannedService) -> PlannedService {
    let mut seen = BTreeSet::new();
    service
        .dependencies
        .retain(|dependency| seen.insert(dependency.clone()));
    service
}

/// The dependency graph. Services are identified by their declaration index.
struct Graph {
    /// The phase index of each service.
    phases: Vec<usize>,
    /// The dependencies of each service.
    dependencies: Vec<Vec<usize>>,
}

/// The state of a service in the search for a cycle.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Visit {
    Unvisited,
    /// On the current search path.
    OnPath,
    Done,
}

impl Graph {
    fn new(phases: &[Label], services: &[PlannedService]) -> Result<Self, PlanError> {
        let mut phase_indices = BTreeMap::new();
        for (index, phase) in phases.iter().enumerate() {
            if phase_indices.insert(phase, index).is_some() {
                let phase = phase.clone();
                return Err(PlanError::DuplicatePhase { phase });
            }
        }
        let mut indices = BTreeMap::new();
        for (index, service) in services.iter().enumerate() {
            if indices.insert(&service.name, index).is_some() {
                let service = service.name.clone();
                return Err(PlanError::DuplicateService { service });
            }
        }
        let phase_of = |service: &PlannedService| {
            let index = phase_indices.get(&service.phase).copied();
            index.ok_or_else(|| PlanError::UnknownPhase {
                service: service.name.clone(),
                phase: service.phase.clone(),
            })
        };
        let index_of = |service: &PlannedService, dependency: &Label| {
            let index = indices.get(dependency).copied();
            index.ok_or_else(|| PlanError::UnknownDependency {
                service: service.name.clone(),
                dependency: dependency.clone(),
            })
        };
        let phases = services.iter().map(phase_of).collect::<Result<_, _>>()?;
        let dependencies = services.iter().map(|service| {
            let dependencies = service.dependencies.iter();
            dependencies
                .map(|dependency| index_of(service, dependency))
                .collect()
        });
        let dependencies = dependencies.collect::<Result<_, _>>()?;
        Ok(Self {
            phases,
            dependencies,
        })
    }

    /// Returns the first cycle. Each service depends on the next, and the last entry
    /// repeats the first.
    fn cycle(&self) -> Option<Vec<usize>> {
        let mut visits = vec![Visit::Unvisited; self.dependencies.len()];
        for root in 0..self.dependencies.len() {
            if visits[root] != Visit::Unvisited {
                continue;
            }
            visits[root] = Visit::OnPath;
            // Each service on the path, with the number of its dependencies already
            // visited. Iterative, because a long chain would overflow the stack.
            let mut path = vec![(root, 0)];
            while let Some((index, searched)) = path.last_mut() {
                let Some(next) = self.dependencies[*index].get(*searched).copied() else {
                    visits[*index] = Visit::Done;
                    path.pop();
                    continue;
                };
                *searched += 1;
                match visits[next] {
                    Visit::Done => {}
                    Visit::Unvisited => {
                        visits[next] = Visit::OnPath;
                        path.push((next, 0));
                    }
                    Visit::OnPath => {
                        let cycle = path.iter().map(|(index, _)| *index);
                        let mut cycle: Vec<_> = cycle.skip_while(|index| *index != next).collect();
                        cycle.push(next);
                        return Some(cycle);
                    }
                }
            }
        }
        None
    }

    fn check_phases(&self, services: &[PlannedService]) -> Result<(), PlanError> {
        for (index, dependencies) in self.dependencies.iter().enumerate() {
            for dependency in dependencies {
                if self.phases[*dependency] > self.phases[index] {
                    return Err(PlanError::LaterPhase {
                        service: services[index].name.clone(),
                        phase: services[index].phase.clone(),
                        dependency: services[*dependency].name.clone(),
                        dependency_phase: services[*dependency].phase.clone(),
                    });
                }
            }
        }
        Ok(())
    }

    /// Returns the service indices in start order. Requires that there is no cycle and no
    /// dependency on a later phase.
    fn order(&self) -> Vec<usize> {
        // Kahn's algorithm. Among the ready services, the earliest phase and then the earliest
        // declaration goes first.
        let mut missing = Vec::with_capacity(self.dependencies.len());
        let mut dependents = vec![Vec::new(); self.dependencies.len()];
        for (index, dependencies) in self.dependencies.iter().enumerate() {
            missing.push(dependencies.len());
            for dependency in dependencies {
                dependents[*dependency].push(index);
            }
        }
        let ready = (0..missing.len()).filter(|index| missing[*index] == 0);
        let mut ready: BTreeSet<_> = ready.map(|index| (self.phases[index], index)).collect();
        let mut order = Vec::with_capacity(self.dependencies.len());
        while let Some((_, index)) = ready.pop_first() {
            order.push(index);
            for waiting in &dependents[index] {
                missing[*waiting] -= 1;
                if missing[*waiting] == 0 {
                    ready.insert((self.phases[*waiting], *waiting));
                }
            }
        }
        order
    }
}
