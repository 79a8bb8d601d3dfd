#!/bin/sh
# Compares the checkpoints per second of this checkout with those of a commit, by default the last
# release. Takes about three minutes after the two builds.
set -e
cd "$(dirname "$0")/../../.."
commit=${1:-38e21f36}
target=$(mkdir -p "${CARGO_TARGET_DIR:-target}" && cd "${CARGO_TARGET_DIR:-target}" && pwd)
build() {
    "${CARGO:-cargo}" build --profile bench -p steadfast-benches --features cluster --bin cluster --target-dir "$target"
}
# The baseline is this benchmark's source with that commit's library.
baseline=$(mktemp -d)
trap 'rm -r "$baseline"' EXIT
git archive "$commit" | tar -x -C "$baseline"
cp tests/benches/cluster/*.rs "$baseline/tests/benches/cluster"
(cd "$baseline" && build)
cp "$target/release/cluster" "$baseline/cluster"
build
"$target/release/cluster" checkpoints "$baseline/cluster"
