//! A cluster child that always fails, and the attempts that it gets once it is given up.

use std::time::Duration;

use steadfast::Context;
use steadfast::cluster::{Child, ChildLocation, ChildType};
use steadfast::registry::RegistryKey;
use steadfast::runtime::timeout;
use steadfast_sim::TestError;

use super::caller::{CALL_MAX, Caller};
use super::ledger::ledger;
use super::programs::Request;
use crate::common::invariants;

invariants! {
    STAYS_GIVEN_UP = "a_child_stays_given_up":
        "without `retry_given_up`, a child that is given up starts only on request";
}

const FRAGILE: &str = "fragile";

/// The period of its restart limit, and so the delay of the next attempt.
const PERIOD: Duration = Duration::from_secs(2);

const POLL_INTERVAL: Duration = Duration::from_millis(50);

pub(super) fn child_type(retries: bool) -> ChildType {
    let body = async |context: Context, _: Child<Request, u64>| {
        ledger(&context).lock().fragile_starts += 1;
        context.sleep(POLL_INTERVAL).await;
        Err::<u64, TestError>("injected failure of the fragile child".into())
    };
    ChildType::new(FRAGILE, body)
        .intensity(0, PERIOD)
        .backoff(POLL_INTERVAL, POLL_INTERVAL)
        .retry_given_up(retries)
}

/// Waits until the child is given up, and checks that it starts again by itself exactly if its type
/// has retries. `restart_child` must start it in either case.
pub(super) async fn check(caller: &Caller, retries: bool) -> Result<(), TestError> {
    let name = caller.own_name();
    caller.misbehaves(RegistryKey::new(FRAGILE, &*name));
    let cluster = caller.system.cluster()?;
    let starts = || caller.ledger.lock().fragile_starts;
    // Returns the number of starts once the child is given up after more than that many.
    let given_up_after = async |earlier: u64| {
        let wait = async {
            loop {
                let count = starts();
                let child = cluster.find_child(FRAGILE, &*name, caller.limit).await?;
                let location = child.ok_or("the child is missing")?.location;
                if count > earlier && matches!(location, ChildLocation::GivenUp(_)) {
                    return Ok::<_, TestError>(starts());
                }
                caller.context.sleep(POLL_INTERVAL).await;
            }
        };
        let waited = timeout(caller.context.runtime(), CALL_MAX / 4, wait).await;
        waited.map_err(|_| format!("the child is not given up after start {}", earlier + 1))?
    };
    (cluster.start_child(FRAGILE, &*name, caller.limit, 0_u64)).await?;
    let mut count = given_up_after(0).await?;
    if retries {
        count = given_up_after(count).await?;
    } else {
        caller.context.sleep(PERIOD * 3 / 2).await;
        caller.ensure(starts() == count, STAYS_GIVEN_UP, (count, starts()));
    }
    cluster.restart_child(FRAGILE, &*name, caller.limit).await?;
    given_up_after(count).await?;
    Ok(cluster.stop_child(FRAGILE, &*name, caller.limit).await?)
}
