//! Mutual TLS, with certificates that can be rotated at run time.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use tokio::net::TcpStream;
use tokio_rustls::rustls::client::{Resumption, verify_server_name};
use tokio_rustls::rustls::crypto::ring;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::danger::ClientCertVerifier;
use tokio_rustls::rustls::server::{
    NoServerSessionStorage, ParsedCertificate, WebPkiClientVerifier,
};
use tokio_rustls::rustls::version::TLS13;
use tokio_rustls::rustls::{
    AlertDescription, CertificateError, ClientConfig, Error, RootCertStore, ServerConfig,
};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::Stream;
use super::refusal::Refusal;
use crate::label::Label;
use crate::runtime::{NodeId, TlsFiles};

/// An error in a certificate or key file.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{}: {problem}", .file.display())]
pub(super) struct FileError {
    pub(super) file: PathBuf,
    pub(super) problem: String,
}

/// The contents of the files.
#[derive(PartialEq, Eq)]
struct Content {
    authority: Vec<u8>,
    certificate: Vec<u8>,
    key: Vec<u8>,
}

/// The TLS configuration built from the files.
struct Loaded {
    content: Content,
    generation: u64,
    acceptor: TlsAcceptor,
    connector: TlsConnector,
    /// The certificate verifier, and this node's certificate chain.
    verifier: Arc<dyn ClientCertVerifier>,
    chain: Vec<CertificateDer<'static>>,
}

/// The peer's certificate, verified to be issued by a trusted CA.
pub(super) type PeerCertificate = CertificateDer<'static>;

/// The certificates of a node.
pub(super) struct Tls {
    files: TlsFiles,
    node: NodeId,
    cluster: Label,
    loaded: ArcSwap<Loaded>,
}

impl Tls {
    /// Reads the files.
    pub(super) fn load(files: TlsFiles, node: NodeId, cluster: Label) -> Result<Self, FileError> {
        let content = read(&files)?;
        let loaded = load(&files, &name(node, &cluster)?, content, 0)?;
        Ok(Self {
            files,
            node,
            cluster,
            loaded: ArcSwap::from_pointee(loaded),
        })
    }

    /// Reloads the files, and returns `true` if they changed and are in use. On error, the
    /// current certificates stay in use.
    pub(super) fn reload(&self) -> Result<bool, FileError> {
        let content = read(&self.files)?;
        let present = self.loaded.load();
        if present.content == content {
            return Ok(false);
        }
        let name = name(self.node, &self.cluster)?;
        let loaded = load(&self.files, &name, content, present.generation + 1)?;
        self.loaded.store(Arc::new(loaded));
        Ok(true)
    }

    /// Returns `true` if this node's certificate expires within `time`. A certificate that
    /// was not yet valid `time` ago is assumed to be rotated frequently, and is ignored.
    pub(super) fn expires_within(&self, time: Duration) -> bool {
        let loaded = self.loaded.load();
        let now = Duration::from_secs(UnixTime::now().as_secs());
        let is_valid = |then| {
            let then = UnixTime::since_unix_epoch(then);
            let (own, others) = (&loaded.chain[0], &loaded.chain[1..]);
            loaded
                .verifier
                .verify_client_cert(own, others, then)
                .is_ok()
        };
        is_valid(now.saturating_sub(time)) && !is_valid(now + time)
    }

    /// Returns `true` if connections to and from nodes without TLS are allowed.
    pub(super) const fn is_optional(&self) -> bool {
        self.files.optional
    }

    /// Returns the number of times the certificates have changed.
    pub(super) fn generation(&self) -> u64 {
        self.loaded.load().generation
    }

    pub(super) async fn accept(
        &self,
        stream: TcpStream,
    ) -> Result<(Stream, PeerCertificate), (Refusal, Option<TcpStream>)> {
        let acceptor = self.loaded.load().acceptor.clone();
        let accepted = acceptor.accept(stream).into_fallible().await;
        let stream = accepted.map_err(|(error, stream)| {
            let why = explain(&error).unwrap_or_else(|| error.to_string());
            (Refusal::Handshake(why), Some(stream))
        })?;
        let certificates = stream.get_ref().1.peer_certificates();
        let certificate = certificates.and_then(|chain| chain.first()).cloned();
        let Some(certificate) = certificate else {
            let why = "the connecting node presents no certificate".to_owned();
            return Err((Refusal::Handshake(why), None));
        };
        Ok((Box::new(stream), certificate))
    }

    /// Checks that the presented certificate is valid for `node`.
    pub(super) fn check_name(
        &self,
        certificate: &PeerCertificate,
        node: NodeId,
    ) -> Result<(), Refusal> {
        let checked = name(node, &self.cluster).map_err(|error| error.problem);
        let checked = checked.and_then(|name| is_for(certificate, &name));
        checked.map_err(|why| Refusal::CertificateOfAnother { node, why })
    }

    pub(super) async fn connect(&self, stream: TcpStream, peer: NodeId) -> io::Result<Stream> {
        let name = name(peer, &self.cluster).map_err(io::Error::other)?;
        let connector = self.loaded.load().connector.clone();
        Ok(Box::new(connector.connect(name, stream).await?))
    }
}

/// Returns the DNS name that a node's certificate must be valid for.
fn name(node: NodeId, cluster: &Label) -> Result<ServerName<'static>, FileError> {
    let name = format!("{node}.{cluster}");
    ServerName::try_from(name.clone()).map_err(|_| FileError {
        file: PathBuf::new(),
        problem: format!(
            "{name:?}, derived from the cluster name, is not a valid DNS name: use \
            letters, digits, `-` and `.`"
        ),
    })
}

fn is_for(certificate: &PeerCertificate, name: &ServerName<'_>) -> Result<(), String> {
    let parsed = ParsedCertificate::try_from(certificate);
    let valid = parsed.and_then(|certificate| verify_server_name(&certificate, name));
    valid.map_err(|error| describe(&error))
}

fn read(files: &TlsFiles) -> Result<Content, FileError> {
    let read = |file: &Path| fs::read(file).map_err(|error| unusable(file, error.to_string()));
    Ok(Content {
        authority: read(&files.authority)?,
        certificate: read(&files.certificate)?,
        key: read(&files.key)?,
    })
}

fn unusable(file: &Path, problem: impl Into<String>) -> FileError {
    FileError {
        file: file.to_owned(),
        problem: problem.into(),
    }
}

fn certificates(file: &Path, pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, FileError> {
    let certificates: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem).collect();
    match certificates {
        Ok(certificates) if certificates.is_empty() => {
            Err(unusable(file, "the file contains no certificate"))
        }
        Ok(certificates) => Ok(certificates),
        Err(error) => Err(unusable(file, error.to_string())),
    }
}

/// Builds the configuration and validates the files against each other, so that a mistake
/// is detected locally and not by every peer.
fn load(
    files: &TlsFiles,
    name: &ServerName<'static>,
    content: Content,
    generation: u64,
) -> Result<Loaded, FileError> {
    let provider = Arc::new(ring::default_provider());
    let mut roots = RootCertStore::empty();
    for certificate in certificates(&files.authority, &content.authority)? {
        let added = roots.add(certificate);
        added.map_err(|error| unusable(&files.authority, describe(&error)))?;
    }
    let roots = Arc::new(roots);
    let chain = certificates(&files.certificate, &content.certificate)?;
    let key = PrivateKeyDer::from_pem_slice(&content.key);
    let key = key.map_err(|error| unusable(&files.key, error.to_string()))?;

    let clients = WebPkiClientVerifier::builder_with_provider(roots.clone(), provider.clone());
    let clients = clients.build();
    let clients = clients.map_err(|error| unusable(&files.authority, error.to_string()))?;
    let own = clients.verify_client_cert(&chain[0], &chain[1..], UnixTime::now());
    own.map_err(|error| unusable(&files.certificate, describe(&error)))?;
    is_for(&chain[0], name).map_err(|why| unusable(&files.certificate, why))?;

    let of_key = |error: Error| unusable(&files.key, describe(&error));
    let mut server = ServerConfig::builder_with_provider(provider.clone())
        .with_protocol_versions(&[&TLS13])
        .map_err(of_key)?
        .with_client_cert_verifier(clients.clone())
        .with_single_cert(chain.clone(), key.clone_key())
        .map_err(of_key)?;
    // Disable session resumption, so that certificates are verified on every connection.
    server.session_storage = Arc::new(NoServerSessionStorage {});
    server.send_tls13_tickets = 0;
    let mut client = ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&TLS13])
        .map_err(of_key)?
        .with_root_certificates(roots)
        .with_client_auth_cert(chain.clone(), key)
        .map_err(of_key)?;
    client.resumption = Resumption::disabled();
    Ok(Loaded {
        content,
        generation,
        acceptor: TlsAcceptor::from(Arc::new(server)),
        connector: TlsConnector::from(Arc::new(client)),
        verifier: clients,
        chain,
    })
}

/// Returns `true` if the error suggests that the peer does not use TLS.
pub(super) fn is_plain(error: &io::Error) -> bool {
    let error = error.get_ref().and_then(|it| it.downcast_ref::<Error>());
    error.is_none_or(|error| matches!(error, Error::InvalidMessage(_)))
}

/// Describes a TLS error. Returns `None` for any other error.
pub(super) fn explain(error: &io::Error) -> Option<String> {
    let error = error.get_ref()?.downcast_ref::<Error>()?;
    Some(describe(error))
}

/// Returns a stable, readable description. Some of the original messages contain numbers
/// that vary.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the crate describes the rest, and has new ones with each release"
)]
fn describe(error: &Error) -> String {
    let text = match error {
        Error::NoCertificatesPresented => "there is no certificate",
        Error::InconsistentKeys(_) => "the key does not belong to the certificate",
        Error::InvalidMessage(_) => "the peer does not use TLS",
        Error::InvalidCertificate(error) => match error {
            CertificateError::Expired | CertificateError::ExpiredContext { .. } => {
                "the certificate has expired"
            }
            CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => {
                "the certificate is not valid yet: compare the clocks"
            }
            CertificateError::UnknownIssuer => {
                "the certificate was issued by an unknown certificate authority"
            }
            CertificateError::BadSignature => {
                "the certificate is not signed by the authority that it names"
            }
            other => return other.to_string(),
        },
        Error::AlertReceived(alert) => match *alert {
            AlertDescription::UnknownCA => {
                "the peer does not trust the certificate authority of this node's certificate"
            }
            AlertDescription::CertificateExpired => {
                "the peer reports that this node's certificate has expired"
            }
            AlertDescription::CertificateRequired => "the peer requires a certificate",
            AlertDescription::BadCertificate | AlertDescription::DecryptError => {
                "the peer rejected this node's certificate"
            }
            _ => return error.to_string(),
        },
        other => return other.to_string(),
    };
    text.to_owned()
}
