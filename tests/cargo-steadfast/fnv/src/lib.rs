//! A patch outside the workspace.

pub const SOURCE: &str = "patched";
