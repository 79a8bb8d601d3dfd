//! Scenarios whose systems draw their timeouts and limits from the documented ranges.
//!
//! The rules of `whole_system` assume short timeouts, and its callers never rest. These scenarios
//! perform one operation at a time, and derive every time from the settings.

mod cluster;
mod parties;
mod relay;
pub(crate) mod stops;
pub(crate) mod waits;
