//! Events as JSON objects, with native or Jepsen field names.

use std::borrow::Cow;
use std::fmt;

use serde::Serialize;
use serde::de::{Deserialize, Deserializer, Error, IgnoredAny, MapAccess, SeqAccess, Visitor};
use steadfast_base::label::Label;

use super::entry::{Entry, Kind};
use super::fields::{Field, Fields, Naming};
use super::format::{Line, SyntaxError};
use super::value::Value;

/// The supported format version.
const VERSION: i64 = 1;

pub(super) fn parse(text: &str, first: bool) -> Result<Line, SyntaxError> {
    let fields: Fields = serde_json::from_str(text).map_err(|error| {
        // Strip the location from the end of the message.
        let reason = error.to_string();
        let reason = reason.split(" at line ").next().unwrap_or_default();
        SyntaxError {
            location: Some((error.line().saturating_sub(1), error.column())),
            reason: reason.to_owned(),
        }
    })?;
    if let Some(version) = &fields.history_version {
        return Ok(version_line(&fields, version, first)?);
    }
    Ok(fields.line(Naming::Json)?)
}

fn version_line(fields: &Fields, version: &Field, first: bool) -> Result<Line, String> {
    if *version != Some(Value::Int(VERSION)) {
        let found = match version {
            Some(version) => version.to_string(),
            None => "not an integer".to_owned(),
        };
        return Err(format!(
            "history_version is {found}, and only {VERSION} can be read"
        ));
    }
    if !first {
        return Err("history_version must be on the first line".to_owned());
    }
    if !fields.is_version_alone() {
        return Err("history_version must be on a line of its own".to_owned());
    }
    Ok(Line::Skipped)
}

impl<'de> Deserialize<'de> for Fields {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(FieldsVisitor)
    }
}

struct FieldsVisitor;

impl<'de> Visitor<'de> for FieldsVisitor {
    type Value = Fields;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an event, which is an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Fields, A::Error> {
        let mut fields = Fields::default();
        while let Some(name) = map.next_key::<Name<'de>>()? {
            let AnyValue(value) = map.next_value()?;
            fields.insert(&name.0, value).map_err(A::Error::custom)?;
        }
        Ok(fields)
    }
}

/// A field name, which is copied only if it contains escapes.
struct Name<'de>(Cow<'de, str>);

impl<'de> Deserialize<'de> for Name<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct NameVisitor;
        impl<'de> Visitor<'de> for NameVisitor {
            type Value = Name<'de>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("the name of a field")
            }

            fn visit_borrowed_str<E>(self, name: &'de str) -> Result<Name<'de>, E> {
                Ok(Name(Cow::Borrowed(name)))
            }

            fn visit_str<E>(self, name: &str) -> Result<Name<'de>, E> {
                Ok(Name(Cow::Owned(name.to_owned())))
            }
        }
        deserializer.deserialize_str(NameVisitor)
    }
}

/// Any JSON value; `None` if its type is unsupported.
struct AnyValue(Field);

impl<'de> Deserialize<'de> for AnyValue {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(AnyValueVisitor)
    }
}

struct AnyValueVisitor;

impl<'de> Visitor<'de> for AnyValueVisitor {
    type Value = AnyValue;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value")
    }

    fn visit_unit<E>(self) -> Result<AnyValue, E> {
        Ok(AnyValue(Some(Value::Null)))
    }

    fn visit_bool<E>(self, yes: bool) -> Result<AnyValue, E> {
        Ok(AnyValue(Some(Value::Bool(yes))))
    }

    fn visit_i64<E>(self, number: i64) -> Result<AnyValue, E> {
        Ok(AnyValue(Some(Value::Int(number))))
    }

    fn visit_u64<E>(self, number: u64) -> Result<AnyValue, E> {
        Ok(AnyValue(i64::try_from(number).ok().map(Value::Int)))
    }

    fn visit_f64<E>(self, number: f64) -> Result<AnyValue, E> {
        Ok(AnyValue(Value::whole(number)))
    }

    fn visit_str<E>(self, text: &str) -> Result<AnyValue, E> {
        Ok(AnyValue(Some(Value::Text(text.into()))))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<AnyValue, A::Error> {
        let mut values = Some(Vec::new());
        while let Some(AnyValue(value)) = list.next_element()? {
            values = values.zip(value).map(|(mut values, value)| {
                values.push(value);
                values
            });
        }
        Ok(AnyValue(values.map(Value::List)))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<AnyValue, A::Error> {
        while map.next_entry::<IgnoredAny, IgnoredAny>()?.is_some() {}
        Ok(AnyValue(None))
    }
}

/// The serialized form of an event.
#[derive(Serialize)]
struct JsonLine<'a> {
    process: &'a Label,
    #[serde(rename = "type")]
    kind: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    op: Option<&'a Label>,
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<&'a Label>,
    #[serde(skip_serializing_if = "Value::is_null")]
    value: &'a Value,
    #[serde(skip_serializing_if = "Option::is_none")]
    time: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<&'a str>,
}

/// Serializes an event, with the error that the client received, if any.
pub(super) fn write(entry: &Entry, error: Option<&str>) -> String {
    let line = JsonLine {
        process: &entry.process,
        kind: match entry.kind {
            Kind::Invoke => "invoke",
            Kind::Ok => "ok",
            Kind::Fail => "fail",
            Kind::Info => "info",
        },
        op: entry.op.as_ref(),
        key: entry.key.as_ref(),
        value: &entry.value,
        time: entry.time,
        error,
    };
    serde_json::to_string(&line).expect("strings and numbers always serialize")
}
