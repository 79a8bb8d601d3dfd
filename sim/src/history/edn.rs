//! Parses events written as EDN maps.

use super::edn_value::{Edn, clip, read};
use super::fields::{Fields, Naming};
use super::format::{Line, SyntaxError};

pub(super) fn parse(text: &str) -> Result<Line, SyntaxError> {
    let (Some(value), rest) = read(text)? else {
        // The input contains only comments.
        return Ok(Line::Skipped);
    };
    let Edn::Map(entries) = value else {
        let reason = format!("an event is a map, not {}", clip(text));
        return Err(SyntaxError::at(text, text, reason));
    };
    if !rest.is_empty() {
        let reason = format!("{} comes after the map", clip(rest));
        return Err(SyntaxError::at(text, rest, reason));
    }
    let mut fields = Fields::default();
    for (name, value) in entries {
        let value = match value {
            Edn::Value(value) => Some(value),
            Edn::Map(_) | Edn::Other => None,
        };
        if let Some(name) = name.name() {
            fields
                .insert(&name, value)
                .map_err(|reason| format!(":{reason}"))?;
        }
    }
    Ok(fields.line(Naming::Edn)?)
}
