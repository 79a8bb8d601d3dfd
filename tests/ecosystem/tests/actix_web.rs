//! actix-web on a process host, because its acceptor and its workers are threads.
#![cfg(steadfast)]

mod common;
mod echo;
mod http_client;

use actix_web::{App, HttpServer, web};
use steadfast_host::{Process, ProcessHosts};

#[actix_web::main]
async fn server() -> std::io::Result<()> {
    let app = || App::new().route("/echo", web::post().to(async |body: String| body));
    HttpServer::new(app).bind("0.0.0.0:80")?.run().await
}

#[test]
fn responses_match_requests_under_faults() {
    common::test(10)
        .process_host("server", Process::new(server))
        .client("client", http_client::run)
        .run_programs();
}
