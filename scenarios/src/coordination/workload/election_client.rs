//! A client that repeatedly campaigns in an election and observes it.

use std::time::Duration;

use steadfast::coordination::{
    Coordinator, Election, ElectionError, Leader, Leadership, Session, SessionOptions,
};
use steadfast::process::Context;
use steadfast::runtime::{BoxFuture, Clock as _, Entropy as _, EntropyStream, timeout};
use steadfast::store::{Done, Operation};
use steadfast_sim::SimRuntime;

use super::fenced_resources::FencedResources;
use super::fixture::{TTL, end_session, millis};
use crate::common::{Checks as _, ensure, invariants};

invariants! {
    MATCHES_PROCLAMATION = "a leader is seen as it says":
        "an observed leader matches its proclamation";
    SESSION_REPORTS_TERM = "a session knows that it leads": "a leader's session reports its term";
    CURRENT_LEADER = "the leader is who leads": "a leader query returns the current leader";
    WRITES_IN_TERM_ORDER = "only a leader does what leaders do":
        "a guarded write never follows one of a later term";
}

/// Name of the election.
pub(crate) const ELECTION: &str = "captain";

/// Session TTL for broken elections. In most runs only a crash makes such a session expire.
const BROKEN_TTL: Duration = Duration::from_secs(4);

/// An election with a planted bug.
pub(crate) trait BrokenElection: Sync {
    /// Observes the election for a while, then campaigns once.
    fn run_round<'a>(
        &self,
        runtime: &'a SimRuntime,
        session: &'a Session<SimRuntime>,
        rng: &'a mut EntropyStream,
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
pub(crate) async fn use_election(
    context: Context<SimRuntime>,
    name: &'static str,
    coordinator: Coordinator<SimRuntime>,
    implementation: ElectionImpl,
) {
    let runtime = context.runtime();
    let mut rng = runtime.stream(name);
    let resources = runtime.shared_state::<FencedResources>();
    let ttl = match implementation {
        ElectionImpl::Library => TTL,
        ElectionImpl::Broken(_) => BROKEN_TTL,
    };
    while !resources.is_closing() {
        runtime.sleep(millis(&mut rng, 200)).await;
        let Ok(session) = coordinator.session(SessionOptions::ttl(ttl)).await else {
            continue;
        };
        if let ElectionImpl::Broken(election) = implementation {
            for _ in 0..1 + rng.below(4) {
                if resources.is_closing() {
                    break;
                }
                election.run_round(runtime, &session, &mut rng).await;
            }
            continue;
        }
        let election = Election::new(&session, ELECTION);
        for _ in 0..1 + rng.below(4) {
            if !session.is_alive() || resources.is_closing() {
                break;
            }
            watch(runtime, &election, &mut rng).await;
            campaign(runtime, &coordinator, &session, &election, &mut rng).await;
        }
        end_session(runtime, session, &mut rng).await;
    }
    std::future::pending::<()>().await;
}

/// Observes the election for a while.
async fn watch(runtime: &SimRuntime, election: &Election<SimRuntime>, rng: &mut EntropyStream) {
    let mut observer = election.observe();
    for _ in 0..rng.below(4) {
        let seen = timeout(runtime, millis(rng, 400), observer.next()).await;
        let Ok(Ok(change)) = seen else {
            return;
        };
        if let Some(leader) = &change.leader {
            check_leader_value(runtime, leader);
        }
    }
}

/// Returns the value that a leader proclaims: its session ID and a word.
fn leader_value(session: &Session<SimRuntime>, word: &str) -> String {
    format!("{} {word}", session.id().0)
}

/// Checks that an observed leader's value matches its session and term.
fn check_leader_value(runtime: &SimRuntime, leader: &Leader) {
    let value = leader.value.to_string();
    let session = value.split_once(' ').and_then(|(id, _)| id.parse().ok());
    let is_valid =
        session == leader.session.map(|session| session.0) && leader.said >= leader.term.0;
    ensure(runtime, is_valid, MATCHES_PROCLAMATION, leader);
}

async fn campaign(
    runtime: &SimRuntime,
    coordinator: &Coordinator<SimRuntime>,
    session: &Session<SimRuntime>,
    election: &Election<SimRuntime>,
    rng: &mut EntropyStream,
) {
    let within = millis(rng, 2_500);
    let cancel_after = if rng.below(6) == 0 {
        // Cancel the campaign while it is in flight.
        millis(rng, 60)
    } else {
        within * 4
    };
    let value = leader_value(session, "first");
    let campaign = election.campaign(value, within);
    let Ok(Ok(leadership)) = timeout(runtime, cancel_after, campaign).await else {
        return;
    };
    check_leadership(runtime, election, &leadership).await;
    lead(runtime, coordinator, leadership, rng).await;
}

/// Checks that queries report the current leader, and that its guarded transactions are
/// ordered by term.
async fn check_leadership(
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
        SESSION_REPORTS_TERM,
        own,
    );
    let leader = election.leader().await;
    let is_unreadable = matches!(leader, Err(ElectionError::Unreadable { .. }));
    let seen = leader.as_ref().map(|leader| leader.term);
    let is_valid = is_unreadable || !leadership.is_leading() || seen == Ok(term);
    ensure(runtime, is_valid, CURRENT_LEADER, &leader);
    leader
        .iter()
        .for_each(|leader| check_leader_value(runtime, leader));
    // The terms written to this key must never decrease.
    let mark = Operation::put("led", term.0.0.to_string());
    if let Ok(done) = leadership.transact([mark]).await
        && let Some(Done::Put {
            previous: Some(before),
        }) = done.done.first()
    {
        let before = before.value.to_string();
        let is_valid = before.parse().is_ok_and(|before: u64| before <= term.0.0);
        ensure(runtime, is_valid, WRITES_IN_TERM_ORDER, before);
    }
}

async fn lead(
    runtime: &SimRuntime,
    coordinator: &Coordinator<SimRuntime>,
    leadership: Leadership<SimRuntime>,
    rng: &mut EntropyStream,
) {
    for _ in 0..rng.below(4) {
        runtime.sleep(millis(rng, 150)).await;
        // A deposed leader gets an error, and may campaign again.
        let value = leader_value(leadership.session(), "again");
        if leadership.proclaim(value).await.is_err() {
            break;
        }
    }
    match rng.below(4) {
        0 => resume_in_new_session(runtime, coordinator, leadership, rng).await,
        1 => drop(leadership),
        _ => resign(runtime, &leadership).await,
    }
}

/// Resigns. If that fails, the key is removed with the session.
async fn resign(runtime: &SimRuntime, leadership: &Leadership<SimRuntime>) {
    let resigned = leadership.resign().await;
    runtime.check("resign", &resigned, |()| !leadership.is_leading());
}

/// Resumes the leadership under a new session, as after a restart.
async fn resume_in_new_session(
    runtime: &SimRuntime,
    coordinator: &Coordinator<SimRuntime>,
    leadership: Leadership<SimRuntime>,
    rng: &mut EntropyStream,
) {
    let Some(record) = leadership.record() else {
        return;
    };
    leadership.session().orphan();
    let Ok(session) = coordinator.session(SessionOptions::ttl(TTL)).await else {
        return;
    };
    let election = Election::new(&session, ELECTION);
    if let Ok(resumed) = election
        .resume(&record, leader_value(&session, "resumed"))
        .await
    {
        runtime.sleep(millis(rng, 200)).await;
        resign(runtime, &resumed).await;
    }
}
