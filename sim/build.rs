//! Reports a missing `--cfg madsim` first. Without the flag, a dependency also fails to
//! compile, with errors that do not name the cause.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    link_libc_functions();
    // `cfg!(debug_assertions)` does not indicate the profile: debug builds turn them off for this package.
    let profile = std::env::var_os("PROFILE").expect("Cargo sets PROFILE");
    println!("cargo::rustc-env=STEADFAST_PROFILE={}", profile.display());
    // Cargo passes every `--cfg` of the package to its build script.
    if std::env::var_os("CARGO_CFG_MADSIM").is_none() {
        println!(
            "cargo::error=the simulator needs the flag `--cfg madsim`: run \
             `cargo steadfast test`, or add `[build]` with \
             `rustflags = [\"--cfg\", \"madsim\"]` to your project's .cargo/config.toml. The \
             RUSTFLAGS variable and a matching `[target.*] rustflags` entry both override \
             `[build]`, so add the flag there if you use either. `cargo doc` and doctests also \
             need `rustdocflags = [\"--cfg\", \"madsim\"]`."
        );
    }
}

/// Points libc's functions at those in `libc_clocks.rs` and `libc_threads.rs`. Cargo passes native
/// libraries on to dependent packages but not linker arguments, so the linker script is named
/// like a library.
fn link_libc_functions() {
    println!("cargo::rerun-if-env-changed=STEADFAST_STD_CLOCKS");
    let is = |name, value| std::env::var_os(name).is_some_and(|found| found == value);
    if !is("CARGO_CFG_TARGET_OS", "linux") || is("STEADFAST_STD_CLOCKS", "off") {
        return;
    }
    let folder = std::path::PathBuf::from(std::env::var_os("OUT_DIR").expect("Cargo sets OUT_DIR"));
    let script = "clock_gettime = steadfast_clock_gettime;\n\
                  gettimeofday = steadfast_gettimeofday;\n\
                  pthread_attr_init = steadfast_pthread_attr_init;\n";
    std::fs::write(folder.join("libsteadfast_clocks.a"), script).expect("OUT_DIR is writable");
    println!("cargo::rustc-link-search=native={}", folder.display());
    println!("cargo::rustc-link-lib=static:-bundle=steadfast_clocks");
}
