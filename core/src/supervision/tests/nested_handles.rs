//! The handles of nested supervisors.

use super::fixture::*;
use crate::supervision::tasks::{TaskSupervisor, TaskSupervisorRef};
use crate::supervision::{
    ChildSpec, DynamicSupervisorRef, DynamicSupervisorSpec, Strategy, SupervisorRef, SupervisorSpec,
};

#[test]
fn start_of_a_nested_supervisor_returns_its_handle() {
    for_all_seeds(|node| async move {
        let top = start(&node, SupervisorSpec::new(Strategy::OneForOne)).await;
        let inner = SupervisorSpec::new(Strategy::OneForOne).child(idle("a"));
        let inner = top.start_child(ChildSpec::supervisor("inner", inner)).await;
        let info = inner.unwrap().info.unwrap();
        let inner = info.downcast::<SupervisorRef>().unwrap();
        assert_eq!(inner.count_children().await.unwrap().active, 1);
        assert!(top.child_supervisor("inner").await.is_ok());

        let pool = ChildSpec::dynamic_supervisor("pool", DynamicSupervisorSpec::new());
        let info = top.start_child(pool).await.unwrap().info.unwrap();
        assert!(info.downcast::<DynamicSupervisorRef>().is_some());

        let (tasks, _) = TaskSupervisor::child_spec("tasks", Default::default());
        let info = top.start_child(tasks).await.unwrap().info.unwrap();
        assert!(info.downcast::<TaskSupervisorRef>().is_some());
    });
}
