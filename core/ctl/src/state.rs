//! The lossless conversion of an actor's state between MessagePack and JSON.
//!
//! It uses no `serde_json::Value`, which sorts keys and drops repeated ones.

use std::fmt;

use rmpv::Value;
use serde::de::{self, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use steadfast::__private::control::{ActorState, REQUEST_LEN_MAX};

/// A state as `actor show` prints it: with its version, or as its stored bytes.
#[derive(Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Document {
    #[serde(skip_serializing_if = "Option::is_none")]
    version: Option<u32>,
    /// Whether types have their compact serde forms.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    compact: bool,
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "present")]
    state: Option<Json<Value>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    stored: Option<String>,
}

/// Keeps a state that is `null` apart from a missing one.
fn present<'de, D: Deserializer<'de>>(input: D) -> Result<Option<Json<Value>>, D::Error> {
    Json::deserialize(input).map(Some)
}

impl Document {
    /// Returns the state with its names, or the reason why that is impossible.
    pub(crate) fn named(state: &ActorState) -> Result<Self, String> {
        let (version, bytes) = state.decoded.as_ref().map_err(ToString::to_string)?;
        let compact = bytes.strip_prefix(&[ActorState::COMPACT]);
        let state = decode(compact.unwrap_or(bytes)).ok_or("it is not valid MessagePack")?;
        Ok(Self {
            version: Some(*version),
            compact: compact.is_some(),
            state: Some(Json(state)),
            stored: None,
        })
    }

    pub(crate) fn stored(state: &ActorState) -> Self {
        Self {
            stored: Some(hex::encode(&state.stored)),
            ..Self::default()
        }
    }

    /// Returns the state with its names, unless those may be wrong, or the result is too large or
    /// too deep for `actor replace`. Only the stored bytes include reminders.
    pub(crate) fn for_undo(state: &ActorState) -> Self {
        let is_usable = |document: &Self| {
            let json = serde_json::to_vec_pretty(document);
            json.is_ok_and(|json| json.len() < REQUEST_LEN_MAX / 2 && parse(&json).is_ok())
        };
        match Self::named(state) {
            Ok(named) if !is_legacy(state) && state.reminders.is_empty() && is_usable(&named) => {
                named
            }
            Ok(_) | Err(_) => Self::stored(state),
        }
    }
}

/// Returns `true` for the format of release 0.1.3, which a changed type can misread.
pub(crate) fn is_legacy(state: &ActorState) -> bool {
    state.stored.starts_with(&[1])
}

/// Returns the version and the MessagePack of a document, or its stored bytes.
pub(crate) fn parse(json: &[u8]) -> Result<(Option<u32>, Vec<u8>), String> {
    let usage = r#"write {"version": …, "state": …}, as `actor show` does"#;
    let document: Document =
        serde_json::from_slice(json).map_err(|error| format!("{error}: {usage}"))?;
    match (document.version, document.state, document.stored) {
        (Some(version), Some(Json(state)), None) => {
            let mark = document.compact.then_some(ActorState::COMPACT);
            Ok((
                Some(version),
                mark.into_iter().chain(encode(&state)).collect(),
            ))
        }
        (None, None, Some(stored)) => Ok((
            None,
            hex::decode(stored).map_err(|error| format!("invalid hex digits: {error}"))?,
        )),
        _ => Err(usage.to_owned()),
    }
}

/// Returns a value that serializes MessagePack as JSON.
pub(crate) fn to_json(bytes: &[u8]) -> Option<impl Serialize + use<>> {
    decode(bytes).map(Json)
}

fn decode(mut bytes: &[u8]) -> Option<Value> {
    let value = rmpv::decode::read_value(&mut bytes).ok()?;
    bytes.is_empty().then_some(value)
}

fn encode(value: &Value) -> Vec<u8> {
    let mut bytes = Vec::new();
    rmpv::encode::write_value(&mut bytes, value).expect("writing to a Vec cannot fail");
    bytes
}

/// Returns the key and the value of a map whose only key starts with `$`.
fn tagged(entries: &[(Value, Value)]) -> Option<(&str, &Value)> {
    let [(key, value)] = entries else { return None };
    Some((key.as_str().filter(|key| key.starts_with('$'))?, value))
}

/// Returns the value that a tagged object stands for.
fn untag(tag: &str, value: &Value) -> Option<Value> {
    match tag {
        "$bytes" => hex::decode(value.as_str()?).ok().map(Value::Binary),
        "$float" => value.as_str()?.parse().ok().map(Value::F64),
        "$msgpack" => decode(&hex::decode(value.as_str()?).ok()?),
        "$map" => {
            let entry = |pair: &Value| <[Value; 2]>::try_from(pair.as_array()?.clone()).ok();
            let pairs = value.as_array()?;
            let entries = pairs.iter().map(|pair| entry(pair).map(Into::into));
            entries.collect::<Option<_>>().map(Value::Map)
        }
        _ => None,
    }
}

/// A MessagePack value in its JSON form.
struct Json<T>(T);

impl Serialize for Json<Value> {
    fn serialize<S: Serializer>(&self, output: S) -> Result<S::Ok, S::Error> {
        Json(&self.0).serialize(output)
    }
}

impl Serialize for Json<&Value> {
    fn serialize<S: Serializer>(&self, output: S) -> Result<S::Ok, S::Error> {
        let is_named = |float: f64| !float.is_nan() || float.to_bits() == f64::NAN.to_bits();
        let (tag, text) = match self.0 {
            Value::Nil => return output.serialize_unit(),
            Value::Boolean(boolean) => return boolean.serialize(output),
            Value::Integer(integer) if integer.is_u64() => {
                return integer.as_u64().serialize(output);
            }
            Value::Integer(integer) => return integer.as_i64().serialize(output),
            Value::F32(float) if is_named((*float).into()) => {
                return Json(Value::F64((*float).into())).serialize(output);
            }
            Value::F64(float) if float.is_finite() => return float.serialize(output),
            Value::F64(float) if is_named(*float) => ("$float", float.to_string()),
            Value::String(text) if text.is_str() => {
                return output.serialize_str(text.as_str().unwrap_or_default());
            }
            Value::Binary(bytes) => ("$bytes", hex::encode(bytes)),
            Value::Array(items) => return output.collect_seq(items.iter().map(Json)),
            Value::Map(entries) => {
                let pairs = entries.iter().map(|(key, value)| (Json(key), Json(value)));
                let has_names = entries.iter().all(|(key, _)| key.is_str());
                return if has_names && tagged(entries).is_none() {
                    output.collect_map(pairs)
                } else {
                    output.collect_map([("$map", Vec::from_iter(pairs))])
                };
            }
            Value::F32(_) | Value::F64(_) | Value::String(_) | Value::Ext(..) => {
                ("$msgpack", hex::encode(encode(self.0)))
            }
        };
        output.collect_map([(tag, text)])
    }
}

impl<'de> Deserialize<'de> for Json<Value> {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        input.deserialize_any(JsonVisitor).map(Json)
    }
}

struct JsonVisitor;

macro_rules! scalars {
    ($($method:ident($type:ty)),*) => {$(
        fn $method<E>(self, value: $type) -> Result<Value, E> {
            Ok(value.into())
        }
    )*};
}

impl<'de> Visitor<'de> for JsonVisitor {
    type Value = Value;

    scalars! { visit_bool(bool), visit_i64(i64), visit_u64(u64), visit_f64(f64), visit_str(&str) }

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a state")
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Nil)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut input: A) -> Result<Value, A::Error> {
        let mut items = Vec::new();
        while let Some(Json(item)) = input.next_element()? {
            items.push(item);
        }
        Ok(Value::Array(items))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut input: A) -> Result<Value, A::Error> {
        let mut entries = Vec::new();
        while let Some((Json(key), Json(value))) = input.next_entry()? {
            entries.push((key, value));
        }
        let Some((tag, value)) = tagged(&entries) else {
            return Ok(Value::Map(entries));
        };
        untag(tag, value).ok_or_else(|| de::Error::custom(format!("invalid {tag:?} object")))
    }
}
