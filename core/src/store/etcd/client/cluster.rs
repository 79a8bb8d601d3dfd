//! Endpoints, credentials and TLS settings of an etcd cluster.

use std::fmt;
use std::net::IpAddr;
use std::time::Duration;

use etcd_client::{Certificate, ConnectOptions, Identity, TlsOptions};
use tonic::transport::Uri;

/// Upper bound for durations. The client adds them to instants, which could otherwise
/// overflow.
const DURATION_MAX: Duration = Duration::from_secs(365 * 86_400);

/// Connection settings for an etcd cluster: endpoints, credentials and TLS. Requires etcd
/// 3.4 or later. Releases before 3.4.42, 3.5.28 and 3.6.9 can give one lock to two nodes, so a
/// [`System`](crate::System) refuses them.
///
/// ```
/// use steadfast::store::etcd::{EtcdCluster, EtcdOptions, EtcdStore, EtcdTls};
///
/// # let ca = "";
/// # let certificate = "";
/// # let key = "";
/// let plain = EtcdCluster::new(["http://127.0.0.1:2379"]);
/// let secured = EtcdCluster::new(["https://etcd1:2379", "https://etcd2:2379"])
///     .user("steadfast", "a password")
///     .tls(EtcdTls::new(ca).identity(certificate, key));
///
/// let builder = steadfast::System::builder().cluster("shop").store_from(move |node| {
///     EtcdStore::connect(node.runtime().clone(), secured.clone(), EtcdOptions::default())
/// });
/// ```
///
/// A [`SystemConfig`](crate::SystemConfig) can instead refer to credentials in files or
/// environment variables. Those settings do not apply to a store from `store_from`.
///
/// # Detecting a restore
///
/// A write that returns a lower revision than the node has seen shows that etcd was restored. If a
/// linearizable read does, the node discards the response, sends a request through etcd's log to
/// bring the member up to date, and reads again. Only a second low revision shows a restore. An
/// idle node detects a restore through the reads of its watches.
#[derive(Clone)]
pub struct EtcdCluster {
    pub(super) endpoints: Vec<String>,
    /// The user name and password, in the form that `etcd_client` takes.
    pub(super) user: Option<(String, String)>,
    tls: Option<EtcdTls>,
    allows_plaintext_password: bool,
    connect_limit: Duration,
    probe_interval: Duration,
    probe_limit: Duration,
}

impl EtcdCluster {
    /// Creates settings with the given endpoints, such as `http://10.0.0.1:2379`. The
    /// client uses the first until it fails, then fails over to the next.
    ///
    /// # Panics
    ///
    /// Panics if `endpoints` is empty.
    pub fn new<E: Into<String>>(endpoints: impl IntoIterator<Item = E>) -> Self {
        let endpoints: Vec<_> = endpoints.into_iter().map(Into::into).collect();
        assert!(
            !endpoints.is_empty(),
            "an etcd cluster needs at least one endpoint"
        );
        Self {
            endpoints,
            user: None,
            tls: None,
            allows_plaintext_password: false,
            connect_limit: Duration::from_secs(1),
            probe_interval: Duration::from_secs(10),
            probe_limit: Duration::from_secs(5),
        }
    }

    /// Sets the user name and password. The auth token is refreshed automatically. The
    /// credentials are ignored if the cluster has authentication disabled. Every endpoint must have TLS
    /// or a loopback address; otherwise all requests fail with `Unavailable::Failed`.
    ///
    /// A node logs in when it first uses a member, and again when the member rejects its token. It
    /// has two connections to each member, one of them for lease renewals. All requests on a
    /// connection share one login.
    ///
    /// - A slow login continues for up to 30 s, even after its requests have timed out or moved to
    ///   another member. A request that times out while it waits fails with
    ///   `Unavailable::Unreachable`, which names the login. Such a write was not applied.
    /// - If a login is rejected, its requests fail with `Unavailable::Failed`.
    /// - After a failed login, requests receive its error until the next login, after a backoff
    ///   that doubles from 0.1 s to 5 s. There is no backoff if the member was unreachable or had
    ///   no leader.
    #[must_use]
    pub fn user(mut self, name: impl Into<String>, password: impl Into<String>) -> Self {
        self.user = Some((name.into(), password.into()));
        self
    }

    /// Sets whether the password may be sent without TLS to an endpoint that is not a loopback
    /// address. Defaults to `false`.
    #[must_use]
    pub const fn allow_plaintext_password(mut self, is_allowed: bool) -> Self {
        self.allows_plaintext_password = is_allowed;
        self
    }

    /// Configures TLS for `https://` endpoints.
    #[must_use]
    pub fn tls(mut self, tls: EtcdTls) -> Self {
        self.tls = Some(tls);
        self
    }

    /// Sets the connect timeout. Defaults to one second. As in [`probe`](Self::probe),
    /// values are capped at one year.
    #[must_use]
    pub const fn connect_limit(mut self, connect_limit: Duration) -> Self {
        self.connect_limit = connect_limit;
        self
    }

    /// Sets the interval and timeout of keep-alive probes on connections with pending
    /// requests. Defaults to 10 and 5 seconds. A dead connection is closed within their sum;
    /// watches fail over to another endpoint without waiting for that. Members close
    /// connections that probe more often than they allow, by default every 5 seconds.
    #[must_use]
    pub const fn probe(mut self, interval: Duration, limit: Duration) -> Self {
        self.probe_interval = interval;
        self.probe_limit = limit;
        self
    }

    /// Returns the first endpoint that forbids a login, because the network would see the password.
    pub(super) fn exposing_endpoint(&self) -> Option<&String> {
        if self.user.is_none() || self.allows_plaintext_password {
            return None;
        }
        // The client adds the scheme to an endpoint that has none.
        let has_tls = |endpoint: &str| {
            endpoint.starts_with("https://") || self.tls.is_some() && !endpoint.contains("://")
        };
        let mut endpoints = self.endpoints.iter();
        endpoints.find(|endpoint| !has_tls(endpoint) && !is_loopback(endpoint))
    }

    pub(super) fn options(&self) -> ConnectOptions {
        let interval = self.probe_interval.min(DURATION_MAX);
        let limit = self.probe_limit.min(DURATION_MAX);
        let mut options = ConnectOptions::new()
            .with_connect_timeout(self.connect_limit.min(DURATION_MAX))
            .with_keep_alive(interval, limit)
            .with_keep_alive_while_idle(false)
            // A member that is partitioned from its cluster must fail its watches, not
            // stall them.
            .with_require_leader(true);
        if let Some(tls) = &self.tls {
            options = options.with_tls(tls.options());
        }
        options
    }
}

fn is_loopback(endpoint: &str) -> bool {
    let uri = endpoint.parse::<Uri>().ok();
    let host = uri.as_ref().and_then(Uri::host).unwrap_or_default();
    let address = host.trim_matches(['[', ']']).parse::<IpAddr>();
    host.eq_ignore_ascii_case("localhost")
        || address.is_ok_and(|address| address.to_canonical().is_loopback())
}

impl fmt::Debug for EtcdCluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("EtcdCluster")
            .field("endpoints", &self.endpoints)
            .field("user", &self.user.is_some())
            .field("tls", &self.tls.is_some())
            .finish_non_exhaustive()
    }
}

/// The TLS settings of connections to a cluster.
#[derive(Clone)]
pub struct EtcdTls {
    authority: Vec<u8>,
    identity: Option<(Vec<u8>, Vec<u8>)>,
    domain: Option<String>,
}

impl EtcdTls {
    /// Creates settings that verify member certificates against the given PEM-encoded CA
    /// certificate.
    pub fn new(authority: impl AsRef<[u8]>) -> Self {
        Self {
            authority: authority.as_ref().to_vec(),
            identity: None,
            domain: None,
        }
    }

    /// Sets the client certificate and its key, both in PEM.
    #[must_use]
    pub fn identity(mut self, certificate: impl AsRef<[u8]>, key: impl AsRef<[u8]>) -> Self {
        let pair = (certificate.as_ref().to_vec(), key.as_ref().to_vec());
        self.identity = Some(pair);
        self
    }

    /// Sets the domain name to verify member certificates against, instead of the member's
    /// address.
    #[must_use]
    pub fn domain(mut self, domain: impl Into<String>) -> Self {
        self.domain = Some(domain.into());
        self
    }

    fn options(&self) -> TlsOptions {
        let authority = Certificate::from_pem(&self.authority);
        let mut options = TlsOptions::new().ca_certificate(authority);
        if let Some((certificate, key)) = &self.identity {
            options = options.identity(Identity::from_pem(certificate, key));
        }
        if let Some(domain) = &self.domain {
            options = options.domain_name(domain);
        }
        options
    }
}

impl fmt::Debug for EtcdTls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("EtcdTls")
            .field("identity", &self.identity.is_some())
            .field("domain", &self.domain)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn password_needs_tls_or_a_loopback_address_on_every_endpoint() {
        let with_user =
            |endpoint| EtcdCluster::new(["http://127.0.0.1:1", endpoint]).user("a", "b");
        for endpoint in [
            "https://etcd:1",
            "http://localhost:1",
            "http://[::1]:1",
            "127.0.0.2:1",
        ] {
            assert_eq!(with_user(endpoint).exposing_endpoint(), None);
        }
        for endpoint in [
            "http://etcd:1",
            "etcd:1",
            "http://localhost.test:1",
            "http://localhost:1@etcd:1",
        ] {
            assert_eq!(with_user(endpoint).exposing_endpoint().unwrap(), endpoint);
            let allowed = with_user(endpoint).allow_plaintext_password(true);
            assert_eq!(allowed.exposing_endpoint(), None);
            assert_eq!(EtcdCluster::new([endpoint]).exposing_endpoint(), None);
        }
        let secured = with_user("etcd:1").tls(EtcdTls::new(""));
        assert_eq!(secured.exposing_endpoint(), None);
    }
}
