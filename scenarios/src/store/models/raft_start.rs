//! Bootstrap of a Raft store: when it happens, and which problems are reported to
//! operators.

use std::sync::Arc;
use std::time::Duration;

use steadfast::process::{Context, SpawnError};
use steadfast::runtime::{NodeId, Port};
use steadfast::store::{RaftOptions, RaftStore};
use steadfast_sim::{Scenario, World};

use crate::common::actions;
use crate::common::model::{
    Checked, NODES, Workload, builder, expect_emitted, expect_eq, expect_matches, ms, node,
    promptly,
};

/// A node reports missing voters after two seconds, and that it cannot join after three.
const WAITED: Duration = ms(3_500);

actions! {
    enum Action {
        AllVoters = "all",
        Majority = "majority",
        Minority = "minority",
        MismatchedVoters = "other_voters",
        NoCluster = "no_cluster",
        Options = "options",
    }
}

const WORKLOAD: Workload<Action> = Workload::DEFAULT.nodes(3).operations(1);

pub(crate) fn scenario() -> Arc<dyn Scenario> {
    let description = "a Raft store bootstraps once all voters are up; obstacles are reported";
    builder("raft_start_model", description, WORKLOAD, run).build()
}

fn start(world: &World, id: u32, options: RaftOptions) -> Checked<RaftStore> {
    Ok(RaftStore::start(
        &node(world, NodeId(id))?,
        "store",
        options,
    )?)
}

fn expect_not_bootstrapped(raft: &RaftStore) -> Checked {
    expect_eq!(
        "the last entry before the founding",
        raft.status().map(|status| status.last_index),
        Some(None),
    )
}

/// Checks that invalid options are rejected with the option's name, and that very large
/// values are accepted.
async fn options(world: &World) -> Checked {
    let node = node(world, NODES[0])?;
    for name in ["port", "files", "heartbeat", "election", "in_flight_max"] {
        let mut options = RaftOptions::new(NODES).in_flight_max(1);
        (options.port, options.heartbeat, options.election) = (Port(u16::MAX - 1), ms(1), ms(4));
        options.check()?;
        match name {
            "port" => options.port.0 += 1,
            "files" => options.files = "..".into(),
            "heartbeat" => options.heartbeat /= 2,
            "election" => options.election = ms(3),
            _ => options.in_flight_max = 0,
        }
        let error = RaftStore::start(&node, "store", options).err();
        expect_matches!("an invalid option", error, Some(SpawnError::InvalidOption { option, .. }) if *option == name)?;
    }
    let mut huge = RaftOptions::new([NODES[0]]).snapshot_after(u64::MAX, u64::MAX);
    huge.election = Duration::MAX;
    start(world, 1, huge)?.store().put("key", "").await?;
    Ok(())
}

async fn run(world: World, _: Context) -> Checked {
    let Some((action, _)) = WORKLOAD.steps(&world).next() else {
        return Ok(());
    };
    let voter = |id| start(&world, id, RaftOptions::new(NODES));
    match action {
        Action::AllVoters => {
            let [first, ..] = [voter(1)?, voter(2)?, voter(3)?];
            promptly(
                &world,
                "the first write",
                ms(1_900),
                first.store().put("key", ""),
            )
            .await??;
        }
        Action::Majority => {
            let first = voter(1)?;
            world.sleep(ms(1_000)).await;
            voter(2)?;
            world.sleep(WAITED).await;
            expect_not_bootstrapped(&first)?;
            expect_emitted(
                &world,
                1,
                "reported n1 has no data, and is waiting for all voters",
            );
            let late = voter(3)?;
            first.store().put("key", "").await?;
            expect_matches!(
                "a key at a late voter",
                late.store().get("key").await?,
                Some(_)
            )?;
        }
        Action::Minority | Action::MismatchedVoters => {
            let first = voter(1)?;
            let differs = action == Action::MismatchedVoters;
            if differs {
                start(&world, 2, RaftOptions::new([NODES[0], NODES[1]]))?;
            }
            world.sleep(WAITED).await;
            expect_not_bootstrapped(&first)?;
            let report = "reported n1 was started with the voters";
            expect_emitted(&world, differs.into(), report);
        }
        Action::NoCluster => {
            let joining = start(&world, 1, RaftOptions::join(NODES))?;
            world.sleep(WAITED).await;
            expect_not_bootstrapped(&joining)?;
            expect_emitted(&world, 1, "reported n1 ");
        }
        Action::Options => options(&world).await?,
    }
    Ok(())
}
