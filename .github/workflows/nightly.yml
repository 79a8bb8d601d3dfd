name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  # Advisories are published independently of our changes.
  deny:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v6
      - uses: EmbarkStudios/cargo-deny-action@v2

  # A new version of a dependency can make a user's project compile the library twice.
  features:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v6
      - run: cargo update
      - run: cargo test --test suite project_of_the_manual

  # `merge` accepts only the journals of one executable, and only that one replays the capsules exactly.
  build:
    runs-on: ubuntu-latest
    container: rust:1.100-bookworm
    timeout-minutes: 60
    outputs:
      # A shard that starts after midnight, or is repeated, must use the same seeds.
      date: ${{ steps.date.outputs.date }}
    steps:
      - uses: actions/checkout@v6
      - id: date
        run: echo "date=$(date -u +%F)" >>"$GITHUB_OUTPUT"
      - run: cargo build --profile dist --locked --bin steadfast
      - uses: actions/upload-artifact@v7
        with:
          name: steadfast
          path: target/dist/steadfast
          retention-days: 14

  # Runs every scenario with seeds that differ each night.
  sweep:
    needs: build
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4]
    runs-on: ubuntu-latest
    container:
      image: rust:1.100-bookworm
      options: --security-opt seccomp=unconfined --init
    timeout-minutes: 90
    env:
      DATE: ${{ needs.build.outputs.date }}
      SHARD: ${{ matrix.shard }}
      SHARDS: ${{ strategy.job-total }}
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: steadfast
      - run: chmod +x steadfast
      - run: ./steadfast run --date "$DATE" --for 1h --shard "$SHARD/$SHARDS" --journal "$SHARD.journal"
      - if: always()
        uses: actions/upload-artifact@v7
        with:
          name: shard-${{ matrix.shard }}
          path: |
            *.journal
            capsules
          overwrite: true

  # An assertion needs to hold in only one shard, so it is required here.
  merge:
    needs: [build, sweep]
    if: ${{ !cancelled() && needs.build.result == 'success' }}
    runs-on: ubuntu-latest
    timeout-minutes: 10
    steps:
      - uses: actions/download-artifact@v8
        with:
          merge-multiple: true
      - run: chmod +x steadfast
      - run: ./steadfast merge --require-assertions ./*.journal
