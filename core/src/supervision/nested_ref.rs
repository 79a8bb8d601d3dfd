//! The handle that a nested supervisor passes to its parent.

use super::dynamic_handle::DynamicSupervisorRef;
use super::handle::SupervisorRef;
use super::tasks::TaskSupervisorRef;
use crate::label::Label;
use crate::process::StartInfo;
use crate::runtime::Runtime;

/// The handle in a nested supervisor's start acknowledgement.
pub(crate) enum NestedRef {
    Static(SupervisorRef),
    Dynamic(DynamicSupervisorRef),
    Tasks(TaskSupervisorRef),
}

impl NestedRef {
    /// Extracts the handle from `info`. Returns `None` if `info` holds another type.
    pub(crate) fn find(info: &StartInfo) -> Option<Self> {
        if let Some(handle) = info.downcast::<SupervisorRef>() {
            return Some(Self::Static((*handle).clone()));
        }
        if let Some(handle) = info.downcast::<DynamicSupervisorRef>() {
            return Some(Self::Dynamic((*handle).clone()));
        }
        let handle = info.downcast::<TaskSupervisorRef>()?;
        Some(Self::Tasks((*handle).clone()))
    }

    /// Returns the details if the supervisor exceeded its restart limit.
    pub(super) fn gave_up(&self) -> Option<Label> {
        match self {
            Self::Static(supervisor) => supervisor.gave_up(),
            Self::Dynamic(supervisor) => supervisor.gave_up(),
            Self::Tasks(_) => None,
        }
    }

    /// Casts a handle in `info` to the runtime type `R`. Any other value is returned
    /// unchanged.
    pub(super) fn typed<R: Runtime>(info: StartInfo) -> StartInfo {
        match Self::find(&info) {
            Some(Self::Static(supervisor)) => StartInfo::new(supervisor.cast::<R>()),
            Some(Self::Dynamic(supervisor)) => StartInfo::new(supervisor.cast::<R>()),
            Some(Self::Tasks(tasks)) => StartInfo::new(tasks.cast::<R>()),
            None => info,
        }
    }
}
