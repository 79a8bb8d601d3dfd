//! The data for the plot of live tasks over time.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use serde::Serialize;

use crate::trace::annotation::{Annotation, ProgramEvent};
use crate::trace::{Phase, Record, RunEvent, TraceEvent};

/// The maximum number of lines, which is the number of the page's colors.
const LINES_MAX: usize = 8;

/// The number of columns of the time axis. A line has at most two points in each.
const COLUMNS: f64 = 500.0;

/// The minimum of [`Census::unit`], in nanoseconds.
const UNIT_MIN: u64 = 1_000_000;

/// The counts of a run, up to its final shutdown, which ends every task.
#[derive(Serialize)]
pub(super) struct Census<'a> {
    /// The time at which a count first exceeds 1. The axis is `ln(1 + time / unit)`, so that a long
    /// wait does not hide the growth before it.
    unit: u64,
    end: u64,
    /// The lines, by descending final count.
    lines: Vec<Line<'a>>,
    /// The number of lines beyond [`LINES_MAX`].
    omitted: usize,
}

#[derive(Serialize)]
struct Line<'a> {
    host: &'a str,
    site: &'a str,
    last: u64,
    peak: u64,
    /// The time and the new count of each step.
    points: Vec<(u64, u64)>,
}

impl<'a> Census<'a> {
    /// Returns `None` if no count exceeds 1.
    pub(super) fn new(records: &[Record], annotations: &'a [Annotation]) -> Option<Self> {
        let stop = TraceEvent::Run(RunEvent::PhaseStarted { phase: Phase::Stop });
        let stop = records.iter().find(|record| record.event == stop);
        let mut end = stop.or(records.last()).map_or(0, |record| record.time);
        let mut unit = None;
        let mut sites = BTreeMap::new();
        for annotation in annotations {
            if let ProgramEvent::Count { site, count } = &annotation.event
                && stop.is_none_or(|stop| annotation.index <= stop.index)
            {
                let source = &annotation.source;
                let line = sites.entry((source.node, site)).or_insert_with(|| Line {
                    host: source.node.map_or("clients", |_| &*source.name),
                    site,
                    last: 0,
                    peak: 0,
                    points: Vec::new(),
                });
                line.last = *count;
                line.peak = line.peak.max(*count);
                line.points.push((annotation.time, *count));
                unit = unit.or((*count > 1).then_some(annotation.time));
                end = end.max(annotation.time);
            }
        }
        let unit = unit?.max(UNIT_MIN);
        let end = end.max(unit);
        let mut lines: Vec<Line<'a>> = sites.into_values().collect();
        lines.sort_by_key(|line| Reverse((line.last, line.peak)));
        let omitted = lines.len().saturating_sub(LINES_MAX);
        lines.truncate(LINES_MAX);
        for line in &mut lines {
            line.points = downsample(&line.points, unit, end);
        }
        Some(Self {
            unit,
            end,
            lines,
            omitted,
        })
    }
}

/// Keeps the highest and the last point of each column.
fn downsample(points: &[(u64, u64)], unit: u64, end: u64) -> Vec<(u64, u64)> {
    let scale = |time: u64| (time as f64 / unit as f64).ln_1p();
    let column = |time: u64| (COLUMNS * scale(time) / scale(end)) as u64;
    let mut kept: Vec<(u64, u64)> = Vec::new();
    for chunk in points.chunk_by(|left, right| column(left.0) == column(right.0)) {
        kept.extend(chunk.iter().max_by_key(|(_, count)| *count));
        kept.extend(chunk.last());
    }
    kept.dedup();
    kept
}
