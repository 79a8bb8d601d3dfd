//! The paths of a node's TLS files.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

/// The PEM files with which nodes authenticate each other over TLS.
///
/// The certificate of node 1 in the cluster `shop` must be valid for the DNS name
/// `n1.shop` (or `*.shop`), for both server and client authentication.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct TlsFiles {
    /// The trusted certificate authority (CA) certificates.
    pub authority: PathBuf,
    /// This node's certificate, followed by any intermediate certificates.
    pub certificate: PathBuf,
    /// The private key of this node.
    pub key: PathBuf,
    /// Whether this node also accepts and connects to nodes that do not use TLS. Intended
    /// for a rolling migration to TLS, during which no node is protected. Defaults to
    /// `false`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub optional: bool,
}

impl TlsFiles {
    /// Creates a configuration from the three paths.
    pub fn new(
        authority: impl Into<PathBuf>,
        certificate: impl Into<PathBuf>,
        key: impl Into<PathBuf>,
    ) -> Self {
        Self {
            authority: authority.into(),
            certificate: certificate.into(),
            key: key.into(),
            optional: false,
        }
    }
}
