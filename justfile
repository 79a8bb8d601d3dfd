# The everyday recipes share one build, that of `cargo test --workspace`.
steadfast := quote(env_var_or_default("CARGO_TARGET_DIR", "target") / "debug/steadfast")

# Lists the recipes.
_list:
    @just --list

# Check formatting, lints and documentation, with warnings denied.
check:
    .ci/lint

# Run all tests, or the tests and scenarios of one domain of `steadfast list`.
test domain="":
    #!/usr/bin/env bash
    set -euo pipefail
    domain={{quote(domain)}}
    case $domain in
    "") exec cargo test --workspace ;;
    supervision) others="boot:: failure:: process:: tasks::" ;;
    cluster) others="actor conformance::encodings conformance::lifecycle system::" ;;
    registry) others="successor_names" ;;
    coordination | membership | runtime | store) others="" ;;
    *) echo "error: the domains are cluster, coordination, membership, registry, runtime, store and supervision" >&2; exit 2 ;;
    esac
    # With `--package`, the features would differ from those of `just test`, and cause a second build.
    # The target `cli` also builds the command.
    cargo test --workspace --lib --test suite --test cli -- --quiet "$domain::" "::${domain}_" "${domain}_traces" $others
    if [ "$domain" = store ]; then cargo test --workspace --test raft; fi
    {{steadfast}} run --seeds 0..2 $({{steadfast}} list | sed -n "/^SCENARIOS: $domain\$/,/^\$/s/^\([a-z0-9_]*\) .*/\1/p")

# Run the unit tests of one package, or those whose name contains a text.
unit package *args:
    cargo test --lib -p {{quote(package)}} -p steadfast-features {{args}}

# Test the etcd engine against a real etcd, which must be installed.
etcd: (unit "steadfast" "store::etcd")
    STEADFAST_REQUIRE_ETCD=1 cargo test --workspace --test etcd

# Check the litmus tests of the ext4 model on loop devices (needs root and e2fsprogs).
ext4 *args:
    unshare --mount tests/ext4/litmus.py {{args}}

# Build the program with which the tests of process hosts run popular crates.
host-crates:
    cargo build --locked --manifest-path sim/host/tests/crates/Cargo.toml --target-dir target/crates

# Build the `steadfast` command as the tests do, in `target/debug`.
build:
    cargo test --workspace --test cli --no-run

# Run scenarios, with the arguments of `steadfast run`.
sim *args: build
    {{steadfast}} run {{args}}

# Run every scenario with many seeds, and write a capsule for each failure.
sweep seeds="0..2000" *args:
    cargo run --profile dist -- run --seeds {{seeds}} --out capsules {{args}}

# Replay a seed or a capsule and compare digests.
replay *args: build
    {{steadfast}} replay {{args}}

# Print the library's code that a sweep does not reach (needs Python and rustup's llvm-tools).
unreached seeds="0..200" *args:
    tests/coverage/unreached.py --seeds {{quote(seeds)}} --shrink 0 --watchdog 600 {{args}}

# Plant bugs in the library and report which ones the scenarios catch.
mutants *args:
    cargo run -p steadfast-mutants -- {{args}}

# Measure the mutation score of each domain, within four hours after the build.
mutation-scores draw="8":
    cargo run --locked -p steadfast-mutants -- --each 20 --draw {{quote(draw)}} --seeds 300 --seconds 50 --jobs "$(getconf _NPROCESSORS_ONLN)"

# Run one fuzz target, or each in turn, for some seconds (needs cargo-fuzz and a C++ compiler).
fuzz target="" seconds="600":
    #!/usr/bin/env bash
    set -euo pipefail
    # cargo-fuzz sets `RUSTFLAGS`, which overrides the flag in `.cargo/config.toml`.
    export RUSTFLAGS="--cfg madsim"
    # Use the workspace's versions of the dependencies.
    cp Cargo.lock tests/fuzz/Cargo.lock
    selected={{quote(target)}}
    for target in ${selected:-$(cargo fuzz list --fuzz-dir tests/fuzz)}; do
        corpus=target/fuzz/corpus/$target
        mkdir -p "$corpus"
        seeds=("tests/fuzz/seeds/$target")
        case $target in
        history) seeds+=(tests/histories tests/capsules tests/released) ;;
        stored) seeds+=(tests/released) ;;
        esac
        # Sanitizers need a nightly toolchain, and these decoders have no unsafe code.
        cargo fuzz run --fuzz-dir tests/fuzz --target-dir target/fuzz --dev --sanitizer none "$target" \
            "$corpus" "${seeds[@]}" -- -max_total_time={{quote(seconds)}} \
            -max_len=8192 -timeout=10 -entropic_scale_per_exec_time=1
    done

# Review changed snapshots (needs cargo-insta).
review:
    cargo insta review --workspace

# Benchmark the simulator, the registry and the store against their peers.
bench *args:
    cargo bench -p steadfast-benches --features peers {{args}}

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
ready: check test (sim "--seeds" "12..22")

# Build the manual as a book in `target/book`, and check its links (needs mdbook).
book:
    mdbook build docs
    docs/book.py check
