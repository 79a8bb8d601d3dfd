//! rustls with ring, which reads the clock and the system's random numbers.

#![expect(
    deprecated,
    reason = "rustls deprecates ring, which the library uses too"
)]

use std::sync::Arc;

use steadfast_host::Process;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::rustls::pki_types::PrivatePkcs8KeyDer;
use tokio_rustls::rustls::{ClientConfig, RootCertStore, ServerConfig};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::{payload, repeat, under_faults};
use crate::linux::Checked;

#[tokio::main]
async fn server() -> Checked {
    let chain = vec![std::fs::read("certificate")?.into()];
    let key = PrivatePkcs8KeyDer::from(std::fs::read("key")?);
    let config = ServerConfig::builder()
        .with_no_client_auth()
        .with_single_cert(chain, key.into())?;
    let acceptor = TlsAcceptor::from(Arc::new(config));
    let listener = TcpListener::bind("0.0.0.0:443").await?;
    loop {
        let handshake = acceptor.accept(listener.accept().await?.0);
        tokio::spawn(async {
            let mut stream = handshake.await?;
            let mut bytes = Vec::new();
            stream.read_to_end(&mut bytes).await?;
            stream.write_all(&bytes).await?;
            stream.shutdown().await
        });
    }
}

#[tokio::main]
async fn client() -> Checked {
    let mut roots = RootCertStore::empty();
    roots.add(std::fs::read("certificate")?.into())?;
    let config = ClientConfig::builder()
        .with_root_certificates(roots)
        .with_no_client_auth();
    let connector = TlsConnector::from(Arc::new(config));
    repeat(async |round| {
        let stream = TcpStream::connect("server:443").await?;
        let mut stream = connector.connect("server".try_into()?, stream).await?;
        let mut echoed = String::new();
        stream.write_all(payload(round).as_bytes()).await?;
        stream.shutdown().await?;
        stream.read_to_string(&mut echoed).await?;
        assert!(echoed == payload(round));
        Ok(())
    })
    .await
}

#[test]
fn rustls_verifies_the_server_and_carries_data() {
    // Ed25519 signatures are deterministic, so every execution creates the same certificate.
    let prefix = b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20";
    let key = [&prefix[..], &[7; 32]].concat();
    let pair = rcgen::KeyPair::try_from(&key[..]).unwrap();
    let parameters = rcgen::CertificateParams::new(["server".to_owned()]).unwrap();
    let certificate = parameters.self_signed(&pair).unwrap().der().to_vec();
    let server = Process::new(server)
        .file("certificate", certificate.clone())
        .file("key", key);
    let client = Process::new(client).file("certificate", certificate);
    under_faults(server, client).run_programs();
}
