//! A user's actions on a page. The steps and expectations of each test are in `scripts/`.

use super::browser::{self, NARROW, WIDE};
use super::fixture::{failed, long, with_history, with_outcomes};
use super::pages::{annotated_page, annotation, page};
use crate::NodeId;
use crate::trace::annotation::ProgramEvent;
use crate::view::Diagram;

/// Runs a script on a page, and panics if one of its expectations is not met.
fn check(window: &str, page: &[u8], script: &str) {
    let script = [include_str!("scripts/user.js"), script].concat();
    if let Some(unmet) = browser::open_in::<Vec<String>>(window, page, &script) {
        assert!(unmet.is_empty(), "{unmet:#?}");
    }
}

#[test]
fn selection_filter_and_view_survive_a_reload_and_back_undoes_a_selection() {
    check(WIDE, &page(&failed()), include_str!("scripts/address.js"));
}

#[test]
fn clicks_and_steps_under_a_filter_select_listed_events() {
    let page = page(&with_outcomes());
    check(WIDE, &page, include_str!("scripts/filters.js"));
}

#[test]
fn narrow_window_shows_the_diagram_above_a_long_list() {
    let page = page(&long(2_000));
    check(NARROW, &page, include_str!("scripts/narrow.js"));
}

#[test]
fn filtered_export_reports_records_that_it_omits() {
    let run = failed();
    let diagram = Diagram::new(&run.plan, &run.records, &run.outcome);
    let mut page = Vec::new();
    diagram.only((4..16).collect()).html(&mut page).unwrap();
    check(WIDE, &page, include_str!("scripts/export.js"));
}

#[test]
fn events_of_programs_have_addresses_and_clients_own_their_operations() {
    let mut run = with_history(&[("buyer", "invoke", "read", ""), ("buyer", "ok", "", "")]);
    // A client runs on no node.
    for record in &mut run.records[2..] {
        record.node = None;
    }
    let host = Some(NodeId(1));
    let sample = ProgramEvent::Count {
        site: "threads".into(),
        count: 5,
    };
    let annotations = [
        annotation(0, host, "shop", ProgramEvent::Started),
        annotation(0, None, "buyer", ProgramEvent::Started),
        annotation(0, host, "shop", sample),
    ];
    let page = annotated_page(&run.records, &run.outcome, &annotations);
    check(WIDE, &page, include_str!("scripts/programs.js"));
}

#[test]
fn page_of_200_000_events_is_compact_and_can_be_searched() {
    let page = page(&long(200_000));
    // Less than 40 bytes an event.
    assert!(page.len() < 8_000_000, "{} bytes", page.len());
    check(WIDE, &page, include_str!("scripts/large.js"));
}
