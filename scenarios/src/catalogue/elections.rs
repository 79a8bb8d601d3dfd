//! Candidates on three nodes campaign in one leader election and observe it.

use std::sync::Arc;

use steadfast::coordination::{Coordinator, Election, SessionOptions};
use steadfast_sim::check::{Leaderships, Observers, RequestLifecycle};
use steadfast_sim::fault::Episode;
use steadfast_sim::{Plan, Scenario, SimRuntime};

use crate::coordination::{self, ELECTION, ElectionImpl, LAST, candidate};

/// Builds the scenario for the given election implementation.
pub(crate) fn scenario(
    name: &'static str,
    story: &'static str,
    faults: fn(&Plan) -> Vec<Episode>,
    implementation: ElectionImpl,
) -> Arc<dyn Scenario> {
    let body =
        move |context, name, coordinator| candidate(context, name, coordinator, implementation);
    let scenario = coordination::scenario(name, story, faults, body, can_be_won)
        .checker(Leaderships::new)
        .checker(Observers::new);
    match implementation {
        ElectionImpl::Library => scenario.checker(RequestLifecycle::new).build(),
        ElectionImpl::Broken(_) => scenario.build(),
    }
}

/// Returns whether a new candidate can still be elected.
async fn can_be_won(coordinator: Coordinator<SimRuntime>) -> bool {
    let options = SessionOptions::ttl(LAST);
    let Ok(session) = coordinator.session(options).await else {
        return false;
    };
    let election = Election::new(&session, ELECTION);
    // Observers expect the leader's value to contain its session ID.
    let value = format!("{} last", session.id().0);
    let elected = election.campaign(value, LAST).await.is_ok();
    // The result is ignored because the run is over.
    drop(session.close().await);
    elected
}
