//! Generates a development CA and a certificate for each node.

use std::collections::BTreeSet;
use std::fs::{self, OpenOptions};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use rcgen::{
    BasicConstraints, CertificateParams, DnType, Error, ExtendedKeyUsagePurpose, IsCa, Issuer,
    KeyPair, KeyUsagePurpose, date_time_ymd,
};

/// The certificates could not be generated.
#[derive(Debug, thiserror::Error)]
pub enum CertificateError {
    /// An argument or an existing file is unusable.
    #[error("{message}: {hint}")]
    Usage {
        /// The problem.
        message: String,
        /// The remedy.
        hint: &'static str,
    },
    /// Signing has failed.
    #[error("{0}")]
    Signing(String, #[source] Error),
}

impl CertificateError {
    const fn usage(message: String, hint: &'static str) -> Self {
        Self::Usage { message, hint }
    }

    fn unwritable(path: &Path, error: &io::Error) -> Self {
        Self::usage(
            format!("{} cannot be written: {error}", path.display()),
            "choose a writable path; existing files are never overwritten",
        )
    }
}

/// The files of a node's certificate.
#[derive(Debug)]
pub struct NodeFiles {
    /// The node's ID.
    pub node: u32,
    /// The DNS name in the certificate.
    pub host: String,
    /// The certificate of the CA.
    pub authority: PathBuf,
    /// The node's certificate.
    pub certificate: PathBuf,
    /// The node's private key.
    pub key: PathBuf,
}

/// The arguments of the command `certificates`.
#[derive(Debug, Args)]
pub struct CertificatesArguments {
    /// Cluster name, as configured on the nodes.
    #[arg(long, value_name = "NAME", default_value = "steadfast", value_parser = parse_cluster)]
    cluster: String,
    /// Node numbers, such as 1,2,3.
    #[arg(long, value_name = "NUMBERS", required = true, value_delimiter = ',', value_parser = parse_node)]
    nodes: Vec<u32>,
    /// Output directory. If it already contains a certificate authority (CA), that CA signs
    /// the new certificates.
    #[arg(long, value_name = "DIRECTORY", default_value = "certificates")]
    out: PathBuf,
    /// Validity period of the certificates, in days.
    #[arg(long, value_name = "DAYS", default_value_t = 365, value_parser = clap::value_parser!(u16).range(1..))]
    days: u16,
}

/// Parses a node ID, with or without the `n` that precedes it in messages.
///
/// # Errors
///
/// Fails if the rest is not a number.
pub fn parse_node(text: &str) -> Result<u32, &'static str> {
    let number = text.strip_prefix('n').unwrap_or(text).parse();
    number.map_err(|_invalid| "expected a node ID, such as 2 or n2")
}

/// Parses a cluster name, which must be valid as part of a host name.
fn parse_cluster(text: &str) -> Result<String, String> {
    let known = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-';
    let is_label = |label: &str| !label.is_empty() && label.bytes().all(known);
    if text.split('.').all(is_label) {
        return Ok(text.to_owned());
    }
    Err("the cluster name may contain only letters, digits, `-` and `.`".to_owned())
}

/// Common name of the CA. Certificates that are added later use it as their issuer, too.
const CA_NAME: &str = "Steadfast development authority";

const DAY: Duration = Duration::from_secs(24 * 60 * 60);

/// Validity period of the CA, which should outlive the certificates that it signs.
const CA_DAYS: u32 = 10 * 365;

/// Returns the paths of the certificate and the private key of `name`.
fn files(directory: &Path, name: &str) -> [PathBuf; 2] {
    ["pem", "key"].map(|extension| directory.join(format!("{name}.{extension}")))
}

/// Writes the certificates, and the CA if there is none.
///
/// # Errors
///
/// Fails if a node's files exist, or a file cannot be written.
pub fn generate(arguments: &CertificatesArguments) -> Result<Vec<NodeFiles>, CertificateError> {
    check_cluster(&arguments.cluster)?;
    let directory = &arguments.out;
    let numbers: BTreeSet<u32> = arguments.nodes.iter().copied().collect();
    let names: Vec<_> = numbers.iter().map(|number| format!("n{number}")).collect();
    let paths = names.iter().flat_map(|name| files(directory, name));
    if let Some(existing) = paths.into_iter().find(|file| file.exists()) {
        return Err(CertificateError::usage(
            format!("{} already exists", existing.display()),
            "remove it or choose another directory; existing files are never overwritten",
        ));
    }
    fs::create_dir_all(directory)
        .map_err(|error| CertificateError::unwritable(directory, &error))?;
    let authority = load_or_create_ca(directory)?;
    let mut written = Vec::new();
    for (node, name) in numbers.into_iter().zip(&names) {
        let host = format!("{name}.{}", arguments.cluster);
        let signed = sign(&authority, &host, arguments.days);
        let [certificate_text, key_text] =
            signed.map_err(|error| CertificateError::Signing(host.clone(), error))?;
        let [certificate, key] = files(directory, name);
        write(&key, &key_text, true)?;
        write(&certificate, &certificate_text, false)?;
        let [authority, _] = files(directory, "authority");
        written.push(NodeFiles {
            node,
            host,
            authority,
            certificate,
            key,
        });
    }
    Ok(written)
}

/// Returns the lines that list the certificates, and show the configuration of the first node.
#[must_use]
pub fn describe(written: &[NodeFiles]) -> Vec<String> {
    let line = |files: &NodeFiles| format!("{}: {}", files.certificate.display(), files.host);
    let mut lines: Vec<_> = written.iter().map(line).collect();
    if let Some(first) = written.first() {
        lines.extend([
            String::new(),
            format!("Development configuration for n{}:", first.node),
            String::new(),
            "[tls]".to_owned(),
            format!("authority = {:?}", first.authority),
            format!("certificate = {:?}", first.certificate),
            format!("key = {:?}", first.key),
        ]);
    }
    lines
}

/// Rejects a cluster name that makes the nodes' DNS names invalid. No node could use the
/// certificates.
fn check_cluster(cluster: &str) -> Result<(), CertificateError> {
    let is_valid = |part: &str| part.len() <= 63 && !part.starts_with('-') && !part.ends_with('-');
    let is_number = |part: &str| part.bytes().all(|byte| byte.is_ascii_digit());
    if cluster.split('.').all(is_valid) && !cluster.rsplit('.').next().is_some_and(is_number) {
        return Ok(());
    }
    Err(CertificateError::usage(
        format!("`n1.{cluster}` is not a valid DNS name"),
        "choose a cluster name whose parts have at most 63 characters and do not begin or end \
         with `-`, and whose last part is not a number",
    ))
}

/// Loads the CA from `directory`, or creates it if there is none.
fn load_or_create_ca(directory: &Path) -> Result<Issuer<'static, KeyPair>, CertificateError> {
    let failed = |error| CertificateError::Signing("cannot create the CA".to_owned(), error);
    let [certificate_file, key_file] = files(directory, "authority");
    let mut parameters = CertificateParams::default();
    parameters.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    parameters.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    parameters.distinguished_name = rcgen::DistinguishedName::new();
    parameters
        .distinguished_name
        .push(DnType::CommonName, CA_NAME);
    let key = if certificate_file.exists() {
        let unusable = |error: &dyn std::error::Error| {
            CertificateError::usage(
                format!("{} cannot be used: {error}", key_file.display()),
                "to create a new CA, choose an empty directory",
            )
        };
        let text = fs::read_to_string(&key_file).map_err(|error| unusable(&error))?;
        KeyPair::from_pem(&text).map_err(|error| unusable(&error))?
    } else {
        let key = KeyPair::generate().map_err(failed)?;
        set_validity(&mut parameters, CA_DAYS);
        let certificate = parameters.self_signed(&key).map_err(failed)?;
        write(&key_file, &key.serialize_pem(), true)?;
        write(&certificate_file, &certificate.pem(), false)?;
        key
    };
    Ok(Issuer::new(parameters, key))
}

/// Returns a certificate for both client and server authentication, and its private key.
fn sign(authority: &Issuer<'_, KeyPair>, host: &str, days: u16) -> Result<[String; 2], Error> {
    let mut parameters = CertificateParams::new([host.to_owned()])?;
    parameters.distinguished_name = rcgen::DistinguishedName::new();
    parameters.distinguished_name.push(DnType::CommonName, host);
    parameters.use_authority_key_identifier_extension = true;
    parameters.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    parameters.extended_key_usages = vec![
        ExtendedKeyUsagePurpose::ServerAuth,
        ExtendedKeyUsagePurpose::ClientAuth,
    ];
    set_validity(&mut parameters, u32::from(days));
    let key = KeyPair::generate()?;
    let certificate = parameters.signed_by(&key, authority)?;
    Ok([certificate.pem(), key.serialize_pem()])
}

/// Sets the validity period. It starts one day in the past to tolerate clock skew.
#[expect(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "certificates are validated against the system clock"
)]
fn set_validity(parameters: &mut CertificateParams, days: u32) {
    let now = std::time::SystemTime::now().duration_since(std::time::SystemTime::UNIX_EPOCH);
    let now = date_time_ymd(1970, 1, 1) + now.unwrap_or_default();
    parameters.not_before = now - DAY;
    parameters.not_after = now + DAY * days;
}

/// Writes a new file. If `secret` is set, only the owner can read it.
fn write(path: &Path, content: &str, secret: bool) -> Result<(), CertificateError> {
    let mut options = OpenOptions::new();
    options.write(true).create_new(true);
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, if secret { 0o600 } else { 0o644 });
    let written: io::Result<()> = options
        .open(path)
        .and_then(|mut file| file.write_all(content.as_bytes()));
    written.map_err(|error| CertificateError::unwritable(path, &error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cluster_names_that_are_invalid_in_dns_are_rejected() {
        for valid in ["shop", "2024.shop", "shop-2024"] {
            assert!(check_cluster(valid).is_ok(), "{valid}");
        }
        for invalid in ["2024", "shop.1", "-shop", "shop-.eu", &"a".repeat(64)] {
            assert!(check_cluster(invalid).is_err(), "{invalid}");
        }
    }
}
