//! Collects supervision trees by querying supervisors.

use super::report::TreeStatus;
use crate::label::Label;
use crate::process::ProcessId;
use crate::runtime::BoxFuture;
use crate::supervision::{
    ChildInfo, ChildKind, ChildStatus, NestedRef, SupervisorCallError, SupervisorRef,
};

/// The children of larger dynamic supervisors are counted but not listed.
const LISTED_MAX: usize = 10_000;

/// Returns the tree below a supervisor, with at most `budget` processes.
pub(super) async fn tree(
    supervisor: &SupervisorRef,
    budget: &mut usize,
) -> Result<TreeStatus, SupervisorCallError> {
    let name = supervisor.path().ok_or(SupervisorCallError::Gone)?;
    let mut top = leaf(name, Some(supervisor.id()), ChildKind::Supervisor, 1);
    add_descendants(supervisor, &mut top, budget).await?;
    Ok(top)
}

fn leaf(name: Label, process: Option<ProcessId>, kind: ChildKind, starts: u64) -> TreeStatus {
    TreeStatus {
        name,
        process,
        kind,
        status: ChildStatus::Running,
        starts,
        children: Vec::new(),
        omitted: 0,
    }
}

fn child(info: ChildInfo) -> TreeStatus {
    TreeStatus {
        status: info.status,
        ..leaf(info.id, info.process, info.kind, info.starts)
    }
}

/// Adds a supervisor's children recursively.
fn add_descendants<'a>(
    supervisor: &'a SupervisorRef,
    parent: &'a mut TreeStatus,
    budget: &'a mut usize,
) -> BoxFuture<'a, Result<(), SupervisorCallError>> {
    Box::pin(async move {
        let mut children = supervisor.which_children().await?;
        children.reverse();
        add(parent, children.into_iter().map(child), budget);
        for child in &mut parent.children {
            if child.kind == ChildKind::Supervisor && child.process.is_some() {
                let info = supervisor.child_info(child.name.clone()).await?;
                // A supervisor that has exited in the meantime is shown without children.
                let found = info.as_ref().and_then(NestedRef::find);
                add_nested(found, child, budget).await.unwrap_or(());
            }
        }
        Ok(())
    })
}

async fn add_nested(
    supervisor: Option<NestedRef>,
    parent: &mut TreeStatus,
    budget: &mut usize,
) -> Result<(), SupervisorCallError> {
    match supervisor {
        Some(NestedRef::Static(supervisor)) => add_descendants(&supervisor, parent, budget).await?,
        Some(NestedRef::Dynamic(supervisor)) => {
            let count = supervisor.count_children().await?.specs;
            if count > LISTED_MAX {
                parent.omitted = count;
                return Ok(());
            }
            let mut children = supervisor.which_children().await?;
            children.reverse();
            add(parent, children.into_iter().map(child), budget);
        }
        Some(NestedRef::Tasks(tasks)) => {
            let count = tasks.task_count();
            if count > LISTED_MAX {
                parent.omitted = count;
                return Ok(());
            }
            let tasks = tasks.tasks().into_iter();
            let tasks = tasks.map(|(id, name)| leaf(name, Some(id), ChildKind::Worker, 1));
            add(parent, tasks, budget);
        }
        None => {}
    }
    Ok(())
}

/// Adds children up to the remaining budget, and counts the rest as omitted.
fn add(
    parent: &mut TreeStatus,
    mut children: impl ExactSizeIterator<Item = TreeStatus>,
    budget: &mut usize,
) {
    let taken = children.len().min(*budget);
    *budget -= taken;
    parent.children.extend(children.by_ref().take(taken));
    parent.omitted = children.len();
}
