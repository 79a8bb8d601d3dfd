//! Reading the credentials for etcd. No error quotes their contents.

use std::path::Path;

use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::EtcdTlsFiles;
use super::source::{file, secret};
use crate::store::etcd::{EtcdCluster, EtcdTls};
use crate::system::{SystemConfig, SystemError};

/// Returns the connection settings for `endpoints`, with the configured credentials.
pub(in crate::system) fn cluster(
    config: &SystemConfig,
    endpoints: &[String],
) -> Result<EtcdCluster, SystemError> {
    let invalid = |field| {
        move |problem: String| SystemError::Config {
            field,
            problem: problem.into(),
        }
    };
    let mut cluster = EtcdCluster::new(endpoints);
    if let (Some(user), Some(password)) = (&config.etcd_user, &config.etcd_password) {
        cluster = cluster.user(
            secret(user).map_err(invalid("etcd_user"))?,
            secret(password).map_err(invalid("etcd_password"))?,
        );
    }
    if let Some(files) = &config.etcd_tls {
        cluster = cluster.tls(tls(files).map_err(invalid("etcd_tls"))?);
    }
    Ok(cluster)
}

fn tls(files: &EtcdTlsFiles) -> Result<EtcdTls, String> {
    let read_certificate = |path| pem::<CertificateDer<'static>>(path, "certificate");
    let mut tls = EtcdTls::new(read_certificate(&files.authority)?);
    if let (Some(certificate), Some(key)) = (&files.certificate, &files.key) {
        let certificate = read_certificate(certificate)?;
        let key = pem::<PrivateKeyDer<'static>>(key, "private key")?;
        tls = tls.identity(certificate, key);
    }
    if let Some(domain) = &files.domain {
        tls = tls.domain(domain);
    }
    Ok(tls)
}

/// Reads a file that must have a PEM section of the type `T`, whose name is `kind`. The client
/// would report a wrong file only as a failure to connect.
fn pem<T: PemObject>(path: &Path, kind: &str) -> Result<Vec<u8>, String> {
    let bytes = file(path)?;
    // The parser's error is discarded, because it can quote a line of a key.
    if T::from_pem_slice(&bytes).is_ok() {
        return Ok(bytes);
    }
    Err(format!(
        "refers to the file {path:?}, which has no {kind} in PEM format"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::system::SecretSource;
    use crate::system::credentials::source::FILE_BYTES_MAX;

    #[test]
    fn secret_loses_only_its_final_line_breaks() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, " a b \r\n").unwrap();
        assert_eq!(secret(&SecretSource::file(file.path())).unwrap(), " a b ");
        let path = std::env::var_os("PATH").unwrap();
        assert_eq!(path, *secret(&SecretSource::env("PATH")).unwrap());
    }

    #[test]
    fn unusable_source_is_named_without_its_contents() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("credential");
        let error_of = |settings: &str| {
            let config = toml::from_str(settings).unwrap();
            let error = cluster(&config, &["a:1".to_owned()]).unwrap_err();
            format!("{error:?}")
        };
        assert_eq!(
            error_of("etcd_user.env = 'STEADFAST_UNSET'\netcd_password.env = 'PATH'"),
            "the setting `etcd_user` refers to the environment variable \"STEADFAST_UNSET\", \
             which is not set"
        );
        let password = format!("etcd_user.env = 'PATH'\netcd_password.file = {path:?}");
        let prefix = format!("the setting `etcd_password` refers to the file {path:?}, which");
        let missing = error_of(&password);
        let expected = format!("{prefix} cannot be read");
        assert!(missing.starts_with(&expected), "{missing}");
        let oversized = vec![b'a'; FILE_BYTES_MAX + 1];
        for (contents, problem) in [
            (b"\n".to_vec(), "is empty"),
            (b"secret\xff".to_vec(), "is not UTF-8"),
            (oversized, "is larger than 1048576 bytes"),
        ] {
            std::fs::write(&path, contents).unwrap();
            assert_eq!(error_of(&password), format!("{prefix} {problem}"));
        }
        let tls =
            format!("[etcd_tls]\nauthority = {path:?}\ncertificate = {path:?}\nkey = {path:?}");
        let truncated = "-----BEGIN CERTIFICATE-----\nAAAA\n";
        let complete = format!("{truncated}-----END CERTIFICATE-----\n");
        for (contents, missing) in [(truncated, "certificate"), (&complete, "private key")] {
            std::fs::write(&path, contents).unwrap();
            let error = error_of(&tls);
            let expected = format!("has no {missing} in PEM format");
            assert!(error.ends_with(&expected), "{error}");
        }
    }
}
