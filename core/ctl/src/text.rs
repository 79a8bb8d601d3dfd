//! Keys, values and names as text that cannot control a terminal.
//!
//! `bstr` has similar escapes, but keeps an invalid one as literal text. A mistyped argument would
//! then name another key.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt as _;

use serde_json::{Value, json};
use steadfast::__private::control::{Failure, FailureKind};
use steadfast::Label;

/// Returns `true` for control characters, line separators, invisible spaces and bidirectional controls.
fn is_unsafe(character: char) -> bool {
    character.is_control()
        || matches!(
            character,
            '\u{61c}' | '\u{200b}' | '\u{200e}' | '\u{200f}' | '\u{2060}' | '\u{feff}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}'
        )
}

/// Escapes bytes so that [`argument`] restores them.
pub(crate) fn escape(bytes: impl AsRef<[u8]>) -> String {
    let mut text = String::new();
    for chunk in bytes.as_ref().utf8_chunks() {
        text += &sanitize(&chunk.valid().replace('\\', r"\\"));
        text.extend(chunk.invalid().escape_ascii().map(char::from));
    }
    text
}

/// Escapes the unsafe characters of a message, whose backslashes may already be escapes.
pub(crate) fn sanitize(message: &str) -> String {
    let mut text = String::new();
    for character in message.chars() {
        if is_unsafe(character) {
            let mut buffer = [0; 4];
            let bytes = character.encode_utf8(&mut buffer).as_bytes();
            text.extend(bytes.escape_ascii().map(char::from));
        } else {
            text.push(character);
        }
    }
    text
}

/// Returns the bytes of an argument.
pub(crate) fn argument(argument: OsString, is_escaped: bool) -> Result<Vec<u8>, Failure> {
    let bytes = argument.into_vec();
    if !is_escaped {
        return Ok(bytes);
    }
    unescape(&bytes).ok_or_else(|| {
        FailureKind::Invalid.because(format!(
            r"invalid escape in {}: use \\, \n, \r, \t or \xFF",
            String::from_utf8_lossy(&bytes)
        ))
    })
}

/// Returns the name in an argument.
pub(crate) fn label(text: &str, is_escaped: bool) -> Result<Label, Failure> {
    let name = String::from_utf8(argument(text.into(), is_escaped)?);
    let name = name.map_err(|error| FailureKind::Invalid.because(format!("{text}: {error}")))?;
    Ok(name.into())
}

fn unescape(text: &[u8]) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    let mut rest = text.iter().copied();
    while let Some(byte) = rest.next() {
        if byte != b'\\' {
            bytes.push(byte);
            continue;
        }
        bytes.push(match rest.next()? {
            b'n' => b'\n',
            b'r' => b'\r',
            b't' => b'\t',
            literal @ (b'\\' | b'\'' | b'"') => literal,
            b'x' => {
                let mut digit = || char::from(rest.next()?).to_digit(16);
                u8::try_from(digit()? * 16 + digit()?).ok()?
            }
            _ => return None,
        });
    }
    Some(bytes)
}

/// Returns bytes as a JSON string if they are UTF-8, and otherwise as `{"hex": "…"}`.
pub(crate) fn json_bytes(bytes: &[u8]) -> Value {
    str::from_utf8(bytes).map_or_else(|_invalid| json!({ "hex": hex::encode(bytes) }), Value::from)
}

/// Returns JSON on one line.
pub(crate) fn json_line(value: &Value) -> String {
    sanitize_json(&value.to_string())
}

/// Escapes the unsafe characters in JSON. `serde_json` escapes only the ASCII control characters.
pub(crate) fn sanitize_json(json: &str) -> String {
    let mut line = String::new();
    for character in json.chars() {
        if is_unsafe(character) && character != '\n' {
            line += &format!("\\u{:04x}", u32::from(character));
        } else {
            line.push(character);
        }
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escaped_text_is_safe_and_restores_every_byte() {
        let text = "Zoë\\n\n\u{1b}[2J\u{9b}\u{202e}";
        assert_eq!(escape(text), r"Zoë\\n\n\x1b[2J\xc2\x9b\xe2\x80\xae");
        for pair in 0..=u16::MAX {
            let bytes = pair.to_be_bytes();
            let escaped = escape(bytes);
            assert!(!escaped.contains(is_unsafe), "{escaped:?}");
            assert_eq!(unescape(escaped.as_bytes()).unwrap(), bytes);
        }
        for invalid in [r"\", r"\x1", r"\xg0", r"\q"] {
            assert_eq!(unescape(invalid.as_bytes()), None);
        }
        let line = json_line(&text.into());
        assert!(!line.contains(is_unsafe), "{line:?}");
        assert_eq!(serde_json::from_str::<String>(&line).unwrap(), text);
    }
}
