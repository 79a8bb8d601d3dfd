//! The bugs that the default faults of a test file must expose, and the programs that must pass them.

#![cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]

use crate::transcript::transcripts;

transcripts! {
    each_replica_is_separated_from_its_peers_but_not_from_the_clients,
    summary_names_the_planned_faults_that_had_no_effect,
    host_that_exits_after_a_failed_write_or_sync_crashes_and_starts_again,
    host_that_ignores_a_failed_write_fails,
    client_may_exit_with_an_error_only_while_a_disk_fails,
}
