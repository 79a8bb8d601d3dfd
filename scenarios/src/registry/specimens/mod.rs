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

use steadfast::process::Node;
use steadfast::registry::Registry;
use steadfast::registry::replicated::{Claim, Resolver};
use steadfast::runtime::Identity as _;
use steadfast_sim::SimRuntime;

use crate::common::{specimen, violation};
use crate::registry::scenarios::local::{GROUPS, HANDOVER, MIGRATION, RACE};
use crate::registry::scenarios::replicated::{CLUSTER, SPLIT};
use crate::registry::workload::{
    BrokenRegistry, Constructor, NAMES, OpenedRegistry, RegistryScenario, Setup, replicated_with,
};
use crate::{CaughtBy, Specimen};
use broken_backend::BrokenBackend;
use bug::RegistryBug;

/// The checkers that can detect a missed update on one node. Any of them may be first.
const STALE_ROW_CHECKERS: &[&str] = &["registry_agreement", "registry_reports", "registry_holders"];

impl BrokenRegistry for RegistryBug {
    fn open(&self, node: &Node<SimRuntime>, setup: &Setup) -> Result<OpenedRegistry, String> {
        if matches!(
            self,
            Self::Resurrection | Self::ZombieRow | Self::LostDelete
        ) {
            return replicated::open(node, setup, *self);
        }
        let backend = |host| BrokenBackend::new(host, node, setup, *self);
        Ok(Registry::with_backend(node, NAMES, backend).into())
    }
}

/// Returns a specimen that runs the `base` scenario on a registry with a bug.
fn broken(
    base: RegistryScenario,
    name: &'static str,
    description: &'static str,
    bug: &'static RegistryBug,
    caught_by: CaughtBy,
) -> Specimen {
    let open = Constructor::Broken(bug);
    let scenario = RegistryScenario {
        name,
        description,
        open,
        ..base
    };
    specimen(scenario.build(), caught_by)
}

/// Returns all registry specimens.
pub(crate) fn all() -> Vec<Specimen> {
    let exclusive = CaughtBy::Checker("registry_exclusive");
    let separate_stores = vec![specimen(separate_stores::scenario(), exclusive)];
    [
        lifecycle_bugs(),
        write_bugs(),
        read_bugs(),
        replication_bugs(),
        separate_stores,
    ]
    .concat()
}

fn lifecycle_bugs() -> Vec<Specimen> {
    vec![
        broken(
            RACE,
            "check_then_insert",
            "check-then-act race: two processes find a name free and both register it",
            &RegistryBug::CheckThenInsert,
            CaughtBy::Checker("registry_holders"),
        ),
        broken(
            HANDOVER,
            "table_of_first_caller",
            "the table is owned by the first process that registers, and is lost when that \
             process exits",
            &RegistryBug::TableOfFirstCaller,
            CaughtBy::Checker("registry_endings"),
        ),
        broken(
            HANDOVER,
            "lazy_clean_up",
            "names of dead processes are removed only when a lookup finds them",
            &RegistryBug::LazyCleanUp,
            CaughtBy::Checker("registry_endings"),
        ),
        broken(
            RACE,
            "kept_metadata",
            "re-registration keeps the metadata of the first registration",
            &RegistryBug::KeptMetadata,
            CaughtBy::Checker("claims"),
        ),
    ]
}

fn write_bugs() -> Vec<Specimen> {
    vec![
        broken(
            RACE,
            "half_bulk",
            "a failed batch registration is not rolled back",
            &RegistryBug::HalfBulk,
            CaughtBy::Checker("claims"),
        ),
        broken(
            RACE,
            "wide_clear",
            "clearing a scope also clears every scope that has its name as a prefix",
            &RegistryBug::WideClear,
            CaughtBy::Checker("claims"),
        ),
        broken(
            RACE,
            "owner_ignored",
            "any process can unregister a name, regardless of the ownership mode",
            &RegistryBug::OwnerIgnored,
            CaughtBy::Checker("claims"),
        ),
        broken(
            GROUPS,
            "lost_joins",
            "leaving a group once removes all joins of the process",
            &RegistryBug::LostJoins,
            CaughtBy::Checker("claims"),
        ),
        broken(
            RACE,
            "blind_swap",
            "compare-and-set skips the comparison",
            &RegistryBug::BlindSwap,
            CaughtBy::Checker("claims"),
        ),
    ]
}

fn read_bugs() -> Vec<Specimen> {
    vec![
        broken(
            RACE,
            "stale_index",
            "an index reflects registrations but not updates or removals",
            &RegistryBug::StaleIndex,
            CaughtBy::Checker("registry_answers"),
        ),
        broken(
            RACE,
            "stale_cache",
            "a lookup cache is not invalidated until the cached process exits",
            &RegistryBug::StaleCache,
            CaughtBy::Checker("registry_answers"),
        ),
        broken(
            RACE,
            "hybrid",
            "two tables of the same names diverge; lookups read the first and queries read \
             the second",
            &RegistryBug::TwoTables,
            CaughtBy::Checker("registry_answers"),
        ),
        broken(
            RACE,
            "stale_reverse_table",
            "the reverse index from process to names is not updated on unregistration",
            &RegistryBug::StaleReverse,
            CaughtBy::Checker("registry_answers"),
        ),
        broken(
            RACE,
            "watch_gap",
            "some changes are not delivered to watchers",
            &RegistryBug::WatchGap,
            CaughtBy::Checker("registry_watchers"),
        ),
        broken(
            MIGRATION,
            "lost_in_migration",
            "switching the backend loses a registration",
            &RegistryBug::LostInMigration,
            CaughtBy::Checker("registry_reports"),
        ),
        broken(
            RACE,
            "old_holder",
            "a rejected registration reports the first holder of the name instead of the \
             current one",
            &RegistryBug::OldHolder,
            CaughtBy::Checker("registry_refusals"),
        ),
    ]
}

fn replication_bugs() -> Vec<Specimen> {
    vec![
        specimen(RegistryScenario {
 name: "polite_resolver",
 description: "each node resolves a name conflict in favour of the other, so both holders lose \
     the name",
 open: Constructor::Bare(|node, setup| {
                    let me = node.runtime().node();
                    let prefer_other = move |claim: &Claim| u64::from(claim.process.node != me);
                    replicated_with(node, setup, Some(Resolver::new(prefer_other)))
                }),
 ..SPLIT }.build(), CaughtBy::Checker("registry_conflicts")),
        specimen(RegistryScenario {
 name: "selfish_resolver",
 description: "each node resolves a name conflict in its own favour, so the name keeps two holders",
 open: Constructor::Bare(|node, setup| {
                    let me = node.runtime().node();
                    let prefer_own = move |claim: &Claim| u64::from(claim.process.node == me);
                    replicated_with(node, setup, Some(Resolver::new(prefer_own)))
                }),
 ..SPLIT }.build(), CaughtBy::Checker("registry_agreement")),
        broken(
            SPLIT,
            "resurrected_loser",
            "the loser of a name conflict is re-registered when the winner releases the name",
            &RegistryBug::Resurrection,
            violation("registry_conflicts", "a_loser_stays_away"),
        ),
        broken(
            SPLIT,
            "zombie_row",
            "a third node misses the removal of the loser of a name conflict and keeps a \
             stale entry",
            &RegistryBug::ZombieRow,
            CaughtBy::OneOf(STALE_ROW_CHECKERS),
        ),
        broken(
            CLUSTER,
            "lost_delete",
            "removals are dropped when a queue overflows, and no snapshot repairs the replica",
            &RegistryBug::LostDelete,
            CaughtBy::OneOf(STALE_ROW_CHECKERS),
        ),
    ]
}
