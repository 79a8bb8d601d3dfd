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
    # Debian packages both etcd and Chromium.
    container: rust:1.95-bookworm
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - run: apt-get update && apt-get install --yes --no-install-recommends etcd-server chromium prometheus
      - run: .ci/run
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: capsules
          path: target/capsules
          if-no-files-found: ignore
