//! Checks vector clocks and PN counters against the set of updates that each replica has
//! seen.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use steadfast::coordination::{Causality, PnCounter, VectorClock};
use steadfast_sim::{Scenario, World};

use crate::common::actions;
use crate::common::model::{Checked, Workload, builder, expect_eq};

actions! {
    enum Action {
        Change = "change",
        Merge = "merge",
    }
}

const WORKLOAD: Workload<Action> = Workload::DEFAULT.operations(30);

pub(crate) fn scenario() -> Arc<dyn Scenario> {
    let description = "vector clocks and PN counters count each update once, in any merge order";
    builder("crdt_model", description, WORKLOAD, |world, _| async move {
        run(&world)
    })
    .build()
}

#[derive(Clone, Default)]
struct Replica {
    clock: VectorClock<usize>,
    counter: PnCounter<usize>,
    /// The origin replica, sequence number and amount of each update.
    seen: BTreeSet<(usize, u64, i64)>,
}

fn run(world: &World) -> Checked {
    let mut replicas: [Replica; 3] = Default::default();
    for (action, mut rng) in WORKLOAD.steps(world) {
        let other = replicas[rng.between(0, 2) as usize].clone();
        let id = rng.between(0, 2) as usize;
        let Replica {
            clock,
            counter,
            seen,
        } = &mut replicas[id];
        match action {
            Action::Change => {
                let by = rng.one_of(&[-3, -1, 0, 1, 5]);
                counter.add(id, by)?;
                let number = seen.iter().filter(|(origin, ..)| *origin == id).count() as u64 + 1;
                expect_eq!("the number of an update", clock.increment(id)?, number)?;
                seen.insert((id, number, by));
            }
            Action::Merge => {
                clock.merge(&other.clock);
                counter.merge(&other.counter);
                seen.extend(&other.seen);
            }
        }
        let of = |id| {
            seen.iter()
                .filter(move |(replica, ..)| *replica == id)
                .map(|(.., by)| i128::from(*by))
        };
        expect_eq!("the value", counter.value(), (0..3).flat_map(of).sum())?;
        for id in 0..3 {
            expect_eq!("the part of a replica", counter.value_of(&id), of(id).sum())?;
        }
        expect_eq!(
            "a stored counter",
            &serde_json::from_value(serde_json::to_value(&*counter)?)?,
            &*counter,
        )?;
        let counts = BTreeMap::from([0, 1, 2].map(|id| (id, of(id).count() as u64)));
        let listed = Vec::from_iter(
            counts
                .iter()
                .map(|(id, count)| (id, *count))
                .filter(|(_, count)| *count > 0),
        );
        expect_eq!(
            "the entries of the clock",
            Vec::from_iter(clock.iter()),
            listed
        )?;
        expect_eq!("the clock", &*clock, &counts.into())?;
        let (causality, order) = match (seen.is_subset(&other.seen), other.seen.is_subset(seen)) {
            (true, true) => (Causality::Equal, Some(Ordering::Equal)),
            (true, false) => (Causality::Before, Some(Ordering::Less)),
            (false, true) => (Causality::After, Some(Ordering::Greater)),
            (false, false) => (Causality::Concurrent, None),
        };
        expect_eq!("the causality", clock.compare(&other.clock), causality)?;
        expect_eq!("the order", (*clock).partial_cmp(&other.clock), order)?;
    }
    Ok(())
}
