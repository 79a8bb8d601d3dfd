//! A madsim plugin that notifies the world when a node is killed.

use std::sync::{Arc, OnceLock, Weak};

use madsim::Config;
use madsim::plugin::Simulator;
use madsim::rand::GlobalRng;
use madsim::task::NodeId as MadsimId;
use madsim::time::TimeHandle;

use super::shared::Shared;

/// The plugin. It is registered with the madsim runtime before the run and bound to the
/// world during it.
pub(crate) struct WorldSimulator {
    world: OnceLock<Weak<Shared>>,
}

impl WorldSimulator {
    /// Binds the world. Later calls have no effect.
    pub(crate) fn bind(&self, world: &Arc<Shared>) {
        self.world.get_or_init(|| Arc::downgrade(world));
    }
}

impl Simulator for WorldSimulator {
    fn new(_rand: &GlobalRng, _time: &TimeHandle, _config: &Config) -> Self {
        Self {
            world: OnceLock::new(),
        }
    }

    fn reset_node(&self, id: MadsimId) {
        let Some(world) = self.world.get().and_then(Weak::upgrade) else {
            return;
        };
        let now = world.now();
        let remains = {
            let mut state = world.lock();
            state
                .find_madsim(id)
                .and_then(|node| state.crash(now, node, false))
        };
        // Drop outside the lock, because destructors of the code under test may run.
        drop(remains);
    }
}
