//! Candidates on three nodes stand in one election, and watch it.

use std::sync::Arc;

use steadfast::coordination::{Coordinator, Election, SessionOptions};
use steadfast_sim::check::{Leaderships, Observers, Places};
use steadfast_sim::fault::Episode;
use steadfast_sim::{Plan, Scenario, SimRuntime};

use crate::coordination::{self, ELECTION, ElectionImpl, LAST, candidate};

/// The scenario, with one implementation of elections.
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
        ElectionImpl::Library => scenario.checker(Places::new).build(),
        ElectionImpl::Broken(_) => scenario.build(),
    }
}

/// Whether somebody can still be elected.
async fn can_be_won(coordinator: Coordinator<SimRuntime>) -> bool {
    let options = SessionOptions::ttl(LAST);
    let Ok(session) = coordinator.session(options).await else {
        return false;
    };
    let election = Election::new(&session, ELECTION);
    // Observers expect a leader to say its session.
    let value = format!("{} last", session.id().0);
    let elected = election.campaign(value, LAST).await.is_ok();
    // Unconfirmed: the run is over.
    drop(session.close().await);
    elected
}
