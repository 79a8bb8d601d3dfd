//! Registry scenarios under random faults, grouped by backend.

pub(crate) mod cluster;
pub(crate) mod consistent;
pub(crate) mod flapping;
pub(crate) mod groups;
pub(crate) mod handover;
pub(crate) mod late_join;
pub(crate) mod mass_death;
pub(crate) mod migration;
pub(crate) mod moving;
pub(crate) mod race;
pub(crate) mod services;
pub(crate) mod sharing;
pub(crate) mod split;
pub(crate) mod winner_crash;
