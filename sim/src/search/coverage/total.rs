//! The combined coverage of many runs.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::protocol_phase::ProtocolPhase;
use super::run_coverage::RunCoverage;
use crate::record::RunReport;
use crate::trace::EventKind;

/// The combined coverage of many runs: which faults hit which phases, and which events
/// occurred.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Coverage {
    scenarios: BTreeMap<String, ScenarioCoverage>,
    events: BTreeSet<String>,
    runs: u64,
}

/// The coverage of one scenario's runs.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct ScenarioCoverage {
    planned: BTreeSet<String>,
    phases: BTreeSet<ProtocolPhase>,
    struck: BTreeMap<(String, ProtocolPhase), u64>,
}

/// The coverage of one combination of fault and phase.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Cell {
    /// The name of the fault.
    pub fault: String,
    /// The phase.
    pub phase: ProtocolPhase,
    /// Number of episodes of the fault that took effect on a node in this phase.
    pub effective: u64,
    /// The scenarios that plan the fault and reach the phase, and so could cover this cell.
    pub possible_in: Vec<String>,
}

impl Coverage {
    /// Creates an empty coverage record.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a run of a scenario.
    pub fn add(&mut self, scenario: &str, report: &RunReport, run: &RunCoverage) {
        self.runs += 1;
        self.events.extend(run.events.iter().cloned());
        let of = self.scenarios.entry(scenario.to_owned()).or_default();
        of.phases.extend(&run.phases);
        let planned = report.episodes.iter().map(|episode| &episode.fault);
        of.planned.extend(planned.cloned());
        for (_, fault, phase) in &run.struck {
            *of.struck.entry((fault.clone(), *phase)).or_default() += 1;
        }
    }

    /// Returns the number of runs added.
    #[must_use]
    pub const fn runs(&self) -> u64 {
        self.runs
    }

    /// Returns a cell for every planned fault and every phase, ordered by fault and then
    /// phase.
    #[must_use]
    pub fn cells(&self) -> Vec<Cell> {
        let faults: BTreeSet<_> = self.scenarios.values().flat_map(|of| &of.planned).collect();
        let cells = faults.into_iter().flat_map(|fault| {
            let phases = ProtocolPhase::ALL.into_iter();
            phases.map(|phase| self.cell(fault, phase))
        });
        cells.collect()
    }

    fn cell(&self, fault: &str, phase: ProtocolPhase) -> Cell {
        let key = (fault.to_owned(), phase);
        let struck = self.scenarios.values().filter_map(|of| of.struck.get(&key));
        let possible = self
            .scenarios
            .iter()
            .filter(|(_, of)| of.planned.contains(fault) && of.phases.contains(&phase));
        Cell {
            effective: struck.sum(),
            possible_in: possible.map(|(scenario, _)| scenario.clone()).collect(),
            fault: key.0,
            phase,
        }
    }

    /// Returns the event kinds that never occurred.
    #[must_use]
    pub fn events_never_seen(&self) -> Vec<EventKind> {
        let never = |kind: &EventKind| !self.events.contains(kind.name());
        EventKind::all().filter(never).collect()
    }
}
