#!/bin/sh
# Starts the three nodes of the job service, and bootstraps the cluster on the first run. Ctrl-C
# shuts them down gracefully.
set -e
cd "$(dirname "$0")/../../.."
cargo build --features raft --example job_service -p steadfast
program=target/debug/examples/job_service
config=core/examples/job_service/config.toml
[ -e target/job_service ] || "$program" "$config" 1 bootstrap
trap 'kill $(jobs -p) 2>/dev/null; wait' INT TERM
for node in 1 2 3; do
    "$program" "$config" "$node" &
done
wait
