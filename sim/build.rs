//! Reports a missing `--cfg madsim` first. Without the flag, a dependency also fails to
//! compile, with errors that do not name the cause.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    // Cargo passes every `--cfg` of the package to its build script.
    if std::env::var_os("CARGO_CFG_MADSIM").is_none() {
        println!(
            "cargo::error=the simulator needs the flag `--cfg madsim`: add `[build]` with \
             `rustflags = [\"--cfg\", \"madsim\"]` to your project's .cargo/config.toml. The \
             RUSTFLAGS variable and a matching `[target.*] rustflags` entry both override \
             `[build]`, so add the flag there if you use either. `cargo doc` and doctests also \
             need `rustdocflags = [\"--cfg\", \"madsim\"]`."
        );
    }
}
