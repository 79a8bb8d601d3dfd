//! Cargo requires a target. Only the dependencies of this package matter.
