//! The targets and strengths of a test file's faults, and hosts that join, leave or are upgraded.

#![cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]

use crate::transcript::transcripts;

transcripts! {
    partition_between_peers_spares_other_links_and_the_selected_host_itself,
    clock_steps_backwards_by_its_strength,
    corruption_damages_synced_data,
    scheduled_fault_without_an_effect_is_listed_although_its_kind_had_one,
    selector_runs_for_each_fault_and_is_repeated_until_it_names_a_host,
    selector_that_names_no_host_does_not_pass,
    random_fault_on_a_selected_host_is_shrunk_and_replayed,
    interrupted_client_leaves_indeterminate_operations_and_starts_again,
    paused_client_gets_its_time_back_and_a_finished_one_does_not_restart,
    client_is_repeated_on_its_own_machine,
    random_faults_before_the_start_of_a_late_host_have_no_effect,
    load_needs_no_operations_and_adds_none_to_the_history,
    late_host_starts_at_its_time_once_its_dependencies_are_ready,
    host_may_exit_only_with_its_codes_and_then_stays_down,
    upgrade_rolls_through_the_replicas_and_outlasts_crashes_and_the_duration,
    exit_code_does_not_excuse_an_upgrade_that_is_never_ready,
    shrinking_keeps_the_scheduled_upgrades,
    mistake_in_a_fault_or_a_change_of_hosts_is_reported_with_its_line,
    extension_and_keywords_are_accepted_in_any_letter_case,
}
