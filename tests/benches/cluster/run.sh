#!/bin/sh
# Builds and runs the benchmarks of messaging, actors and the cluster supervisor. Takes about
# twelve minutes after the build, and needs Linux. CHILDREN, ACTORS and FLOOD_SECONDS change the sizes.
set -e
cd "$(dirname "$0")/../../.."
# Separate builds keep ractor_cluster's features of tokio out of Steadfast's program.
for program in cluster ractor-cluster local-actors; do
    "${CARGO:-cargo}" build --profile bench -p steadfast-benches --features $program --bin $program
done
"${CARGO:-cargo}" build --profile bench -p steadfast-benches --features cluster --bin reminders
programs=${CARGO_TARGET_DIR:-target}/release
"$programs/cluster" loopback
"$programs/ractor-cluster"
"$programs/cluster" local
"$programs/cluster" children "${CHILDREN:-10000}"
"$programs/local-actors"
"$programs/cluster" actors "${ACTORS:-100000}"
"$programs/reminders" "${ACTORS:-100000}"
"$programs/cluster" overload
"$programs/cluster" flood "${FLOOD_SECONDS:-60}"
