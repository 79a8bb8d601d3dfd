//! A client that writes under a single session for the lifetime of its node.

use std::time::Duration;

use steadfast::coordination::{Coordinator, Mutex, SessionOptions};
use steadfast::process::Context;
use steadfast::runtime::{Clock as _, Entropy as _};
use steadfast_sim::SimRuntime;
use steadfast_sim::check::Claims;

use super::fenced_resources::FencedResources;
use super::lock_client::millis;
use super::service::WROTE;

/// Session TTL. It is longer than any period in which the store has no leader.
const TTL: Duration = Duration::from_secs(3);

/// Timeout for acquiring an uncontended lock.
const LIMIT: Duration = Duration::from_secs(5);

/// Opens one session, acquires one lock, and writes until the workload is closed. The
/// session must not expire, whatever happens to other nodes.
pub(crate) async fn hold_session(
    context: Context<SimRuntime>,
    coordinator: Coordinator<SimRuntime>,
) {
    let runtime = context.runtime();
    let mut draw = runtime.stream("keeper");
    let guards = runtime.shared_state::<FencedResources>();
    // The lock name is unique, even across restarts of this process.
    let post = format!("post/{}/{}", context.id().node, draw.next_u64());
    let session = loop {
        match coordinator.session(SessionOptions::ttl(TTL)).await {
            Ok(session) => break session,
            Err(_) => runtime.sleep(millis(&mut draw, 100)).await,
        }
    };
    let mutex = Mutex::new(&session, post.as_str());
    let mut held = mutex.lock(LIMIT).await.ok();
    while !guards.is_closing() {
        let lost = held.as_ref().is_some_and(|guard| !guard.is_held());
        if lost || !session.is_alive() {
            let (prefix, id) = (Claims::PREFIX, session.id());
            let what = if lost { "the lock of" } else { "" };
            runtime.note(format!(
                "{prefix}leases outlive restarts: {what} {id} is lost"
            ));
            break;
        }
        let write = coordinator.store().put(post.as_str(), "");
        if write.await.is_ok() {
            runtime.note(WROTE);
        }
        if held.is_none() {
            held = mutex.lock(LIMIT).await.ok();
        }
        runtime.sleep(millis(&mut draw, 60)).await;
    }
    std::future::pending::<()>().await;
}
