//! A client of an HTTP server that echoes at `/echo`.

use std::time::Duration;

pub async fn run() {
    let client = reqwest::Client::builder().tls_certs_only([]);
    let client = client.timeout(Duration::from_secs(2)).build().unwrap();
    crate::echo::check(async |message| {
        let response = client.post("http://server/echo").body(message).send();
        Ok(response.await?.error_for_status()?.text().await?)
    })
    .await;
}
