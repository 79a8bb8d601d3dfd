//! Refuses a release build that includes the simulator.

use std::ffi::OsString;

/// Allows a release build that is meant to run simulations.
const ALLOW: &str = "STEADFAST_ALLOW_RELEASE_SIMULATOR";

fn main() {
    for directive in directives(|name| std::env::var_os(name)) {
        println!("cargo::{directive}");
    }
}

/// Returns the directives for Cargo, given a function that reads environment variables.
pub(crate) fn directives(var: impl Fn(&str) -> Option<OsString>) -> Vec<String> {
    let mut directives = vec![
        "rerun-if-changed=build.rs".to_owned(),
        format!("rerun-if-env-changed={ALLOW}"),
    ];
    let is_release = var("PROFILE").is_some_and(|profile| profile == "release");
    let is_allowed = var(ALLOW).is_some_and(|value| !value.is_empty() && value != "0");
    if is_release && var("CARGO_CFG_MADSIM").is_some() && !is_allowed {
        directives.push(format!(
            "error=this release build has `--cfg madsim`, so it links the simulator, \
             which replaces libc's clock, random number and thread functions. For production, \
             build with `RUSTFLAGS= cargo build --release`. To run simulations in release mode, \
             set {ALLOW}=1."
        ));
    }
    directives
}
