name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  ci:
    runs-on: ubuntu-latest
    # The script installs the servers and the browser from Debian's packages.
    container:
      image: rust:1.100-bookworm
      # Docker's default seccomp profile rejects `personality(ADDR_NO_RANDOMIZE)`, which process
      # hosts need to replay a run. Without `--init`, process 1 does not reap orphans.
      # The tests of real sockets write to `/proc/sys` in a network namespace of their own.
      options: --security-opt seccomp=unconfined --security-opt systempaths=unconfined --security-opt apparmor=unconfined --cap-add SYS_ADMIN --init
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v6
      # Git refuses a repository of another user, and the runner's is not the container's.
      - run: chown -R "$(id -u)" .
      - run: .ci/run
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: capsules
          path: ~/.cache/steadfast-ci/target/capsules
          if-no-files-found: ignore

  # Checks the licenses, sources and advisories of dependencies.
  deny:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v6
      - uses: EmbarkStudios/cargo-deny-action@v2

  # Documents and tests the packages as they would be published.
  packages:
    runs-on: ubuntu-latest
    container:
      image: rust:1.100-bookworm
      options: --security-opt seccomp=unconfined --init
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v6
      - run: .ci/packages

  # Tests and documents the build for projects that use only the simulator.
  without-library:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v6
      - run: cargo test --locked -p stock -p steadfast-libraries
      - run: cargo doc --locked -p steadfast-tokio -p steadfast-sim --no-default-features --no-deps
