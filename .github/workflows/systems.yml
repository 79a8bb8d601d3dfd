name: Real systems

on:
  schedule:
    - cron: "17 3 * * 6"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  systems:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    container:
      # docs/bugs.md states the versions of Debian 12.
      image: rust:bookworm
      # Process hosts use ptrace, and disable the randomization of addresses.
      options: --cap-add SYS_PTRACE --security-opt seccomp=unconfined
    steps:
      - uses: actions/checkout@v6
      - name: Install the systems
        run: |
          apt-get update
          .ci/systems --packages | xargs apt-get install --yes --no-install-recommends python3-venv
          python3 -m venv /opt/venv
          /opt/venv/bin/pip install ZODB==6.4 duckdb==2.0.1 pysyncobj==0.3.17 chromadb==1.5.9
      - run: cargo build --release --locked
      - run: PATH="/opt/venv/bin:$PATH" .ci/systems target/release/steadfast
      - uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: capsules
          path: target/capsules
