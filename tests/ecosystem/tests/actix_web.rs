//! actix-web on a process host, because its acceptor and its workers are threads.
#![cfg(steadfast)]

mod common;
mod echo;

use std::time::Duration;

use actix_web::{App, HttpServer, web};
use steadfast_host::{Process, ProcessHosts};

#[actix_web::main]
async fn server() -> std::io::Result<()> {
    let app = || App::new().route("/echo", web::post().to(async |body: String| body));
    HttpServer::new(app).bind("0.0.0.0:80")?.run().await
}

async fn client() {
    let client = reqwest::Client::builder().tls_certs_only([]);
    let client = client.timeout(Duration::from_secs(2)).build().unwrap();
    echo::check(async |message| {
        let response = client.post("http://server/echo").body(message).send();
        Ok(response.await?.error_for_status()?.text().await?)
    })
    .await;
}

#[test]
fn responses_match_requests_under_faults() {
    common::test(10)
        .process_host("server", Process::new(server))
        .client("client", client)
        .run_programs();
}
