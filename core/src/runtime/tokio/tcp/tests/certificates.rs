//! Certificates for tests.

use std::fs;
use std::path::Path;
use std::time::Duration;

use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    date_time_ymd,
};

use crate::runtime::{NodeId, TlsFiles};

/// A certificate authority.
pub(in crate::runtime::tokio) struct Authority {
    pub(in crate::runtime::tokio) certificate: String,
    pub(super) issuer: Issuer<'static, KeyPair>,
}

impl Authority {
    pub(in crate::runtime::tokio) fn new(name: &str) -> Self {
        let mut parameters = CertificateParams::new([]).unwrap();
        parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        parameters.distinguished_name.push(DnType::CommonName, name);
        let key = KeyPair::generate().unwrap();
        let certificate = parameters.self_signed(&key).unwrap().pem();
        let issuer = Issuer::new(parameters, key);
        Self {
            certificate,
            issuer,
        }
    }

    /// Returns a certificate for `name` that is valid until the end of `year`, and its key.
    pub(in crate::runtime::tokio) fn issue(&self, name: &str, year: i32) -> [String; 2] {
        let years = u64::try_from(year - 1970).unwrap();
        self.issue_until(name, Duration::from_secs((years + 1) * 365 * 24 * 60 * 60))
    }

    /// As `issue`, with the expiry given as a duration since the Unix epoch.
    pub(in crate::runtime::tokio) fn issue_until(&self, name: &str, end: Duration) -> [String; 2] {
        let mut parameters = CertificateParams::new([name.to_owned()]).unwrap();
        parameters.not_after = date_time_ymd(1970, 1, 1) + end;
        parameters.extended_key_usages = vec![
            ExtendedKeyUsagePurpose::ServerAuth,
            ExtendedKeyUsagePurpose::ClientAuth,
        ];
        let key = KeyPair::generate().unwrap();
        let certificate = parameters.signed_by(&key, &self.issuer).unwrap();
        [certificate.pem(), key.serialize_pem()]
    }

    /// Writes or overwrites the TLS files of a node of the cluster `shop`.
    pub(in crate::runtime::tokio) fn files(&self, directory: &Path, node: NodeId) -> TlsFiles {
        self.install(directory, node, &self.issue(&format!("{node}.shop"), 4000))
    }

    /// Writes a certificate and its key as the files of a node that trusts this authority.
    pub(super) fn install(&self, directory: &Path, node: NodeId, issued: &[String; 2]) -> TlsFiles {
        write(directory, node, [&self.certificate, &issued[0], &issued[1]])
    }
}

/// Writes the files of a node: the trusted authorities, its certificate and its key.
pub(super) fn write(directory: &Path, node: NodeId, contents: [&String; 3]) -> TlsFiles {
    let files = ["authority.pem", "pem", "key"].map(|end| directory.join(format!("{node}.{end}")));
    for (file, content) in files.iter().zip(contents) {
        // Replace the file atomically, as certificate rotation tools do.
        let unfinished = file.with_extension("new");
        fs::write(&unfinished, content).unwrap();
        fs::rename(unfinished, file).unwrap();
    }
    let [authority, certificate, key] = files;
    TlsFiles::new(authority, certificate, key)
}
