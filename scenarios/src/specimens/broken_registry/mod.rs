//! Registries with one planted bug each, implemented as wrappers around the correct
//! backend.

mod backend;
mod bug;
mod filtering_host;
mod second_table;
mod shared;
mod specimens;
mod stale_rows;

pub(super) use specimens::specimens;
