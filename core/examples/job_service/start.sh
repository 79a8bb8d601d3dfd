#!/bin/sh
# Starts the three nodes of the job service, and bootstraps the cluster on the first run. Ctrl-C
# shuts them down gracefully.
set -e
cd "$(dirname "$0")/../../.."
cargo build -p steadfast -p steadfast-ctl --example job_service --bin steadfastctl
program=target/debug/examples/job_service
config=core/examples/job_service/config.toml
[ -e target/job_service ] || target/debug/steadfastctl bootstrap --cluster jobs --node 1 --data target/job_service/1
[ -e target/job_service/secret ] || target/debug/steadfastctl secret --out target/job_service/secret
trap 'kill $(jobs -p) 2>/dev/null; wait' INT TERM
for node in 1 2 3; do
    "$program" "$config" "$node" &
done
wait
