//! Arguments of `certificates`.

use std::path::PathBuf;

use clap::Args;

#[derive(Debug, Args)]
pub(crate) struct CertificatesArguments {
    /// Cluster name, as configured on the nodes.
    #[arg(long, value_name = "NAME", default_value = "steadfast", value_parser = parse_cluster)]
    pub(crate) cluster: String,
    /// Node numbers, such as 1,2,3.
    #[arg(long, value_name = "NUMBERS", required = true, value_delimiter = ',')]
    pub(crate) nodes: Vec<u32>,
    /// Output directory. If it already contains a certificate authority (CA), that CA signs
    /// the new certificates.
    #[arg(long, value_name = "DIRECTORY", default_value = "certificates")]
    pub(crate) out: PathBuf,
    /// Validity period of the certificates, in days.
    #[arg(long, value_name = "DAYS", default_value_t = 365, value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) days: u16,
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
