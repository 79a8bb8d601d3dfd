//! A program's calls to the supervisors of its group, which may be its own ancestors.
//!
//! Concurrent programs can cause almost any error, so only the effects that they cannot undo are
//! checked. The scenario `supervisors` checks the errors.

use std::time::Duration;

use steadfast::process::{ExitReason, ProcessId};
use steadfast::supervision::{
    ChildInfo, DynamicSupervisorRef, ReconfigureError, RestartChildError, RestartGroupError,
    StartChildError, StartedChild, StopError, SupervisorRef, TerminateChildError,
};

use super::outcomes::Fact;
use super::process::Program;
use super::specs::{self, IDS};
use super::timing::limit;
use super::{Group, POOL, TREE};
use crate::common::{CONFIRMED_HOLDS, Checks as _, EXPECTED_ERRORS, ensure, fail};

impl Group {
    pub(super) fn check_start(&self, result: Result<StartedChild, StartChildError>) {
        match result {
            Ok(started) => self.add(started.process),
            Err(StartChildError::Failed(reason)) => self.runtime.fact(Fact::Returned(reason)),
            Err(StartChildError::Invalid(error)) => fail(&self.runtime, EXPECTED_ERRORS, error),
            Err(_) => {}
        }
    }

    /// Checks the error of a change of settings. The checkers of restarts verify its effect.
    fn check_change(&self, result: &Result<(), ReconfigureError>) {
        self.runtime.check_error("reconfigure", result);
    }

    fn root(&self) -> Option<SupervisorRef> {
        self.state.lock().root.clone()
    }
}

impl Program {
    fn check_stop(&self, supervisor: ProcessId, result: &Result<ExitReason, StopError>) {
        if *result != Err(StopError::WouldDeadlock) {
            self.require_exit("stop", supervisor);
        }
    }

    /// Checks that a call has ended the process that a child had before it.
    fn check_ended(&self, call: &str, child: Option<&ChildInfo>) {
        if let Some(process) = child.and_then(|child| child.process) {
            self.require_exit(call, process);
        }
    }

    pub(super) async fn call_tree(&mut self) {
        let Some(root) = self.group.root() else {
            return;
        };
        let Ok(tree) = root.child_supervisor(TREE).await else {
            return;
        };
        self.group.add(tree.id());
        let id = self.rng.one_of(&IDS);
        let before = SupervisorRef::which_child(&tree, id).await.ok();
        let tree = tree.with_limit(limit(&mut self.rng));
        let group = self.group.clone();
        let rng = &mut super::fork(&mut self.rng);
        let call = Box::pin(self.change_tree(&tree, id, before.as_ref()));
        group.attempt(rng, call).await;
    }

    async fn change_tree(&mut self, tree: &SupervisorRef, id: &str, before: Option<&ChildInfo>) {
        let (group, rng) = (&self.group, &mut self.rng);
        match rng.between(0, 11) {
            0 | 1 => group.check_start(tree.start_child(specs::child(group, rng, id, 1)).await),
            2 | 3 => match SupervisorRef::restart_child(tree, id).await {
                Ok(_) => self.check_ended("restart_child", before),
                Err(RestartChildError::Failed(reason)) => {
                    group.runtime.fact(Fact::Returned(reason));
                }
                Err(_) => {}
            },
            4 | 5 => match SupervisorRef::restart_group(tree, id).await {
                Ok(()) => self.check_ended("restart_group", before),
                Err(RestartGroupError::Failed { reason, .. }) => {
                    group.runtime.fact(Fact::Returned(reason));
                }
                Err(_) => {}
            },
            6 | 7 => {
                let is_done = tree.terminate_child(id).await.is_ok();
                self.check_ended("terminate_child", before.filter(|_| is_done));
            }
            8 => {
                let is_done = SupervisorRef::delete_child(tree, id).await.is_ok();
                self.check_ended("delete_child", before.filter(|_| is_done));
            }
            9 => {
                group.check_change(&SupervisorRef::upgrade(tree, specs::tree(group, rng, 0)).await);
            }
            10 => group.check_change(
                &SupervisorRef::reconfigure(tree, specs::tree(group, rng, 0).flags()).await,
            ),
            _ => {
                let limit = limit(rng);
                let stopped = group
                    .in_time("stop", limit, SupervisorRef::stop(tree, limit))
                    .await;
                self.check_stop(tree.id(), &stopped);
            }
        }
    }

    pub(super) async fn call_pool(&mut self) {
        let Some(root) = self.group.root() else {
            return;
        };
        let Ok(pool) = SupervisorRef::child_dynamic_supervisor(&root, POOL).await else {
            return;
        };
        self.group.add(pool.id());
        let children = DynamicSupervisorRef::which_children(&pool)
            .await
            .unwrap_or_default();
        let child = children.iter().find(|_| self.rng.chance(0.5));
        let pool = pool.with_limit(limit(&mut self.rng));
        let group = self.group.clone();
        let rng = &mut super::fork(&mut self.rng);
        group.pause(rng).await;
        let call = Box::pin(self.change_pool(&pool, child));
        group.attempt(rng, call).await;
    }

    async fn change_pool(&mut self, pool: &DynamicSupervisorRef, child: Option<&ChildInfo>) {
        let (group, rng) = (&self.group, &mut self.rng);
        match (rng.between(0, 10), child) {
            (0..=5, Some(child)) => {
                let is_removed = match child.process.filter(|_| rng.chance(0.5)) {
                    Some(process) => DynamicSupervisorRef::terminate_child(pool, process)
                        .await
                        .is_ok(),
                    None => matches!(
                        DynamicSupervisorRef::terminate_child_by_id(pool, child.id.clone()).await,
                        Ok(()) | Err(TerminateChildError::NotFound)
                    ),
                };
                if is_removed {
                    self.check_ended("terminate_child", Some(child));
                    let listed = pool.which_children().await.unwrap_or_default();
                    let is_gone = listed.iter().all(|other| other.id != child.id);
                    ensure!(self, is_gone, CONFIRMED_HOLDS:
                        "`which_children` lists {} after its removal", child.id);
                }
            }
            (6, Some(_)) => {
                let limit = limit(rng);
                let stopped = group
                    .in_time("stop", limit, DynamicSupervisorRef::stop(pool, limit))
                    .await;
                self.check_stop(pool.id(), &stopped);
                if stopped.is_ok() {
                    group
                        .in_time("ended", Duration::ZERO, DynamicSupervisorRef::ended(pool))
                        .await;
                }
            }
            (8, _) => {
                // The ID of a listed child ends with a number, so this one matches none.
                let is_found = pool.terminate_child_by_id("job").await.is_ok();
                ensure!(self, !is_found, CONFIRMED_HOLDS: "`terminate_child_by_id` found a prefix");
                let count = DynamicSupervisorRef::count_children(pool)
                    .await
                    .unwrap_or_default();
                ensure!(self, count.active <= count.specs, CONFIRMED_HOLDS:
                    "{} of {} children are active", count.active, count.specs);
            }
            (7, _) => group.check_change(
                &DynamicSupervisorRef::reconfigure(pool, specs::pool(rng).flags()).await,
            ),
            _ => group.check_start(
                DynamicSupervisorRef::start_child(pool, specs::child(group, rng, "job", 1)).await,
            ),
        }
    }
}
