name: Newest dependencies

on:
  schedule:
    - cron: "17 3 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  # A user's project ignores our Cargo.lock, and gets the newest compatible versions.
  test:
    runs-on: ubuntu-latest
    container:
      image: rust:1.100-bookworm
      options: --security-opt seccomp=unconfined --init
    timeout-minutes: 120
    env:
      CARGO_INCREMENTAL: 0
      INSTA_UPDATE: "no"
    steps:
      - uses: actions/checkout@v6
      - run: cargo update
      - run: cargo test --workspace --no-fail-fast
      - run: .ci/tokio-api
        if: ${{ !cancelled() }}

  ecosystem:
    runs-on: ubuntu-latest
    container:
      image: rust:1.100-bookworm
      options: --security-opt seccomp=unconfined --init
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v6
      - run: apt-get update && apt-get install --yes --no-install-recommends nats-server postgresql redis-server
      - run: .ci/ecosystem --newest
