//! The entities that a violation concerns.
//!
//! [`Violation`](super::Violation) is exhaustive and stored in journals, so its subjects are kept
//! in the last line of its detail, in a fixed format.

use std::fmt;

use steadfast_base::label::Label;
use steadfast_base::runtime::{Incarnation, NodeId};
use steadfast_base::types::ProcessId;

const PREFIX: &str = "concerns: ";

/// An entity that a violation concerns. The report shows the events of its subjects.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Subject {
    /// A node.
    Node(NodeId),
    /// A process.
    Process(ProcessId),
    /// A lock, election, barrier, counter, registered name, child, file or process path.
    Name(Label),
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Node(node) => write!(f, "{node}"),
            Self::Process(process) => write!(f, "{process}"),
            Self::Name(name) => write!(f, "{}", serde_json::Value::from(&**name)),
        }
    }
}

impl Subject {
    /// Returns the line that ends the detail of a violation with these subjects.
    pub(crate) fn line(subjects: &[Self]) -> String {
        let subjects: Vec<String> = subjects.iter().map(ToString::to_string).collect();
        format!("{PREFIX}{}", subjects.join(" "))
    }

    /// Returns the subjects of a detail, or `None` if it does not end with their line.
    pub(crate) fn of_detail(detail: &str) -> Option<Vec<Self>> {
        let mut rest = detail.rsplit_once('\n')?.1.strip_prefix(PREFIX)?;
        let mut subjects = Vec::new();
        while !rest.is_empty() {
            let (subject, len) = Self::parse_first(rest)?;
            subjects.push(subject);
            rest = rest[len..].trim_start();
        }
        Some(subjects)
    }

    /// Returns a detail without the line of its subjects.
    pub(crate) fn strip_line(detail: &str) -> &str {
        match detail.rsplit_once('\n') {
            Some((text, _)) if Self::of_detail(detail).is_some() => text,
            Some(_) | None => detail,
        }
    }

    /// Returns the first subject of a list, and its length.
    pub(crate) fn parse_first(text: &str) -> Option<(Self, usize)> {
        if text.starts_with('"') {
            let mut names = serde_json::Deserializer::from_str(text).into_iter::<String>();
            let name = names.next()?.ok()?;
            return Some((Self::Name(name.into()), names.byte_offset()));
        }
        let word = text.split(' ').next()?;
        let numbers: Vec<&str> = word
            .trim_matches(['<', '>'])
            .strip_prefix('n')?
            .split('.')
            .collect();
        let subject = match numbers[..] {
            [node] => Self::Node(NodeId(node.parse().ok()?)),
            [node, incarnation, local] => Self::Process(ProcessId {
                node: NodeId(node.parse().ok()?),
                incarnation: Incarnation(incarnation.parse().ok()?),
                local: local.parse().ok()?,
            }),
            _ => return None,
        };
        Some((subject, word.len()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subjects_survive_their_encoding() {
        let process = ProcessId {
            node: NodeId(2),
            incarnation: Incarnation(3),
            local: 40,
        };
        let subjects = vec![
            Subject::Name("a \"b\"\nn1 ü".into()),
            Subject::Process(process),
            Subject::Node(NodeId(7)),
        ];
        let detail = format!("text\n{}", Subject::line(&subjects));
        assert_eq!(Subject::of_detail(&detail), Some(subjects));
        assert_eq!(Subject::of_detail("text\nconcerns: something"), None);
    }
}
