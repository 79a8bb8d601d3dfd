//! Transport for tonic. Services, generated clients and settings need no changes.
//!
//! tonic opens its own sockets in two places. Replace both calls:
//!
//! ```no_run
//! use tonic::transport::{Endpoint, Server};
//! use tonic_health::pb::health_client::HealthClient;
//!
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! // Instead of `.serve(address)`:
//! let listener = steadfast_tokio::net::TcpListener::bind("0.0.0.0:50051").await?;
//! let (_, service) = tonic_health::server::health_reporter();
//! let server = Server::builder().add_service(service);
//! server.serve_with_incoming(steadfast_tokio::tonic::TcpIncoming::from(listener)).await?;
//!
//! // Instead of `endpoint.connect()`:
//! let endpoint = Endpoint::from_static("http://server:50051");
//! let client = HealthClient::new(steadfast_tokio::tonic::connect(&endpoint).await?);
//! # Ok(())
//! # }
//! ```
//!
//! Outside a simulation, both replacements delegate to tonic.

#[cfg(madsim)]
mod connector;
#[cfg(madsim)]
mod incoming;

use ::tonic::transport::{Channel, Endpoint, Error};

#[cfg(not(madsim))]
pub use ::tonic::transport::server::TcpIncoming;
#[cfg(madsim)]
pub use incoming::TcpIncoming;

/// Connects to an endpoint; see [`Endpoint::connect`].
///
/// # Errors
///
/// See [`Endpoint::connect`].
pub async fn connect(endpoint: &Endpoint) -> Result<Channel, Error> {
    #[cfg(madsim)]
    if crate::libraries::prepare().await {
        return endpoint.connect_with_connector(connector::Connector).await;
    }
    endpoint.connect().await
}

/// Connects to an endpoint when the channel is first used; see [`Endpoint::connect_lazy`].
#[must_use]
pub fn connect_lazy(endpoint: &Endpoint) -> Channel {
    #[cfg(madsim)]
    if steadfast_sim::SimRuntime::current().is_some() {
        return endpoint.connect_with_connector_lazy(connector::Connector);
    }
    endpoint.connect_lazy()
}
