//! Escaping of text that must stay within one log line.

use std::fmt::{self, Display, Write};

/// Formats a value with its control characters escaped as in Rust (`\n`, `\u{1b}`), so that
/// it cannot start a log line of its own or control a terminal.
pub(crate) struct OneLine<T>(pub(crate) T);

impl<T: Display> Display for OneLine<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(Escaper(f), "{}", self.0)
    }
}

struct Escaper<W>(W);

impl<W: Write> Write for Escaper<W> {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        let mut written = 0;
        for (at, found) in text.match_indices(needs_escape) {
            write!(self.0, "{}{}", &text[written..at], found.escape_default())?;
            written = at + found.len();
        }
        self.0.write_str(&text[written..])
    }
}

/// Returns `true` for control characters, Unicode's line and paragraph separators, and the
/// bidirectional controls that reorder the rest of a line.
fn needs_escape(character: char) -> bool {
    character.is_control() || matches!(character, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_escaped_and_other_text_is_unchanged() {
        let text = "a\nb\r\t\0\u{1b}[2J\u{7f}\u{85}\u{2028}\u{202e}z";
        let expected = r"a\nb\r\t\u{0}\u{1b}[2J\u{7f}\u{85}\u{2028}\u{202e}z";
        assert_eq!(OneLine(text).to_string(), expected);
        let text = r#"Zoë's {"path": "C:\dir"} 茶"#;
        assert_eq!(OneLine(text).to_string(), text);
    }
}
