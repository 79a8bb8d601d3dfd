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

/// Returns the tree below a supervisor, with at most `left` processes.
pub(super) async fn tree(
    supervisor: &SupervisorRef,
    left: &mut usize,
) -> Result<TreeStatus, SupervisorCallError> {
    let name = supervisor.path().ok_or(SupervisorCallError::Gone)?;
    let mut top = leaf(name, Some(supervisor.id()), ChildKind::Supervisor, 1);
    below(supervisor, &mut top, left).await?;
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
fn below<'a>(
    supervisor: &'a SupervisorRef,
    above: &'a mut TreeStatus,
    left: &'a mut usize,
) -> BoxFuture<'a, Result<(), SupervisorCallError>> {
    Box::pin(async move {
        let mut children = supervisor.which_children().await?;
        children.reverse();
        add(above, children.into_iter().map(child), left);
        for child in &mut above.children {
            if child.kind == ChildKind::Supervisor && child.process.is_some() {
                let info = supervisor.child_info(child.name.clone()).await?;
                // A supervisor that has exited in the meantime is shown without children.
                let found = info.as_ref().and_then(NestedRef::find);
                nested(found, child, left).await.unwrap_or(());
            }
        }
        Ok(())
    })
}

async fn nested(
    supervisor: Option<NestedRef>,
    above: &mut TreeStatus,
    left: &mut usize,
) -> Result<(), SupervisorCallError> {
    match supervisor {
        Some(NestedRef::Static(supervisor)) => below(&supervisor, above, left).await?,
        Some(NestedRef::Dynamic(supervisor)) => {
            let count = supervisor.count_children().await?.specs;
            if count > LISTED_MAX {
                above.omitted = count;
                return Ok(());
            }
            let mut children = supervisor.which_children().await?;
            children.reverse();
            add(above, children.into_iter().map(child), left);
        }
        Some(NestedRef::Tasks(tasks)) => {
            let count = tasks.task_count();
            if count > LISTED_MAX {
                above.omitted = count;
                return Ok(());
            }
            let tasks = tasks.tasks().into_iter();
            let tasks = tasks.map(|(id, name)| leaf(name, Some(id), ChildKind::Worker, 1));
            add(above, tasks, left);
        }
        None => {}
    }
    Ok(())
}

/// Adds children up to the remaining budget, and counts the rest as omitted.
fn add(
    above: &mut TreeStatus,
    mut children: impl ExactSizeIterator<Item = TreeStatus>,
    left: &mut usize,
) {
    let taken = children.len().min(*left);
    *left -= taken;
    above.children.extend(children.by_ref().take(taken));
    above.omitted = children.len();
}
