#!/usr/bin/env python3
"""Counts the bugs of bugs.patch that a timed sweep catches, and prints only their IDs."""

import argparse
import json
import os
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
OUT = ROOT / "target/unseen"
AREAS = ["supervision", "registry", "coordination", "store", "actors", "stopping"]
# The short sweeps remove the bugs that fail or block most runs, which would hide the others.
SWEEPS = ["30s", "90s", "8m"]
# The number of seeds of one failure in which further bugs are searched for.
SEEDS_MAX = 12


def build():
    script = """
        rm -rf "$0/source" && mkdir "$0/source"
        git ls-files -z | xargs -0 tar -c | tar -x -m -C "$0/source"
        patch -s -p1 -d "$0/source" <tests/mutants/unseen/bugs.patch
        cd "$0/source" && cargo build --profile test --bin steadfast --target-dir ../build
    """
    subprocess.run(["sh", "-ec", script, OUT], cwd=ROOT, check=True)
    return OUT / "build/debug/steadfast"


def run(bugs, *arguments):
    fixed = "--no-config --shrink 0 --jobs 1 --watchdog 20 --format json".split()
    return subprocess.run(
        [COMMAND, "run", *fixed, "--out", OUT / "capsules", *arguments],
        env={**os.environ, "STEADFAST_PLANTED": ",".join(bugs)},
        capture_output=True,
    )


def culprit(bugs, fails):
    """Returns a bug that fails a run alone, or None if only a combination does."""
    while len(bugs) > 1:
        halves = bugs[: len(bugs) // 2], bugs[len(bugs) // 2 :]
        bugs = next((half for half in halves if fails(half)), [])
    return bugs[0] if bugs else None


OUT.mkdir(parents=True, exist_ok=True)
parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("command", nargs="?", help="a build with the patch; by default, one is made")
parser.add_argument("--numbers", default="123456", help="the bugs of each area, such as 56")
options = parser.parse_args()
COMMAND = options.command or build()
bugs = [f"{area}_{number}" for area in AREAS for number in options.numbers]
left, alarms = list(bugs), []
for length in SWEEPS:
    before = sum(os.times()[2:4])
    sweep = json.loads(run(left, "--for", length).stdout)
    seconds = sum(os.times()[2:4]) - before
    print(f"{sweep['total']['runs']} runs in {seconds:.0f} CPU seconds", flush=True)
    for failure in sweep["failures"]:
        for seed in failure["seeds"][:SEEDS_MAX]:
            arguments = failure["scenario"], "--seeds", str(seed)

            def fails(bugs):
                return run(bugs, *arguments).returncode != 0

            while fails(left):
                if fails([]):
                    alarms.append(f"seed {seed} of {failure['scenario']}")
                    break
                bug = culprit(left, fails)
                if bug is None:
                    break
                left.remove(bug)
                print("caught:", bug, flush=True)
print(f"{len(bugs) - len(left)} of {len(bugs)} caught; survivors:", *left)
if alarms:
    sys.exit(f"error: these fail without a bug: {', '.join(alarms)}")
