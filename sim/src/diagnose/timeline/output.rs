//! Classifies the free text that programs print.

use crate::trace::annotation::Level;

/// The ends of words that mark a line of a process's output as an error, and as a warning.
const ERROR_WORDS: [&str; 9] = [
    "alert",
    "crit",
    "critical",
    "emerg",
    "err",
    "error",
    "exception",
    "fatal",
    "panic",
];
const WARNING_WORDS: [&str; 2] = ["warn", "warning"];

/// The words with which servers announce a change of leader.
const LEADER_WORDS: [&str; 8] = [
    "demoted",
    "elected",
    "failover",
    "leader",
    "leadership",
    "master",
    "primary",
    "promoted",
];

/// Returns the first severity that a line of output names. Unlike a log, it has no other structure.
pub(super) fn severity(line: &str) -> Option<Level> {
    if line.starts_with(' ') {
        return None;
    }
    let line = line.to_ascii_lowercase();
    let mut words = line.split(|character: char| !character.is_ascii_alphabetic());
    words.find_map(|word| {
        let is_among = |markers: &[&str]| markers.iter().any(|marker| word.ends_with(marker));
        if is_among(&ERROR_WORDS) {
            Some(Level::Error)
        } else {
            is_among(&WARNING_WORDS).then_some(Level::Warn)
        }
    })
}

/// Returns whether a line may announce a change of leader.
pub(super) fn mentions_leader(line: &str) -> bool {
    let mut words = line.split(|character: char| !character.is_ascii_alphabetic());
    words.any(|word| {
        LEADER_WORDS
            .iter()
            .any(|marker| word.eq_ignore_ascii_case(marker))
    })
}
