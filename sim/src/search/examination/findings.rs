//! The findings that have not failed a test's runs, as one doubt or note for each site.

use super::{Examination, observations};
use crate::check::ownership::{Finding, Problem};
use crate::run::runtime::ownership::{Consequence, Observation, Policy};
use crate::search::verdict::Doubt;

/// Returns the finding of the lowest seed for each problem and site, among the selected seeds.
pub(crate) fn first_findings(
    policy: &Policy,
    is_selected: impl Fn(u64) -> bool,
) -> Result<Vec<(u64, Finding)>, String> {
    let mut found = Vec::new();
    for (seed, observation) in observations(policy)? {
        if let Observation::Finding(finding) = observation
            && is_selected(seed)
        {
            found.push((seed, finding));
        }
    }
    found.sort_by_key(|(seed, finding)| (finding.problem, finding.site.clone(), *seed));
    found.dedup_by_key(|(_, finding)| (finding.problem, finding.site.clone()));
    Ok(found)
}

/// Adds the findings of a test's runs to its examination.
pub(super) fn add_findings(policy: &Policy, result: &mut Examination) -> Result<(), String> {
    for (seed, finding) in first_findings(policy, |_| true)? {
        let text = format!("seed {seed}: {finding}");
        match policy.consequence(finding.problem) {
            // The repetitions of a census run fail only because of a leak.
            Consequence::Fails(_) | Consequence::Inconclusive => {
                let mut remedy = policy.syntax.allow_site(finding.site.pattern());
                if finding.problem == Problem::UnexaminedGrowth {
                    remedy = format!("let the clients make new requests in each run; {remedy}");
                }
                result.doubts.push(Doubt::new(text, remedy));
            }
            Consequence::Note => result.notes.push(text),
            Consequence::None => {}
        }
    }
    if policy.observations.is_none() {
        let reason = "the findings of the runs are lost";
        let remedy = "make the temporary directory writable";
        result.doubts.push(Doubt::new(reason, remedy));
    }
    Ok(())
}
