//! The names of the kinds of fault in summaries and test files.

/// The kinds that can affect any program, unlike store errors and fault points.
#[rustfmt::skip]
const KINDS: [&str; 27] = [
    "crash", "crash_wiped", "kill", "stop", "pause", "slow",
    "partition", "reset", "drop", "delay", "hold", "duplicate", "reorder", "split_segments",
    "link_bandwidth", "uplink_bandwidth", "clock_offset", "clock_drift",
    "torn_tail", "failed_write", "failed_sync", "corrupt",
    "disk_error", "disk_full", "disk_stall", "disk_delay", "disk_throughput",
];

const LINE_MAX: usize = 100;

/// Returns the kind of the fault with this [word](super::Fault::word_on). Reports and journals store
/// only the words.
#[must_use]
pub fn kind_of(word: &str) -> &str {
    match word {
        "cut" => "partition",
        "delay_uniform" | "delay_exponential" | "delay_bimodal" => "delay",
        "flip_bit" | "zero_page" | "truncate_file" | "remove_file" => "corrupt",
        _ => word,
    }
}

/// Returns the lines of a summary that name the kinds without any of the `planned` words.
#[must_use]
pub fn describe_left_out<'a>(planned: impl Iterator<Item = &'a String>) -> String {
    let planned = Vec::from_iter(planned.map(|word| kind_of(word)));
    let mut kinds = Vec::from_iter(KINDS.into_iter().filter(|kind| !planned.contains(kind)));
    if planned.is_empty() {
        kinds = vec!["all"];
    } else if kinds.is_empty() {
        kinds = vec!["none"];
    }
    let mut text = "faults left out:".to_owned();
    for kind in kinds {
        let column = text.lines().last().map_or(0, str::len);
        let is_full = column + kind.len() + 2 > LINE_MAX;
        text.extend([if is_full { "\n  " } else { " " }, kind, ","]);
    }
    text.pop();
    text
}
