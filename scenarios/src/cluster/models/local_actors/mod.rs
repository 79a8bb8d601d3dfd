//! Checks the `stops` of local actors that fail or hang, their `overload`, and the `samples` of
//! their status. Each operation has a system of its own.

mod overload;
mod samples;
mod stops;

use std::sync::Arc;

use steadfast::process::Context;
use steadfast::runtime::NodeId;
use steadfast_sim::{Scenario, World};

use crate::common::actions;
use crate::common::model::{Checked, Host, LONG, Workload, builder};

actions! {
    enum Action {
        Stop = "stop" * 4,
        Overload = "overload",
        Sample = "sample",
    }
}

const WORKLOAD: Workload<Action> = Workload::DEFAULT.operations(8);

pub(crate) fn scenario() -> Arc<dyn Scenario> {
    let description = "local actors fail, hang and are overloaded; their restarts, losses, \
        rejections and warnings match a model";
    builder("actor_local_model", description, WORKLOAD, run).build()
}

async fn run(world: World, _: Context) -> Checked {
    for (action, mut rng) in WORKLOAD.steps(&world) {
        // The last operation must have time to fail within the limit of the run.
        if world.time() > LONG / 4 {
            break;
        }
        let node = Host::new(&world, NodeId(1))?.with_fault_points(&world).node;
        match action {
            Action::Stop => stops::check(&world, &node, &mut rng).await?,
            Action::Overload => overload::check(&world, &node, &mut rng).await?,
            Action::Sample => samples::check(&world, &node, &mut rng).await?,
        }
    }
    Ok(())
}
