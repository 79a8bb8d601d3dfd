//! Selects the mutants to compile and to run.

use std::collections::BTreeMap;

use xxhash_rust::xxh3::xxh3_64;

use super::Arguments;
use super::mutant::Mutant;

/// Mutants per domain in every build, so that the first samples share one build.
const COMPILED: usize = 120;

/// Returns the mutants of each domain in a pseudorandom order. It does not depend on paths or
/// line numbers, so moving code within a domain does not change a sample.
fn shuffled(mutants: &[Mutant]) -> impl Iterator<Item = Vec<&Mutant>> {
    let mut domains: BTreeMap<&str, BTreeMap<u64, &Mutant>> = BTreeMap::new();
    for mutant in mutants {
        let domain = domains.entry(&mutant.domain).or_default();
        let text = format!("{}{:?}{}", mutant.function, mutant.kind, mutant.original);
        let mut hash = xxh3_64(text.as_bytes());
        // Scatter identical statements so that they are not sampled together.
        while domain.contains_key(&hash) {
            hash = xxh3_64(&hash.to_le_bytes());
        }
        domain.insert(hash, mutant);
    }
    domains
        .into_values()
        .map(|domain| domain.into_values().collect())
}

fn is_selected(mutant: &Mutant, arguments: &Arguments) -> bool {
    let Arguments { domains, only, .. } = arguments;
    (domains.is_empty() || domains.contains(&mutant.domain))
        && (only.is_empty()
            || only
                .iter()
                .any(|prefix| mutant.to_string().starts_with(prefix)))
}

/// Returns the mutants to run, if they compile. Different samples are disjoint.
pub(crate) fn select<'a>(all: &'a [Mutant], arguments: &Arguments) -> Vec<&'a Mutant> {
    let mut selected: Vec<_> = if arguments.unreached || !arguments.only.is_empty() {
        all.iter().collect()
    } else {
        sampled(all, arguments, 0).collect()
    };
    selected.retain(|mutant| is_selected(mutant, arguments));
    selected.sort_by_key(|mutant| mutant.number);
    selected
}

/// Returns the mutants that a build contains whichever are selected, so that a run of a part of
/// a sample reuses the build of that sample.
pub(crate) fn compiled<'a>(
    all: &'a [Mutant],
    arguments: &Arguments,
) -> impl Iterator<Item = &'a Mutant> {
    sampled(all, arguments, COMPILED)
}

/// Returns the mutants of the requested draws, and the `first` mutants of each domain.
fn sampled<'a>(
    all: &'a [Mutant],
    arguments: &Arguments,
    first: usize,
) -> impl Iterator<Item = &'a Mutant> {
    let is_sampled = move |rank: usize| {
        let draw = rank.checked_div(arguments.each);
        rank < first || draw.is_some_and(|draw| arguments.draw.contains(&draw))
    };
    let ranked = shuffled(all).flat_map(|domain| domain.into_iter().enumerate());
    ranked.filter_map(move |(rank, mutant)| is_sampled(rank).then_some(mutant))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use clap::Parser as _;

    use super::*;
    use crate::mutation::Kind;

    #[test]
    fn samples_are_disjoint_and_balanced_across_domains() {
        let all = Vec::from_iter((1..=40).map(|number| Mutant {
            number,
            domain: if number <= 10 { "small" } else { "large" }.to_owned(),
            file: "a.rs".into(),
            line: 1,
            function: "f".to_owned(),
            kind: Kind::Omitted,
            original: "return;".to_owned(),
        }));
        let [first, second] = ["0", "1"].map(|draw| {
            let arguments = Arguments::parse_from(["mutants", "--each", "5", "--draw", draw]);
            BTreeSet::from_iter(select(&all, &arguments).iter().map(|mutant| mutant.number))
        });
        for draw in [&first, &second] {
            assert_eq!((draw.range(..=10).count(), draw.len()), (5, 10));
        }
        assert!(first.is_disjoint(&second));
    }
}
