//! The rows of a chart and their bars.

use std::collections::BTreeMap;

use serde::Serialize;
use steadfast_base::runtime::NodeId;

use crate::trace::Record;

/// A point in a trace: a time and a record index.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(crate) struct Point {
    pub(crate) time: u64,
    pub(crate) record: u64,
}

impl Point {
    pub(crate) const START: Self = Self { time: 0, record: 0 };

    pub(crate) const fn from_record(record: &Record) -> Self {
        Self {
            time: record.time,
            record: record.index,
        }
    }
}

/// The groups of rows, in drawing order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Group {
    Phases,
    Faults,
    Nodes,
    Clients,
    Leaders,
    Locks,
    Names,
    Processes,
}

impl Group {
    pub(crate) const ALL: [Self; 8] = [
        Self::Phases,
        Self::Faults,
        Self::Nodes,
        Self::Clients,
        Self::Leaders,
        Self::Locks,
        Self::Names,
        Self::Processes,
    ];

    /// Returns the title of the group.
    pub(crate) const fn title(self) -> &'static str {
        match self {
            Self::Phases => "Phases",
            Self::Faults => "Faults",
            Self::Nodes => "Nodes",
            Self::Clients => "Client operations",
            Self::Leaders => "Leaders",
            Self::Locks => "Locks",
            Self::Names => "Names",
            Self::Processes => "Processes",
        }
    }
}

/// The visual style of a bar.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Style {
    /// The default style.
    #[serde(rename = "usual")]
    Normal,
    /// Had no effect, or has an unknown outcome.
    Faint,
    /// A crash, an abnormal exit, a lost lock or a similar problem.
    Bad,
    /// The operation that cannot be linearized.
    Wrong,
}

/// The type of the event that completed an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Completion {
    Ok,
    Fail,
    Info,
}

/// The identity of a row, without its bars.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Row {
    pub(crate) group: Group,
    /// The node that the row belongs to, if any.
    pub(crate) node: Option<NodeId>,
    /// The sort key: one number per path segment, or empty to sort by path.
    pub(crate) order: Vec<u64>,
    /// Path segments, starting at the root. Only process rows have more than one.
    pub(crate) path: Vec<String>,
}

impl Row {
    pub(crate) fn new(group: Group, name: impl Into<String>) -> Self {
        Self {
            group,
            node: None,
            order: Vec::new(),
            path: vec![name.into()],
        }
    }
}

/// A time interval, which may still be open at the end of the run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Bar {
    pub(crate) from: Point,
    pub(crate) to: Option<Point>,
    /// A short label.
    pub(crate) text: String,
    /// A description of how the interval ended.
    pub(crate) end: String,
    pub(crate) style: Style,
    /// The nodes involved.
    pub(crate) nodes: Vec<NodeId>,
    /// Whether the failure refers to this bar.
    pub(crate) marked: bool,
    /// The position in the linearization of the history, starting at 1.
    pub(crate) rank: Option<u64>,
    /// `None` unless the bar is an operation that has completed.
    pub(crate) completion: Option<Completion>,
}

impl Bar {
    pub(crate) fn new(from: Point, text: impl Into<String>) -> Self {
        Self {
            from,
            to: None,
            text: text.into(),
            end: String::new(),
            style: Style::Normal,
            nodes: Vec::new(),
            marked: false,
            rank: None,
            completion: None,
        }
    }

    pub(crate) fn on(mut self, nodes: impl Into<Vec<NodeId>>) -> Self {
        self.nodes = nodes.into();
        self
    }

    pub(crate) fn end(&mut self, to: Point, end: impl Into<String>, style: Style) {
        self.to = Some(to);
        self.end = end.into();
        self.style = style;
    }
}

/// All rows, in drawing order.
#[derive(Debug, Default)]
pub(crate) struct Rows(BTreeMap<Row, Vec<Bar>>);

impl Rows {
    pub(crate) fn add(&mut self, row: Row, bar: Bar) {
        self.0.entry(row).or_default().push(bar);
    }

    /// Adds `row` if it is missing, even if it has no bars.
    pub(super) fn keep(&mut self, row: Row) {
        self.0.entry(row).or_default();
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&Row, &[Bar])> {
        self.0.iter().map(|(row, bars)| (row, bars.as_slice()))
    }

    /// Marks the bars for which `is_marked` returns `true`.
    pub(super) fn mark(&mut self, is_marked: impl Fn(&Row, &Bar) -> bool) {
        for (row, bars) in &mut self.0 {
            for bar in bars {
                bar.marked = bar.marked || is_marked(row, bar);
            }
        }
    }
}

/// Bars that have started but not ended, by key.
pub(super) struct OpenBars<K>(BTreeMap<K, (Row, Bar)>);

impl<K: Ord> OpenBars<K> {
    pub(super) const fn new() -> Self {
        Self(BTreeMap::new())
    }

    /// Starts a bar, ending any open bar with the same key.
    pub(super) fn begin(&mut self, rows: &mut Rows, key: K, row: Row, bar: Bar) {
        let at = bar.from;
        if let Some((row, mut bar)) = self.0.insert(key, (row, bar)) {
            bar.to = Some(at);
            rows.add(row, bar);
        }
    }

    pub(super) fn get(&mut self, key: &K) -> Option<&mut Bar> {
        self.0.get_mut(key).map(|(_, bar)| bar)
    }

    pub(super) fn end(&mut self, rows: &mut Rows, key: &K, at: Point, end: &str, style: Style) {
        if let Some((row, mut bar)) = self.0.remove(key) {
            bar.end(at, end, style);
            rows.add(row, bar);
        }
    }

    /// Ends all bars for which `should_end` returns `true`.
    pub(super) fn end_all(
        &mut self,
        rows: &mut Rows,
        at: Point,
        end: &str,
        style: Style,
        should_end: impl Fn(&K) -> bool,
    ) where
        K: Clone,
    {
        let keys: Vec<K> = self
            .0
            .keys()
            .filter(|key| should_end(key))
            .cloned()
            .collect();
        for key in keys {
            self.end(rows, &key, at, end, style);
        }
    }

    /// Adds the remaining bars to `rows` without an end.
    pub(super) fn finish(self, rows: &mut Rows) {
        for (row, bar) in self.0.into_values() {
            rows.add(row, bar);
        }
    }
}
