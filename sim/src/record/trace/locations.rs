//! Source locations in texts, which change without a change of behaviour.

use std::iter::successors;

/// The maximum number of words in a path with spaces.
const PATH_WORDS_MAX: usize = 8;

/// The text between the file and the line of a location.
const SEPARATOR: &str = ".rs:";

/// Returns `true` if a text may contain a location.
pub(super) fn may_have_location(text: &[u8]) -> bool {
    text.len() > SEPARATOR.len()
        && text.contains(&b':')
        && text
            .windows(SEPARATOR.len())
            .any(|window| window == SEPARATOR.as_bytes())
}

/// Removes each `FILE.rs:LINE` and `FILE.rs:LINE:COLUMN` from a text.
pub(crate) fn without_locations(text: &str) -> String {
    let is_in_position = |char: char| char.is_ascii_digit() || char == ':';
    let (mut kept, mut rest) = (String::new(), text);
    while let Some((before, after)) = rest.split_once(SEPARATOR) {
        if after.starts_with(|char: char| char.is_ascii_digit()) {
            kept.push_str(without_path(before));
            rest = after.trim_start_matches(is_in_position);
        } else {
            kept.extend([before, SEPARATOR]);
            rest = after;
        }
    }
    kept + rest
}

/// Removes the path at the end of a text. Its spaces are recognized if it is absolute or follows `at`
/// or `in`. Otherwise it is the last word.
fn without_path(text: &str) -> &str {
    let is_in_path = |char: char| char.is_alphanumeric() || "/\\._-+@~".contains(char);
    let words = successors(Some(text.trim_end_matches(is_in_path)), |rest| {
        Some(rest.strip_suffix(' ')?.trim_end_matches(is_in_path))
    });
    let precedes_path = |rest: &&str| {
        text[rest.len()..].starts_with('/') || matches!(rest.rsplit(' ').nth(1), Some("at" | "in"))
    };
    words
        .take(PATH_WORDS_MAX)
        .find(precedes_path)
        .unwrap_or_else(|| text.trim_end_matches(is_in_path))
}
