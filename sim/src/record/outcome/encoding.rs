//! The typed values that an [`Outcome`](super::Outcome) holds as text.
//!
//! Capsules and journals store these texts. Each value is printed and parsed here.

use super::Violation;
use crate::record::Syntax;

/// A line of the live tasks in an [`Outcome::Stalled`](super::Outcome::Stalled).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TaskLine<'a> {
    /// The whole line of a task whose waits are known.
    Waiting(&'a str),
    /// Any other task, without its source location. `owner` is an incarnation such as `n1.2`, or a
    /// word such as `client`.
    Named { owner: &'a str, path: &'a str },
}

impl<'a> TaskLine<'a> {
    const WAITING_FOR: &'static str = " is waiting for ";

    /// Formats a line that parses as [`Waiting`](Self::Waiting).
    pub(crate) fn format_waiting(task: &str, waits: &[String]) -> String {
        format!("{task}{}{}", Self::WAITING_FOR, waits.join(" or "))
    }

    /// Formats a line that parses as [`Named`](Self::Named).
    pub(crate) fn format_named(owner: &str, path: &str, location: &str) -> String {
        format!("{owner} {path} ({location})")
    }

    pub(crate) fn parse(line: &'a str) -> Self {
        if line.contains(Self::WAITING_FOR) {
            return Self::Waiting(line);
        }
        let task = line.split_once(" (").map_or(line, |(task, _location)| task);
        let (owner, path) = task.split_once(' ').unwrap_or(("", task));
        Self::Named { owner, path }
    }
}

/// A part of a run that reports violations without a checker. Its key is in [`Violation::checker`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Origin {
    /// The workload has returned an error.
    Workload,
    /// The check for convergence has returned an error.
    Liveness,
    /// The boot of a node has returned an error.
    Boot,
    /// A host has failed, or has broken a rule of the simulation.
    Host,
    /// The test denies a finding in its programs.
    Program,
}

impl Origin {
    const ALL: [Self; 5] = [
        Self::Workload,
        Self::Liveness,
        Self::Boot,
        Self::Host,
        Self::Program,
    ];

    pub(crate) const fn key(self) -> &'static str {
        match self {
            Self::Workload => "workload",
            Self::Liveness => "liveness",
            Self::Boot => "boot",
            Self::Host => "host",
            Self::Program => "program",
        }
    }
}

impl Violation {
    const REMEDY: &'static str = "if this is intended, add ";

    /// Returns the part of the run whose key the violation has, if any.
    pub(crate) fn origin(&self) -> Option<Origin> {
        Origin::ALL
            .into_iter()
            .find(|origin| origin.key() == self.checker)
    }

    /// Returns `true` if the detail is an error of the user's code, or describes that code.
    pub(crate) fn is_from_user(&self) -> bool {
        matches!(self.origin(), Some(Origin::Workload | Origin::Program))
    }

    /// Formats the detail of a [`Origin::Program`], whose last line names the finding's site.
    pub(crate) fn format_finding(finding: &str, site: &str, syntax: Syntax) -> String {
        let (start, end) = syntax.allow_site_snippet();
        format!("{finding}\n{}{start}{site:?}{end}", Self::REMEDY)
    }

    /// Returns the site in a detail from [`format_finding`](Self::format_finding), still quoted.
    pub(crate) fn finding_site(&self) -> Option<&str> {
        let remedy = self.detail.lines().last()?.strip_prefix(Self::REMEDY)?;
        [Syntax::Rust, Syntax::TestFile, Syntax::Manifest]
            .into_iter()
            .map(Syntax::allow_site_snippet)
            .find_map(|(start, end)| remedy.strip_prefix(start)?.strip_suffix(end))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn task_lines_survive_their_encoding() {
        let line = TaskLine::format_named("n1.2", "root/worker", "src/lib.rs:7");
        let (owner, path) = ("n1.2", "root/worker");
        assert_eq!(TaskLine::parse(&line), TaskLine::Named { owner, path });
        let line = TaskLine::format_waiting(&line, &["a timer".to_owned()]);
        assert_eq!(TaskLine::parse(&line), TaskLine::Waiting(&line));
    }

    #[test]
    fn findings_keep_their_stored_remedy() {
        for (syntax, snippet) in [
            (Syntax::Rust, r#"`.allow_site("a:7")`"#),
            (Syntax::TestFile, r#"`allow_sites = ["a:7"]` to [workload]"#),
        ] {
            let violation = Violation {
                checker: "program".to_owned(),
                invariant: String::new(),
                detail: Violation::format_finding("one\ntwo", "a:7", syntax),
                subjects: None,
                index: 0,
                time: 0,
            };
            let stored = format!("one\ntwo\nif this is intended, add {snippet}");
            assert_eq!(violation.detail, stored);
            assert_eq!(violation.origin(), Some(Origin::Program));
            assert_eq!(violation.finding_site(), Some("\"a:7\""));
        }
    }
}
