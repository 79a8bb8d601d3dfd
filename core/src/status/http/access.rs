//! The part of the status that a client may read.

use std::net::IpAddr;
use std::sync::Arc;

use hyper::HeaderMap;
use hyper::header::{AUTHORIZATION, HOST, HeaderValue};
use hyper::http::uri::Authority;

/// The minimum length of a token, because the server does not limit guesses.
const TOKEN_LEN_MIN: usize = 32;

/// The headers with which a proxy reveals that a request is not its own.
const FORWARDING_HEADERS: [&str; 4] = ["forwarded", "via", "x-forwarded-for", "x-real-ip"];

/// A bearer token. It implements neither `Debug` nor `Display`, so that it cannot be logged.
#[derive(Clone)]
pub(crate) struct Token(Arc<str>);

/// The defect of a token's text.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("is not one word of at least {TOKEN_LEN_MIN} ASCII characters")]
pub(crate) struct InvalidToken;

impl Token {
    pub(crate) fn new(text: &str) -> Result<Self, InvalidToken> {
        if text.len() < TOKEN_LEN_MIN || !text.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(InvalidToken);
        }
        Ok(Self(text.into()))
    }

    /// Returns `true` if an `Authorization` header has this token. The time that this takes does not
    /// depend on the position of a difference.
    fn authorizes(&self, header: &HeaderValue) -> bool {
        let Some((scheme, given)) = header.to_str().ok().and_then(|text| text.split_once(' '))
        else {
            return false;
        };
        let given = given.trim();
        let pairs = given.bytes().zip(self.0.bytes());
        let difference = pairs.fold(0, |sum, (given, own)| {
            std::hint::black_box(sum | (given ^ own))
        });
        scheme.eq_ignore_ascii_case("bearer") && given.len() == self.0.len() && difference == 0
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Access {
    /// The metrics, and the results of the probes. These have no keys, names of locks or errors.
    Public,
    Full,
}

impl Access {
    /// Returns the access of a request from the address `client`.
    pub(super) fn of(client: IpAddr, headers: &HeaderMap, token: Option<&Token>) -> Self {
        // A proxy on this machine, or a browser that another site has rebound, also uses loopback.
        let is_local = client.to_canonical().is_loopback()
            && names_loopback(headers)
            && !FORWARDING_HEADERS
                .iter()
                .any(|name| headers.contains_key(*name));
        let given = headers.get(AUTHORIZATION);
        let is_authorized = |token: &Token| given.is_some_and(|header| token.authorizes(header));
        // A proxy need not reveal itself, so a token applies to loopback too.
        if token.map_or(is_local, is_authorized) {
            Self::Full
        } else {
            Self::Public
        }
    }
}

/// Returns `true` unless the `Host` header names something other than the loopback interface.
pub(super) fn names_loopback(headers: &HeaderMap) -> bool {
    headers.get(HOST).is_none_or(is_loopback)
}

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

#[cfg(test)]
mod tests {
    use super::*;

    const TOKEN: &str = "correct-horse-battery-staple-0042";

    fn access(client: &str, header: Option<(&'static str, &str)>, token: Option<&str>) -> Access {
        let mut headers = HeaderMap::new();
        if let Some((name, value)) = header {
            headers.insert(name, value.parse().unwrap());
        }
        let token = token.map(|token| Token::new(token).unwrap());
        Access::of(client.parse().unwrap(), &headers, token.as_ref())
    }

    #[test]
    fn direct_client_on_loopback_has_full_access_unless_a_token_is_set() {
        for local in ["127.0.0.1", "::1", "::ffff:127.0.0.1"] {
            assert_eq!(access(local, None, None), Access::Full);
            assert_eq!(access(local, None, Some(TOKEN)), Access::Public);
            for header in [("host", "shop.example"), ("x-forwarded-for", "192.0.2.7")] {
                assert_eq!(access(local, Some(header), None), Access::Public);
            }
        }
        for remote in ["192.0.2.7", "::ffff:192.0.2.7", "2001:db8::7"] {
            let header = Some(("host", "localhost"));
            assert_eq!(access(remote, header, None), Access::Public);
        }
    }

    #[test]
    fn other_machine_needs_the_exact_token() {
        let with = |value: &str, token| access("192.0.2.7", Some(("authorization", value)), token);
        for valid in [format!("Bearer {TOKEN}"), format!("bearer  {TOKEN}")] {
            assert_eq!(with(&valid, Some(TOKEN)), Access::Full);
            assert_eq!(with(&valid, None), Access::Public);
        }
        for wrong in [
            "Bearer ".to_owned(),
            TOKEN.to_owned(),
            format!("Basic {TOKEN}"),
            format!("Bearer {TOKEN}0"),
            format!("Bearer {}", &TOKEN[..32]),
            format!("Bearer {}", TOKEN.to_uppercase()),
        ] {
            assert_eq!(with(&wrong, Some(TOKEN)), Access::Public, "{wrong}");
        }
        assert_eq!(Token::new("short").err(), Some(InvalidToken));
        assert_eq!(Token::new(&format!("{TOKEN} 2")).err(), Some(InvalidToken));
    }
}
