//! The list of specimens: scenarios with planted bugs, each paired with the check that must
//! detect it.

use crate::{Specimen, cluster, coordination, membership, registry, runtime, store, supervision};

/// Returns all specimens, in the order in which they are listed and run.
#[must_use]
pub fn specimens() -> Vec<Specimen> {
    let mut specimens = supervision::specimens::broken_processes();
    specimens.extend(membership::specimens::all());
    specimens.extend(registry::specimens::all());
    specimens.extend(store::specimens::all());
    specimens.extend(coordination::specimens::all());
    specimens.extend(cluster::specimens::all());
    specimens.push(supervision::specimens::shared_intensity());
    specimens.push(runtime::specimens::early_acknowledgement());
    specimens
}
