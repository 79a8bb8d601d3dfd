//! Runs two instances of the etcd lock example.

use std::time::Duration;

use steadfast::runtime::Clock as _;

use crate::etcd_lock::report;
use crate::server::{Server, is_missing, node, run};

#[test]
fn one_waits_for_the_other() {
    if is_missing() {
        return;
    }
    let server = Server::start();
    let endpoint = server.address();
    run(async {
        let node = node();
        let begun = node.runtime().now();
        let (one, other) = tokio::join!(report(endpoint.clone()), report(endpoint));
        one.and(other).unwrap();
        let took = node.runtime().now().since(begun);
        assert!(took >= Duration::from_secs(4), "{took:?}");
    });
}
