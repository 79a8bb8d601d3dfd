//! The keys of a test file. A released key keeps its meaning.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use serde::Deserialize;
use serde::de::value::{MapAccessDeserializer, StringDeserializer};
use serde::de::{Deserializer, Error, MapAccess, SeqAccess, Visitor};
use toml::Spanned;

use super::source::{Mistake, RAISE_DURATION};
use crate::model::{DeliveryName, IsolationName, ModelName};
use crate::options::parse_duration;

/// The maximum number of hosts, of clients, and of selectors.
pub(super) const PROGRAMS_MAX: u32 = 32;

/// The maximum number of entries of a `schedule`, and of `upgrades`.
pub(super) const ENTRIES_MAX: usize = 64;

const TIME_MAX: Duration = Duration::from_secs(3_600);

pub(super) type Text = Spanned<String>;

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct TestFile {
    pub(super) hosts: BTreeMap<Text, HostTable>,
    pub(super) workload: WorkloadTable,
    pub(super) faults: FaultsTable,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields, expecting = "a table such as [hosts.db]")]
pub(super) struct HostTable {
    pub(super) command: Option<Text>,
    pub(super) server: Option<Text>,
    pub(super) replicas: Option<Count>,
    pub(super) ready: Option<Spanned<Ready>>,
    pub(super) after: Vec<Text>,
    pub(super) start_at: Option<Spanned<Time>>,
    pub(super) exit_codes: Vec<u8>,
    pub(super) upgrades: Vec<Upgrade>,
    pub(super) prepare: Option<Text>,
    pub(super) file_system: Keyword<Disk>,
    // serde's `flatten` would lose the lines of these keys, and accept unknown ones.
    env: BTreeMap<Text, Text>,
    files: BTreeMap<Text, Spanned<Contents>>,
    visible: Vec<Text>,
    fail_call: BTreeMap<Text, Text>,
    spin_limit: Option<Length>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table with at and command")]
pub(super) struct Upgrade {
    pub(super) at: Spanned<Time>,
    pub(super) command: Option<Text>,
    pub(super) server: Option<Text>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields, expecting = "the table [workload]")]
pub(super) struct WorkloadTable {
    pub(super) setup: Option<Text>,
    pub(super) clients: Option<Spanned<Clients>>,
    pub(super) check: Option<Text>,
    pub(super) model: Option<Spanned<Keyword<ModelName>>>,
    pub(super) isolation: Option<Spanned<Keyword<IsolationName>>>,
    pub(super) delivery: Option<Spanned<Keyword<DeliveryName>>>,
    pub(super) checker: Option<Text>,
    duration: Option<Length>,
    pub(super) timeout: Option<Length>,
    pub(super) allow_unavailability: bool,
    pub(super) check_tasks: Option<bool>,
    pub(super) allow_sites: Vec<String>,
    env: BTreeMap<Text, Text>,
    files: BTreeMap<Text, Spanned<Contents>>,
    visible: Vec<Text>,
    fail_call: BTreeMap<Text, Text>,
    spin_limit: Option<Length>,
}

/// The keys that hosts and the workload have in common.
#[derive(Clone, Copy)]
pub(super) struct Settings<'a> {
    pub(super) env: &'a BTreeMap<Text, Text>,
    pub(super) files: &'a BTreeMap<Text, Spanned<Contents>>,
    pub(super) visible: &'a [Text],
    pub(super) fail_call: &'a BTreeMap<Text, Text>,
    pub(super) spin_limit: Option<Length>,
}

impl HostTable {
    pub(super) fn settings(&self) -> Settings<'_> {
        Settings {
            env: &self.env,
            files: &self.files,
            visible: &self.visible,
            fail_call: &self.fail_call,
            spin_limit: self.spin_limit,
        }
    }
}

impl WorkloadTable {
    pub(super) fn duration(&self) -> Duration {
        let default = Duration::from_secs(10);
        self.duration.map_or(default, |duration| duration.0)
    }

    /// Returns a time, which must be before the end of the faults.
    pub(super) fn during_faults(&self, time: &Spanned<Time>) -> Result<Duration, Mistake> {
        let (at, duration) = (time.get_ref().0, self.duration());
        if at >= duration {
            let message = format!("{at:?} is too late, because all faults end at {duration:?}");
            return Err(Mistake::at(time, message, RAISE_DURATION));
        }
        Ok(at)
    }

    pub(super) fn settings(&self) -> Settings<'_> {
        Settings {
            env: &self.env,
            files: &self.files,
            visible: &self.visible,
            fail_call: &self.fail_call,
            spin_limit: self.spin_limit,
        }
    }
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields, expecting = "the table [faults]")]
pub(super) struct FaultsTable {
    pub(super) kinds: Option<Vec<Text>>,
    pub(super) hosts: Option<Spanned<Vec<Text>>>,
    pub(super) schedule: Vec<Scheduled>,
    pub(super) select: BTreeMap<Text, Text>,
    pub(super) restart_on_failure: u16,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table with kind, host, at and for")]
pub(super) struct Scheduled {
    pub(super) kind: Text,
    pub(super) host: Spanned<NameList>,
    pub(super) peers: Option<Spanned<NameList>>,
    pub(super) strength: Option<Spanned<toml::Value>>,
    pub(super) at: Spanned<Time>,
    #[serde(rename = "for")]
    pub(super) length: Option<Length>,
}

#[derive(Deserialize)]
#[serde(untagged, expecting = "expected a name, or a list of names")]
pub(super) enum NameList {
    One(String),
    Several(Vec<String>),
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table such as { port = 80 }")]
pub(super) struct Ready {
    pub(super) port: Option<u16>,
    pub(super) log: Option<String>,
    pub(super) command: Option<Text>,
}

#[derive(Clone, Copy, Default, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Disk {
    #[default]
    Ext4,
    Posix,
}

#[derive(Deserialize)]
#[serde(untagged, deny_unknown_fields)]
#[serde(expecting = "expected the path of a real file, or { text = \"…\" }")]
pub(super) enum Contents {
    Copy(String),
    Inline { text: String },
}

/// A variant of the enum `T`, written in any letter case.
#[derive(Default)]
pub(super) struct Keyword<T>(pub(super) T);

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Keyword<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let name = String::deserialize(deserializer)?.to_ascii_lowercase();
        T::deserialize(StringDeserializer::<D::Error>::new(name)).map(Self)
    }
}

/// A number of replicas or clients.
#[derive(Clone, Copy, Deserialize)]
#[serde(try_from = "i64")]
pub(super) struct Count(pub(super) u32);

impl TryFrom<i64> for Count {
    type Error = String;

    fn try_from(count: i64) -> Result<Self, String> {
        match u32::try_from(count) {
            Ok(count @ 1..=PROGRAMS_MAX) => Ok(Self(count)),
            Ok(_) | Err(_) => Err(format!("expected a number from 1 to {PROGRAMS_MAX}")),
        }
    }
}

/// A point in time, such as `"2s"`.
#[derive(Clone, Copy, Deserialize)]
#[serde(try_from = "toml::Value")]
pub(super) struct Time(pub(super) Duration);

impl TryFrom<toml::Value> for Time {
    type Error = String;

    fn try_from(value: toml::Value) -> Result<Self, String> {
        let text = value.as_str();
        let time = parse_duration(text.ok_or("expected a time with a unit, such as \"10s\"")?)?;
        if time > TIME_MAX {
            return Err("expected at most one hour".to_owned());
        }
        Ok(Self(time))
    }
}

/// A time that is not zero.
#[derive(Clone, Copy, Deserialize)]
#[serde(try_from = "Time")]
pub(super) struct Length(pub(super) Duration);

impl TryFrom<Time> for Length {
    type Error = &'static str;

    fn try_from(time: Time) -> Result<Self, Self::Error> {
        if time.0.is_zero() {
            return Err("expected a time of more than zero");
        }
        Ok(Self(time.0))
    }
}

/// The value of `clients`, or an element of it.
pub(super) enum Clients {
    Command(String),
    Group(ClientGroup),
    List(Vec<Spanned<Self>>),
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ClientGroup {
    pub(super) command: Text,
    pub(super) count: Option<Count>,
    pub(super) history: Option<bool>,
    #[serde(default)]
    pub(super) own_machine: bool,
}

// An untagged enum would lose the lines and the reasons of errors.
impl<'de> Deserialize<'de> for Clients {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(ClientsVisitor)
    }
}

struct ClientsVisitor;

impl<'de> Visitor<'de> for ClientsVisitor {
    type Value = Clients;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a command, { command = \"…\", count = 3 }, or a list of these")
    }

    fn visit_str<E: Error>(self, command: &str) -> Result<Clients, E> {
        Ok(Clients::Command(command.to_owned()))
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Clients, A::Error> {
        ClientGroup::deserialize(MapAccessDeserializer::new(map)).map(Clients::Group)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Clients, A::Error> {
        let mut elements = Vec::new();
        while let Some(element) = list.next_element()? {
            elements.push(element);
        }
        Ok(Clients::List(elements))
    }
}
