//! Certificates for both clusters and their clients, signed by one CA.

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;

use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use tempfile::TempDir;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::{ClientConfig, RootCertStore};

use crate::Result;

/// A CA and the directory of the certificates that it issued.
pub(crate) struct Certificates {
    issuer: Issuer<'static, KeyPair>,
    folder: TempDir,
}

impl Certificates {
    pub(crate) fn new() -> Result<Self> {
        let mut parameters = CertificateParams::new([])?;
        parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        parameters
            .distinguished_name
            .push(DnType::CommonName, "benchmark");
        let key = KeyPair::generate()?;
        let certificate = parameters.self_signed(&key)?;
        let folder = TempDir::new()?;
        let issuer = Issuer::new(parameters, key);
        let certificates = Self { issuer, folder };
        fs::write(certificates.authority(), certificate.pem())?;
        Ok(certificates)
    }

    pub(crate) fn authority(&self) -> PathBuf {
        self.folder.path().join("authority.pem")
    }

    /// Issues a certificate for these names and addresses. Returns the certificate and key
    /// files.
    pub(crate) fn issue(&self, file: &str, names: &[&str]) -> Result<[PathBuf; 2]> {
        let names: Vec<String> = names.iter().copied().map(str::to_owned).collect();
        let parameters = CertificateParams::new(names)?;
        let key = KeyPair::generate()?;
        let signed = parameters.signed_by(&key, &self.issuer)?;
        let files = ["pem", "key"].map(|end| self.folder.path().join(format!("{file}.{end}")));
        fs::write(&files[0], signed.pem())?;
        fs::write(&files[1], key.serialize_pem())?;
        Ok(files)
    }

    /// Returns the TLS connector for an etcd client.
    pub(crate) fn client(&self) -> Result<TlsConnector> {
        let [certificate, key] = self.issue("client", &["client"])?;
        let mut roots = RootCertStore::empty();
        let authority = CertificateDer::from_pem_file(self.authority())?;
        roots.add(authority)?;
        let certificate = CertificateDer::from_pem_file(certificate)?;
        let key = PrivateKeyDer::from_pem_file(key)?;
        #[expect(
            deprecated,
            reason = "rustls deprecates ring, which the library uses too"
        )]
        let mut config = ClientConfig::builder()
            .with_root_certificates(roots)
            .with_client_auth_cert(vec![certificate], key)?;
        config.alpn_protocols = vec![b"h2".to_vec()];
        Ok(TlsConnector::from(Arc::new(config)))
    }
}
