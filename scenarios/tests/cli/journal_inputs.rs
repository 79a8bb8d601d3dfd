//! The files that the runs of a journal have used.

#![cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]

use crate::transcript::transcripts;

transcripts! {
    journal_is_rejected_while_any_input_differs,
    moved_journal_checks_the_files_in_its_new_directory,
    shards_with_different_scripts_are_not_merged,
    journal_with_too_many_missing_paths_resumes_with_a_warning,
}
