//! Passes the optimization level to the command, which recommends `dist` for a long sweep.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let level = std::env::var_os("OPT_LEVEL").unwrap_or_default();
    println!("cargo::rustc-env=STEADFAST_OPT_LEVEL={}", level.display());
}
