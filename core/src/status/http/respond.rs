//! Request routing and responses.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use http_body_util::Full;
use hyper::body::Bytes;
use hyper::header::{
    ACCEPT, ALLOW, CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, HOST, HeaderName,
    HeaderValue, REFERRER_POLICY, X_CONTENT_TYPE_OPTIONS, X_FRAME_OPTIONS,
};
use hyper::http::uri::Authority;
use hyper::{Method, Request, Response, StatusCode};

use super::exposition::{self, Format};
use crate::runtime::{Entropy as _, EntropyStream, OneLine};
use crate::status::report::ProbeResult;
use crate::status::sources::Sources;
use crate::sync::Mutex;

/// The status page. `NONCE` is replaced in each response with a fresh Content Security
/// Policy nonce.
const PAGE: &str = include_str!("page.html");

const TEXT: &str = "text/plain; charset=utf-8";
const PATHS: &str = "Not found. Available paths: /, /status, /metrics, /ready, /alive.\n";

/// Security headers that disable caching, framing and cross-origin loading.
const HEADERS: [(HeaderName, &str); 6] = [
    (CACHE_CONTROL, "no-store"),
    (REFERRER_POLICY, "no-referrer"),
    (X_CONTENT_TYPE_OPTIONS, "nosniff"),
    (X_FRAME_OPTIONS, "DENY"),
    (
        HeaderName::from_static("cross-origin-resource-policy"),
        "same-origin",
    ),
    (
        CONTENT_SECURITY_POLICY,
        "default-src 'none'; frame-ancestors 'none'",
    ),
];

pub(super) struct Responder {
    sources: Arc<Sources>,
    address: SocketAddr,
    entropy: Mutex<EntropyStream>,
}

type HttpResponse = Response<Full<Bytes>>;

impl Responder {
    pub(super) fn new(sources: Arc<Sources>, address: SocketAddr) -> Self {
        let runtime = sources.node.runtime();
        let entropy = Mutex::new(runtime.stream("http"));
        Self {
            sources,
            address,
            entropy,
        }
    }

    pub(super) async fn respond<B>(&self, request: &Request<B>) -> HttpResponse {
        if request.method() != Method::GET && request.method() != Method::HEAD {
            let mut rejection = response(
                StatusCode::METHOD_NOT_ALLOWED,
                TEXT,
                "Only GET and HEAD are allowed.\n",
            );
            let allowed = HeaderValue::from_static("GET, HEAD");
            rejection.headers_mut().insert(ALLOW, allowed);
            return rejection;
        }
        // Prevents DNS rebinding, which would let another site read the responses.
        let host = request.headers().get(HOST);
        if self.address.ip().is_loopback() && !host.is_none_or(is_loopback) {
            let message = "The Host header must be `localhost` or a loopback address.\n";
            return response(StatusCode::MISDIRECTED_REQUEST, TEXT, message);
        }
        match request.uri().path() {
            "/" => self.page(),
            "/ready" => probe(&self.sources.ready().await, "ready"),
            "/alive" => probe(&self.sources.alive().await, "alive"),
            "/status" => self.status(request.uri().query().unwrap_or_default()).await,
            "/metrics" => {
                let status = self.sources.summary().await;
                let reporter = self.sources.node.reporter();
                let accept = request.headers().get(ACCEPT);
                let accept = accept.and_then(|accept| accept.to_str().ok());
                let format = Format::accepted(accept.unwrap_or_default());
                match exposition::write(&status, reporter.metrics(), format) {
                    Ok(text) => response(StatusCode::OK, format.content_type(), text),
                    Err(error) => failed(&error),
                }
            }
            _ => response(StatusCode::NOT_FOUND, TEXT, PATHS),
        }
    }

    async fn status(&self, query: &str) -> HttpResponse {
        let filter = form_urlencoded::parse(query.as_bytes()).find(|(name, _)| name == "filter");
        let (_, filter) = filter.unwrap_or_default();
        match serde_json::to_vec(&self.sources.filtered(&filter).await) {
            Ok(json) => response(StatusCode::OK, "application/json", json),
            Err(error) => failed(&error),
        }
    }

    fn page(&self) -> HttpResponse {
        let nonce = {
            let mut entropy = self.entropy.lock();
            format!("{:016x}{:016x}", entropy.next_u64(), entropy.next_u64())
        };
        let policy = format!(
            "default-src 'none'; script-src 'nonce-{nonce}'; style-src 'nonce-{nonce}'; \
             img-src data:; connect-src 'self'; base-uri 'none'; form-action 'none'; \
             frame-ancestors 'none'"
        );
        let page = PAGE.replace("NONCE", &nonce);
        let mut page = response(StatusCode::OK, "text/html; charset=utf-8", page);
        if let Ok(policy) = HeaderValue::from_str(&policy) {
            page.headers_mut().insert(CONTENT_SECURITY_POLICY, policy);
        }
        page
    }
}

fn response(status: StatusCode, kind: &'static str, body: impl Into<Bytes>) -> HttpResponse {
    let mut response = Response::new(Full::new(body.into()));
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(kind));
    for (name, value) in HEADERS {
        headers.insert(name, HeaderValue::from_static(value));
    }
    response
}

fn failed(error: &dyn std::error::Error) -> HttpResponse {
    let message = format!("{error}\n");
    response(StatusCode::INTERNAL_SERVER_ERROR, TEXT, message)
}

/// Returns a probe response. Probes check the status code; the body is for humans.
fn probe(result: &ProbeResult, message: &str) -> HttpResponse {
    let (status, not) = if result.ok {
        (StatusCode::OK, "")
    } else {
        (StatusCode::SERVICE_UNAVAILABLE, "not ")
    };
    let mut text = format!("{not}{message}\n");
    for reason in &result.reasons {
        text.push_str(&OneLine(reason).to_string());
        text.push('\n');
    }
    response(status, TEXT, text)
}

/// Returns `true` if a `Host` header names the loopback interface.
fn is_loopback(host: &HeaderValue) -> bool {
    let authority = host.to_str().ok().and_then(|host| host.parse().ok());
    authority.is_some_and(|authority: Authority| {
        let name = authority.host().to_ascii_lowercase();
        let address = name.trim_start_matches('[').trim_end_matches(']');
        let address = address
            .parse()
            .is_ok_and(|address: IpAddr| address.is_loopback());
        address || name == "localhost" || name.ends_with(".localhost")
    })
}
