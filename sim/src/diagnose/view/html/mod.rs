//! Renders a run as a self-contained HTML page.
//!
//! The page is the template `page/page.html` with the style sheet, the scripts and the
//! run's data inserted. The data is JSON in a non-executable element. The scripts insert it
//! into the page only as text, so names may contain any characters.
//!
//! The scripts draw on a canvas and need no network access. They use no charting library,
//! because those cannot draw lanes with messages between them. The selection, the filter and the
//! view are one state, in `page/state.js`, from which the other scripts draw the page.

mod census;
pub(super) mod data;
mod events;
mod lanes;

use std::io::{self, Write};

use self::data::Page;
use super::chart::Chart;
use super::diagram::Diagram;
use crate::diagnose::timeline::Timeline;

/// Maximum number of events on a page. For a longer trace, the page omits message, task and
/// file events that are far from the failure, and shows a notice.
const EVENTS_MAX: usize = 200_000;

const PAGE: &str = include_str!("page/page.html");

/// The placeholders in [`PAGE`] and their replacements.
const PARTS: [(&str, Part); 3] = [
    ("/* STYLE */", Part::Text(include_str!("page/style.css"))),
    ("DATA", Part::Data),
    (
        "/* SCRIPT */",
        Part::Text(concat!(
            include_str!("page/trace.js"),
            include_str!("page/dom.js"),
            include_str!("page/filter.js"),
            include_str!("page/view.js"),
            include_str!("page/failure.js"),
            include_str!("page/state.js"),
            include_str!("page/address.js"),
            include_str!("page/layout.js"),
            include_str!("page/diagram.js"),
            include_str!("page/pointer.js"),
            include_str!("page/tip.js"),
            include_str!("page/list.js"),
            include_str!("page/detail.js"),
            include_str!("page/summary.js"),
            include_str!("page/toolbar.js"),
            include_str!("page/keys.js"),
            include_str!("page/census.js"),
            include_str!("page/latency.js"),
            include_str!("page/main.js"),
        )),
    ),
];

enum Part {
    Text(&'static str),
    Data,
}

pub(super) fn write(out: &mut dyn Write, diagram: &Diagram<'_>) -> io::Result<()> {
    let timeline = Timeline::new(diagram.records, diagram.annotations);
    let chart = Chart::named(
        diagram.plan,
        diagram.records,
        diagram.outcome,
        &timeline.names,
    );
    let page = Page::new(diagram, &timeline, &chart);
    let mut rest = PAGE;
    for (mark, part) in &PARTS {
        let (before, after) = rest.split_once(mark).unwrap_or((rest, ""));
        out.write_all(before.as_bytes())?;
        match part {
            Part::Text(text) => out.write_all(text.as_bytes())?,
            Part::Data => page.write(out)?,
        }
        rest = after;
    }
    out.write_all(rest.as_bytes())
}
