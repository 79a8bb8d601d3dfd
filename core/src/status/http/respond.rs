//! Request routing and responses.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use http_body_util::Full;
use hyper::body::Bytes;
use hyper::header::{
    ACCEPT, ALLOW, CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, HeaderName, HeaderValue,
    REFERRER_POLICY, WWW_AUTHENTICATE, X_CONTENT_TYPE_OPTIONS, X_FRAME_OPTIONS,
};
use hyper::{Method, Request, Response, StatusCode};

use super::access::{Access, Token, names_loopback};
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
const NEEDS_TOKEN: &str = "Set the node's `http_token`, and send it in the header \
    `Authorization: Bearer TOKEN`. /metrics, /ready and /alive need none.\n";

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
    token: Option<Token>,
    entropy: Mutex<EntropyStream>,
}

type HttpResponse = Response<Full<Bytes>>;

impl Responder {
    pub(super) fn new(sources: Arc<Sources>, address: SocketAddr, token: Option<Token>) -> Self {
        let runtime = sources.node.runtime();
        let entropy = Mutex::new(runtime.stream("http"));
        Self {
            sources,
            address,
            token,
            entropy,
        }
    }

    pub(super) async fn respond<B>(&self, client: IpAddr, request: &Request<B>) -> HttpResponse {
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
        if self.address.ip().is_loopback() && !names_loopback(request.headers()) {
            let message = "The Host header must be `localhost` or a loopback address.\n";
            return response(StatusCode::MISDIRECTED_REQUEST, TEXT, message);
        }
        let access = Access::of(client, request.headers(), self.token.as_ref());
        match request.uri().path() {
            // A browser cannot send a token by itself. The page has no data, and prompts for it.
            "/" if access == Access::Public && self.token.is_some() => unauthorized(self.page()),
            "/" | "/status" if access == Access::Public => {
                unauthorized(response(StatusCode::UNAUTHORIZED, TEXT, NEEDS_TOKEN))
            }
            "/" => self.page(),
            "/ready" => probe(&self.sources.ready().await, "ready", access),
            "/alive" => probe(&self.sources.alive().await, "alive", access),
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

fn unauthorized(mut rejection: HttpResponse) -> HttpResponse {
    *rejection.status_mut() = StatusCode::UNAUTHORIZED;
    let scheme = HeaderValue::from_static("Bearer");
    rejection.headers_mut().insert(WWW_AUTHENTICATE, scheme);
    rejection
}

/// Returns a probe response. Probes check the status code; the body is for humans. Its reasons can
/// quote errors, so they are not public.
fn probe(result: &ProbeResult, message: &str, access: Access) -> HttpResponse {
    let (status, not) = if result.ok {
        (StatusCode::OK, "")
    } else {
        (StatusCode::SERVICE_UNAVAILABLE, "not ")
    };
    let mut text = format!("{not}{message}\n");
    for reason in result.reasons.iter().filter(|_| access == Access::Full) {
        text.push_str(&OneLine(reason).to_string());
        text.push('\n');
    }
    response(status, TEXT, text)
}
