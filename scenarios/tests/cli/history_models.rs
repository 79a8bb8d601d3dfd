//! Transactions, queues and the user's checker in `steadfast test`, with shell scripts as the programs.

#![cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]

use crate::transcript::transcripts;

transcripts! {
    transactions_pass_only_if_they_have_shown_their_level,
    queue_passes_only_after_a_drain_of_the_check,
    checker_passes_a_run_only_with_true_and_success,
    checker_reads_jepsens_form_and_its_failure_replays,
    checker_does_not_excuse_an_invalid_history_or_a_violated_model,
    model_without_its_parameter_or_its_check_is_rejected,
    examples_of_transactions_are_valid_files,
}
