//! A self-signed certificate for the host `server`.

use std::sync::LazyLock;

use rcgen::{CertifiedKey, KeyPair};
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};

static IDENTITY: LazyLock<CertifiedKey<KeyPair>> =
    LazyLock::new(|| rcgen::generate_simple_self_signed(["server".to_owned()]).unwrap());

pub fn certificate() -> CertificateDer<'static> {
    IDENTITY.cert.der().clone()
}

pub fn key() -> PrivateKeyDer<'static> {
    PrivateKeyDer::Pkcs8(IDENTITY.signing_key.serialize_der().into())
}
