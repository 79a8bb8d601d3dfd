//! The fields of an event that is written as a map.

use steadfast_base::label::Label;

use super::entry::{Entry, Kind};
use super::format::Line;
use super::value::Value;

/// The fields of one event in EDN or JSON.
#[derive(Default)]
pub(super) struct Fields {
    process: Option<Field>,
    kind: Option<Field>,
    op: Option<Field>,
    /// The operation, under Jepsen's field name.
    f: Option<Field>,
    key: Option<Field>,
    value: Option<Field>,
    time: Option<Field>,
    pub(super) history_version: Option<Field>,
    /// An unknown field name and the known one that it resembles.
    misspelt: Option<(Label, &'static str)>,
}

/// A field's value; `None` if its type is unsupported, such as a fraction or a map.
pub(super) type Field = Option<Value>;

/// The field naming convention of a format.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Naming {
    /// `:process`, `:type`, `:f`: Jepsen's.
    Edn,
    /// `process`, `type`, `op`, or Jepsen's `f`.
    Json,
}

impl Naming {
    const fn colon(self) -> &'static str {
        match self {
            Self::Edn => ":",
            Self::Json => "",
        }
    }

    const fn op(self) -> &'static str {
        match self {
            Self::Edn => "f",
            Self::Json => "op",
        }
    }
}

impl Fields {
    /// Stores a field. Unknown fields are ignored.
    pub(super) fn insert(&mut self, name: &str, value: Field) -> Result<(), String> {
        let field = match name {
            "process" => &mut self.process,
            "type" => &mut self.kind,
            "op" => &mut self.op,
            "f" => &mut self.f,
            "key" => &mut self.key,
            "value" => &mut self.value,
            "time" => &mut self.time,
            "history_version" => &mut self.history_version,
            _ => {
                let known = ["key", "value"]
                    .into_iter()
                    .find(|known| resembles(name, known));
                if let Some(known) = known {
                    self.misspelt = Some((name.into(), known));
                }
                return Ok(());
            }
        };
        match field.replace(value) {
            Some(_) => Err(format!("{name} appears twice")),
            None => Ok(()),
        }
    }

    /// Returns `true` if no event field accompanies the version.
    pub(super) const fn is_version_alone(&self) -> bool {
        self.process.is_none() && self.kind.is_none() && self.op.is_none() && self.f.is_none()
    }

    pub(super) fn line(self, naming: Naming) -> Result<Line, String> {
        let colon = naming.colon();
        let process = named(self.process, colon, "process")?;
        let by_jepsen = naming == Naming::Edn || self.f.is_some();
        let op = self.f.or(self.op).filter(|op| *op != Some(Value::Null));
        if process == "nemesis" && naming == Naming::Edn {
            return Ok(Line::Skipped);
        }
        let kind = named(self.kind, colon, "type")?;
        let Some(kind) = Kind::parse(&kind) else {
            return Err(format!(
                "{colon}type is {colon}invoke, {colon}ok, {colon}fail or {colon}info, not {:?}",
                kind.as_str()
            ));
        };
        // Nemesis events describe injected faults, not operations.
        if process == "nemesis" && (by_jepsen || (kind == Kind::Info && op.is_some())) {
            return Ok(Line::Skipped);
        }
        let op = match op {
            None if kind != Kind::Invoke => None,
            // Elle ignores the name of a transaction, so its histories may omit it.
            None if matches!(&self.value, Some(Some(value)) if has_steps(value)) => {
                Some("txn".into())
            }
            op => Some(named(op, colon, naming.op())?),
        };
        if let Some((name, known)) = self.misspelt
            && (if known == "key" {
                &self.key
            } else {
                &self.value
            })
            .is_none()
        {
            return Err(format!(
                "unknown field {colon}{name}; did you mean {colon}{known}?"
            ));
        }
        let value = match kind {
            Kind::Invoke | Kind::Ok => {
                let invalid = || format!("{colon}value is not {}", Value::EXPECTED);
                self.value
                    .unwrap_or(Some(Value::Null))
                    .ok_or_else(invalid)?
            }
            // The value of a failed or indeterminate completion is ignored.
            Kind::Fail | Kind::Info => Value::Null,
        };
        let key = match self.key {
            None | Some(Some(Value::Null)) => None,
            key => Some(named(key, colon, "key")?),
        };
        // The time is informational, so an invalid one is treated as absent.
        let time = match self.time {
            Some(Some(Value::Int(time))) => u64::try_from(time).ok(),
            _ => None,
        };
        let entry = Entry {
            process,
            kind,
            op,
            key,
            value,
            time,
            by_jepsen,
            key_in_value: None,
        };
        Ok(Line::Event(if by_jepsen { entry.untuple() } else { entry }))
    }
}

/// Returns whether a value is a list of steps such as `[:append key value]`.
fn has_steps(value: &Value) -> bool {
    let is_step = |step: &Value| matches!(step, Value::List(parts) if parts.len() == 3);
    matches!(value, Value::List(steps) if steps.iter().all(is_step))
}

fn named(field: Option<Field>, colon: &str, name: &str) -> Result<Label, String> {
    let value = field.ok_or_else(|| format!("{colon}{name} is missing"))?;
    let found = match &value {
        Some(value) => match value.name() {
            Some(name) => return Ok(name),
            None if value.is_null() => return Err(format!("{colon}{name} is missing")),
            None => value.to_string(),
        },
        None => "a fraction or a map".to_owned(),
    };
    Err(format!(
        "{colon}{name} must be a string or an integer, not {found}"
    ))
}

/// Returns whether `name` is a likely typo of `known`: truncated, one letter longer,
/// transposed or in a different case.
fn resembles(name: &str, known: &str) -> bool {
    let name = name.to_ascii_lowercase();
    let sorted = |word: &str| {
        let mut bytes = word.as_bytes().to_vec();
        bytes.sort();
        bytes
    };
    let longer = name.strip_prefix(known).is_some_and(|rest| rest.len() <= 1);
    !name.is_empty() && (longer || known.starts_with(&name) || sorted(&name) == sorted(known))
}
