#!/usr/bin/env python3
"""Runs the litmus tests of the simulator's ext4 model on real ext4. Needs root and e2fsprogs.

Each test mounts a temporary image on a loop device. A copy of the mounted image stands for a power
failure. Such a device neither tears nor reorders writes, so some allowed states never appear.
"""

import argparse
import collections
import concurrent.futures
import contextlib
import ctypes
import itertools
import mmap
import os
import pathlib
import random
import subprocess
import sys
import tempfile
import time

TABLE = pathlib.Path(__file__).resolve().parents[2] / "sim/src/run/disk/file_tree/tests/litmus.txt"
BLOCK = 4096
# The age in seconds at which data is written back: the default, which the table assumes, and ours.
DEFAULT_EXPIRY = 30
EXPIRY = int(pathlib.Path("/proc/sys/vm/dirty_expire_centisecs").read_text()) / 100
# The flags of sync_file_range(2), which starts writeback without a commit.
WRITE, WRITE_AND_WAIT = 2, 7
LIBC = ctypes.CDLL(None, use_errno=True)
LIBC.sync_file_range.argtypes = [ctypes.c_int, ctypes.c_int64, ctypes.c_int64, ctypes.c_uint]


def run(*command):
    result = subprocess.run(command, capture_output=True, text=True, timeout=60)
    if result.returncode != 0:
        sys.exit(f"error: {command[0]} failed: {result.stdout}{result.stderr}")


def read_table():
    blocks = (block for block in TABLE.read_text().split("\n\n") if "\nprogram: " in block)
    return [dict(line.split(": ", 1) for line in block.splitlines() if line[0] != "#") for block in blocks]


def expand(data):
    return data[-1:].encode() * int(data[:-1] or 0)


def describe(directory):
    def runs(path):
        groups = itertools.groupby(path.read_bytes().replace(b"\0", b"_"))
        return "".join(f"{len(list(group))}{chr(byte)}" for byte, group in groups)

    return " ".join(f"{path.name}={runs(path)}" for path in sorted(directory.iterdir())) or "-"


class Program:
    """The operations of the table, in a new directory with durable files."""

    def __init__(self, directory, files):
        directory.mkdir()
        for name, data in (file.split("=") for file in files.split()):
            (directory / name).write_bytes(expand(data))
        run("sync", "--file-system", directory)
        self.directory = directory
        self.descriptors = []
        self.start = time.monotonic()

    def open(self, name, flags=os.O_RDONLY):
        # Files stay open, because any close of a truncated file starts its writeback.
        self.descriptors.append(os.open(f"{self.directory}/{name}", flags))
        return self.descriptors[-1]

    def close(self):
        while self.descriptors:
            os.close(self.descriptors.pop())

    def perform(self, operation):
        match operation.split():
            case ["create", name]:
                self.open(name, os.O_WRONLY | os.O_CREAT)
            case ["append", name, data]:
                os.write(self.open(name, os.O_WRONLY | os.O_APPEND), expand(data))
            case ["overwrite", name, at, data]:
                os.pwrite(self.open(name, os.O_WRONLY), expand(data), int(at))
            case ["direct", name, at, data]:
                with mmap.mmap(-1, len(expand(data))) as aligned:
                    aligned.write(expand(data))
                    os.pwrite(self.open(name, os.O_WRONLY | os.O_DIRECT), aligned, int(at))
            case ["allocate", name, length]:
                os.posix_fallocate(self.open(name, os.O_WRONLY), 0, int(length))
            case ["truncate", name]:
                self.open(name, os.O_WRONLY | os.O_TRUNC)
            case ["close"]:
                self.close()
            case ["rename", old, new]:
                os.rename(self.directory / old, self.directory / new)
            case ["remove", name]:
                os.remove(self.directory / name)
            case ["sync", name]:
                os.fsync(self.open(name))
            case ["wait", second]:
                shift = EXPIRY - DEFAULT_EXPIRY if int(second) >= DEFAULT_EXPIRY else 0
                time.sleep(max(0, self.start + int(second) + shift - time.monotonic()))
            case _:
                sys.exit(f"error: unknown operation in {TABLE}: {operation}")

    def disturb(self, choices):
        """May start writeback and a commit early, as memory pressure and other programs do."""
        root = self.open("/")
        for name in sorted(os.listdir(self.directory)):
            length, flags = choices.choice([(0, WRITE), (0, WRITE), (0, WRITE_AND_WAIT), (BLOCK, WRITE_AND_WAIT)])
            if choices.random() < 0.5 and LIBC.sync_file_range(self.open(name), 0, length, flags) != 0:
                raise OSError(ctypes.get_errno(), "sync_file_range failed")
        if choices.random() < 0.6:
            os.fsync(root)


def recover(image, name):
    """Returns the state of a directory after a power failure."""
    # The copy is not atomic, so the writes in progress must end first.
    time.sleep(0.1)
    with tempfile.TemporaryDirectory() as folder:
        copy = f"{folder}/copy"
        run("cp", image, copy)
        run("e2fsck", "-y", "-E", "journal_only", copy)
        run("debugfs", "-R", f'rdump /{name} "{folder}"', copy)
        return describe(pathlib.Path(folder, name))


@contextlib.contextmanager
def mounted(options):
    with tempfile.TemporaryDirectory() as folder:
        image, mount = pathlib.Path(folder, "image"), pathlib.Path(folder, "mount")
        mount.mkdir()
        run("mkfs.ext4", "-b", str(BLOCK), "-E", "lazy_itable_init=0", image, "32M")
        run("mount", "-o", f"loop,{options}", image, mount)
        try:
            yield image, mount
        finally:
            # This also detaches the loop device.
            run("umount", mount)


def check(test, arguments):
    """Returns whether real ext4 agrees with a test, and the number of crashes that left each state."""
    operations = test["program"].split("; ")
    is_torn = "torn" in test
    allowed = test["torn" if is_torn else "plain"].split(" | ")
    choices = random.Random(test["name"])
    found = collections.Counter()
    with mounted(arguments.options) as (image, mount):
        for trial in range(1 if "wait" in test["program"] else arguments.trials):
            with contextlib.closing(Program(mount / str(trial), test.get("files", ""))) as program:
                end = choices.randint(1, len(operations)) if is_torn and trial % 2 else len(operations)
                for operation in operations[:end]:
                    program.perform(operation)
                    if is_torn:
                        program.disturb(choices)
                found[recover(image, str(trial))] += 1
    agrees = set(found) <= set(allowed) and (is_torn or allowed[0] in found)
    counts = [f"{state} ({found[state]})" for state in allowed]
    counts += [f"NOT ALLOWED: {state} ({count})" for state, count in found.items() if state not in allowed]
    return agrees, " | ".join(counts)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("filter", nargs="?", default="", help="run only the tests whose name contains this")
    parser.add_argument("--trials", type=int, default=60, help="crashes for each test that does not wait")
    parser.add_argument("--options", default="defaults", help="mount options")
    arguments = parser.parse_args()
    tests = [test for test in read_table() if arguments.filter in test["name"]]
    if not tests:
        parser.error("no test matches the filter")
    if EXPIRY != DEFAULT_EXPIRY:
        print(f"note: tests of writeback take {EXPIRY:.0f} s, because of vm.dirty_expire_centisecs", flush=True)
    failed = 0
    # With threads, the child processes of one test would briefly hold the files of another open.
    with concurrent.futures.ProcessPoolExecutor(6) as pool:
        for test, (agrees, counts) in zip(tests, pool.map(check, tests, itertools.repeat(arguments))):
            print(f"{'ok' if agrees else 'FAILED'}: {test['name']}\n    {counts}", flush=True)
            failed += not agrees
    print(f"{len(tests) - failed} passed, {failed} failed")
    sys.exit(failed > 0)


if __name__ == "__main__":
    main()
