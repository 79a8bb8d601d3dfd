//! The runtime specimen.

use crate::common::specimen;
use crate::runtime::scenarios::journal::{self, Acknowledge};
use crate::{CaughtBy, Specimen};

/// Returns the specimen whose journal writer acknowledges before fsync.
pub(crate) fn early_acknowledgement() -> Specimen {
    let description = "a writer acknowledges before fsync, so a crash loses acknowledged entries";
    let scenario = journal::build(
        "early_acknowledgement",
        description,
        Acknowledge::BeforeSync,
    );
    specimen(scenario, CaughtBy::Checker("claims"))
}
