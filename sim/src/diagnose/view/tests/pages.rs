//! The page as a browser displays it.

use serde::Deserialize;

use super::browser;
use super::fixture::{HOSTILE, SampleRun, failed, long};
use crate::diagnose::timeline::Timeline;
use crate::trace::annotation::{Annotation, Fields, Level, Log, ProgramEvent, Source, TaskChange};
use crate::trace::fixture::violation;
use crate::trace::{Phase, Record, RunEvent, TraceEvent};
use crate::view::Diagram;
use crate::view::chart::Chart;
use crate::view::html::data::{is_traffic, omit_traffic};
use crate::{NodeId, Outcome, Plan};

const SECOND: u64 = 1_000_000_000;
const TWO_DAYS: u64 = 2 * 24 * 3_600 * SECOND;

/// The record that starts the final shutdown, after a long wait.
const STOP: Record = Record {
    index: 0,
    time: TWO_DAYS,
    node: None,
    event: TraceEvent::Run(RunEvent::PhaseStarted { phase: Phase::Stop }),
};

pub(super) fn page(run: &SampleRun) -> Vec<u8> {
    let mut page = Vec::new();
    let diagram = Diagram::new(&run.plan, &run.records, &run.outcome);
    diagram.html(&mut page).unwrap();
    page
}

pub(super) fn annotation(
    time: u64,
    node: Option<NodeId>,
    name: &str,
    event: ProgramEvent,
) -> Annotation {
    Annotation {
        index: 0,
        time,
        source: Source {
            node,
            name: name.into(),
            task: None,
        },
        event,
    }
}

pub(super) fn annotated_page(
    records: &[Record],
    outcome: &Outcome,
    annotations: &[Annotation],
) -> Vec<u8> {
    let mut page = Vec::new();
    let plan = Plan::new("programs", 0, 1);
    let diagram = Diagram::new(&plan, records, outcome);
    diagram.annotated(annotations).html(&mut page).unwrap();
    page
}

#[test]
fn page_is_self_contained_and_escapes_names() {
    let page = String::from_utf8(page(&failed())).unwrap();
    for elsewhere in ["http:", "https:", "@import", "url(", "<link", "import("] {
        assert!(!page.contains(elsewhere), "{elsewhere}");
    }
    assert_eq!(page.matches("<script").count(), 2);
    assert_eq!(page.matches("</script>").count(), 2);
}

#[derive(Debug, Deserialize)]
struct PageState {
    title: String,
    failure: String,
    harmed: bool,
    images: usize,
    chosen: u64,
    in_sight: bool,
    led: usize,
    all: usize,
    listed: String,
    wrong: Vec<String>,
    deliveries: String,
    found: Vec<String>,
    about: usize,
    none: usize,
    help: bool,
    other_end: String,
}

const INSPECT: &str = r##"
const press = (key) => document.body.dispatchEvent(new KeyboardEvent("keydown", { key, bubbles: true }));
const enter = (id, value) => {
  $(id).value = value;
  $(id).dispatchEvent(new Event("input"));
};
const lines = () => [...document.querySelectorAll(".event")].map((line) => line.textContent);
const result = { title: document.title, failure: $("failure").textContent, led: list.length };
result.chosen = Number(document.querySelector(".event[aria-selected=true]").dataset.record);
const { time } = trace.failure;
result.in_sight = diagram.from < time && time < diagram.to;
press("Escape");
result.all = list.length;
result.listed = lines().join("\n");
const bars = layout.groups.flatMap(({ rows }) => rows).flatMap(({ bars }) => bars);
result.wrong = bars.filter(({ style }) => style === "wrong").map(({ text }) => text);
result.deliveries = trace.delivery.join(",");
enter("search", "GRANTED to session 6");
result.found = lines();
press("Escape");
enter("subject", "top");
result.about = list.length;
enter("search", "there is no such text");
result.none = list.length;
press("Escape");
press("?");
result.help = $("help").open;
$("help").close();
store.select(trace.sent[0]);
press("m");
result.other_end = $("chosen").textContent;
result.harmed = "harmed" in window;
result.images = document.images.length;
"##;

#[test]
fn a_failed_run_opens_at_its_failure_and_can_be_searched() {
    let run = failed();
    let Some(state) = browser::open::<PageState>(&page(&run), INSPECT) else {
        return;
    };
    assert_eq!(state.title, "run seed 7: violated");
    for part in ["linearizable (registers)", "read -> old"] {
        assert!(state.failure.contains(part), "{state:?}");
    }
    // The non-linearizable response, not the end of the run.
    assert_eq!(state.chosen, run.records.len() as u64 - 2);
    assert!(state.in_sight, "{state:?}");
    assert!(state.led > 0 && state.led < state.all, "{state:?}");
    assert_eq!(state.all, run.records.len());
    assert!(state.listed.contains(HOSTILE), "{}", state.listed);
    assert!(!state.harmed && state.images == 0, "{state:?}");
    assert_eq!(state.wrong, [format!("read {HOSTILE}")]);
    assert_eq!(state.deliveries, "x,,d,l");
    assert_eq!(state.found.len(), 1, "{:#?}", state.found);
    assert!(state.found[0].contains("granted to session 6"), "{state:?}");
    // Both processes begin and one ends; a lock with a similar name does not match.
    assert_eq!(state.about, 3);
    assert_eq!(state.none, 0);
    assert!(state.help);
    assert!(state.other_end.contains("send event"), "{state:?}");
}

#[test]
fn oversized_page_omits_traffic_far_from_the_failure() {
    let mut run = long(300);
    let is_traffic = |position: &usize| is_traffic(&run.records[*position]);
    let all = 0..300;
    let traffic = all.clone().filter(is_traffic).count();
    let chart = Chart::new(&run.plan, &run.records, &run.outcome);
    let mut positions: Vec<usize> = all.clone().collect();
    let timeline = Timeline::new(&run.records, &[]);
    let left_out = omit_traffic(&mut positions, 200, &timeline.entries, &chart);
    assert!(positions.len() <= 200 && left_out + positions.len() == 300);
    positions.retain(is_traffic);
    assert_eq!(positions.len(), traffic - left_out);
    // The failure is near the beginning, and so are the retained records.
    assert!(positions.into_iter().max() < all.max());
    run.records.truncate(50);
    let mut few: Vec<usize> = (0..50).collect();
    let timeline = Timeline::new(&run.records, &[]);
    assert_eq!(omit_traffic(&mut few, 200, &timeline.entries, &chart), 0);
}

#[test]
fn bar_that_lies_within_another_is_drawn() {
    let script = r#"
const result = [];
diagram.paintBar = (bar) => result.push(bar.text);
store.showAll();
diagram.paintRow(layout.lines.find(({ group, row }) => group.id === "leaders" && row));
"#;
    let Some(drawn) = browser::open::<Vec<String>>(&page(&failed()), script) else {
        return;
    };
    assert_eq!(drawn, ["n3 leads in term 1", "n2 leads in term 2"]);
}

#[test]
fn programs_have_lanes_arrows_and_filtered_logs() {
    let log = Log {
        level: Level::Warn,
        target: "shop".to_owned(),
        line: None,
        spans: Vec::new(),
        fields: Fields(vec![("message".to_owned(), "</script><b>".to_owned())]),
    };
    let wrote = ProgramEvent::Wrote {
        endpoint: 1,
        is_accepted: false,
        peer: "shop:80".to_owned(),
        len: 1,
        start: vec![0],
    };
    let read = ProgramEvent::Read {
        endpoint: 2,
        sender: 1,
        peer: "buyer:1".to_owned(),
        len: 1,
    };
    let host = Some(NodeId(1));
    let annotations = [
        annotation(0, host, "shop", ProgramEvent::Started),
        annotation(1, None, "buyer", wrote),
        annotation(2, host, "shop", read),
        annotation(3, host, "shop", ProgramEvent::Log(log)),
    ];
    let page = annotated_page(&[], &Outcome::Passed, &annotations);
    let script = r#"
diagram.paint();
[...$("domains").children].find((label) => label.textContent === " log warn").click();
const lane = (node) => layout.lines.find(({ row }) => row?.node === node).row.path[0];
const result = [...diagram.arrows[0].map(lane), ...[...document.querySelectorAll(".words")].map((words) => words.textContent)];
"#;
    if let Some(shown) = browser::open::<Vec<String>>(&page, script) {
        assert_eq!(shown, ["buyer", "shop", "WARN shop: </script><b>"]);
    }
}

#[test]
fn counts_are_plotted_and_are_not_events() {
    let count = |time: u64, site: &str, count: u64| {
        let site = site.into();
        let event = ProgramEvent::Count { site, count };
        annotation(time, Some(NodeId(1)), "shop", event)
    };
    let mut annotations: Vec<_> = (0..9).map(|site| count(0, &site.to_string(), 1)).collect();
    let page = annotated_page(&[STOP], &Outcome::Passed, &annotations);
    let size_without_plot = page.len();
    let page = String::from_utf8(page).unwrap();
    assert!(page.contains(r#""census":null"#));

    // The count grows for a minute, and falls at the shutdown.
    annotations.extend((1..=100_000).map(|live| count(live * 600_000, HOSTILE, live)));
    annotations.push(Annotation {
        index: 1,
        ..count(TWO_DAYS, HOSTILE, 0)
    });
    assert_eq!(Timeline::new(&[STOP], &annotations).entries.len(), 1);
    let page = annotated_page(&[STOP], &Outcome::Passed, &annotations);
    let size_of_plot = page.len() - size_without_plot;
    assert!(size_of_plot < 20_000, "{size_of_plot} bytes");
    let script = r##"
const steps = [...document.querySelectorAll("#plot .count")].at(-1).getAttribute("d").split("H");
const grown = (parseFloat(steps.at(-2)) - PLOT.left) / (PLOT.right - PLOT.left);
const result = [grown, [...$("sites").children].map((site) => site.textContent)];
"##;
    if let Some((grown, sites)) = browser::open::<(f64, Vec<String>)>(&page, script) {
        assert!((0.3..0.9).contains(&grown), "{grown}");
        assert_eq!(sites[0], format!("100000 on shop: {HOSTILE}"));
        assert_eq!(sites[8], "… 2 more");
    }
}

#[test]
fn failure_after_a_long_wait_opens_at_its_causes() {
    let of_task = |time: u64, event: ProgramEvent| {
        let mut annotation = annotation(time, Some(NodeId(1)), "shop", event);
        annotation.source.task = Some((2, "src/main.rs:7".into()));
        annotation
    };
    let timed_out = || ProgramEvent::TimedOut {
        site: "src/main.rs:9".into(),
        wait: "a message".to_owned(),
    };
    let waiting = TaskChange::Waiting("a message".to_owned());
    let annotations = [
        of_task(SECOND, ProgramEvent::Task(TaskChange::Spawned)),
        of_task(2 * SECOND, timed_out()),
        of_task(TWO_DAYS - SECOND, timed_out()),
        of_task(TWO_DAYS, ProgramEvent::Task(waiting)),
        of_task(TWO_DAYS, ProgramEvent::Task(TaskChange::Reported)),
    ];
    let outcome = violation("program", "leak", "a task has leaked", 0, TWO_DAYS);
    let page = annotated_page(&[STOP], &outcome, &annotations);
    let script = "const result = [diagram.from / 1e9, diagram.to / 1e9];";
    if let Some((from, to)) = browser::open::<(f64, f64)>(&page, script) {
        assert!(from < 1.0 && (2.0..3.0).contains(&to), "{from} to {to}");
    }
}
