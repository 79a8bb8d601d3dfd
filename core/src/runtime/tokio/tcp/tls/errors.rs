//! Descriptions of TLS errors, each with its cause and remedy.
//!
//! A description contains no times or other values that vary between attempts, because
//! repeated log lines are recognized by their text.

use tokio_rustls::rustls::pki_types::pem;
use tokio_rustls::rustls::{AlertDescription, CertificateError, Error, ExtendedKeyPurpose};

use crate::runtime::tokio::tcp::tls::verifier::dns_names;

pub(super) const UNSUPPORTED_KEY: &str = "the key is damaged or of an unsupported type: use ECDSA \
    P-256 or P-384, Ed25519, or RSA with 2048 to 4096 bits";

const MALFORMED: &str = "the certificate is malformed: issue a new one";

/// The maximum number of a certificate's names that a description lists.
const NAMES_MAX: usize = 4;

/// Describes an error in the PEM encoding of a file.
pub(super) fn describe_pem(error: &pem::Error) -> &'static str {
    if matches!(error, pem::Error::MissingSectionEnd { .. }) {
        "the file is truncated, because a PEM section has no `END` line: copy it again"
    } else {
        "the file is not valid PEM: copy it again, with its line breaks"
    }
}

/// Describes an error from loading certificates or from a connection.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "rustls adds errors in each release"
)]
pub(super) fn describe(error: &Error) -> String {
    let text = match error {
        Error::NoCertificatesPresented => {
            "there is no certificate: set `tls` on the connecting node"
        }
        Error::InconsistentKeys(_) => {
            "the key does not belong to the certificate: use the key that it was issued for"
        }
        Error::InvalidMessage(_) => {
            "the peer does not use TLS: check its address, and set `tls` on it"
        }
        Error::PeerIncompatible(_) => {
            "the peer does not support TLS 1.3 with this node's algorithms: check that it is a \
             node of the cluster"
        }
        Error::InvalidCertificate(error) => return certificate(error),
        Error::AlertReceived(AlertDescription::UnknownCA) => {
            "the peer does not trust the certificate authority of this node's certificate: add \
             it to the peer's `authority` file"
        }
        Error::AlertReceived(AlertDescription::CertificateExpired) => {
            "the peer reports that this node's certificate has expired or is not valid yet: \
             renew it, or compare the clocks"
        }
        Error::AlertReceived(AlertDescription::CertificateRequired) => {
            "the peer requires a certificate: set `tls` on this node"
        }
        Error::AlertReceived(
            AlertDescription::BadCertificate
            | AlertDescription::CertificateUnknown
            | AlertDescription::UnsupportedCertificate
            | AlertDescription::DecryptError,
        ) => {
            "the peer rejected this node's certificate: see the peer's log for the reason, such as \
             another cluster secret"
        }
        other => return format!("the TLS connection failed ({other}): see the peer's log"),
    };
    text.to_owned()
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "rustls adds errors in each release"
)]
fn certificate(error: &CertificateError) -> String {
    use CertificateError as C;
    let text = match error {
        C::Expired | C::ExpiredContext { .. } => {
            "the certificate has expired: renew it, and any expired intermediate certificate"
        }
        C::NotValidYet | C::NotValidYetContext { .. } => {
            "the certificate is not valid yet: compare the clocks"
        }
        C::UnknownIssuer => {
            "the certificate was issued by an unknown certificate authority: add that authority \
             to the `authority` file, or append the intermediate certificates to the \
             `certificate` file"
        }
        C::BadSignature => {
            "the certificate is not signed by the authority that it names: check that both nodes \
             have the same cluster secret, or that the `authority` file is current, and that an RSA authority has at least 2048 bits"
        }
        C::UnsupportedSignatureAlgorithmContext { .. }
        | C::UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => {
            "the certificate is signed with an unsupported algorithm: use an authority with an \
             ECDSA P-256 or P-384, Ed25519 or RSA key, and SHA-256 or SHA-384"
        }
        C::BadEncoding => MALFORMED,
        C::InvalidPurposeContext { required, .. } => {
            let missing = match required {
                ExtendedKeyPurpose::ClientAuth => "clientAuth",
                _ => "serverAuth",
            };
            return format!(
                "the certificate's extended key usage lacks `{missing}`: issue it with both \
                 `serverAuth` and `clientAuth`, because every node accepts and opens connections"
            );
        }
        C::NotValidForNameContext {
            expected,
            presented,
        } => return wrong_name(&expected.to_str(), presented),
        C::Other(error) => return unclassified(&error.to_string()),
        other => return unclassified(&other.to_string()),
    };
    text.to_owned()
}

fn wrong_name(expected: &str, presented: &[String]) -> String {
    let mut names = dns_names(presented).map(|name| format!("`{name}`"));
    let listed: Vec<_> = names.by_ref().take(NAMES_MAX).collect();
    let remedy = format!("issue it with the subject alternative name `DNS:{expected}`");
    if listed.is_empty() {
        return format!(
            "the certificate has no DNS name, and its common name is ignored: {remedy}"
        );
    }
    let listed = listed.join(", ");
    let more = names.next().map_or("", |_| " and others");
    format!("the certificate is valid for {listed}{more}, not for `{expected}`: {remedy}")
}

/// Describes an error of webpki, which rustls passes on by name only.
fn unclassified(name: &str) -> String {
    let text = match name {
        "CaUsedAsEndEntity" => {
            "the first certificate is that of a certificate authority: put the node's \
             certificate first, and issue it with `basicConstraints=CA:FALSE`"
        }
        "EndEntityUsedAsCa" => {
            "the certificate's issuer is not a certificate authority: issue the intermediate \
             certificate with `basicConstraints=CA:TRUE`"
        }
        "UnsupportedCertVersion" => {
            "the certificate is not X.509 version 3, so it has no subject alternative name: \
             issue it with a `subjectAltName` extension"
        }
        "UnsupportedCriticalExtension" => {
            "the certificate has an unsupported critical extension: issue it without that \
             extension"
        }
        "NameConstraintViolation" | "MalformedDnsIdentifier" => {
            "the name constraints of the certificate authority do not permit the certificate's \
             names: issue it for the node's own name only, or use another authority"
        }
        "PathLenConstraintViolated" | "MaximumPathDepthExceeded" => {
            "the certificate has more intermediate certificates than are permitted: issue it \
             from an authority closer to the root"
        }
        "EmptyEkuExtension" | "ExtensionValueInvalid" | "MalformedExtensions" => MALFORMED,
        _ => {
            return format!(
                "the certificate failed verification ({name}): inspect it with `openssl x509 \
                 -text`, or issue a new one"
            );
        }
    };
    text.to_owned()
}
