//! The check of `steadfast test` that a system serves again after the faults.
//!
//! No server is needed: each client prints the results that a correct or a broken one would give.

#![cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]

use crate::transcript::transcripts;

transcripts! {
    only_a_new_value_ends_an_outage,
    outage_is_allowed_on_request_and_never_hides_a_loss,
    transient_failure_in_the_repetition_is_no_outage,
    refusal_of_a_value_that_the_system_has_is_no_outage,
    success_of_another_kind_does_not_end_an_outage,
    failed_receive_is_an_outage_only_while_a_message_waits,
    outage_that_begins_after_the_last_operation_is_found,
    denied_share_is_an_outage_only_if_the_first_operations_all_succeeded,
    refusal_in_a_register_shows_neither_a_recovery_nor_an_outage,
    host_must_survive_a_new_value_but_not_a_repeated_one,
    kind_that_never_succeeds_leaves_the_sweep_without_a_verdict,
}
