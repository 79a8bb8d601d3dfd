//! The bugs that can be planted in a registry.

/// A bug planted in a registry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RegistryBug {
    /// Checks that a name is free, yields, and then inserts without checking again.
    CheckThenInsert,
    /// The table is owned by the first process that registers, and is lost when that
    /// process exits.
    TableOfFirstCaller,
    /// Entries of dead processes are removed only when a lookup finds them.
    LazyCleanUp,
    /// The index reflects registrations, but not updates or removals.
    StaleIndex,
    /// A lookup result stays cached for as long as its process is alive.
    StaleCache,
    /// Re-registration keeps the metadata of the first registration.
    KeptMetadata,
    /// Some changes are not delivered to watchers.
    WatchGap,
    /// The reverse index (process to names) is not updated on unregistration.
    StaleReverse,
    /// A failed batch registration keeps the entries before the first conflict.
    HalfBulk,
    /// Clearing a scope also clears every scope that has its name as a prefix.
    WideClear,
    /// Any process can unregister a name, regardless of the mode.
    OwnerIgnored,
    /// Leaving a group once removes all joins of the process.
    LostJoins,
    /// A rejected registration reports the first holder of the name instead of the current
    /// one.
    OldHolder,
    /// Compare-and-set skips the comparison.
    BlindSwap,
    /// Switching the backend loses a registration.
    LostInMigration,
    /// Two tables hold the same names, but updates reach only one. Lookups read the
    /// first table and queries the second.
    TwoTables,
    /// Each node resolves a conflict in favour of the other.
    PoliteResolver,
    /// Each node resolves a conflict in its own favour.
    SelfishResolver,
    /// The loser of a cross-node conflict regains the name when the winner releases it.
    Resurrection,
    /// A third node keeps the entry of the loser of a conflict between two other nodes.
    ZombieRow,
    /// Removals in a large batch overflow a queue and are silently dropped.
    LostDelete,
}
