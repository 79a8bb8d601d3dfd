//! Uninhabited stand-ins for the TLS types when the feature is disabled.

use std::io;
use std::time::Duration;

use tokio::net::TcpStream;

use super::Stream;
use super::rejection::Rejection;
use crate::runtime::NodeId;

pub(super) enum Tls {}

pub(super) enum PeerCertificate {}

#[derive(Debug, thiserror::Error)]
#[error("TLS is not compiled in")]
pub(super) enum CredentialsError {}

#[expect(clippy::unused_async, reason = "as with the feature")]
impl Tls {
    pub(super) fn reload(&self) -> Result<bool, CredentialsError> {
        match *self {}
    }

    pub(super) const fn warn_of_expiry(&self) {
        match *self {}
    }

    pub(super) const fn expiry(&self) -> (Duration, Duration) {
        match *self {}
    }

    pub(super) const fn is_optional(&self) -> bool {
        match *self {}
    }

    pub(super) const fn generation(&self) -> u64 {
        match *self {}
    }

    pub(super) async fn accept(
        &self,
        _stream: TcpStream,
    ) -> Result<(Stream, PeerCertificate), (Rejection, Option<TcpStream>)> {
        match *self {}
    }

    pub(super) const fn check_name(
        &self,
        _certificate: &PeerCertificate,
        _node: NodeId,
    ) -> Result<(), Rejection> {
        match *self {}
    }

    pub(super) async fn connect(&self, _stream: TcpStream, _peer: NodeId) -> io::Result<Stream> {
        match *self {}
    }
}

pub(super) const fn is_plain(_error: &io::Error) -> bool {
    true
}

pub(super) const fn explain(_error: &io::Error) -> Option<String> {
    None
}
