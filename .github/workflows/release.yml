name: Release

on:
  push:
    tags: ["v*"]
  # On a branch, this builds and tests the archives without creating a release.
  workflow_dispatch:

permissions:
  contents: read

jobs:
  archives:
    strategy:
      fail-fast: false
      matrix:
        # An executable built on the runner itself would need the runner's newer glibc.
        include:
          - { runner: ubuntu-24.04, container: "rust:1.100-bookworm" }
          - { runner: ubuntu-24.04-arm, container: "rust:1.100-bookworm" }
          - { runner: macos-15 }
    runs-on: ${{ matrix.runner }}
    container: ${{ matrix.container }}
    timeout-minutes: 150
    steps:
      - uses: actions/checkout@v6
      - name: Check that the tag matches the version
        if: github.ref_type == 'tag'
        run: grep -Fx "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - run: rustup component add llvm-tools
        if: runner.os == 'Linux'
      - run: .ci/dist
      - name: Run a sweep from the archive
        run: |
          tar -xzf target/archives/steadfast-scenarios-*.tgz -C "$RUNNER_TEMP"
          cd "$RUNNER_TEMP"/steadfast-scenarios-*/
          ./steadfast run --seeds 0..10
      - name: Check that glibc 2.34 is enough, as docs/installing.md states
        if: runner.os == 'Linux'
        run: |
          objdump -T target/*/dist/steadfast target/*/dist/steadfastctl >symbols
          ! grep -E 'GLIBC_2\.(3[5-9]|[4-9][0-9])' symbols
      - uses: actions/upload-artifact@v7
        with:
          name: ${{ matrix.runner }}
          path: target/archives/*.tgz*
          if-no-files-found: error

  # A separate job, so that no build script of a dependency runs with write access.
  release:
    if: github.ref_type == 'tag'
    needs: archives
    runs-on: ubuntu-latest
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          merge-multiple: true
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --title "$GITHUB_REF_NAME" --notes "" ./*.tgz*
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
