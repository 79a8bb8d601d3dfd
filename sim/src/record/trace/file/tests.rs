//! Trace files round-trip, and modified files are rejected.

use super::*;
use crate::fault::{Fault, Target};
use crate::plan::Plan;
use crate::record::outcome::Outcome;
use crate::trace::fixture::{delivered, message, note, permanent, sent, trace};
use crate::trace::{NodeEvent, Record, RunEvent, TraceEvent, digest_of};

macro_rules! assert_error {
    ($error:ident, $($variant:tt)+) => {
        assert!(matches!($error, TraceFileError::$($variant)+), "{}", $error)
    };
}

fn a_trace() -> (Header, Vec<Record>, Footer) {
    let mut plan = Plan::new("echo", u64::MAX, 2);
    // A number whose last bit an imprecise float parser gets wrong.
    let probability = 0.123_456_789_012_345_67;
    let start = std::time::Duration::from_nanos(1);
    plan.episodes = vec![permanent(Fault::Drop { probability }, Target::All, start)];
    let message = message(1, 2, 1);
    let started = |incarnation| {
        TraceEvent::Node(NodeEvent::Started {
            incarnation: steadfast::runtime::Incarnation(incarnation),
        })
    };
    let events = [
        (1, started(1)),
        (2, started(1)),
        (1, sent(message)),
        (2, delivered(message, 0)),
        (0, note("\u{e4}\n\"")),
        (0, TraceEvent::Run(RunEvent::Finished)),
    ];
    let records = trace(1_000, events);
    let footer = Footer {
        digest: digest_of(&records),
        records: records.len() as u64,
        outcome: Outcome::Passed,
    };
    (Header::new(plan, "test build"), records, footer)
}

fn written() -> String {
    let (header, records, footer) = a_trace();
    let mut bytes = Vec::new();
    write(&mut bytes, &header, &records, &footer).unwrap();
    String::from_utf8(bytes).unwrap()
}

/// The error for the text after line `line` (from 1) went through `change`.
fn error_after(line: usize, change: impl Fn(&str) -> String) -> TraceFileError {
    let mut lines = Vec::from_iter(written().lines().map(|text| format!("{text}\n")));
    lines[line - 1] = change(lines[line - 1].trim_end_matches('\n'));
    let text = lines.concat();
    read(text.as_bytes()).unwrap_err()
}

fn replaced(line: usize, from: &str, to: &str) -> TraceFileError {
    error_after(line, |text| {
        assert!(text.contains(from), "{text}");
        format!("{}\n", text.replacen(from, to, 1))
    })
}

#[test]
fn trace_file_round_trips() {
    let (header, records, footer) = a_trace();
    let file = read(written().as_bytes()).unwrap();
    assert_eq!((file.header, file.footer), (header, footer));
    assert_eq!(file.records, records);
    assert_eq!(written().lines().count(), 8);
}

#[test]
fn suffix_of_a_trace_round_trips() {
    let (header, records, footer) = a_trace();
    for first in [2, 5, 6] {
        let mut bytes = Vec::new();
        write(&mut bytes, &header, &records[first..], &footer).unwrap();
        assert_eq!(read(&*bytes).unwrap().records, records[first..]);
    }
}

#[test]
fn unknown_version_is_rejected_before_other_fields() {
    let error = error_after(1, |_| {
        "{\"header\":{\"format_version\":7,\"new\":1}}\n".to_owned()
    });
    assert_error!(
        error,
        Version {
            line: 1,
            found: 7,
            ..
        }
    );
}

#[test]
fn truncated_file_is_rejected() {
    let error = read(&b""[..]).unwrap_err();
    assert_error!(error, Truncated { line: 1, .. });
    let error = error_after(8, |_| String::new());
    assert_error!(error, Truncated { line: 8, .. });
    let error = error_after(8, |text| text[..20].to_owned());
    assert_error!(error, Malformed { line: 8, .. });
}

#[test]
fn misplaced_lines_are_rejected() {
    let error = error_after(1, |_| String::new());
    assert_error!(error, Misplaced { line: 1, .. });
    let error = error_after(1, |text| format!("{text}\n{text}\n"));
    assert_error!(error, Misplaced { line: 2, .. });
    let error = error_after(8, |text| format!("{text}\n\n"));
    assert_error!(error, Misplaced { line: 9, .. });
    let error = error_after(3, |_| String::new());
    assert_error!(
        error,
        Sequence {
            line: 3,
            expected: 1,
            found: 2
        }
    );
}

#[test]
fn malformed_line_is_rejected_with_its_position() {
    for (changed, from, to) in [
        (1, "\"build\"", "\"built\""),
        (2, "\"time\"", "\"times\""),
        (2, "\"Started\"", "\"Begun\""),
        (8, "\"Passed\"", "\"Won\""),
        (2, "{", "["),
    ] {
        let error = replaced(changed, from, to);
        let TraceFileError::Malformed { line, reason, .. } = &error else {
            panic!("{error}");
        };
        assert_eq!(*line, changed as u64);
        assert!(!reason.is_empty() && !reason.contains("line"), "{reason}");
    }
    let error = read(&b"\xff\xfe\n"[..]).unwrap_err();
    assert_error!(error, Malformed { line: 1, .. });
}

#[test]
fn endless_line_is_rejected_at_the_length_limit() {
    let endless = std::io::BufReader::new(std::io::repeat(b'x'));
    let error = read(endless).unwrap_err();
    assert_error!(error, LineTooLong { line: 1 });
}

#[test]
fn modified_records_are_rejected() {
    let error = replaced(5, "\"time\":3000", "\"time\":1");
    assert_error!(error, TimeWentBack { line: 5, .. });
    let error = replaced(5, "\"clock\":{\"1\":2", "\"clock\":{\"1\":1");
    assert_error!(error, Clock { line: 5 });
    let error = replaced(8, "\"records\":6", "\"records\":7");
    assert_error!(error, Count { line: 8, .. });
    let error = replaced(5, "\"time\":3000", "\"time\":3001");
    assert_error!(error, DigestMismatch { line: 8, .. });
}

#[test]
fn every_error_names_its_line_and_a_remedy() {
    for error in [
        replaced(5, "3000", "3001"),
        replaced(2, "{", "["),
        read(&b""[..]).unwrap_err(),
    ] {
        let start = format!("line {}", error.line());
        assert!(error.to_string().starts_with(&start), "{error}");
        assert!(error.remedy().ends_with('.'));
    }
}
