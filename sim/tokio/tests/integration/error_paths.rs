//! A leak that needs a fault is found by repeating the faults with the clients.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex};

use steadfast_sim::Test;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use crate::ownership::{SECOND, assert_found, host};

type Registry = Mutex<BTreeMap<u64, mpsc::Sender<()>>>;

/// The treatment of a request's worker when the upstream fails.
#[derive(Clone, Copy, PartialEq)]
enum OnError {
    Remove,
    Forget,
    /// Forgets it, but a later request replaces it. This bounds their number.
    ForgetUntilReplaced,
}

async fn call(host: &str) -> io::Result<()> {
    let exchange = async {
        let mut stream = TcpStream::connect((host, 80)).await?;
        stream.read_u8().await.map(drop)
    };
    timeout(SECOND, exchange).await?
}

async fn worker(mut events: mpsc::Receiver<()>) {
    while events.recv().await.is_some() {}
}

async fn handle(registry: &Registry, id: u64, on_error: OnError) {
    let (sender, events) = mpsc::channel(1);
    tokio::spawn(worker(events));
    registry.lock().unwrap().insert(id, sender);
    if call("upstream").await.is_ok() || on_error == OnError::Remove {
        registry.lock().unwrap().remove(&id);
    }
}

fn gateway(on_error: OnError) -> Test {
    let app = move || async move {
        let listener = TcpListener::bind("0.0.0.0:80").await.unwrap();
        let registry = Arc::new(Registry::default());
        let ids_max = if on_error == OnError::ForgetUntilReplaced {
            7
        } else {
            u64::MAX
        };
        for id in (0..ids_max).cycle() {
            let (mut stream, _) = listener.accept().await.unwrap();
            let registry = registry.clone();
            tokio::spawn(async move {
                handle(&registry, id, on_error).await;
                drop(stream.write_u8(1).await);
            });
        }
    };
    let upstream = async || {
        let listener = TcpListener::bind("0.0.0.0:80").await.unwrap();
        while let Ok((mut stream, _)) = listener.accept().await {
            drop(stream.write_u8(1).await);
        }
    };
    let load = async || {
        for _ in 0..20 {
            drop(tokio::join!(call("server"), sleep(2 * SECOND)));
        }
    };
    let test = host(app).host("upstream", upstream).client("client", load);
    test.seeds(0..20).recommended_faults()
}

#[test]
fn task_that_an_early_return_leaves_registered_leaks() {
    let parts = ["error_paths::worker", "leak:", "the faults of this seed"];
    assert_found(gateway(OnError::Forget), &parts);
}

#[test]
fn tasks_that_are_removed_or_replaced_after_an_error_pass() {
    for on_error in [OnError::Remove, OnError::ForgetUntilReplaced] {
        gateway(on_error).run_programs();
    }
}
