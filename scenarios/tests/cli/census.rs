//! `steadfast test` finds the leaks and lost errors of hosts in any language.

#![cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]

use crate::transcript::transcripts;

transcripts! {
    each_kind_of_leak_and_lost_error_is_reported,
    pools_timeouts_data_files_and_stopped_children_are_no_findings,
    checked_leak_fails_the_sweep_and_its_journal_unless_it_is_allowed,
    leak_that_needs_a_fault_grows_with_its_repetitions,
    leak_at_a_failed_write_is_found_although_a_crash_follows,
    client_that_cannot_run_again_is_inconclusive_only_if_a_count_has_grown,
    wait_ends_when_an_idle_host_becomes_busy,
}
