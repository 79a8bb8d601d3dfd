//! TLS settings for connections between nodes.

use std::fmt;

use serde::de::value::MapAccessDeserializer;
use serde::de::{Error, MapAccess, Unexpected, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::runtime::TlsFiles;

/// The serialized forms of [`TlsSettings::Off`] and [`TlsSettings::Optional`].
const OFF: &str = "off";
pub(super) const OPTIONAL: &str = "optional";

/// The alternatives to TLS with the cluster secret, for connections between nodes: `"off"`,
/// `"optional"`, or a table with the fields of [`TlsFiles`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum TlsSettings {
    /// Connections are neither encrypted nor authenticated. The node admits only nodes that it or
    /// another admitted node lists in `peers`, and the members of its Raft store, but any process can
    /// claim the ID of one.
    Off,
    /// The node uses the cluster secret, but also connects as with [`Off`](Self::Off) to nodes that
    /// have no TLS. This is the first step of a rolling migration, and protects no node. Requires
    /// the `tls` feature.
    Optional,
    /// TLS is enabled with these certificates. Requires the `tls` feature.
    Files(TlsFiles),
}

impl Serialize for TlsSettings {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Off => serializer.serialize_str(OFF),
            Self::Optional => serializer.serialize_str(OPTIONAL),
            Self::Files(files) => files.serialize(serializer),
        }
    }
}

impl<'de> Deserialize<'de> for TlsSettings {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(TlsVisitor)
    }
}

struct TlsVisitor;

impl<'de> Visitor<'de> for TlsVisitor {
    type Value = TlsSettings;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("\"off\", \"optional\", or a table with `authority`, `certificate` and `key`")
    }

    fn visit_str<E: Error>(self, word: &str) -> Result<TlsSettings, E> {
        match word {
            OFF => Ok(TlsSettings::Off),
            OPTIONAL => Ok(TlsSettings::Optional),
            // The text is not quoted, because it may be a secret.
            _ => Err(E::invalid_value(Unexpected::Other("another text"), &self)),
        }
    }

    fn visit_map<A: MapAccess<'de>>(self, table: A) -> Result<TlsSettings, A::Error> {
        TlsFiles::deserialize(MapAccessDeserializer::new(table)).map(TlsSettings::Files)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, Serialize, Deserialize)]
    struct Settings {
        tls: TlsSettings,
    }

    #[test]
    fn settings_are_a_word_or_a_table_of_files() {
        let off: Settings = toml::from_str("tls = \"off\"").unwrap();
        assert_eq!(off.tls, TlsSettings::Off);
        let optional: Settings = toml::from_str("tls = \"optional\"").unwrap();
        assert_eq!(optional.tls, TlsSettings::Optional);
        assert_eq!(toml::to_string(&optional).unwrap(), "tls = \"optional\"\n");
        let text = "[tls]\nauthority = \"a.pem\"\ncertificate = \"n1.pem\"\nkey = \"n1.key\"\n";
        let files: Settings = toml::from_str(text).unwrap();
        let expected = TlsFiles::new("a.pem", "n1.pem", "n1.key");
        assert_eq!(files.tls, TlsSettings::Files(expected));
        assert_eq!(toml::to_string(&files).unwrap(), text);
        for (wrong, expected) in [
            ("tls = \"on\"", "expected \"off\", \"optional\", or a table"),
            ("tls = { key = \"n1.key\" }", "missing field `authority`"),
            ("tls = { keys = \"n1.key\" }", "unknown field `keys`"),
        ] {
            let error = toml::from_str::<Settings>(wrong).unwrap_err();
            assert!(error.message().contains(expected), "{wrong}: {error}");
        }
    }
}
