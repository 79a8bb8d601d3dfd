//! The serialized form of a trigger, which plans, capsules, journals and traces have.
//!
//! It has the variants of release 0.1.0. Each later one is the text of a note:
//!
//! | trigger | text |
//! |---|---|
//! | `Event` | `@event EVENT` |
//! | `Between` | `@event FIRST until LAST` |
//! | `Timed` | `@event EVENT within 5..900 ms, plus 70 us` |
//! | `Sequence` | `@sequence FIRST then SECOND` |
//! | `Moment` | `@moment NODE FROM UNTIL KIND`, in nanoseconds |

use std::time::Duration;

use serde::{Deserialize, Serialize};
use steadfast_base::label::Label;
use steadfast_base::runtime::NodeId;

use super::{MomentKind, Moments, Timing, Trigger as Current};

#[derive(Serialize, Deserialize)]
pub(super) enum Trigger {
    Restart,
    ChildStarted(Label),
    SupervisorStopping,
    AbnormalExit,
    NodeStarted(NodeId),
    MessageSent { from: NodeId, to: NodeId },
    Led,
    LeaderStored,
    FollowerStored,
    LeaderApplied,
    Note(Label),
}

impl From<Current> for Trigger {
    fn from(trigger: Current) -> Self {
        let note = |text: String| Self::Note(text.into());
        match trigger {
            Current::Restart => Self::Restart,
            Current::ChildStarted(child) => Self::ChildStarted(child),
            Current::SupervisorStopping => Self::SupervisorStopping,
            Current::AbnormalExit => Self::AbnormalExit,
            Current::NodeStarted(node) => Self::NodeStarted(node),
            Current::MessageSent { from, to } => Self::MessageSent { from, to },
            Current::Led => Self::Led,
            Current::LeaderStored => Self::LeaderStored,
            Current::FollowerStored => Self::FollowerStored,
            Current::LeaderApplied => Self::LeaderApplied,
            Current::Note(text) => Self::Note(text),
            Current::Event(event) => note(format!("@event {event}")),
            Current::Between { first, last } => note(format!("@event {first} until {last}")),
            Current::Sequence(events) => {
                let events = Vec::from_iter(events.iter().map(Label::as_str));
                note(format!("@sequence {}", events.join(" then ")))
            }
            Current::Timed(event, Timing { window, delay }) => {
                let (start, end) = (window.start.as_millis(), window.end.as_millis());
                let delay = delay.as_micros();
                note(format!(
                    "@event {event} within {start}..{end} ms, plus {delay} us"
                ))
            }
            Current::Moment(Moments { node, window, kind }) => {
                let (start, end) = (window.start.as_nanos(), window.end.as_nanos());
                let kind = match &kind {
                    MomentKind::Any => "any",
                    MomentKind::Rare => "rare",
                    MomentKind::Recovery => "recovery",
                    MomentKind::Nth => "nth",
                    MomentKind::Named(kind) => kind,
                };
                note(format!("@moment {} {start} {end} {kind}", node.0))
            }
        }
    }
}

impl From<Trigger> for Current {
    fn from(stored: Trigger) -> Self {
        match stored {
            Trigger::Restart => Self::Restart,
            Trigger::ChildStarted(child) => Self::ChildStarted(child),
            Trigger::SupervisorStopping => Self::SupervisorStopping,
            Trigger::AbnormalExit => Self::AbnormalExit,
            Trigger::NodeStarted(node) => Self::NodeStarted(node),
            Trigger::MessageSent { from, to } => Self::MessageSent { from, to },
            Trigger::Led => Self::Led,
            Trigger::LeaderStored => Self::LeaderStored,
            Trigger::FollowerStored => Self::FollowerStored,
            Trigger::LeaderApplied => Self::LeaderApplied,
            Trigger::Note(text) => parse(&text).unwrap_or(Self::Note(text)),
        }
    }
}

/// Returns `None` for the text of an actual note.
fn parse(text: &str) -> Option<Current> {
    let (mark, rest) = text.split_once(' ')?;
    match mark {
        "@event" => Some(
            parse_timed(rest).unwrap_or_else(|| match rest.split_once(" until ") {
                Some((first, last)) => Current::between(first, last),
                None => Current::event(rest),
            }),
        ),
        "@sequence" => Some(Current::sequence(&Vec::from_iter(rest.split(" then ")))),
        "@moment" => parse_moments(rest).map(Current::Moment),
        _ => None,
    }
}

fn parse_timed(text: &str) -> Option<Current> {
    let (event, timing) = text.split_once(" within ")?;
    let (window, delay) = timing.strip_suffix(" us")?.split_once(" ms, plus ")?;
    let (start, end) = window.split_once("..")?;
    let millis = |text: &str| text.parse().ok().map(Duration::from_millis);
    let timing = Timing {
        window: millis(start)?..millis(end)?,
        delay: Duration::from_micros(delay.parse().ok()?),
    };
    Some(Current::Timed(event.into(), timing))
}

fn parse_moments(text: &str) -> Option<Moments> {
    let mut parts = text.splitn(4, ' ');
    let node = NodeId(parts.next()?.parse().ok()?);
    let mut time = || parts.next()?.parse().ok().map(Duration::from_nanos);
    let window = time()?..time()?;
    let kind = match parts.next()? {
        "any" => MomentKind::Any,
        "rare" => MomentKind::Rare,
        "recovery" => MomentKind::Recovery,
        "nth" => MomentKind::Nth,
        kind => MomentKind::Named(kind.to_owned()),
    };
    Some(Moments { node, window, kind })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn triggers_keep_the_texts_of_earlier_releases() {
        let timing = Timing {
            window: Duration::from_micros(5_400)..Duration::from_millis(900),
            delay: Duration::from_nanos(70_300),
        };
        let cases = [
            (Current::Note("@home now".into()), "@home now"),
            (Current::event("disk.sync a/b"), "@event disk.sync a/b"),
            (Current::between("a", "b c"), "@event a until b c"),
            (Current::sequence(&["a b", "c"]), "@sequence a b then c"),
            (
                Current::timed("a", &timing),
                "@event a within 5..900 ms, plus 70 us",
            ),
        ];
        for (trigger, text) in cases {
            let stored = json!({ "Note": text });
            assert_eq!(serde_json::to_value(&trigger).unwrap(), stored);
            assert_eq!(serde_json::from_value::<Current>(stored).unwrap(), trigger);
            assert!(trigger.can_be_stored(), "{text}");
        }
    }

    #[test]
    fn text_with_the_stored_syntax_cannot_be_stored() {
        assert!(!Current::Note("@event store.led".into()).can_be_stored());
        assert!(!Current::event("note wait until ready").can_be_stored());
        assert!(!Current::sequence(&["note first then second"]).can_be_stored());
    }
}
