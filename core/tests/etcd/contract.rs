//! The store contract, checked against a real etcd.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use steadfast::process::Node;
use steadfast::runtime::AnyRuntime;
use steadfast::store::Store;
use steadfast::store::contract::{Case, Harness, cases, quota_cases};

use super::refusals::small;
use super::server::{Server, is_etcd_missing, run, serving};

struct EtcdHarness {
    server: Mutex<Server>,
    node: Node,
    store: Store,
}

impl EtcdHarness {
    async fn start(server: Server) -> Self {
        let (node, store) = serving(&server).await;
        Self {
            server: Mutex::new(server),
            node,
            store,
        }
    }
}

impl Harness for EtcdHarness {
    type Clock = AnyRuntime;

    async fn store(&self) -> Store {
        self.store.clone()
    }

    fn clock(&self) -> AnyRuntime {
        self.node.runtime().clone()
    }

    async fn depose(&self) {
        let mut server = self.server.lock().unwrap();
        server.kill();
        server.run();
    }

    fn ttl(&self) -> Duration {
        Duration::from_secs(1)
    }

    fn slack(&self) -> Duration {
        // etcd checks for expired leases twice a second, and other tests add load.
        Duration::from_secs(3)
    }
}

/// Number of concurrent contract cases. Cases mostly wait.
const CONCURRENCY: usize = 6;

#[test]
fn contract_holds_on_etcd() {
    check_contract(Server::open, cases);
}

#[test]
fn contract_holds_for_the_user_of_a_prefix() {
    // Current releases allow only `root` to compact.
    let is_permitted = |case: &Case<_>| !case.id().starts_with("history.");
    check_contract(Server::start, || {
        cases().into_iter().filter(is_permitted).collect()
    });
}

#[test]
fn contract_holds_on_a_full_etcd() {
    check_contract(small, quota_cases);
}

fn check_contract(start: fn() -> Server, cases: impl Fn() -> Vec<Case<EtcdHarness>> + Copy + Send) {
    if is_etcd_missing() {
        return;
    }
    let broken = Mutex::new(Vec::new());
    std::thread::scope(|scope| {
        for share in 0..CONCURRENCY {
            let broken = &broken;
            scope.spawn(move || {
                let cases = cases();
                for case in cases.iter().skip(share).step_by(CONCURRENCY) {
                    let verdict =
                        run(async { case.run(Arc::new(EtcdHarness::start(start()).await)).await });
                    if let Err(found) = verdict {
                        let found = format!("{}: {} But: {found}", case.id(), case.claim());
                        broken.lock().unwrap().push(found);
                    }
                }
            });
        }
    });
    let broken = broken.into_inner().unwrap();
    assert!(broken.is_empty(), "\n{}\n", broken.join("\n"));
}
