//! The modules that `--cfg steadfast_minimal` omits, reduced to the types that events contain.
//!
//! This is a compiler flag because a default feature would remove the modules from programs that
//! set `default-features = false`.

#![allow(missing_docs, reason = "the modules are hidden")]

pub mod coordination {
    pub use crate::types::{FencingToken, LockKind, LossCause, SessionEnd};
}

pub mod membership {
    pub use crate::types::Member;
}

pub mod registry {
    pub use crate::types::{
        Cause, Key as RegistryKey, Keys, Metadata, Rule, Value as MetadataValue,
    };
}

pub mod store {
    pub use crate::types::{LeaseId, Revision};
}

pub mod supervision {
    pub use crate::types::{AutoShutdown, Restart, ShutdownPolicy, Strategy};
}
