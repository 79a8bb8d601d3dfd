//! File metadata under `cargo steadfast`, where libraries expect the standard types.

pub use std::fs::{FileType, Metadata};

pub(super) use steadfast_sim::__private::std_metadata as simulated;
