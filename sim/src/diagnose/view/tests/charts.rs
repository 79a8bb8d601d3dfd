//! The intervals that become bars, and their styles.

use std::fmt::Write;

use super::fixture::{SampleRun, failed, with_history};
use crate::view::chart::Chart;

/// Returns a line for each row and each of its bars: records, label, outcome and style.
fn bars(run: &SampleRun) -> String {
    let chart = Chart::new(&run.plan, &run.records, &run.outcome);
    let mut text = String::new();
    for (row, bars) in chart.rows.iter() {
        let path = row.path.join("/");
        writeln!(text, "{}: {path}", row.group.title()).unwrap();
        for bar in bars {
            let end = bar.to.map_or("…".to_owned(), |to| to.record.to_string());
            let rank = bar.rank.map_or(String::new(), |rank| format!("{rank}. "));
            let mark = if bar.marked { ", named" } else { "" };
            let from = bar.from.record;
            let label = &bar.text;
            let ended = &bar.end;
            let style = bar.style;
            text += &format!("  {from}-{end} {rank}{label} -> {ended} {style:?}{mark}\n");
        }
    }
    text.replace(super::fixture::HOSTILE, "HOSTILE")
}

#[test]
fn intervals_become_bars_with_their_outcome() {
    insta::assert_snapshot!("bars", bars(&failed()));
}

#[test]
fn operations_are_numbered_in_linearization_order() {
    // The second write begins first, and the read between them has seen neither.
    let run = with_history(&[
        ("a", "invoke", "write", "2"),
        ("b", "invoke", "write", "1"),
        ("c", "invoke", "read", ""),
        ("b", "ok", "", ""),
        ("c", "ok", "", "1"),
        ("a", "ok", "", ""),
        ("c", "invoke", "read", ""),
        ("c", "ok", "", "2"),
    ]);
    insta::assert_snapshot!("places", bars(&run));
}
