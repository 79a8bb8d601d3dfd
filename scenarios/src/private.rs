//! Items that only the other packages of this workspace need. They are not part of the API.

// The conformance tests of late writes.
pub use crate::common::model::faulty_store::{Fault, FaultyStore};
