//! Children with neither messages nor state, which an exit signal stops, and the rate at which they
//! are rebalanced.

use std::time::Duration;

use steadfast::cluster::{Child, ChildType, Cluster};
use steadfast::process::{Context, ExitReason};
use steadfast::runtime::{Identity as _, NodeId};
use steadfast_sim::World;

use super::{Client, LIMIT, SETTLED};
use crate::common::model::{Checked, expect_emitted, expect_eq, expect_within, ms, promptly};
use crate::common::{Mutex, Rng};

const HERD: &str = "herd";
const PER_SECOND: u32 = 5;
/// Half of the nodes' `session_ttl`.
const REBALANCE_DELAY: Duration = ms(500);

/// The node and the time of each start.
#[derive(Default)]
struct Starts(Vec<(NodeId, Duration)>);

/// Returns a type whose children all run on the first available node.
pub(super) fn child_type(world: &World) -> ChildType {
    let world = world.clone();
    let body = move |context: Context, _: Child| {
        let start = (context.runtime().node(), world.time());
        world.shared_state::<Mutex<Starts>>().lock().0.push(start);
        std::future::pending::<Result<(), ExitReason>>()
    };
    let herd = ChildType::new(HERD, body).rebalance(PER_SECOND);
    herd.placement(|_, nodes| nodes[0])
}

impl Client {
    /// Checks that `count` children have started on a node, and returns the times.
    fn herd_starts(&self, node: NodeId, count: usize) -> Checked<Vec<Duration>> {
        let starts = std::mem::take(&mut self.world.shared_state::<Mutex<Starts>>().lock().0);
        let (nodes, times): (Vec<_>, _) = starts.into_iter().unzip();
        expect_eq!(
            "children start as they are placed",
            nodes,
            vec![node; count]
        )?;
        Ok(times)
    }

    /// Starts some children, drains their node, and lets them return to it.
    pub(super) async fn herd(&mut self, cluster: &Cluster, rng: &mut Rng) -> Checked {
        let [first, second, ..] = self.model.available()[..] else {
            return Ok(());
        };
        if self.model.drained.contains(&first) {
            return Ok(());
        }
        let names = &["a", "b", "c"][..rng.between(1, 3) as usize];
        for name in names {
            cluster.start_child(HERD, *name, LIMIT, ()).await?;
        }
        self.world.sleep(ms(50)).await;
        self.herd_starts(first, names.len())?;
        let world = self.world.clone();
        promptly(&world, "a drain", ms(500), self.drain(cluster, first)).await??;
        world.sleep(SETTLED).await;
        self.herd_starts(second, names.len())?;
        self.model.drained.remove(&first);
        self.model.rebalance();
        let undrained_at = world.time();
        cluster.undrain(first, LIMIT).await?;
        world.sleep(SETTLED).await;
        for (number, at) in (0..).zip(self.herd_starts(first, names.len())?) {
            let due = REBALANCE_DELAY + ms(1_000) * number / PER_SECOND;
            expect_within(
                "the rate of rebalancing",
                at - undrained_at,
                due..due + ms(100),
            )?;
        }
        for name in names {
            let stopping = cluster.stop_child(HERD, *name, LIMIT);
            promptly(&world, "a stop", ms(100), stopping).await??;
        }
        expect_emitted(&world, 0, "reported the cluster child herd");
        Ok(())
    }
}
