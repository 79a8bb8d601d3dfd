//! Stored bytes as short text for events and errors.

use crate::label::Label;
use crate::store::Value;

/// The maximum number of bytes shown.
const SHOWN: usize = 48;

/// Returns the start of a value as text, followed by the number of omitted bytes.
pub(super) fn excerpt(value: &Value) -> Label {
    let (shown, rest) = value.split_at(value.len().min(SHOWN));
    let text = shown.escape_ascii();
    match rest.len() {
        0 => text.to_string().into(),
        more => format!("{text} and {more} bytes").into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_values_are_truncated() {
        assert_eq!(excerpt(&"yes\n".into()), "yes\\n");
        assert_eq!(excerpt(&"".into()), "");
        let long = "x".repeat(SHOWN);
        assert_eq!(excerpt(&long.as_str().into()), long.as_str());
        let expected = format!("{long} and 2 bytes");
        assert_eq!(excerpt(&format!("{long}yz").into()), expected.as_str());
    }
}
