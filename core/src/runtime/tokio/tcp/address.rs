//! Parsing and resolution of `host:port` addresses.

use std::net::SocketAddr;
use std::time::Duration;
use std::{fmt, io};

use crate::runtime::tokio::clock::TokioClock;
use crate::runtime::{BoxFuture, timeout};

/// The DNS timeout, after which the cached result is used.
const DNS_TIMEOUT: Duration = Duration::from_secs(1);

/// The maximum address length: a 253-byte host name plus `:65535`.
pub(super) const ADDRESS_LEN_MAX: usize = 259;

/// An error parsing a `host:port` address.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{text:?} is not a valid address: use `host:port`, or `[::1]:7100` for IPv6")]
pub struct AddressError {
    text: String,
}

/// A `host:port` address. The host name is resolved for each connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Address(String);

impl Address {
    pub(super) fn parse(text: &str) -> Result<Self, AddressError> {
        let is_host = |host: &str| {
            let known = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
            !host.is_empty() && host.bytes().all(known)
        };
        let named = || {
            let (host, port) = text.rsplit_once(':')?;
            let port: u16 = port.parse().ok()?;
            Some(is_host(host) && port > 0)
        };
        let valid = match text.parse::<SocketAddr>() {
            Ok(address) => address.port() > 0,
            Err(_) => text.len() <= ADDRESS_LEN_MAX && named().unwrap_or(false),
        };
        if valid {
            return Ok(Self(text.to_owned()));
        }
        // Truncate untrusted input.
        let text = text.chars().take(ADDRESS_LEN_MAX).collect();
        Err(AddressError { text })
    }

    pub(super) fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the socket address if the host is an IP literal.
    fn literal(&self) -> Option<SocketAddr> {
        self.0.parse().ok()
    }

    /// Returns `false` for a wildcard address, which other nodes cannot connect to.
    pub(super) fn is_specified(&self) -> bool {
        self.literal()
            .is_none_or(|address| !address.ip().is_unspecified())
    }
}

impl From<SocketAddr> for Address {
    fn from(address: SocketAddr) -> Self {
        Self(address.to_string())
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// A caching resolver for one address.
pub(super) struct Resolver {
    address: Address,
    /// The lookup in flight. There is at most one, however long DNS is unresponsive.
    request: Option<BoxFuture<'static, io::Result<Vec<SocketAddr>>>>,
    /// The last successful result.
    known: Vec<SocketAddr>,
}

impl Resolver {
    pub(super) fn new(address: Address) -> Self {
        Self {
            address,
            request: None,
            known: Vec::new(),
        }
    }

    pub(super) const fn address(&self) -> &Address {
        &self.address
    }

    /// Resolves the address, and falls back to the cached result if the lookup fails.
    pub(super) async fn resolve(&mut self, clock: &TokioClock) -> io::Result<&[SocketAddr]> {
        if let Some(literal) = self.address.literal() {
            self.known = vec![literal];
            return Ok(&self.known);
        }
        let address = &self.address;
        let request = self.request.get_or_insert_with(|| {
            let name = address.as_str().to_owned();
            Box::pin(async move { Ok(tokio::net::lookup_host(name).await?.collect()) })
        });
        let found = match timeout(clock, DNS_TIMEOUT, request.as_mut()).await {
            Ok(found) => {
                self.request = None;
                found
            }
            Err(elapsed) => Err(io::Error::new(io::ErrorKind::TimedOut, elapsed)),
        };
        match found {
            Ok(found) if !found.is_empty() => self.known = found,
            Ok(_) if self.known.is_empty() => {
                let nothing = "the host name resolved to no addresses";
                return Err(io::Error::new(io::ErrorKind::NotFound, nothing));
            }
            Err(error) if self.known.is_empty() => return Err(error),
            Ok(_) | Err(_) => {}
        }
        Ok(&self.known)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_host_and_port_addresses_parse() {
        for good in [
            "n1:7100",
            "node-1.shop.example:1",
            "10.0.0.1:7100",
            "[::1]:7100",
        ] {
            assert_eq!(Address::parse(good).unwrap().as_str(), good);
        }
        let long = format!("{}:1", "a".repeat(ADDRESS_LEN_MAX));
        for bad in [
            "",
            "n1",
            ":7100",
            "n1:",
            "n1:0",
            "n1:65536",
            "n1:http",
            "::1:7100",
            "10.0.0.1:0",
            "http://n1:7100",
            "n1 :7100",
            "n1:7100/",
            "n\n1:7100",
            &long,
        ] {
            let error = Address::parse(bad).unwrap_err().to_string();
            assert!(error.ends_with("or `[::1]:7100` for IPv6"), "{error}");
        }
    }
}
