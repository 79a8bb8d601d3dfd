//! The inputs of a kept failure that have changed since it was recorded.

use super::generated::{generated_plans, plan_of_seed};
use crate::record::Build;
use crate::run::Scenario;
use crate::search::capsule::StoredRun;

impl StoredRun {
    /// Returns a remark for a failure if the test could not generate this plan today.
    #[must_use]
    pub fn mismatch_with(&self, scenario: &dyn Scenario) -> Option<String> {
        missing_premises(scenario, self).or_else(|| foreign_fault(scenario, self))
    }
}

/// Returns a phrase for each changed input.
pub(super) fn changed_inputs(scenario: &dyn Scenario, stored: &StoredRun) -> Vec<&'static str> {
    let mut changed = Vec::new();
    if let (Some(capsule), Ok(build)) = (&stored.capsule, Build::current()) {
        if capsule.build.version != build.version {
            changed.push("the version of Steadfast");
        }
        changed.extend((capsule.build.executable != build.executable).then_some("the executable"));
    }
    changed.extend((stored.plan.scenario != scenario.name()).then_some("the name of the test"));
    changed.extend(stored.changed_files().map(|_| "the programs' files"));
    if let (Some(origin), Some(premises)) = (&stored.origin, scenario.premises(stored.plan.seed))
        && !origin.hosts.is_empty()
        && origin.hosts != premises.hosts
    {
        changed.push("the hosts");
    }
    if let Some(original) = stored.original()
        && plan_of_seed(scenario, original.seed).is_some_and(|now| now.limits != original.limits)
    {
        changed.push("the duration or another limit");
    }
    changed.extend(missing_premises(scenario, stored).map(|_| "the test's premises"));
    changed
}

/// Returns a remark if the stored plan is not one that the test could generate today.
pub(super) fn missing_premises(scenario: &dyn Scenario, stored: &StoredRun) -> Option<String> {
    stored.failure()?;
    let plan = &stored.plan;
    let premises = scenario.premises(plan.seed)?;
    let nodes = plan_of_seed(scenario, plan.seed)?.topology.nodes;
    let mut hosts = stored.origin.iter().flat_map(|origin| &origin.hosts);
    let scheduled = stored.origin.as_ref().and_then(|origin| origin.scheduled);
    let missing = if nodes != plan.topology.nodes {
        "another number of nodes"
    } else if hosts.any(|host| !premises.hosts.contains(&host.as_str())) {
        "other hosts"
    } else if !premises.hold_in(plan) || scheduled > Some(premises.episodes.len()) {
        "other scheduled faults"
    } else {
        return None;
    };
    Some(format!(
        "the capsule has {missing} than the test: if the test relies on them, record it again"
    ))
}

/// Returns a remark if a test's capsule has a kind of fault that the test no longer generates.
fn foreign_fault(scenario: &dyn Scenario, stored: &StoredRun) -> Option<String> {
    stored.origin.as_ref()?.scheduled?;
    let generated = generated_plans(scenario, stored.original()?.seed);
    let episodes = generated.iter().flat_map(|plan| &plan.episodes);
    let known = Vec::from_iter(episodes.map(|episode| episode.fault.word()));
    let mut kinds = stored
        .plan
        .episodes
        .iter()
        .map(|episode| episode.fault.word());
    let kind = kinds.find(|kind| !known.contains(kind))?;
    Some(format!(
        "the capsule has the fault `{kind}`, which the test no longer generates"
    ))
}
