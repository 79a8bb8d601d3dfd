//! The latency plot as a browser displays it.

use serde::Deserialize;

use super::browser;
use super::fixture::{HOSTILE, with_history, with_outcomes};
use super::pages::page;

#[derive(Debug, Deserialize)]
struct Plot {
    counts: String,
    /// The outcome of each operation of the last client, and the label of the axis at its height.
    points: Vec<(String, String)>,
    /// The record that a click on each of them selects.
    clicked: Vec<u64>,
    is_ringed: bool,
    tip: String,
    fault_tip: String,
    is_harmed: bool,
}

const INSPECT: &str = r#"
const send = (type, x, y) => {
  const { left, top } = latency.canvas.getBoundingClientRect();
  latency.canvas.dispatchEvent(new PointerEvent(type, { clientX: left + x, clientY: top + y }));
};
const points = latency.points.toSorted((left, right) => left.x - right.x).slice(-5);
const levelAt = (y) => latency.levels.find(([power]) => Math.abs(latency.y(power) - y) < 0.5)[1];
const result = {
  counts: [...$("latency").querySelectorAll("summary span")].map((count) => count.textContent).join(", "),
  points: points.map(({ y, operation }) => [operation.bar.outcome, levelAt(y)]),
  clicked: points.map(({ x, y }) => {
    send("click", x + 1, y + 1);
    return trace.record[store.selected];
  }),
};
diagram.paint();
result.is_ringed = !$("latency-chosen").hidden && Math.abs(parseFloat($("latency-chosen").style.left) - points[4].x) < 1;
send("pointermove", points[1].x, points[1].y);
result.tip = $("tip").children[1].textContent;
result.is_harmed = "harmed" in window || document.images.length > 0;
send("pointermove", (points[2].x + points[3].x) / 2, points[1].y);
result.fault_tip = $("tip").children[0].textContent;
"#;

#[test]
fn operations_are_plotted_by_latency_and_outcome_and_a_click_selects_one() {
    let run = with_outcomes();
    let Some(plot) = browser::open::<Plot>(&page(&run), INSPECT) else {
        return;
    };
    assert_eq!(plot.counts, "4 ok, 1 fail, 2 info");
    let points = [
        ("ok", "100 µs"),
        ("fail", "1 ms"),
        ("info", "10 ms"),
        ("ok", "0"),
        ("info", "no response"),
    ];
    let points = points.map(|(outcome, level)| (outcome.into(), level.into()));
    assert_eq!(plot.points, points);
    let invocations = run.records[run.records.len() - 9..].iter().step_by(2);
    let indexes = Vec::from_iter(invocations.map(|record| record.index));
    assert_eq!(plot.clicked, indexes);
    assert!(plot.is_ringed && !plot.is_harmed, "{plot:?}");
    assert_eq!(plot.tip, format!("{HOSTILE} → failed"));
    assert!(plot.fault_tip.contains("n3"), "{plot:?}");
}

#[test]
fn number_of_shapes_is_bounded_by_the_size_of_the_page() {
    let operation = [("a", "invoke", "read", ""), ("a", "ok", "", "")];
    let run = with_history(&operation.repeat(5_000));
    let script = r#"
let bars = 0;
diagram.paintBar = () => { bars += 1; };
store.showAll();
diagram.paint();
const result = [latency.operations.length, latency.points.length, bars, diagram.width];
"#;
    if let Some([operations, points, bars, width]) = browser::open::<[u32; 4]>(&page(&run), script)
    {
        assert_eq!(operations, 5_000);
        assert!((100..width).contains(&points), "{points} points");
        assert!((100..width).contains(&bars), "{bars} bars");
    }
}
