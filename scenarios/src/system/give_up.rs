//! A cluster child that always fails, and the attempts that it gets once it is given up.

use std::time::Duration;

use steadfast::Context;
use steadfast::cluster::{Child, ChildError, ChildLocation, ChildType};
use steadfast::registry::RegistryKey;
use steadfast::runtime::{Clock as _, timeout};
use steadfast_sim::TestError;

use super::caller::{CALL_MAX, Caller};
use super::ledger::ledger;
use super::notes::Scope;
use super::programs::Request;
use crate::common::{ensure, invariants};

invariants! {
    STAYS_GIVEN_UP = "a_child_stays_given_up":
        "a child that is given up starts only on request, or with `retry_given_up` after its period";
}

const FRAGILE: &str = "fragile";
const DORMANT: &str = "dormant";

/// The period of its restart limit, and so the delay of the next attempt.
const PERIOD: Duration = Duration::from_secs(2);

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Returns the types of the child. With retries, the second one's retry comes only after the run.
pub(super) fn child_types(retries: bool) -> impl Iterator<Item = ChildType> {
    let body = async |context: Context, _: Child<Request, u64>| {
        ledger(&context).lock().fragile_starts += 1;
        context.sleep(POLL_INTERVAL).await;
        Err::<u64, TestError>("injected failure of the fragile child".into())
    };
    let dormant = retries.then_some((DORMANT, Duration::from_secs(100_000)));
    let types = [(FRAGILE, PERIOD)].into_iter().chain(dormant);
    types.map(move |(name, period)| {
        ChildType::new(name, body)
            .intensity(0, period)
            .backoff(POLL_INTERVAL, POLL_INTERVAL)
            .retry_given_up(retries)
    })
}

fn starts(caller: &Caller) -> u64 {
    caller.ledger.lock().fragile_starts
}

/// Returns the number of starts once the child is given up after more than `earlier` ones.
async fn given_up_after(caller: &Caller, child_type: &str, earlier: u64) -> Result<u64, TestError> {
    let cluster = caller.system.cluster()?;
    let wait = async {
        loop {
            let count = starts(caller);
            let child = cluster.find_child(child_type, caller.own_name(), caller.limit);
            let location = child.await?.ok_or("the child is missing")?.location;
            if count > earlier && matches!(location, ChildLocation::GivenUp(_)) {
                return Ok::<_, TestError>(starts(caller));
            }
            caller.context.sleep(POLL_INTERVAL).await;
        }
    };
    let waited = timeout(caller.context.runtime(), CALL_MAX / 5, wait).await;
    waited.map_err(|_| format!("the child is not given up after start {}", earlier + 1))?
}

/// Starts a child, and returns the number of starts once it is given up.
async fn give_up(caller: &Caller, child_type: &str) -> Result<u64, TestError> {
    let name = caller.own_name();
    caller.misbehaves(RegistryKey::new(child_type, &*name));
    let earlier = starts(caller);
    let cluster = caller.system.cluster()?;
    (cluster.start_child(child_type, name, caller.limit, 0_u64)).await?;
    given_up_after(caller, child_type, earlier).await
}

/// Checks that a child that is given up starts again by itself exactly if its type has retries, and
/// not before its period. `restart_child` must start it in either case.
pub(super) async fn check(caller: &Caller, retries: bool) -> Result<(), TestError> {
    let name = caller.own_name();
    let cluster = caller.system.cluster()?;
    let began = caller.context.runtime().now();
    let mut child_type = FRAGILE;
    let mut count = give_up(caller, child_type).await?;
    if retries {
        given_up_after(caller, child_type, count).await?;
        let time = caller.context.runtime().now().since(began);
        if time < PERIOD {
            let detail = format!("it is retried within {time:?}");
            caller.complain(Scope::Calm, STAYS_GIVEN_UP, detail);
        }
        match cluster.stop_child(child_type, &*name, caller.limit).await {
            // A retry may be running, and fails again.
            Ok(()) | Err(ChildError::WorkLost(_)) => {}
            Err(error) => return Err(error.into()),
        }
        // The next retry would hide a restart that has no effect.
        child_type = DORMANT;
        count = give_up(caller, child_type).await?;
    } else {
        caller.context.sleep(PERIOD * 3 / 2).await;
        let later = starts(caller);
        ensure!(caller, later == count, STAYS_GIVEN_UP:
            "{child_type}/{name} was given up after {count} starts, but has had {later}");
    }
    cluster
        .restart_child(child_type, &*name, caller.limit)
        .await?;
    given_up_after(caller, child_type, count).await?;
    Ok(cluster.stop_child(child_type, &*name, caller.limit).await?)
}
