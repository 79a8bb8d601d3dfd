//! Reading the credentials that the settings refer to. No error quotes their contents.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;

use super::{EtcdTlsFiles, NOT_A_SOURCE, SecretSource, Source};
use crate::store::etcd::{EtcdCluster, EtcdTls};
use crate::system::{SystemConfig, SystemError};

/// The maximum size of a file, in case the path is that of a device or a log.
const FILE_BYTES_MAX: usize = 1 << 20;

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

fn secret(source: &SecretSource) -> Result<String, String> {
    let (origin, bytes) = match &source.0 {
        Source::File(path) => (format!("the file {path:?}"), file(path)?),
        Source::Env(name) => {
            let origin = format!("the environment variable {name:?}");
            let Some(value) = std::env::var_os(name) else {
                return Err(format!("refers to {origin}, which is not set"));
            };
            (origin, value.into_encoded_bytes())
        }
        Source::Invalid => return Err(NOT_A_SOURCE.to_owned()),
    };
    match std::str::from_utf8(&bytes).map(|text| text.trim_end_matches(['\r', '\n'])) {
        Ok("") => Err(format!("refers to {origin}, which is empty")),
        Ok(text) => Ok(text.to_owned()),
        Err(_) => Err(format!("refers to {origin}, which is not UTF-8")),
    }
}

fn tls(files: &EtcdTlsFiles) -> Result<EtcdTls, String> {
    let mut tls = EtcdTls::new(pem(&files.authority, "CERTIFICATE")?);
    if let (Some(certificate), Some(key)) = (&files.certificate, &files.key) {
        tls = tls.identity(pem(certificate, "CERTIFICATE")?, pem(key, "PRIVATE KEY")?);
    }
    if let Some(domain) = &files.domain {
        tls = tls.domain(domain);
    }
    Ok(tls)
}

/// Reads a file that must have a PEM section of the kind `label`. The client would report a wrong
/// file only as a failure to connect.
fn pem(path: &Path, label: &str) -> Result<Vec<u8>, String> {
    let bytes = file(path)?;
    if String::from_utf8_lossy(&bytes).contains(&format!("{label}-----")) {
        return Ok(bytes);
    }
    let kind = label.to_lowercase();
    Err(format!(
        "refers to the file {path:?}, which has no {kind} in PEM format"
    ))
}

fn file(path: &Path) -> Result<Vec<u8>, String> {
    let mut bytes = Vec::new();
    let limit = FILE_BYTES_MAX as u64 + 1;
    let problem = match File::open(path).and_then(|file| file.take(limit).read_to_end(&mut bytes)) {
        Ok(..=FILE_BYTES_MAX) => return Ok(bytes),
        Ok(_) => format!("is larger than {FILE_BYTES_MAX} bytes"),
        Err(error) => format!("cannot be read: {error}"),
    };
    Err(format!("refers to the file {path:?}, which {problem}"))
}

#[cfg(test)]
mod tests {
    use super::*;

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
        std::fs::write(&path, "-----BEGIN CERTIFICATE-----").unwrap();
        let tls =
            format!("[etcd_tls]\nauthority = {path:?}\ncertificate = {path:?}\nkey = {path:?}");
        let error = error_of(&tls);
        let expected = "has no private key in PEM format";
        assert!(error.ends_with(expected), "{error}");
    }
}
