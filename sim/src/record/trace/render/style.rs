//! The formatting of names and session IDs in rendered events.

use steadfast_base::types::LeaseId;

use super::text::OneLine;

/// The way in which an output format writes names and session IDs.
#[derive(Clone, Copy)]
pub(crate) struct Style<'a> {
    /// Formats a name, whose control characters are already escaped.
    pub(crate) format_name: &'a dyn Fn(String) -> String,
    /// The text before the number of a session.
    pub(crate) session_prefix: &'static str,
}

impl Style<'_> {
    /// The style of `lock archive granted to 3`.
    pub(crate) const PLAIN: Self = Self {
        format_name: &|name| name,
        session_prefix: "",
    };

    /// The style of `lock archive granted to session 3`.
    pub(crate) const LABELED: Self = Self {
        session_prefix: "session ",
        ..Self::PLAIN
    };

    /// The style of `lock "archive" granted to session 3`.
    pub(super) const QUOTED: Self = Self {
        format_name: &|name| quote(&name),
        ..Self::LABELED
    };

    /// Formats a name on one line.
    pub(crate) fn name(self, name: &str) -> String {
        (self.format_name)(OneLine(name).to_string())
    }

    /// Formats the ID of a session.
    pub(super) fn session(self, session: LeaseId) -> String {
        format!("{}{}", self.session_prefix, session.0)
    }
}

fn quote(name: &str) -> String {
    let escaped = name.replace('\\', r"\\").replace('"', r#"\""#);
    format!("\"{escaped}\"")
}
