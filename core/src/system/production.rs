//! Running a node on tokio, with files, a TCP network and termination signals.

use std::ffi::OsStr;
use std::io;
use std::pin::pin;

use super::builder::SystemBuilder;
use super::config::SystemConfig;
use super::credentials::SecretSource;
use super::error::SystemError;
use super::handle::System;
use super::lifecycle::close;
use super::tls::{OPTIONAL, TlsSettings};
use crate::process::Node;
use crate::runtime::TlsFiles;
use crate::runtime::tokio::{AddressError, TcpNetwork, TokioRuntime, termination_requested};
use crate::sync::{Either, either};

/// The variable that can select [`TlsSettings::Optional`] unless the setting `tls` is set, so that
/// a migration needs no change to the program.
const TLS_VARIABLE: &str = "STEADFAST_TLS";

impl SystemBuilder {
    /// Sets the location of the cluster secret, with which nodes authenticate each other and encrypt
    /// their connections. Defaults to the environment variable `STEADFAST_SECRET`. Requires the
    /// default feature `tls`.
    ///
    /// A secret is 64 random hexadecimal digits, as `steadfastctl secret` prints them. During a
    /// rotation there can be up to eight, separated by white space or commas: the node uses the
    /// first, and accepts all. A file is read again every ten seconds.
    ///
    /// ```
    /// use steadfast::{SecretSource, System};
    ///
    /// let builder = System::builder().secret(SecretSource::file("/etc/shop/secret"));
    /// ```
    pub fn secret(mut self, source: SecretSource) -> Self {
        self.config.secret = Some(source);
        self
    }

    /// Lets the node run without credentials, as the setting `tls = "off"` does. Connections between
    /// nodes are then neither encrypted nor authenticated; see [`TlsSettings::Off`].
    pub fn without_tls(mut self) -> Self {
        self.config.tls = Some(TlsSettings::Off);
        self
    }

    /// Uses certificate files instead of a cluster [`secret`](Self::secret). Requires the default
    /// feature `tls`.
    pub fn tls(mut self, files: TlsFiles) -> Self {
        self.config.tls = Some(TlsSettings::Files(files));
        self
    }

    /// Starts the configured components and waits until they are ready. With a replicated
    /// store, this waits for a quorum of its nodes.
    ///
    /// # Errors
    ///
    /// Returns [`SystemError`] if a setting is invalid or a component fails to start.
    /// Components already started are stopped.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future kills the components already started.
    pub async fn start(self) -> Result<System, SystemError> {
        let node = node(&self.config).await?;
        let started = self.start_on(&node).await;
        if started.is_err() {
            close(&node).await;
        }
        started
    }

    /// Starts the node and runs it until the program receives Ctrl-C or SIGTERM, or the
    /// application's supervision tree exits. Then shuts the node down gracefully, even if its
    /// application is still starting.
    ///
    /// # Errors
    ///
    /// Returns [`SystemError`] if the node fails to start,
    /// [`GaveUp`](SystemError::GaveUp) if a supervision tree exceeds its restart intensity, or
    /// [`StateLost`](SystemError::StateLost) or [`UncleanStop`](SystemError::UncleanStop) if
    /// the stop loses work, as in [`System::stop`].
    ///
    /// If several errors apply, it returns the first in that order. `StateLost` includes a loss on
    /// a node that this one has suspended. `UncleanStop` means that an actor failed during the
    /// stop, that a process that traps exits failed or was killed after its request to stop, or
    /// that a step exceeded its limit.
    pub async fn run(self) -> Result<(), SystemError> {
        self.run_until(termination_requested()).await
    }

    pub(super) async fn run_until(
        self,
        termination: impl Future<Output = io::Result<()>> + Send,
    ) -> Result<(), SystemError> {
        let mut termination = pin!(async {
            let requested = termination.await;
            requested.map_err(|error| SystemError::start("signal handler", error))
        });
        let node = match either(termination.as_mut(), node(&self.config)).await {
            Either::Left(requested) => return requested,
            Either::Right(node) => node?,
        };
        let limit = self.config.stop_limit;
        let mut requested = Ok(());
        let signal = Box::pin(async {
            requested = termination.await;
            limit
        });
        let (_, result) = self.run_on(&node, signal, &|_| {}).await;
        // A failed start leaves the node open.
        close(&node).await;
        requested.and(result)
    }
}

async fn node(config: &SystemConfig) -> Result<Node, SystemError> {
    config.validate()?;
    let mut builder = TokioRuntime::builder(config.id);
    if let Some(directory) = &config.data {
        builder = builder.storage(directory);
    }
    if config.allow_unlocked_data {
        builder = builder.allow_unlocked_data();
    }
    if let Some(own) = config.peers.get(&config.id) {
        builder = builder.tcp_network(network(config, own).await?);
    }
    let runtime = builder.build();
    let runtime = runtime.map_err(|error| SystemError::start("runtime", error))?;
    Ok(Node::new(runtime))
}

/// Creates the network of a node whose advertised address is `own`.
async fn network(config: &SystemConfig, own: &str) -> Result<TcpNetwork, SystemError> {
    let invalid = |error: AddressError| SystemError::Config {
        field: "peers",
        problem: format!("is invalid: {error}").into(),
    };
    let network = match &config.listen {
        Some(address) => listen("listen", address).await?,
        None => listen("peers", own).await?,
    };
    let mut network = network.cluster(&config.cluster);
    if !own.ends_with(":0") {
        network = network.advertise(own).map_err(invalid)?;
    }
    for (peer, address) in config.peers.iter().filter(|(peer, _)| **peer != config.id) {
        network = network.peer_at(*peer, address).map_err(invalid)?;
    }
    let variable = std::env::var_os(TLS_VARIABLE).unwrap_or_default();
    match tls_settings(config.tls.clone(), &variable)? {
        Some(TlsSettings::Off) => Ok(network.without_tls()),
        settings => with_tls(network, config, settings.as_ref()),
    }
}

/// Combines the setting `tls` with the value of its environment variable, which may be empty.
fn tls_settings(
    configured: Option<TlsSettings>,
    variable: &OsStr,
) -> Result<Option<TlsSettings>, SystemError> {
    let problem = match configured {
        None if variable == OPTIONAL => return Ok(Some(TlsSettings::Optional)),
        None if !variable.is_empty() => {
            format!("is taken from {TLS_VARIABLE}, which must be {OPTIONAL:?} or unset")
        }
        // The operator would complete the move to a secret, and still have no protection.
        Some(TlsSettings::Off) if variable == OPTIONAL => {
            format!("is \"off\", but {TLS_VARIABLE} is {OPTIONAL:?}: remove one of the two")
        }
        settings => return Ok(settings),
    };
    Err(SystemError::Config {
        field: "tls",
        problem: problem.into(),
    })
}

#[cfg(feature = "tls")]
fn with_tls(
    network: TcpNetwork,
    config: &SystemConfig,
    settings: Option<&TlsSettings>,
) -> Result<TcpNetwork, SystemError> {
    if let Some(TlsSettings::Files(files)) = settings {
        return Ok(network.tls(files.clone()));
    }
    let read = super::credentials::cluster_secret::reader(config)?;
    Ok(network.secret(read, settings == Some(&TlsSettings::Optional)))
}

#[cfg(not(feature = "tls"))]
fn with_tls(
    _: TcpNetwork,
    _: &SystemConfig,
    _: Option<&TlsSettings>,
) -> Result<TcpNetwork, SystemError> {
    Err(SystemError::Config {
        field: "tls",
        problem: "is not \"off\", so it needs the feature `tls` of the package `steadfast`".into(),
    })
}

/// Listens on the first resolved address of `host:port` that can be bound.
async fn listen(field: &'static str, host: &str) -> Result<TcpNetwork, SystemError> {
    let found = tokio::net::lookup_host(host).await;
    let found = found.map_err(|error| SystemError::Config {
        field,
        problem: format!("has the address {host:?}, which cannot be resolved: {error}").into(),
    })?;
    let mut last_error = io::Error::new(io::ErrorKind::NotFound, format!("{host} has no address"));
    for address in found {
        match TcpNetwork::bind(address).await {
            Ok(network) => return Ok(network),
            Err(error) => last_error = error,
        }
    }
    Err(SystemError::start("network", last_error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variable_selects_optional_tls_but_does_not_hide_the_setting_off() {
        let combine = |configured, variable: &str| tls_settings(configured, variable.as_ref());
        assert_eq!(combine(None, "").unwrap(), None);
        let optional = combine(None, "optional").unwrap();
        assert_eq!(optional, Some(TlsSettings::Optional));
        combine(None, "off").unwrap_err();
        let off = || Some(TlsSettings::Off);
        assert_eq!(combine(off(), "").unwrap(), off());
        combine(off(), "optional").unwrap_err();
    }
}
