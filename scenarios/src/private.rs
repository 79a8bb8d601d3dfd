//! Items that only the other packages of this workspace need. They are not part of the API.

// The conformance tests of actors in a database.
pub use crate::common::model::database::{Connection, Database, Table};
// The conformance tests of late writes.
pub use crate::common::model::faulty_store::{Fault, FaultyStore};
