//! A client that repeatedly campaigns in an election and observes it.

use std::time::Duration;

use steadfast::coordination::{
    Coordinator, Election, ElectionError, Leader, Leadership, Session, SessionOptions,
};
use steadfast::process::Context;
use steadfast::runtime::{BoxFuture, Clock as _, Entropy as _, EntropyStream, timeout};
use steadfast::store::{Done, Operation};
use steadfast_sim::SimRuntime;

use super::election_edge_cases::RareElections;
use super::fenced_resources::FencedResources;
use super::fixture::{TTL, end_session, millis};
use crate::common::ensure;

/// Name of the election.
pub(crate) const ELECTION: &str = "captain";

/// Session TTL for broken elections. In most runs only a crash makes such a session expire.
const LONG: Duration = Duration::from_secs(4);

/// An election with a planted bug.
pub(crate) trait BrokenElection: Sync {
    /// Observes the election for a while, then campaigns once.
    fn run_round<'a>(
        &self,
        runtime: &'a SimRuntime,
        session: &'a Session<SimRuntime>,
        draw: &'a mut EntropyStream,
    ) -> BoxFuture<'a, ()>;
}

/// The election implementation under test.
#[derive(Clone, Copy)]
pub(crate) enum ElectionImpl {
    /// The library's implementation.
    Library,
    /// An implementation with a planted bug.
    Broken(&'static dyn BrokenElection),
}

/// Alternately observes the election and campaigns, leading when elected, until the
/// workload is closed.
pub(crate) async fn candidate(
    context: Context<SimRuntime>,
    name: &'static str,
    coordinator: Coordinator<SimRuntime>,
    implementation: ElectionImpl,
) {
    let runtime = context.runtime();
    let mut draw = runtime.stream(name);
    let mut rare = runtime.stream(&format!("{name}, seldom"));
    let guards = runtime.shared_state::<FencedResources>();
    let ttl = match implementation {
        ElectionImpl::Library => TTL,
        ElectionImpl::Broken(_) => LONG,
    };
    while !guards.is_closing() {
        runtime.sleep(millis(&mut draw, 200)).await;
        let Ok(session) = coordinator.session(SessionOptions::ttl(ttl)).await else {
            continue;
        };
        if let ElectionImpl::Broken(election) = implementation {
            for _ in 0..1 + draw.below(4) {
                if guards.is_closing() {
                    break;
                }
                election.run_round(runtime, &session, &mut draw).await;
            }
            continue;
        }
        let election = Election::new(&session, ELECTION);
        for _ in 0..1 + draw.below(4) {
            if !session.is_alive() || guards.is_closing() {
                break;
            }
            watch(runtime, &election, &mut draw).await;
            stand(runtime, &coordinator, &session, &election, &mut draw).await;
        }
        if rare.below(4) == 0 && !guards.is_closing() {
            let rare = RareElections {
                runtime,
                session: &session,
                number: rare.next_u64(),
            };
            rare.make().await;
        }
        end_session(session, &mut draw).await;
    }
    std::future::pending::<()>().await;
}

/// Observes the election for a while.
async fn watch(runtime: &SimRuntime, election: &Election<SimRuntime>, draw: &mut EntropyStream) {
    let mut observer = election.observe();
    for _ in 0..draw.below(4) {
        let seen = timeout(runtime, millis(draw, 400), observer.next()).await;
        let Ok(Ok(change)) = seen else {
            return;
        };
        if let Some(leader) = &change.leader {
            says_what_it_said(runtime, leader);
        }
    }
}

/// Returns the value that a leader proclaims: its session ID and a word.
fn says(session: &Session<SimRuntime>, word: &str) -> String {
    format!("{} {word}", session.id().0)
}

/// Checks that an observed leader's value matches its session and term.
fn says_what_it_said(runtime: &SimRuntime, leader: &Leader) {
    let value = leader.value.to_string();
    let session = value.split_once(' ').and_then(|(id, _)| id.parse().ok());
    let fits = session == leader.session.map(|session| session.0) && leader.said >= leader.term.0;
    ensure(runtime, fits, "a leader is seen as it says", leader);
}

async fn stand(
    runtime: &SimRuntime,
    coordinator: &Coordinator<SimRuntime>,
    session: &Session<SimRuntime>,
    election: &Election<SimRuntime>,
    draw: &mut EntropyStream,
) {
    let within = millis(draw, 2_500);
    let patience = if draw.below(6) == 0 {
        // Cancel the campaign while it is in flight.
        millis(draw, 60)
    } else {
        within * 4
    };
    let value = says(session, "first");
    let campaign = election.campaign(value, within);
    let Ok(Ok(leadership)) = timeout(runtime, patience, campaign).await else {
        return;
    };
    knows_that_it_leads(runtime, election, &leadership).await;
    lead(runtime, coordinator, leadership, draw).await;
}

/// Checks that queries report the current leader, and that its guarded transactions are
/// ordered by term.
async fn knows_that_it_leads(
    runtime: &SimRuntime,
    election: &Election<SimRuntime>,
    leadership: &Leadership<SimRuntime>,
) {
    let term = leadership.term();
    let own = election.leadership().map(|own| own.term());
    let leads = leadership.is_leading();
    ensure(
        runtime,
        !leads || own == Some(term),
        "a session knows that it leads",
        own,
    );
    let leader = election.leader().await;
    let unanswered = matches!(leader, Err(ElectionError::Unreadable { .. }));
    let seen = leader.as_ref().map(|leader| leader.term);
    let fits = unanswered || !leadership.is_leading() || seen == Ok(term);
    ensure(runtime, fits, "the leader is who leads", &leader);
    leader
        .iter()
        .for_each(|leader| says_what_it_said(runtime, leader));
    // The terms written to this key must never decrease.
    let mark = Operation::put("led", term.0.0.to_string());
    if let Ok(done) = leadership.transact([mark]).await
        && let Some(Done::Put {
            previous: Some(before),
        }) = done.done.first()
    {
        let before = before.value.to_string();
        let fits = before.parse().is_ok_and(|before: u64| before <= term.0.0);
        ensure(runtime, fits, "only a leader does what leaders do", before);
    }
}

async fn lead(
    runtime: &SimRuntime,
    coordinator: &Coordinator<SimRuntime>,
    leadership: Leadership<SimRuntime>,
    draw: &mut EntropyStream,
) {
    for _ in 0..draw.below(4) {
        runtime.sleep(millis(draw, 150)).await;
        // A deposed leader gets an error, and may campaign again.
        let value = says(leadership.session(), "again");
        if leadership.proclaim(value).await.is_err() {
            break;
        }
    }
    match draw.below(4) {
        0 => pass_on(runtime, coordinator, leadership, draw).await,
        1 => drop(leadership),
        // If the resignation fails, the key is removed with the session.
        _ => drop(leadership.resign().await),
    }
}

/// Resumes the leadership under a new session, as after a restart.
async fn pass_on(
    runtime: &SimRuntime,
    coordinator: &Coordinator<SimRuntime>,
    leadership: Leadership<SimRuntime>,
    draw: &mut EntropyStream,
) {
    let Some(record) = leadership.record() else {
        return;
    };
    leadership.session().orphan();
    let Ok(session) = coordinator.session(SessionOptions::ttl(TTL)).await else {
        return;
    };
    let election = Election::new(&session, ELECTION);
    if let Ok(resumed) = election.resume(&record, says(&session, "resumed")).await {
        runtime.sleep(millis(draw, 200)).await;
        // If the resignation fails, the key is removed with the session.
        drop(resumed.resign().await);
    }
}
