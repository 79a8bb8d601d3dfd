//! A TCP echo server on port 7000, which closes each connection after 30 s.

use std::time::Duration;

pub async fn run() -> std::io::Result<()> {
    let listener = tokio::net::TcpListener::bind("0.0.0.0:7000").await?;
    loop {
        let (mut stream, _) = listener.accept().await?;
        tokio::spawn(tokio::time::timeout(Duration::from_secs(30), async move {
            let (mut reader, mut writer) = stream.split();
            tokio::io::copy(&mut reader, &mut writer).await.ok()
        }));
    }
}
