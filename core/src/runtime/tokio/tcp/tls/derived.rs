//! The certificates that a node derives from the cluster secret.
//!
//! HKDF turns a secret into the Ed25519 key of a certificate authority, which all nodes therefore
//! share, and into the key of each node. Connections then use the same mutual TLS as with files.
//!
//! Nodes of different releases must derive the same authority, so never change its key or its name.
//! The certificates are valid from 1975 to 4096: a node that has the secret could renew them anyway,
//! and a wrong clock then breaks no connection.

use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, Error, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, PKCS_ED25519,
};
use ring::hkdf::{HKDF_SHA256, Salt};

use super::Content;
use crate::runtime::NodeId;
use crate::runtime::tokio::secret::{Secret, Secrets};

/// Replaces the cluster name in the certificates, because that need not be valid in a DNS name. Nodes
/// still compare their cluster names after the handshake.
pub(super) const DOMAIN: &str = "steadfast";

const SALT: &[u8] = b"steadfast cluster secret 1";
const AUTHORITY: &str = "Steadfast cluster secret";

/// The PKCS #8 encoding of an Ed25519 key, up to its 32-byte seed (RFC 8410).
const PKCS8_PREFIX: [u8; 16] = [
    0x30, 0x2e, 0x02, 0x01, 0x00, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x04, 0x22, 0x04, 0x20,
];

/// Returns the certificates of `node`. The same secrets always give the same bytes.
pub(super) fn content(secrets: &Secrets, node: NodeId) -> Result<Content, Error> {
    let mut parameters = named(AUTHORITY);
    parameters.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    parameters.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    let mut authority = String::new();
    for secret in [&secrets.own].into_iter().chain(&secrets.others) {
        authority += &parameters.self_signed(&key(secret, AUTHORITY)?)?.pem();
    }
    let issuer = Issuer::new(parameters, key(&secrets.own, AUTHORITY)?);

    let name = format!("{node}.{DOMAIN}");
    let key = key(&secrets.own, &name)?;
    let mut parameters = CertificateParams::new([name.clone()])?;
    parameters.distinguished_name = named(&name).distinguished_name;
    Ok(Content {
        authority: authority.into_bytes(),
        certificate: parameters.signed_by(&key, &issuer)?.pem().into_bytes(),
        key: key.serialize_pem().into_bytes(),
    })
}

fn named(name: &str) -> CertificateParams {
    let mut parameters = CertificateParams::default();
    parameters.distinguished_name = DistinguishedName::new();
    parameters.distinguished_name.push(DnType::CommonName, name);
    parameters
}

/// Derives the key of the certificate with this name.
fn key(secret: &Secret, name: &str) -> Result<KeyPair, Error> {
    let mut seed = [0; 32];
    Salt::new(HKDF_SHA256, SALT)
        .extract(&secret.0)
        .expand(&[name.as_bytes()], HKDF_SHA256)
        .and_then(|output| output.fill(&mut seed))
        .map_err(|_unspecified| Error::RingUnspecified)?;
    let der = [&PKCS8_PREFIX[..], &seed].concat();
    KeyPair::from_pkcs8_der_and_sign_algo(&der.into(), &PKCS_ED25519)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected seed was computed with Python's `hmac`.
    #[test]
    fn key_of_the_authority_is_the_same_in_every_release() {
        let secrets =
            Secrets::parse("20e18dd9752c4dd88526af94b8865bc2df5c78b743102279a8ebad9a4fd0327c")
                .unwrap();
        let der = key(&secrets.own, AUTHORITY).unwrap().serialize_der();
        let seed: Vec<_> = der[16..].iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(
            seed.concat(),
            "6dcc84f11afa86aa99d3ee87f514e88cf042d7cf5a8c6f598b19dbda93d8d591"
        );
    }

    #[test]
    fn unchanged_secret_causes_no_renewal() {
        let text = crate::runtime::tokio::secret::generate().unwrap();
        let derive = |node| content(&Secrets::parse(&text).unwrap(), NodeId(node)).unwrap();
        assert!(derive(1) == derive(1));
        assert!(derive(1).key != derive(2).key);
    }
}
