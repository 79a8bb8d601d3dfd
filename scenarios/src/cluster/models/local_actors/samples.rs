//! The status and the warnings of actors that are idle or stuck, with messages in their mailboxes.

use steadfast::System;
use steadfast::actor::{ActorStatus, ActorsStatus};
use steadfast::process::Node;
use steadfast_sim::World;

use super::super::puppet::{MESSAGES_MAX, Puppet, Step};
use super::super::systems::stop_orderly;
use crate::common::Rng;
use crate::common::model::{Checked, expect_emitted, expect_eq, ms};

const LISTED_MAX: usize = ActorsStatus::LISTED_MAX;
/// The first samples that find a mailbox full for 10 s, and a handler unchanged for 30 s.
const FULL_AT: u64 = 10;
const STUCK_AT: u64 = 31;
/// The sample after which the handlers return.
const ENDS_AT: u64 = 32;
/// The samples that are checked: the first, and those around each change.
const SAMPLES: [u64; 7] = [
    1,
    FULL_AT - 1,
    FULL_AT,
    STUCK_AT - 1,
    STUCK_AT,
    ENDS_AT,
    ENDS_AT + 2,
];

/// Expects that one sample has named actors in warnings, and has counted those beyond the limit.
fn expect_warnings(world: &World, count: usize, warning: &str) {
    expect_emitted(world, count.min(LISTED_MAX), warning);
    let more = count.saturating_sub(LISTED_MAX);
    expect_emitted(world, more.min(1), &format!("reported {more} more actors"));
}

pub(super) async fn check(world: &World, node: &Node, rng: &mut Rng) -> Checked {
    let system = System::builder().start_on(node).await?;
    let began_at = world.time();
    let running = rng.one_of(&[1, 3, 4, LISTED_MAX, LISTED_MAX + 2]);
    let busy = running - rng.one_of(&[0, 0, 1]);
    // The number of messages behind each busy handler.
    let mut backlogs = Vec::new();
    let least = rng.one_of(&[0, 0, MESSAGES_MAX as u64]);
    let mut addresses = Vec::new();
    for number in 0..running {
        let address = system.spawn(Puppet::default).await?;
        if number < busy {
            address
                .send(vec![Step::Sleep(ENDS_AT * 1_000 + 700)])
                .await?;
            backlogs.push(rng.between(least, MESSAGES_MAX as u64) as usize);
            for _ in 0..backlogs[number] {
                address.send(vec![]).await?;
            }
        }
        addresses.push(address);
    }
    let full = backlogs.iter().filter(|len| **len == MESSAGES_MAX).count();
    let lens = (0..=MESSAGES_MAX).rev();
    let longest = lens.flat_map(|len| backlogs.iter().filter(move |backlog| **backlog == len));
    let longest = Vec::from_iter(longest.copied().take(LISTED_MAX));
    for sample in SAMPLES {
        world.sleep_until(began_at + ms(sample * 1_000 + 500)).await;
        let only_if = |holds: bool, count: usize| usize::from(holds) * count;
        expect_warnings(
            world,
            only_if(sample == FULL_AT, full),
            "reported the mailbox of",
        );
        expect_warnings(
            world,
            only_if(sample == STUCK_AT, busy),
            "reported the actor ",
        );
        let status = system.status().await.actors;
        let is_busy = sample <= ENDS_AT;
        let stuck = only_if(is_busy && sample >= STUCK_AT, busy);
        let totals = status.types.iter();
        let totals = totals.map(|ty| (&*ty.name, ty.running, ty.stuck, ty.queued, ty.queued_max));
        let queued = only_if(is_busy, backlogs.iter().sum());
        let queued_max = only_if(is_busy, longest.first().copied().unwrap_or(0));
        let expected = vec![("Puppet", running, stuck, queued, queued_max)];
        expect_eq!("the totals of a type", Vec::from_iter(totals), expected)?;
        let describe = |actor: &ActorStatus| (actor.queued, actor.per_second, actor.busy);
        let time = ms((sample - 1) * 1_000);
        let listed = longest.iter().filter(|_| sample < STUCK_AT);
        let expected = listed.map(|queued| (*queued, u64::from(sample == 1), time));
        let busiest = Vec::from_iter(status.busiest.iter().map(describe));
        expect_eq!("the busiest actors", busiest, expected.collect())?;
        let times = Vec::from_iter(status.stuck.iter().map(|actor| actor.busy));
        expect_eq!("the stuck actors", times, vec![time; stuck.min(LISTED_MAX)])?;
    }
    for address in addresses {
        address.stop().await?;
    }
    world.sleep(ms(1_500)).await;
    let types = system.status().await.actors.types;
    expect_eq!(
        "the stopped actors",
        types.first().map(|ty| ty.running),
        Some(0)
    )?;
    stop_orderly(&system).await
}
