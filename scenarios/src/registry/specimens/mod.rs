//! Registry specimens. Most run a catalogue scenario on `broken_backend`, a wrapper that adds
//! one `bug` to a correct backend with the help of `filtering_host`, `second_table` and
//! `stale_rows`.

mod broken_backend;
mod bug;
mod filtering_host;
mod replicated;
mod second_table;
mod separate_stores;
mod stale_rows;

use std::sync::Arc;

use steadfast::registry::replicated::{Claim, Resolver};
use steadfast::runtime::Identity as _;
use steadfast_sim::Scenario;

use crate::common::specimen;
use crate::registry::scenarios::{cluster, groups, handover, migration, race, split};
use crate::registry::workload::{Make, Open, RegistryScenario, replicated_with};
use crate::{CaughtBy, Specimen};
use broken_backend::open;
use bug::RegistryBug;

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
pub(crate) fn all() -> Vec<Specimen> {
    let mut specimens = of_names();
    specimens.extend(of_promises());
    specimens.extend(of_answers());
    specimens.extend(of_conflicts());
    specimens.push(specimen(
        separate_stores::scenario(),
        CaughtBy::Checker("registry_exclusive"),
    ));
    specimens
}

fn of_conflicts() -> Vec<Specimen> {
    let split = split::SCENARIO;
    vec![
        specimen(
            broken(
                split,
                "polite_resolver",
                "each node resolves a name conflict in favour of the other, so both holders lose \
                 the name",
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
                "each node resolves a name conflict in its own favour, so the name keeps two \
                 holders",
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
                "the loser of a name conflict is re-registered when the winner releases the name",
                |node, setup| replicated::open(node, setup, RegistryBug::Resurrection),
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
                "a third node misses the removal of the loser of a name conflict and keeps a \
                 stale entry",
                |node, setup| replicated::open(node, setup, RegistryBug::ZombieRow),
            ),
            CaughtBy::OneOf(SEEN_BY),
        ),
        specimen(
            broken(
                cluster::SCENARIO,
                "lost_delete",
                "removals are dropped when a queue overflows, and no snapshot repairs the replica",
                |node, setup| replicated::open(node, setup, RegistryBug::LostDelete),
            ),
            CaughtBy::OneOf(SEEN_BY),
        ),
    ]
}

fn of_names() -> Vec<Specimen> {
    let race = race::SCENARIO;
    let handover = handover::SCENARIO;
    let claims = CaughtBy::Checker("claims");
    vec![
        specimen(
            broken(
                race,
                "check_then_insert",
                "check-then-act race: two processes find a name free and both register it",
                |node, setup| open(node, setup, RegistryBug::CheckThenInsert),
            ),
            CaughtBy::Checker("registry_holders"),
        ),
        specimen(
            broken(
                handover,
                "table_of_first_caller",
                "the table is owned by the first process that registers, and is lost when that \
                 process exits",
                |node, setup| open(node, setup, RegistryBug::TableOfFirstCaller),
            ),
            CaughtBy::Checker("registry_endings"),
        ),
        specimen(
            broken(
                handover,
                "lazy_clean_up",
                "names of dead processes are removed only when a lookup finds them",
                |node, setup| open(node, setup, RegistryBug::LazyCleanUp),
            ),
            CaughtBy::Checker("registry_endings"),
        ),
        specimen(
            broken(
                race,
                "kept_metadata",
                "re-registration keeps the metadata of the first registration",
                |node, setup| open(node, setup, RegistryBug::KeptMetadata),
            ),
            claims,
        ),
    ]
}

fn of_promises() -> Vec<Specimen> {
    let race = race::SCENARIO;
    let groups = groups::SCENARIO;
    let claims = CaughtBy::Checker("claims");
    vec![
        specimen(
            broken(
                race,
                "half_bulk",
                "a failed batch registration is not rolled back",
                |node, setup| open(node, setup, RegistryBug::HalfBulk),
            ),
            claims,
        ),
        specimen(
            broken(
                race,
                "wide_clear",
                "clearing a scope also clears every scope that has its name as a prefix",
                |node, setup| open(node, setup, RegistryBug::WideClear),
            ),
            claims,
        ),
        specimen(
            broken(
                race,
                "owner_ignored",
                "any process can unregister a name, regardless of the ownership mode",
                |node, setup| open(node, setup, RegistryBug::OwnerIgnored),
            ),
            claims,
        ),
        specimen(
            broken(
                groups,
                "lost_joins",
                "leaving a group once removes all joins of the process",
                |node, setup| open(node, setup, RegistryBug::LostJoins),
            ),
            claims,
        ),
        specimen(
            broken(
                race,
                "blind_swap",
                "compare-and-set skips the comparison",
                |node, setup| open(node, setup, RegistryBug::BlindSwap),
            ),
            claims,
        ),
    ]
}

fn of_answers() -> Vec<Specimen> {
    let race = race::SCENARIO;
    vec![
        specimen(
            broken(
                race,
                "stale_index",
                "an index reflects registrations but not updates or removals",
                |node, setup| open(node, setup, RegistryBug::StaleIndex),
            ),
            CaughtBy::Checker("registry_answers"),
        ),
        specimen(
            broken(
                race,
                "stale_cache",
                "a lookup cache is not invalidated until the cached process exits",
                |node, setup| open(node, setup, RegistryBug::StaleCache),
            ),
            CaughtBy::Checker("registry_answers"),
        ),
        specimen(
            broken(
                race,
                "hybrid",
                "two tables of the same names diverge; lookups read the first and queries read \
                 the second",
                |node, setup| open(node, setup, RegistryBug::TwoTables),
            ),
            CaughtBy::Checker("registry_answers"),
        ),
        specimen(
            broken(
                race,
                "stale_reverse_table",
                "the reverse index from process to names is not updated on unregistration",
                |node, setup| open(node, setup, RegistryBug::StaleReverse),
            ),
            CaughtBy::Checker("registry_answers"),
        ),
        specimen(
            broken(
                race,
                "watch_gap",
                "some changes are not delivered to watchers",
                |node, setup| open(node, setup, RegistryBug::WatchGap),
            ),
            CaughtBy::Checker("registry_watchers"),
        ),
        specimen(
            broken(
                migration::SCENARIO,
                "lost_in_migration",
                "switching the backend loses a registration",
                |node, setup| open(node, setup, RegistryBug::LostInMigration),
            ),
            CaughtBy::Checker("registry_reports"),
        ),
        specimen(
            broken(
                race,
                "old_holder",
                "a rejected registration reports the first holder of the name instead of the \
                 current one",
                |node, setup| open(node, setup, RegistryBug::OldHolder),
            ),
            CaughtBy::Checker("registry_refusals"),
        ),
    ]
}
