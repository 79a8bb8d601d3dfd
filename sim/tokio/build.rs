//! Warns when a release build includes the simulator.
//!
//! Cargo shows a build script's warnings only for path dependencies. To reach users of a git
//! or registry dependency, the functions that build a runtime are also marked as deprecated.
//! That warning is emitted in the user's own crate, at `#[tokio::main]`.

use std::env::var_os;

/// Silences the warning, for release builds that are meant to run simulations.
const ALLOW: &str = "STEADFAST_ALLOW_RELEASE_SIMULATOR";

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rerun-if-env-changed={ALLOW}");
    println!("cargo::rustc-check-cfg=cfg(simulator_in_release)");
    let is_release = var_os("PROFILE").is_some_and(|profile| profile == "release");
    let is_allowed = var_os(ALLOW).is_some_and(|value| !value.is_empty() && value != "0");
    if is_release && var_os("CARGO_CFG_MADSIM").is_some() && !is_allowed {
        println!("cargo::rustc-cfg=simulator_in_release");
        println!(
            "cargo::warning=this release build has `--cfg madsim`, so it links the simulator, \
             which replaces libc's clock, random number and thread functions. For production, \
             build with `RUSTFLAGS= cargo build --release`. To run simulations in release mode, \
             set {ALLOW}=1."
        );
    }
}
