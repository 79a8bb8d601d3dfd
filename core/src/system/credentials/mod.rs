//! The settings that refer to credentials. They hold no secret, so a configuration can be printed
//! and serialized.

#[cfg(feature = "tls")]
pub(super) mod cluster_secret;
#[cfg(feature = "etcd")]
pub(super) mod read;
#[cfg(any(feature = "etcd", feature = "http", feature = "tls"))]
mod source;
#[cfg(feature = "http")]
pub(super) mod token;

use std::path::PathBuf;

use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer, Serialize};

use super::config::{StoreSettings, SystemConfig};
use super::tls::TlsSettings;

/// The location of a secret, written as `{ file = "PATH" }` or `{ env = "NAME" }`. Line breaks at
/// the end of the secret are ignored.
///
/// ```
/// use steadfast::{SecretSource, System};
///
/// let builder = System::builder()
///     .etcd(["http://10.0.0.9:2379"])
///     .configure(|config| {
///         config.etcd_user = Some(SecretSource::env("ETCD_USER"));
///         config.etcd_password = Some(SecretSource::file("/run/secrets/etcd-password"));
///     });
/// ```
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(transparent)]
pub struct SecretSource(Source);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Source {
    File(PathBuf),
    Env(String),
    /// Any other value, which may be the secret itself and is discarded. Validation rejects it,
    /// because the error of a parser would quote it.
    Invalid,
}

impl SecretSource {
    /// Refers to the contents of a file.
    pub fn file(path: impl Into<PathBuf>) -> Self {
        Self::new(Source::File(path.into()))
    }

    /// Refers to the value of an environment variable.
    pub fn env(name: impl Into<String>) -> Self {
        Self::new(Source::Env(name.into()))
    }

    /// Discards a generated secret that is given in place of a path or a name, which errors quote.
    fn new(source: Source) -> Self {
        let is_secret = |text: &str| {
            let text = text.trim();
            text.len() == 64 && text.bytes().all(|byte| byte.is_ascii_hexdigit())
        };
        match &source {
            Source::File(path) if path.to_str().is_some_and(is_secret) => Self(Source::Invalid),
            Source::Env(name) if is_secret(name) => Self(Source::Invalid),
            Source::File(_) | Source::Env(_) | Source::Invalid => Self(source),
        }
    }

    /// Returns `true` if the setting has a value in place of a reference.
    const fn is_literal(&self) -> bool {
        matches!(self.0, Source::Invalid)
    }
}

impl<'de> Deserialize<'de> for SecretSource {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        #[derive(Deserialize)]
        #[serde(untagged)]
        enum Written {
            Source(Source),
            Other(IgnoredAny),
        }
        Ok(Self::new(match Written::deserialize(deserializer)? {
            Written::Source(source) => source,
            Written::Other(IgnoredAny) => Source::Invalid,
        }))
    }
}

/// The PEM files for TLS connections to etcd.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct EtcdTlsFiles {
    /// The certificate authority (CA) that signed the members' certificates.
    pub authority: PathBuf,
    /// The client certificate, if etcd requires one. Requires `key`.
    pub certificate: Option<PathBuf>,
    /// The private key of `certificate`.
    pub key: Option<PathBuf>,
    /// The name to verify in the members' certificates. Defaults to each endpoint's host.
    pub domain: Option<String>,
}

impl EtcdTlsFiles {
    /// Creates settings without a client certificate.
    pub fn new(authority: impl Into<PathBuf>) -> Self {
        Self {
            authority: authority.into(),
            certificate: None,
            key: None,
            domain: None,
        }
    }
}

const NOT_A_SOURCE: &str =
    "must be `{ file = \"PATH\" }` or `{ env = \"NAME\" }`, and not the value itself";

/// Returns the first setting for credentials that is invalid or contradicts another.
pub(super) fn problem(config: &SystemConfig) -> Option<(&'static str, String)> {
    node_problem(config).or_else(|| etcd_problem(config))
}

fn node_problem(config: &SystemConfig) -> Option<(&'static str, String)> {
    let (field, problem) = match (&config.secret, &config.http_token, &config.tls) {
        (Some(source), ..) if source.is_literal() => ("secret", NOT_A_SOURCE),
        (_, Some(source), _) if source.is_literal() => ("http_token", NOT_A_SOURCE),
        (Some(_), _, Some(TlsSettings::Off | TlsSettings::Files(_))) => (
            "secret",
            "is set, but `tls` is \"off\" or has certificate files: remove one of the two settings",
        ),
        _ => return None,
    };
    Some((field, problem.to_owned()))
}

fn etcd_problem(config: &SystemConfig) -> Option<(&'static str, String)> {
    let is_plain = |endpoint: &String| endpoint.starts_with("http://");
    let is_pem = |path: &PathBuf| path.to_string_lossy().contains("-----BEGIN");
    let has_pem = config.etcd_tls.as_ref().is_some_and(|tls| {
        is_pem(&tls.authority) || tls.certificate.iter().chain(&tls.key).any(is_pem)
    });
    let has_plain_endpoint = matches!(&config.store, Some(StoreSettings::Etcd { endpoints })
        if endpoints.iter().any(is_plain));
    let (field, problem) = match (&config.etcd_user, &config.etcd_password, &config.etcd_tls) {
        (Some(SecretSource(Source::Invalid)), ..) => ("etcd_user", NOT_A_SOURCE),
        (_, Some(SecretSource(Source::Invalid)), _) => ("etcd_password", NOT_A_SOURCE),
        (Some(_), None, _) => ("etcd_password", "is not set, but `etcd_user` is"),
        (None, Some(_), _) => ("etcd_user", "is not set, but `etcd_password` is"),
        // The error of reading it would print the key.
        _ if has_pem => (
            "etcd_tls",
            "must have the paths of files, and not their contents",
        ),
        (.., Some(tls)) if tls.certificate.is_some() != tls.key.is_some() => (
            "etcd_tls",
            "must have both `certificate` and `key`, or neither",
        ),
        (.., Some(_)) if has_plain_endpoint => (
            "etcd_tls",
            "is set, but an endpoint in `store` starts with `http://`: use `https://`",
        ),
        _ => return None,
    };
    Some((field, problem.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn references_survive_serialization() {
        let text = "etcd_user.env = 'NAME'\netcd_password.file = 'a'\netcd_tls.authority = 'b'";
        let config: SystemConfig = toml::from_str(text).unwrap();
        assert_eq!(config.etcd_user, Some(SecretSource::env("NAME")));
        assert_eq!(config.etcd_password, Some(SecretSource::file("a")));
        assert_eq!(config.etcd_tls, Some(EtcdTlsFiles::new("b")));
        config.validate().unwrap();
        let serialized = toml::to_string(&config).unwrap();
        assert_eq!(toml::from_str(&serialized), Ok(config));
    }

    #[test]
    fn literal_secret_is_rejected_without_being_shown() {
        for value in [
            "'20481'",
            "20481",
            "{ value = '20481' }",
            "{ file = 20481 }",
            "{ file = 'a', env = '20481' }",
        ] {
            let text = format!("etcd_user.env = 'NAME'\netcd_password = {value}");
            let config: SystemConfig = toml::from_str(&text).unwrap();
            let error = config.validate().unwrap_err().to_string();
            assert!(error.contains("`etcd_password` must be `{ file"), "{error}");
            let shown = format!("{error} {config:?} {}", toml::to_string(&config).unwrap());
            assert!(!shown.contains("20481"), "{shown}");
        }
    }
}
