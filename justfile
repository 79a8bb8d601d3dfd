# Lists the recipes.
_list:
    @just --list

# Check formatting, lints and documentation, with warnings denied.
check:
    cargo fmt --all --check
    cargo clippy --workspace --all-targets --features steadfast-benches/cluster,steadfast-benches/local-actors -- -D warnings
    RUSTDOCFLAGS="-D warnings --cfg madsim" cargo doc --workspace --no-deps

# Run the tests.
test:
    cargo test --workspace

# Test the etcd engine against a real etcd, which must be installed.
etcd:
    cargo test -p steadfast --features etcd --lib store::etcd
    STEADFAST_REQUIRE_ETCD=1 cargo test -p steadfast --features etcd --test etcd

# Build the program with which the tests of process hosts run popular crates.
host-crates:
    cargo build --locked --manifest-path sim/host/tests/crates/Cargo.toml --target-dir target/crates

# Run every scenario with a few seeds.
sim *args:
    cargo run --release -- run {{args}}

# Run every scenario with many seeds, and write a capsule for each failure.
sweep seeds="0..2000" *args:
    cargo run --profile dist -- run --seeds {{seeds}} --out capsules {{args}}

# Replay a seed or a capsule and compare digests.
replay *args:
    cargo run --release -- replay {{args}}

# Plant bugs in the library and report which ones the scenarios catch.
mutants *args:
    cargo run -p steadfast-mutants -- {{args}}

# Review changed snapshots (needs cargo-insta).
review:
    cargo insta review --workspace

# Benchmark the simulator, the registry and the store against their peers.
bench *args:
    cargo bench -p steadfast-benches {{args}}

# Check the licenses, sources, advisories and duplicate versions of dependencies (needs cargo-deny).
deny:
    cargo deny check

# Document and test the output of `cargo package`, or run another Cargo command on it.
packages *args:
    .ci/packages {{args}}

# Build the release archives of `steadfast` and `steadfastctl` for this platform.
dist:
    .ci/dist

# Run the checks that a change must pass.
ready: check test
    cargo run --release -- run --seeds 0..50
