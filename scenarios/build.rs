//! Passes the optimization level to the command, which recommends `dist` for a long sweep,
//! and reports a missing `--cfg madsim`.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    if std::env::var_os("CARGO_CFG_MADSIM").is_none() {
        println!(
            "cargo::error=the simulator needs a compiler flag: repeat the command with \
             RUSTFLAGS=\"--cfg madsim\", or add that flag to the `rustflags` of .cargo/config.toml"
        );
    }
    let level = std::env::var_os("OPT_LEVEL").unwrap_or_default();
    println!("cargo::rustc-env=STEADFAST_OPT_LEVEL={}", level.display());
}
