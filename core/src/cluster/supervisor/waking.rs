//! The driver of `alarms.rs`, which activates actors for their reminders.

use std::convert::Infallible;

use super::alarms::{Alarm, AlarmTime, Now, WAKING_MAX};
use super::directory::Directory;
use super::view::View;
use crate::cluster::handle::Cluster;
use crate::runtime::{Clock as _, Identity as _};
use crate::types::Key;

impl Directory {
    /// Returns an actor's alarm in this node's view, which may lag behind the store.
    pub(crate) fn alarm(&self, actor: &Key) -> Alarm {
        self.view.lock().alarms.get(actor)
    }

    /// Returns `true` if reminders may fire on this node.
    pub(crate) fn takes_reminders(&self) -> bool {
        takes_reminders(&self.view.lock())
    }
}

impl Cluster {
    /// Visits the alarms in this node's view, in the order of their actors. The view is locked meanwhile.
    pub(crate) fn visit_alarms(&self, mut visit: impl FnMut(&Key, AlarmTime)) {
        if let Some(directory) = &self.0.directory {
            for (actor, alarm) in directory.view.lock().alarms.iter() {
                visit(actor, alarm.time);
            }
        }
    }
}

/// A reminder is stored, so it can wait for the application's start. It must not prolong a stop.
const fn takes_reminders(view: &View) -> bool {
    view.has_started && !view.is_suspended && view.closing.began_at().is_none()
}

pub(super) async fn run(directory: &Directory) -> Infallible {
    let runtime = directory.runtime();
    loop {
        let has_alarms = || !directory.view.lock().alarms.is_empty();
        directory.alarmed.until(has_alarms).await;
        // The alarms of a lagging view may have fired long ago.
        let is_ready = |view: &View| takes_reminders(view) && view.followed_at().is_some();
        directory.until(is_ready).await;
        let waking_max = runtime.threshold("cluster.alarms.waking", WAKING_MAX);
        let (monotonic, unix, own) = (runtime.now(), runtime.unix_time(), runtime.node());
        let now = Now { monotonic, unix };
        let pause = {
            let view = &mut *directory.view.lock();
            let must_activate = |actor: &Key| {
                !view.records.watched.contains_key(actor)
                    && view.hosts.responsible_for_alarm(actor) == Some(own)
            };
            for actor in view.alarms.turn(now, waking_max, must_activate) {
                view.request_activation(&actor, None);
            }
            view.alarms.pause(now)
        };
        directory.requested.notify_all();
        runtime.sleep(pause).await;
    }
}
