//! Verifies that a certificate identifies a node.
//!
//! A certificate names its node and cluster as a DNS name, such as `n1.shop`. Unlike custom
//! fields, such a name can be issued by any tool and checked by standard name verification.
//! Each node can have its own key, because a leak of a shared key would compromise every node.

use std::sync::Arc;

use tokio_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use tokio_rustls::rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use tokio_rustls::rustls::crypto::{
    CryptoProvider, WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature,
};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::ParsedCertificate;
use tokio_rustls::rustls::{
    CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
};

/// The standard verification of a server's certificate, with names checked by [`verify_name`].
#[derive(Debug)]
pub(super) struct NodeVerifier {
    roots: Arc<RootCertStore>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl NodeVerifier {
    pub(super) fn new(roots: Arc<RootCertStore>, provider: &CryptoProvider) -> Self {
        let algorithms = provider.signature_verification_algorithms;
        Self { roots, algorithms }
    }
}

impl ServerCertVerifier for NodeVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let parsed = ParsedCertificate::try_from(certificate)?;
        let roots = &self.roots;
        let algorithms = self.algorithms.all;
        verify_server_cert_signed_by_trust_anchor(&parsed, roots, intermediates, now, algorithms)?;
        verify_name(certificate, name)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

/// Checks that a certificate is valid for `name`, such as `n1.shop`.
///
/// Unlike rustls, this accepts `*.shop`. rustls ignores a wildcard that is followed by a
/// single label, because on the web it would cover a whole top-level domain. Here the label
/// is a cluster.
pub(super) fn verify_name(
    certificate: &CertificateDer<'_>,
    name: &ServerName<'_>,
) -> Result<(), Error> {
    let verified = verify_server_name(&ParsedCertificate::try_from(certificate)?, name);
    if let Err(Error::InvalidCertificate(error)) = &verified
        && let CertificateError::NotValidForNameContext { presented, .. } = error
        && let Some((_, cluster)) = name.to_str().split_once('.')
        && dns_names(presented)
            .filter_map(|name| name.strip_prefix("*."))
            .any(|covered| covered.eq_ignore_ascii_case(cluster))
    {
        return Ok(());
    }
    verified
}

/// Returns the DNS names among the subject alternative names in a name mismatch error, the
/// only place where rustls exposes them. If their format changes, no name is returned, so
/// verification fails safely.
pub(super) fn dns_names(presented: &[String]) -> impl Iterator<Item = &str> {
    let names = presented.iter();
    names.filter_map(|name| name.strip_prefix("DnsName(\"")?.strip_suffix("\")"))
}
