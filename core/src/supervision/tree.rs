//! A printable supervision tree.

use std::fmt;

use super::child_info::{ChildInfo, ChildStatus};
use super::error::CallError;
use super::handle::{NestedRef, SupervisorRef};
use super::policy::ChildKind;
use crate::label::Label;
use crate::process::ProcessId;
use crate::runtime::BoxFuture;

/// A printable snapshot of a supervision tree.
///
/// [`Display`](fmt::Display) writes one line for each process, children in start order:
///
/// ```text
/// app <n1.1.1> supervisor
/// ├─ cache <n1.1.2> worker, running
/// └─ web <n1.1.3> supervisor, running
///    └─ listener worker, stopped
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Tree {
    /// The process path for the root, and the child id otherwise.
    pub name: Label,
    /// The process, if any.
    pub process: Option<ProcessId>,
    /// The lifecycle state.
    pub status: ChildStatus,
    /// Whether this is a worker or a supervisor.
    pub kind: ChildKind,
    /// The children, in start order.
    pub children: Vec<Self>,
}

impl Tree {
    /// Builds the tree by querying a supervisor and its descendants.
    pub(super) fn query(supervisor: SupervisorRef) -> BoxFuture<'static, Result<Self, CallError>> {
        Box::pin(async move {
            Ok(Self {
                name: supervisor.path().ok_or(CallError::Gone)?,
                process: Some(supervisor.id()),
                status: ChildStatus::Running,
                kind: ChildKind::Supervisor,
                children: subtrees(&supervisor).await?,
            })
        })
    }

    fn leaf(child: ChildInfo) -> Self {
        Self {
            name: child.id,
            process: child.process,
            status: child.status,
            kind: child.kind,
            children: Vec::new(),
        }
    }

    fn task((process, name): (ProcessId, Label)) -> Self {
        Self {
            name,
            process: Some(process),
            status: ChildStatus::Running,
            kind: ChildKind::Worker,
            children: Vec::new(),
        }
    }

    fn write_line(&self, f: &mut fmt::Formatter<'_>, top: bool) -> fmt::Result {
        write!(f, "{}", self.name)?;
        if let Some(process) = self.process {
            write!(f, " {process}")?;
        }
        f.write_str(match self.kind {
            ChildKind::Worker => " worker",
            ChildKind::Supervisor => " supervisor",
        })?;
        if top {
            return Ok(());
        }
        write!(f, ", {}", self.status)
    }

    fn write_children(&self, f: &mut fmt::Formatter<'_>, indent: &str) -> fmt::Result {
        let last = self.children.len().saturating_sub(1);
        for (index, child) in self.children.iter().enumerate() {
            let (branch, continuation) = if index == last {
                ("└─ ", "   ")
            } else {
                ("├─ ", "│  ")
            };
            write!(f, "\n{indent}{branch}")?;
            child.write_line(f, false)?;
            child.write_children(f, &format!("{indent}{continuation}"))?;
        }
        Ok(())
    }
}

impl fmt::Display for Tree {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write_line(f, true)?;
        self.write_children(f, "")
    }
}

/// Returns a supervisor's subtrees, in start order.
fn subtrees(supervisor: &SupervisorRef) -> BoxFuture<'_, Result<Vec<Tree>, CallError>> {
    Box::pin(async move {
        let mut trees = Vec::new();
        let children = supervisor.which_children().await?;
        for child in children.into_iter().rev() {
            let mut tree = Tree::leaf(child);
            if tree.kind == ChildKind::Supervisor && tree.process.is_some() {
                // If it has since exited, it is shown without children.
                tree.children = nested(supervisor, &tree.name).await.unwrap_or_default();
            }
            trees.push(tree);
        }
        Ok(trees)
    })
}

async fn nested(supervisor: &SupervisorRef, id: &Label) -> Result<Vec<Tree>, CallError> {
    let info = supervisor.child_info(id.clone()).await?;
    match info.as_ref().and_then(NestedRef::find) {
        Some(NestedRef::Static(supervisor)) => subtrees(&supervisor).await,
        Some(NestedRef::Tasks(tasks)) => Ok(tasks.tasks().into_iter().map(Tree::task).collect()),
        Some(NestedRef::Dynamic(supervisor)) => {
            let children = supervisor.which_children().await?;
            Ok(children.into_iter().rev().map(Tree::leaf).collect())
        }
        None => Ok(Vec::new()),
    }
}
