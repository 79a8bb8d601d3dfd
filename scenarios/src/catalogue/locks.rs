//! Clients on three nodes contend for locks of all kinds.

use std::sync::Arc;

use steadfast::coordination::{Coordinator, Session, SessionOptions};
use steadfast_sim::check::{LockHolders, RequestLifecycle};
use steadfast_sim::fault::Episode;
use steadfast_sim::{Plan, Scenario, SimRuntime};

use crate::coordination::{self, LAST, LOCKS, LockClient, LockImpl, Wanted};

/// Builds the scenario for the given kind of client.
pub(crate) fn scenario(
    name: &'static str,
    story: &'static str,
    faults: fn(&Plan) -> Vec<Episode>,
    client: LockClient,
) -> Arc<dyn Scenario> {
    let body = move |context, name, coordinator| client.run(context, name, coordinator);
    let works = move |coordinator| all_can_be_had(coordinator, client);
    let scenario = coordination::scenario(name, story, faults, body, works);
    // Unlike its standard version, `LockHolders` keeps checking under small clock drift.
    if client.strict && client.implementation == LockImpl::Library {
        let scenario = scenario.checker(LockHolders::new);
        scenario.checker(RequestLifecycle::new).build()
    } else if client.strict {
        scenario.checker(LockHolders::new).build()
    } else {
        scenario.build()
    }
}

/// Returns whether every lock can be acquired in turn.
async fn all_can_be_had(coordinator: Coordinator<SimRuntime>, client: LockClient) -> bool {
    let Ok(session) = coordinator.session(SessionOptions::ttl(LAST)).await else {
        return false;
    };
    let had = has_all(&session, coordinator.node().runtime(), client).await;
    // The result is ignored because the run is over.
    drop(session.close().await);
    had
}

async fn has_all(session: &Session<SimRuntime>, runtime: &SimRuntime, client: LockClient) -> bool {
    let wanted = [
        Wanted::Mutex(LOCKS[0]),
        Wanted::Mutex(LOCKS[1]),
        Wanted::Both,
        Wanted::Write,
        Wanted::Permits(3),
    ];
    for wanted in wanted {
        let asked = client
            .implementation
            .acquire(session, runtime, wanted, LAST);
        let Some(held) = asked.await else {
            return false;
        };
        held.release().await;
    }
    true
}
