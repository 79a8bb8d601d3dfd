//! The nodes that a cluster on real sockets admits.

use std::net::TcpListener;
use std::time::Duration;

use steadfast::runtime::NodeId;
use steadfast::{System, SystemBuilder, SystemError, TlsSettings};
use tempfile::TempDir;

use crate::matching::assert_matches;

/// The start limit of a node that must be rejected. An admitted one needs a tenth of it.
const REJECTED_AFTER: Duration = Duration::from_secs(3);

/// The files and addresses of the nodes 1 to 3.
struct Site {
    files: TempDir,
    addresses: [String; 3],
}

impl Site {
    fn new() -> Self {
        let listeners = [(); 3].map(|()| TcpListener::bind("127.0.0.1:0").expect("a port is free"));
        let addresses = listeners.map(|listener| listener.local_addr().expect("it is bound"));
        Self {
            files: TempDir::new().expect("failed to create a directory"),
            addresses: addresses.map(|address| address.to_string()),
        }
    }

    /// Returns a node without credentials that lists `peers`.
    fn node(&self, id: u32, peers: &[u32]) -> SystemBuilder {
        let address = |peer: &u32| (*peer, self.addresses[*peer as usize - 1].clone());
        let builder = System::builder().id(id).peers(peers.iter().map(address));
        builder.data(self.files.path().join(id.to_string())).store()
    }

    fn plaintext(&self, id: u32, peers: &[u32]) -> SystemBuilder {
        let builder = self.node(id, peers);
        builder.configure(|config| config.tls = Some(TlsSettings::Off))
    }
}

/// Asserts that a node cannot join the cluster of `member`.
async fn assert_rejected(stranger: SystemBuilder, member: &System) {
    let stranger = stranger.configure(|config| config.start_limit = REJECTED_AFTER);
    let started = stranger.join().start().await.map(drop);
    assert_matches!(started, Err(SystemError::Start { part: "store", .. }));
    let raft = member.raft().expect("the member has a Raft store");
    let status = raft.status().expect("its store is running");
    assert_eq!(&status.voters | &status.learners, [NodeId(1)].into());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_with_peers_does_not_start_without_credentials() {
    let site = Site::new();
    let started = site.node(1, &[1]).start().await.map(drop);
    let error = started.unwrap_err().to_string();
    for remedy in ["STEADFAST_SECRET", "steadfastctl secret", "tls = \"off\""] {
        assert!(error.contains(remedy), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_tls_a_node_joins_only_once_a_member_lists_it() {
    let site = Site::new();
    let first = site.plaintext(1, &[1]).start().await.unwrap();
    assert_rejected(site.plaintext(2, &[1, 2]), &first).await;
    first.stop().await.unwrap();

    let first = site.plaintext(1, &[1, 2]).join().start().await.unwrap();
    let second = site.plaintext(2, &[1, 2]).join().start().await.unwrap();
    second.store().unwrap().put("a", "1").await.unwrap();
    second.stop().await.unwrap();
    first.stop().await.unwrap();

    // A member stays admitted, although no other node lists it.
    let first = site.plaintext(1, &[1]).join().start().await.unwrap();
    let second = site.plaintext(2, &[1, 2]).join().start().await.unwrap();
    second.store().unwrap().put("a", "2").await.unwrap();
    second.stop().await.unwrap();
    first.stop().await.unwrap();
}
