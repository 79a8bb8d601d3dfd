//! Supervision with typed runtimes, type-erased runtimes, and both together.

use std::time::Duration;

use super::fixture::*;
use crate::process::Context;
use crate::runtime::{AnyRuntime, Clock, Runtime};
use crate::supervision::tasks::{TaskSupervisor, TaskSupervisorRef};
use crate::supervision::{
    ChildSpec, DynamicSupervisorRef, DynamicSupervisorSpec, Strategy, Supervisor, SupervisorRef,
    SupervisorSpec,
};

async fn plain(context: Context) {
    context.runtime().sleep(Duration::from_secs(3600)).await;
}

async fn generic<R: Runtime>(context: Context<R>) {
    context.runtime().sleep(Duration::from_secs(3600)).await;
}

fn tree() -> SupervisorSpec {
    SupervisorSpec::new(Strategy::OneForOne).child(ChildSpec::worker("plain", plain))
}

#[test]
fn erased_tree_runs_on_a_typed_node() {
    for_all_seeds(|node| async move {
        let top = Supervisor::start(&node.erased(), "top", tree()).await;
        let top: SupervisorRef = top.unwrap();
        assert_eq!(top.count_children().await.unwrap().active, 1);
    });
}

#[test]
fn generic_child_gets_the_runtime_of_its_node() {
    for_all_seeds(|node| async move {
        let spec = SupervisorSpec::new(Strategy::OneForOne);
        let spec = spec.child(ChildSpec::worker("generic", generic));
        let top = Supervisor::start(&node, "top", spec).await.unwrap();
        assert_eq!(top.count_children().await.unwrap().active, 1);
        let erased = top.erased();
        let more = ChildSpec::worker("more", generic::<AnyRuntime>);
        erased.start_child(more).await.unwrap();
        assert_eq!(top.count_children().await.unwrap().active, 2);
    });
}

#[test]
fn nested_supervisor_handle_has_the_runtime_type_of_its_caller() {
    for_all_seeds(|node| async move {
        let top = start(&node, SupervisorSpec::new(Strategy::OneForOne)).await;
        let inner = SupervisorSpec::new(Strategy::OneForOne).child(idle("a"));
        let inner = top.start_child(ChildSpec::supervisor("inner", inner)).await;
        let info = inner.unwrap().info.unwrap();
        let inner = info.downcast::<SupervisorRef<Rt>>().unwrap();
        assert_eq!(inner.count_children().await.unwrap().active, 1);

        let pool = ChildSpec::dynamic_supervisor("pool", DynamicSupervisorSpec::new());
        let info = top.start_child(pool).await.unwrap().info.unwrap();
        assert!(info.downcast::<DynamicSupervisorRef<Rt>>().is_some());

        let (tasks, _) = TaskSupervisor::child_spec("tasks", Default::default());
        let info = top.start_child(tasks).await.unwrap().info.unwrap();
        assert!(info.downcast::<TaskSupervisorRef<Rt>>().is_some());

        let erased = top.erased();
        let inner = ChildSpec::supervisor("erased", tree());
        let info = erased.start_child(inner).await.unwrap().info.unwrap();
        assert!(info.downcast::<SupervisorRef>().is_some());
        assert!(top.child_supervisor("erased").await.is_ok());
    });
}
