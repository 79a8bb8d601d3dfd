//! Network libraries, over loopback.

use std::io::{Read as _, Write as _};
use std::net::TcpListener;
use std::sync::Arc;

use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use crate::Checked;

fn identity() -> Checked<(CertificateDer<'static>, PrivateKeyDer<'static>)> {
    let generated = rcgen::generate_simple_self_signed(["localhost".to_owned()])?;
    Ok((generated.cert.into(), generated.signing_key.into()))
}

pub(crate) fn interfaces() -> Checked {
    let interfaces = if_addrs::get_if_addrs()?;
    let external = interfaces.iter().find(|interface| !interface.is_loopback());
    assert_eq!(external.ok_or("there is only loopback")?.name, "eth0");
    Ok(())
}

/// Fetches a page over TLS. Both ends use aws-lc, and the client loads the system's certificates.
#[tokio::main]
pub(crate) async fn reqwest() -> Checked {
    let (certificate, key) = identity()?;
    let client = reqwest::Client::builder()
        .add_root_certificate(reqwest::Certificate::from_der(&certificate)?)
        .build()?;
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let config = rustls::ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_single_cert(vec![certificate], key)?;
    let listener = TcpListener::bind("127.0.0.1:443")?;
    std::thread::spawn(move || -> Checked {
        let connection = rustls::ServerConnection::new(Arc::new(config))?;
        let mut stream = rustls::StreamOwned::new(connection, listener.accept()?.0);
        stream.read_exact(&mut [0; 3])?;
        Ok(stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 5\r\n\r\nhello")?)
    });
    assert_eq!(
        client.get("https://localhost").send().await?.text().await?,
        "hello"
    );
    Ok(())
}

#[tokio::main]
pub(crate) async fn quinn() -> Checked {
    let (certificate, key) = identity()?;
    let mut roots = rustls::RootCertStore::empty();
    roots.add(certificate.clone())?;
    let config = quinn::ServerConfig::with_single_cert(vec![certificate], key)?;
    let server = quinn::Endpoint::server(config, "127.0.0.1:443".parse()?)?;
    let client = quinn::Endpoint::client("0.0.0.0:0".parse()?)?;
    let config = quinn::ClientConfig::with_root_certificates(Arc::new(roots))?;
    let connecting = client.connect_with(config, server.local_addr()?, "localhost")?;
    let accepted = server.accept().await.ok_or("the server is closed")?.await?;
    let connection = connecting.await?;
    let mut stream = connection.open_uni().await?;
    stream.write_all(&[7; 50_000]).await?;
    stream.finish()?;
    let received = accepted.accept_uni().await?.read_to_end(50_000).await?;
    assert_eq!(received, [7; 50_000]);
    Ok(())
}
