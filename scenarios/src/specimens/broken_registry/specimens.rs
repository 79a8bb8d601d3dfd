//! Scenarios that expose the bugs of the broken registries.

use std::sync::Arc;

use steadfast::registry::replicated::{Claim, Resolver};
use steadfast::runtime::Identity as _;
use steadfast_sim::Scenario;

use super::super::specimen;
use super::backend::open;
use super::bug::RegistryBug;
use super::shared;
use crate::catalogue::{
    registry_cluster, registry_groups, registry_handover, registry_migration, registry_race,
    registry_split,
};
use crate::registry::{Make, Open, RegistryScenario, replicated_with};
use crate::specimens::{CaughtBy, Specimen};

/// The checkers that can detect a missed update on one node. Any of them may be first.
const SEEN_BY: &[&str] = &["registry_agreement", "registry_reports", "registry_holders"];

fn broken(
    base: RegistryScenario,
    name: &'static str,
    story: &'static str,
    open: Make,
) -> Arc<dyn Scenario> {
    let scenario = RegistryScenario {
        name,
        story,
        open: Open::Bare(open),
        ..base
    };
    scenario.build()
}

/// Returns all registry specimens.
pub(in crate::specimens) fn specimens() -> Vec<Specimen> {
    let mut specimens = of_names();
    specimens.extend(of_promises());
    specimens.extend(of_answers());
    specimens.extend(of_conflicts());
    specimens
}

fn of_conflicts() -> Vec<Specimen> {
    let split = registry_split::SCENARIO;
    vec![
        specimen(
            broken(
                split,
                "polite_resolver",
                "of two claims each node prefers the other one's; after a split all of them lose",
                |node, setup| {
                    let me = node.runtime().node();
                    let polite = move |claim: &Claim| u64::from(claim.process.node != me);
                    replicated_with(node, setup, Some(Resolver::new(polite)))
                },
            ),
            CaughtBy::Checker("registry_conflicts"),
        ),
        specimen(
            broken(
                split,
                "selfish_resolver",
                "of two claims each node prefers its own; after a split a name has two holders",
                |node, setup| {
                    let me = node.runtime().node();
                    let selfish = move |claim: &Claim| u64::from(claim.process.node == me);
                    replicated_with(node, setup, Some(Resolver::new(selfish)))
                },
            ),
            CaughtBy::Checker("registry_agreement"),
        ),
        specimen(
            broken(
                split,
                "resurrected_loser",
                "who lost a name after a split gets it back once the winner lets go, unasked",
                |node, setup| shared::open(node, setup, RegistryBug::Resurrection),
            ),
            CaughtBy::Invariant {
                checker: "registry_conflicts",
                invariant: "a_loser_stays_away",
            },
        ),
        specimen(
            broken(
                split,
                "zombie_row",
                "a third node never hears that the loser of a conflict has let go",
                |node, setup| shared::open(node, setup, RegistryBug::ZombieRow),
            ),
            CaughtBy::OneOf(SEEN_BY),
        ),
        specimen(
            broken(
                registry_cluster::SCENARIO,
                "lost_delete",
                "removals that find no room in a queue are lost, and no snapshot makes up for it",
                |node, setup| shared::open(node, setup, RegistryBug::LostDelete),
            ),
            CaughtBy::OneOf(SEEN_BY),
        ),
    ]
}

fn of_names() -> Vec<Specimen> {
    let race = registry_race::SCENARIO;
    let handover = registry_handover::SCENARIO;
    let claims = CaughtBy::Checker("claims");
    vec![
        specimen(
            broken(
                race,
                "check_then_insert",
                "a registry looks whether a name is free, waits, and inserts; two racers win",
                |node, setup| open(node, setup, RegistryBug::CheckThenInsert),
            ),
            CaughtBy::Checker("registry_holders"),
        ),
        specimen(
            broken(
                handover,
                "table_of_first_caller",
                "the table belongs to the first process that registered; its end takes everything",
                |node, setup| open(node, setup, RegistryBug::TableOfFirstCaller),
            ),
            CaughtBy::Checker("registry_endings"),
        ),
        specimen(
            broken(
                handover,
                "lazy_clean_up",
                "names of the dead go when somebody comes across them",
                |node, setup| open(node, setup, RegistryBug::LazyCleanUp),
            ),
            CaughtBy::Checker("registry_endings"),
        ),
        specimen(
            broken(
                race,
                "kept_metadata",
                "whoever registers again keeps the metadata of the first time",
                |node, setup| open(node, setup, RegistryBug::KeptMetadata),
            ),
            claims,
        ),
    ]
}

fn of_promises() -> Vec<Specimen> {
    let race = registry_race::SCENARIO;
    let groups = registry_groups::SCENARIO;
    let claims = CaughtBy::Checker("claims");
    vec![
        specimen(
            broken(
                race,
                "half_bulk",
                "a bulk registration that fails leaves the names before the failure behind",
                |node, setup| open(node, setup, RegistryBug::HalfBulk),
            ),
            claims,
        ),
        specimen(
            broken(
                race,
                "wide_clear",
                "clearing a scope clears every scope whose name begins alike",
                |node, setup| open(node, setup, RegistryBug::WideClear),
            ),
            claims,
        ),
        specimen(
            broken(
                race,
                "owner_ignored",
                "anybody may take a name away, whatever the mode",
                |node, setup| open(node, setup, RegistryBug::OwnerIgnored),
            ),
            claims,
        ),
        specimen(
            broken(
                groups,
                "lost_joins",
                "leaving a group once ends all joins of the process",
                |node, setup| open(node, setup, RegistryBug::LostJoins),
            ),
            claims,
        ),
        specimen(
            broken(
                race,
                "blind_swap",
                "a compare-and-set that does not compare",
                |node, setup| open(node, setup, RegistryBug::BlindSwap),
            ),
            claims,
        ),
    ]
}

fn of_answers() -> Vec<Specimen> {
    let race = registry_race::SCENARIO;
    vec![
        specimen(
            broken(
                race,
                "stale_index",
                "an index learns of registrations, and not of updates and removals",
                |node, setup| open(node, setup, RegistryBug::StaleIndex),
            ),
            CaughtBy::Checker("registry_answers"),
        ),
        specimen(
            broken(
                race,
                "stale_cache",
                "a cache answers with whom it found once, as long as that process lives",
                |node, setup| open(node, setup, RegistryBug::StaleCache),
            ),
            CaughtBy::Checker("registry_answers"),
        ),
        specimen(
            broken(
                race,
                "hybrid",
                "two tables for the same names; a look-up asks the first one, a query the second",
                |node, setup| open(node, setup, RegistryBug::TwoTables),
            ),
            CaughtBy::Checker("registry_answers"),
        ),
        specimen(
            broken(
                race,
                "stale_reverse_table",
                "the table by process does not learn of names that are let go of",
                |node, setup| open(node, setup, RegistryBug::StaleReverse),
            ),
            CaughtBy::Checker("registry_answers"),
        ),
        specimen(
            broken(
                race,
                "watch_gap",
                "now and then a change is not told to those who watch",
                |node, setup| open(node, setup, RegistryBug::WatchGap),
            ),
            CaughtBy::Checker("registry_watchers"),
        ),
        specimen(
            broken(
                registry_migration::SCENARIO,
                "lost_in_migration",
                "a switch of the backend leaves a registration behind",
                |node, setup| open(node, setup, RegistryBug::LostInMigration),
            ),
            CaughtBy::Checker("registry_reports"),
        ),
        specimen(
            broken(
                race,
                "old_holder",
                "a refusal names whoever held the name first",
                |node, setup| open(node, setup, RegistryBug::OldHolder),
            ),
            CaughtBy::Checker("registry_refusals"),
        ),
    ]
}
