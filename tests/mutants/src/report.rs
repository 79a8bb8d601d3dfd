//! The human-readable report.

use std::collections::BTreeMap;

use super::detection::{Failure, Findings};
use super::mutant::Mutant;
use super::reasons::Reasons;

#[derive(Default)]
struct Counts {
    /// The number of seeds needed for each caught mutant.
    caught: Vec<u64>,
    equivalent: usize,
    survived: usize,
    unreached: usize,
}

fn describe(failure: &Failure) -> String {
    format!(
        "{} seed {}: {}",
        failure.scenario, failure.seed, failure.key
    )
}

/// Prints each mutant's outcome and a summary by domain.
pub(crate) fn print(
    mutants: &[&Mutant],
    findings: &Findings,
    equivalent: &Reasons,
    survivors: &Reasons,
) {
    let mut domains: BTreeMap<&str, Counts> = BTreeMap::new();
    for mutant in mutants {
        let counts = domains.entry(&mutant.domain).or_default();
        let reason = survivors.reason_for(mutant).unwrap_or("no reason is known");
        let (word, detail) = if let Some(failure) = findings.caught.get(&mutant.number) {
            counts.caught.push(failure.seed + 1);
            if equivalent
                .reason_for(mutant)
                .or(survivors.reason_for(mutant))
                .is_some()
            {
                eprintln!("warning: caught, but listed with a reason to survive: {mutant}");
            }
            ("caught  ", describe(failure))
        } else if let Some(reason) = equivalent.reason_for(mutant) {
            counts.equivalent += 1;
            ("same    ", reason.to_owned())
        } else if findings.reached.contains(&mutant.number) {
            counts.survived += 1;
            ("SURVIVED", reason.to_owned())
        } else {
            counts.unreached += 1;
            ("SURVIVED", format!("not reached: {reason}"))
        };
        println!(
            "{word} {mutant}\n         {detail} (mutant {})",
            mutant.number
        );
    }
    println!("\nDOMAIN          MUTANTS   CAUGHT  MEDIAN SEEDS  EQUIVALENT  MISSED  UNREACHED");
    let mut all = Counts::default();
    for (domain, counts) in domains {
        all.caught.extend(&counts.caught);
        all.equivalent += counts.equivalent;
        all.survived += counts.survived;
        all.unreached += counts.unreached;
        print_row(domain, counts);
    }
    print_row("all", all);
    for failure in &findings.false_alarms {
        println!("fails without a mutant: {}", describe(failure));
    }
}

fn print_row(domain: &str, counts: Counts) {
    let Counts {
        caught: mut seeds,
        equivalent,
        survived,
        unreached,
    } = counts;
    seeds.sort_unstable();
    let caught = seeds.len();
    let median = seeds.get(caught / 2).copied().unwrap_or_default();
    let count = caught + equivalent + survived + unreached;
    println!(
        "{domain:<14} {count:>8} {caught:>8} {median:>13} {equivalent:>11} {survived:>7} \
         {unreached:>10}"
    );
}

/// Lists the mutants that no scenario reaches.
pub(crate) fn print_unreached(mutants: &[&Mutant], findings: &Findings) {
    let mut counts: BTreeMap<&str, (usize, usize)> = BTreeMap::new();
    for mutant in mutants {
        let (count, unreached) = counts.entry(&mutant.domain).or_default();
        *count += 1;
        if !findings.reached.contains(&mutant.number) {
            *unreached += 1;
            println!("{mutant}");
        }
    }
    for (domain, (count, unreached)) in counts {
        println!("{domain}: {unreached} of {count} are not reached");
    }
}
