#!/bin/sh
# Compares the stored changes and the reads per second of this checkout's cluster actors with those
# of the last release. Takes about three minutes after the two builds.
set -e
cd "$(dirname "$0")/../../.."
commit=698daaa1
target=$(mkdir -p "${CARGO_TARGET_DIR:-target}" && cd "${CARGO_TARGET_DIR:-target}" && pwd)
build() {
    "${CARGO:-cargo}" build --profile bench -p steadfast-benches --features cluster --bin cluster --target-dir "$target"
}
# The baseline is this benchmark's source with that commit's library.
baseline=$(mktemp -d)
trap 'rm -r "$baseline"' EXIT
git archive "$commit" | tar -x -C "$baseline"
source=tests/benches/cluster/checkpoints.rs
sed '/^    fn handle_read(/,/^    }$/d' "$source" >"$baseline/$source"
(cd "$baseline" && build)
cp "$target/release/cluster" "$baseline/cluster"
build
"$target/release/cluster" checkpoints "$baseline/cluster"
