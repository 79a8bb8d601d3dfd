//! Invalid input produces one error message and changes no files.

use crate::transcript::transcripts;

transcripts! {
    unknown_name_error_suggests_similar_names,
    invalid_range_or_number_error_shows_the_syntax,
    invalid_capsule_error_names_file_and_field,
    unwritable_path_is_rejected_before_any_run,
}
