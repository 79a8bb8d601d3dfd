#!/usr/bin/env python3
"""Runs a sweep with the arguments of `steadfast run`, and prints the library's unreached code."""

import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
SOURCES = (ROOT / "core/src", ROOT / "core/base/src")
TARGET = ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "coverage"

# The code that needs a real operating system, and the test suites.
EXCLUDED = (
    "control/",
    "runtime/contract/",
    "runtime/tls_files.rs",
    "runtime/tokio/",
    "status/http/",
    "store/contract/",
    "store/etcd/client/",
    "system/backup_file.rs",
    "system/credentials/",
    "system/offline.rs",
    "system/production.rs",
    "system/tls.rs",
)


def output(*command):
    return subprocess.check_output(command, cwd=ROOT, text=True)


def llvm_tool(name):
    """Returns rustup's tool, or one on the PATH. Profile formats change with the version of LLVM."""
    version = re.search(r"LLVM version: (\d+)", output("rustc", "-vV"))[1]
    rustup = Path(output("rustc", "--print", "target-libdir").strip()).with_name("bin")
    tool = shutil.which(name, path=rustup) or shutil.which(f"{name}-{version}")
    return tool or sys.exit(
        f"error: cannot find {name}-{version}: run `rustup component add llvm-tools`"
    )


def build():
    subprocess.check_call(
        ["cargo", "build", "--bin", "steadfast", "--target-dir", TARGET, "--profile", "test"]
        + ["--config", "profile.test.package.steadfast.opt-level=0"]
        + ["--config", "profile.test.package.steadfast-base.opt-level=0"]
        # The linker would omit a unit that is never called, and with it the unreached regions.
        + ["--config", "profile.test.package.steadfast.codegen-units=1"]
        + ["--config", "profile.test.package.steadfast-base.codegen-units=1"],
        cwd=ROOT,
        env=os.environ | {"RUSTC_WORKSPACE_WRAPPER": str(ROOT / "tests/coverage/rustc")},
    )
    return TARGET / "debug/steadfast"


def sweep(command, profiles):
    """Runs the sweep, and returns its exit code."""
    shutil.rmtree(profiles, ignore_errors=True)
    profiles.mkdir()
    # A forked run ends with `_exit` or a signal, so it never writes a profile. With `%c`, all
    # processes increment the same counters in a mapped file.
    environment = os.environ | {"LLVM_PROFILE_FILE": str(profiles / "%m%c.profraw")}
    return subprocess.call([command, "run", *sys.argv[1:]], env=environment, stdout=sys.stderr)


def unreached(regions, lines):
    """Joins consecutive unreached regions, up to the next function or match arm."""
    ranges, is_open = [], False
    for line, column, count in regions:
        if count == 0:
            if is_open and (line == ranges[-1][2] or not re.search(r"\bfn |=>", lines[line - 1])):
                ranges[-1][2] = line
            else:
                ranges.append([line, column, line])
        is_open = count == 0
    return ranges


def report(files):
    total = missed = 0
    for file in files:
        path = Path(file["filename"])
        inner = [path.relative_to(source) for source in SOURCES if path.is_relative_to(source)]
        if not inner or str(inner[0]).startswith(EXCLUDED):
            continue
        # A segment has the sum of the counts in all instances of a generic function.
        regions = [
            (line, column, count)
            for line, column, count, has_count, is_entry, _ in file["segments"]
            if has_count and is_entry
        ]
        zeros = sum(count == 0 for *_, count in regions)
        total, missed = total + len(regions), missed + zeros
        if zeros:
            print(f"{path.relative_to(ROOT)}: {zeros} of {len(regions)} regions")
        lines = path.read_text(encoding="utf-8").split("\n")
        for first, column, last in unreached(regions, lines):
            place = f"{first}:{column}" + (f"-{last}" if last > first else "")
            print(f"  {place:<12} {lines[first - 1].strip()}")
    if missed == total:
        sys.exit("error: the profile has no counts for the library")
    print(f"unreached: {missed} of {total} regions")


def main():
    profdata, cov = llvm_tool("llvm-profdata"), llvm_tool("llvm-cov")
    command, profiles = build(), TARGET / "profiles"
    code = sweep(command, profiles)
    # Only a usage error leaves nothing to report.
    if code != 2:
        merged = profiles / "merged.profdata"
        output(profdata, "merge", "--sparse", "-o", merged, *profiles.glob("*.profraw"))
        options = ["--skip-functions", "--skip-expansions", f"--instr-profile={merged}"]
        report(json.loads(output(cov, "export", *options, command, *SOURCES))["data"][0]["files"])
    return code


if __name__ == "__main__":
    try:
        sys.exit(main())
    except subprocess.CalledProcessError as error:
        sys.exit(f"error: {error.cmd[0]} exited with code {error.returncode}")
