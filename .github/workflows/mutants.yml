name: Mutation scores and fuzzing

on:
  schedule:
    - cron: "43 4 * * 0"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  scores:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    defaults:
      run:
        # Enables `pipefail`.
        shell: bash
    steps:
      - uses: actions/checkout@v6
      - run: sudo apt-get update && sudo apt-get install --yes just
      - run: just mutation-scores | tee mutants.txt
      - name: Show the scores in the summary
        if: always()
        run: sed -n '/^--seconds expired/p; /^DOMAIN/,$p' mutants.txt | sed 's/^/    /' >>"$GITHUB_STEP_SUMMARY"
      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: mutants
          path: mutants.txt

  planted:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v6
      - run: tests/mutants/planted.sh
      - run: tests/mutants/unseen/sweep.py
        if: always()

  fuzz:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        target: [history, network, state, stored]
    steps:
      - uses: actions/checkout@v6
      - run: sudo apt-get update && sudo apt-get install --yes just
      - run: cargo install --debug --locked cargo-fuzz
      - run: just fuzz ${{ matrix.target }}
      - uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: fuzz-${{ matrix.target }}
          path: tests/fuzz/artifacts
