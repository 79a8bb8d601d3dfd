//! The differences between the versions of the simulator's model, by name.

use super::definition::SimulationModel;

/// Defines [`Behaviors`] from the first model that has each.
macro_rules! behaviors {
    ($($(#[$doc:meta])* $name:ident: $since:ident,)*) => {
        /// The behaviors that a run has under its [`SimulationModel`].
        #[derive(Debug, Clone, Copy)]
        #[non_exhaustive]
        pub struct Behaviors {
            pub(crate) model: SimulationModel,
            $($(#[$doc])* pub $name: bool,)*
        }

        impl From<SimulationModel> for Behaviors {
            fn from(model: SimulationModel) -> Self {
                Self {
                    model,
                    $($name: model >= SimulationModel::$since,)*
                }
            }
        }
    };
}

behaviors! {
    /// An IPv4 socket has no IPv6 traffic, and an IPv6 socket reports IPv4 peers as mapped.
    separates_families: V2,
    /// A bound socket, and a connection in `TIME_WAIT`, hold their port.
    reserves_ports: V2,
    /// The seed chooses segment sizes, short reads and the limit of the backoff.
    varies_streams: V2,
    /// A crash closes connections or is silent, instead of resetting them.
    varies_crashes: V2,
    /// The shutdown of an aborted connection succeeds.
    ignores_late_shutdown: V2,
    /// `SO_KEEPALIVE` has an effect.
    has_keepalive: V2,
    /// The timing of keepalive, and `TCP_USER_TIMEOUT`, have an effect.
    has_peer_timeouts: V3,
    /// Sockets have all that [`SimulationModel::V5`] lists.
    has_full_sockets: V5,

    /// Unsynced changes survive in any order, and a name needs a sync of its directory.
    reorders_writes: V2,
    /// The seed chooses the order of listings, and when an unawaited write becomes visible.
    varies_files: V2,
    /// An empty path, a full disk and a failed sync cause the same errors as on Linux.
    has_exact_file_errors: V2,
    /// A crash loses unsynced data even if no program is running.
    crashes_idle_machines: V2,
    /// An ext4 disk has a journal.
    has_journal: V3,
    /// An ext4 disk has `dioread_nolock`.
    has_unwritten_extents: V4,
    /// The metadata of an open file includes its last write.
    status_completes_writes: V4,

    /// Clock faults affect the clocks of `std::time`.
    has_node_clocks: V2,
    /// A spin on the monotonic clock is recognized after few reads.
    detects_spins_early: V5,
    /// With the `libraries` feature, a program has a tokio runtime from its start.
    starts_tokio: V2,
    /// An idle tokio runtime without timers is rarely polled.
    has_dormant_tokio: V3,
    /// Local sets, signals, files and `time::advance` have tokio's exact semantics.
    follows_tokio: V2,
    /// Programs must recover from their errors, and systems stop within their own limit.
    manages_programs: V2,
    /// A client reconnects after an indeterminate result.
    reconnects_clients: V2,
    /// Each fault point counts its own visits.
    counts_each_point: V4,
    /// The digest omits source locations.
    omits_locations: V4,
    /// Verdicts rest on a task's observed waits, not on its backtrace.
    observes_waits: V4,
    /// The tasks, threads and children of operating-system processes are checked.
    examines_processes: V4,
    /// A census run also waits for the tasks of its last repetitions to end.
    waits_after_repetitions: V5,
}
