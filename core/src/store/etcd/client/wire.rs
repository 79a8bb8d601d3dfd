//! Connections to etcd endpoints and the RPCs made on them.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use etcd_client::{Client, Error, KvClient, LeaseGrantOptions, LeaseTimeToLiveOptions};

use super::cluster::EtcdCluster;
use super::errors::{Failure, classify, is_auth_disabled, is_unread, not_connected, unexpected};
use super::login::{Login, LoginFailure};
use super::{request, response, watch};
use crate::store::clock::AnyClock;
use crate::store::engine::Usage;
use crate::store::etcd::wire::{Call, Wire, WireError, WireRefusal, WireWatch};
use crate::store::{
    Granted, KeyRange, LeaseId, LeaseInfo, Read, Reading, Revision, Transacted, Transaction,
};

/// The maximum response size, in bytes.
const RESPONSE_BYTES_MAX: usize = 1 << 28;

/// A client for a single endpoint, so that each call is one request to one member. Connects
/// lazily.
struct Connection {
    endpoint: usize,
    login: Login<Client>,
}

/// Sends requests to a real cluster.
///
/// Lease renewals use separate connections. A connection's tasks run on the thread that
/// opened it, and other requests come from application tasks, which may block their
/// threads.
struct ClientWire {
    clock: AnyClock,
    cluster: Arc<EtcdCluster>,
    connections: Vec<Connection>,
    renewals: Vec<Connection>,
}

/// Creates a client for a cluster. It connects on the first call.
pub(in crate::store::etcd) fn connect(clock: AnyClock, cluster: EtcdCluster) -> Arc<dyn Wire> {
    Arc::new(ClientWire::new(clock, cluster))
}

/// Creates a client unless one is `known`, and obtains a new token if there is a user.
async fn log_in(
    cluster: Arc<EtcdCluster>,
    endpoint: usize,
    known: Option<Client>,
) -> Result<Client, LoginFailure> {
    if let Some(exposed) = cluster.exposing_endpoint() {
        let reason = format!(
            "the password would be sent to {exposed:?} in plaintext: use `https://` with `etcd_tls`, \
             or set `allow_plaintext_etcd_password = true` (`EtcdCluster::allow_plaintext_password`)"
        );
        return Err(LoginFailure {
            error: WireRefusal::Other { reason }.into(),
            may_have_hashed: false,
        });
    }
    let mut client = match known {
        Some(client) => client,
        None => {
            let address = &cluster.endpoints[endpoint];
            let made = Client::connect([address], Some(cluster.options())).await;
            made.map_err(|error| LoginFailure {
                error: not_connected(&error),
                may_have_hashed: false,
            })?
        }
    };
    let Some(user) = &cluster.user else {
        return Ok(client);
    };
    let mut given = client.update_user(Some(user.clone())).await;
    if given.as_ref().is_err_and(is_auth_disabled) {
        // Members reject unknown tokens even without authentication.
        given = client.update_user(None).await;
    }
    given.map_err(|error| LoginFailure::of_login(not_connected(&error), !is_unread(&error)))?;
    Ok(client)
}

impl ClientWire {
    fn new(clock: AnyClock, cluster: EtcdCluster) -> Self {
        let connections = || {
            let endpoints = 0..cluster.endpoints.len();
            let connections = endpoints.map(|endpoint| Connection {
                endpoint,
                login: Login::new(clock.clone()),
            });
            connections.collect()
        };
        Self {
            connections: connections(),
            renewals: connections(),
            cluster: Arc::new(cluster),
            clock,
        }
    }

    /// Sends a request to a member, retrying once with a new token if the token is
    /// rejected.
    async fn send<T, F>(
        &self,
        connection: &Connection,
        send: impl Fn(Client) -> F + Send + Sync,
    ) -> Result<T, WireError>
    where
        F: Future<Output = Result<T, Failure>> + Send,
    {
        let log_in = |known| log_in(self.cluster.clone(), connection.endpoint, known);
        let mut rejected = None;
        loop {
            let (client, token) = connection.login.client(rejected, log_in).await?;
            match send(client).await {
                Ok(response) => return Ok(response),
                Err(Failure::Token(_)) if rejected.is_none() => rejected = Some(token),
                Err(failure) => return Err(failure.into()),
            }
        }
    }

    /// Makes one call: `send` sends the request and `convert` converts the response.
    fn call<'a, A, T, F>(
        &'a self,
        connection: &'a Connection,
        send: impl Fn(Client) -> F + Send + Sync + 'a,
        convert: impl FnOnce(A) -> Result<T, WireError> + Send + 'a,
    ) -> Call<'a, T>
    where
        F: Future<Output = Result<A, Error>> + Send + 'a,
        A: Send + 'a,
        T: 'a,
    {
        Box::pin(async move {
            let send = |client| {
                let sent = send(client);
                async { sent.await.map_err(|error| classify(&error)) }
            };
            convert(self.send(connection, send).await?)
        })
    }
}

/// Renews a lease. Returns the TTL from the second response, because the crate consumes the
/// first.
async fn keep_alive(client: Client, lease: LeaseId) -> Result<Option<i64>, Error> {
    let number = request::lease_number(lease);
    let (mut keeper, mut stream) = client.lease_client().keep_alive(number).await?;
    keeper.keep_alive().await?;
    let message = stream.message().await?;
    Ok(message.map(|response| response.ttl()))
}

fn kv_client(client: &Client) -> KvClient {
    client
        .kv_client()
        .max_decoding_message_size(RESPONSE_BYTES_MAX)
}

impl Wire for ClientWire {
    fn endpoints(&self) -> usize {
        self.cluster.endpoints.len()
    }

    fn range(&self, endpoint: usize, read: Read) -> Call<'_, Reading> {
        let (key, options) = request::get(&read);
        self.call(
            &self.connections[endpoint],
            move |client| {
                let key = key.clone();
                let options = options.clone();
                async move { kv_client(&client).get(key, Some(options)).await }
            },
            |found| {
                Ok(response::reading(
                    &found,
                    response::revision(found.header())?,
                ))
            },
        )
    }

    fn txn(&self, endpoint: usize, transaction: Transaction) -> Call<'_, Transacted> {
        self.call(
            &self.connections[endpoint],
            move |client| {
                let transaction = request::txn(&transaction);
                async move { kv_client(&client).txn(transaction).await }
            },
            |done| response::transacted(&done),
        )
    }

    fn lease_grant(
        &self,
        endpoint: usize,
        lease: Option<LeaseId>,
        ttl: Duration,
    ) -> Call<'_, Granted> {
        // Whole seconds, rounded up.
        let seconds = ttl.as_millis().div_ceil(1_000).max(1);
        let seconds = i64::try_from(seconds).unwrap_or(i64::MAX);
        let options = lease.map(|lease| {
            let number = request::lease_number(lease);
            LeaseGrantOptions::new().with_id(number)
        });
        self.call(
            &self.connections[endpoint],
            move |client| {
                let options = options.clone();
                async move { client.lease_client().grant(seconds, options).await }
            },
            |granted| {
                Ok(Granted {
                    lease: response::lease(granted.id()),
                    ttl: response::seconds(granted.ttl()),
                    revision: response::revision(granted.header())?,
                })
            },
        )
    }

    fn lease_keep_alive(&self, endpoint: usize, lease: LeaseId) -> Call<'_, Duration> {
        self.call(
            &self.renewals[endpoint],
            move |client| keep_alive(client, lease),
            |ttl| match ttl {
                Some(ttl) if ttl > 0 => Ok(response::seconds(ttl)),
                Some(_) => Err(WireRefusal::LeaseNotFound.into()),
                None => Err(unexpected("stream closed before the lease was renewed")),
            },
        )
    }

    fn lease_revoke(&self, endpoint: usize, lease: LeaseId) -> Call<'_, Revision> {
        let number = request::lease_number(lease);
        self.call(
            &self.connections[endpoint],
            move |client| async move { client.lease_client().revoke(number).await },
            |revoked| response::revision(revoked.header()),
        )
    }

    fn lease_time_to_live(&self, endpoint: usize, lease: LeaseId) -> Call<'_, LeaseInfo> {
        let number = request::lease_number(lease);
        self.call(
            &self.connections[endpoint],
            move |client| async move {
                let options = LeaseTimeToLiveOptions::new().with_keys();
                let mut leases = client.lease_client();
                leases.time_to_live(number, Some(options)).await
            },
            |received| response::info(&received).ok_or_else(|| WireRefusal::LeaseNotFound.into()),
        )
    }

    fn lease_leases(&self, endpoint: usize) -> Call<'_, Vec<LeaseId>> {
        self.call(
            &self.connections[endpoint],
            |client| async move { client.lease_client().leases().await },
            |received| {
                let leases = received.leases().iter();
                Ok(leases.map(|status| response::lease(status.id())).collect())
            },
        )
    }

    fn watch(
        &self,
        endpoint: usize,
        range: KeyRange,
        from: Revision,
    ) -> Call<'_, Box<dyn WireWatch>> {
        Box::pin(async move {
            let begin =
                |client| watch::begin(&self.clock, client, RESPONSE_BYTES_MAX, &range, from);
            self.send(&self.connections[endpoint], begin).await
        })
    }

    fn usage(&self, endpoint: usize) -> Option<Call<'_, Usage>> {
        Some(self.call(
            &self.connections[endpoint],
            |client| async move { client.maintenance_client().status().await },
            |status| Ok(response::usage(&status)),
        ))
    }

    fn version(&self, endpoint: usize) -> Option<Call<'_, String>> {
        Some(self.call(
            &self.connections[endpoint],
            |client| async move { client.maintenance_client().status().await },
            |status| Ok(status.version().to_owned()),
        ))
    }

    fn release_login_waiters(&self, endpoint: usize) -> bool {
        // Both connections release their waiters, so `||` would be wrong.
        self.connections[endpoint].login.release_waiters()
            | self.renewals[endpoint].login.release_waiters()
    }

    fn compact(&self, endpoint: usize, revision: Revision) -> Call<'_, ()> {
        let number = request::number(revision);
        self.call(
            &self.connections[endpoint],
            move |client| async move { client.kv_client().compact(number, None).await },
            |_| Ok(()),
        )
    }
}

impl fmt::Debug for ClientWire {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("ClientWire").field(&self.cluster).finish()
    }
}
