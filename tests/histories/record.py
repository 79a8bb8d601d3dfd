#!/usr/bin/env python3
"""Records the histories in this directory from a temporary etcd, and decides their verdicts.

With `--verify`, only checks `verdicts.txt` against the existing files.
"""

import base64
import functools
import http.client
import json
import random
import re
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path

DIRECTORY = Path(__file__).parent
TIMEOUT = 0.5

# Name, clients, operations per client, whether reads may be stale, and whether etcd is paused.
RUNS = [
    ("register_concurrent", 5, 12, False, False),
    ("register_timeouts", 5, 12, False, True),
    ("register_stale", 5, 12, True, False),
    ("register_stale_timeouts", 5, 12, True, True),
    ("kv_concurrent", 3, 15, False, False),
    ("kv_stale", 3, 15, True, False),
]


def encode(text):
    return base64.b64encode(str(text).encode()).decode()


class Client:
    """A client of etcd's JSON gateway. A stale one reads at the last revision that it has seen."""

    def __init__(self, port, is_stale=False, timeout=TIMEOUT):
        self.port, self.is_stale, self.timeout, self.revision = port, is_stale, timeout, 0

    def post(self, method, body):
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=self.timeout)
        try:
            connection.request("POST", f"/v3/kv/{method}", json.dumps(body))
            response = json.load(connection.getresponse())
        finally:
            connection.close()
        if "header" not in response:
            raise OSError(response)
        self.revision = int(response["header"]["revision"])
        return response

    def get(self, key):
        revision = self.revision if self.is_stale else 0
        entries = self.post("range", {"key": encode(key), "revision": revision}).get("kvs")
        return base64.b64decode(entries[0].get("value", "")).decode() if entries else None

    def put(self, key, value):
        self.post("put", {"key": encode(key), "value": encode(value)})

    def cas(self, key, old, new):
        compare = {"target": "VALUE", "value": encode(old)}
        if old is None:
            compare = {"target": "VERSION", "version": 0}
        put = {"request_put": {"key": encode(key), "value": encode(new)}}
        transaction = {"compare": [{"key": encode(key), **compare}], "success": [put]}
        return self.post("txn", transaction).get("succeeded", False)


def register_operation(client, name, process, rng, log):
    """Performs one operation, logged as by Jepsen. Returns False if its outcome is unknown."""
    function = rng.choice(["read", "read", "write", "cas"])
    old, new = rng.randrange(5), rng.randrange(5)
    value = {"read": "nil", "write": new, "cas": f"[{old} {new}]"}[function]

    def event(kind, value):
        log.append(f"INFO  jepsen.util - {process}\t:{kind}\t:{function}\t{value}\n")

    event("invoke", value)
    try:
        if function == "read":
            event("ok", client.get(name) or "nil")
        elif function == "write":
            client.put(name, new)
            event("ok", value)
        else:
            event("ok" if client.cas(name, old, new) else "fail", value)
    except OSError:
        event("fail" if function == "read" else "info", ":timed-out")
        return function == "read"
    return True


def kv_operation(client, name, process, rng, log):
    """Performs one operation, logged as EDN."""
    function, key = rng.choice(["get", "get", "put", "append"]), rng.choice("ab")
    path = f"{name}/{key}"
    text = None if function == "get" else f"<{rng.randrange(1000)}>"

    def event(kind, text):
        value = "nil" if text is None else f'"{text}"'
        fields = f':process {process}, :type :{kind}, :f :{function}, :key "{key}", :value {value}'
        log.append(f"{{{fields}}}\n")

    event("invoke", text)
    if function == "get":
        text = client.get(path) or ""
    elif function == "put":
        client.put(path, text)
    else:
        while not client.cas(path, old := client.get(path), (old or "") + text):
            pass
    event("ok", text)
    return True


def record(etcd, port, name, clients, count, is_stale, has_pause):
    log = []
    operation = kv_operation if name.startswith("kv") else register_operation

    def work(process):
        rng = random.Random(f"{name}/{process}")
        client = Client(port, is_stale, TIMEOUT if has_pause else 30)
        is_pauser = has_pause and process == 0
        for number in range(count):
            if is_pauser and number == count // 3:
                etcd.send_signal(signal.SIGSTOP)
                threading.Timer(TIMEOUT * 1.5, etcd.send_signal, [signal.SIGCONT]).start()
            if not operation(client, name, process, rng, log):
                # The operation may still take effect, so the client continues as a new process.
                process += clients

    threads = [threading.Thread(target=work, args=[number]) for number in range(clients)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    path_of(name).write_text("".join(log))


def path_of(name):
    return DIRECTORY / (name + (".txt" if name.startswith("kv") else ".log"))


def parse(path):
    """Returns the operations by key, as (start, end, outcome, function, argument, result)."""
    pending, keys = {}, {}
    for index, line in enumerate(path.read_text().splitlines()):
        if path.suffix == ".log":
            process, kind, function, value = line.split(" - ")[1].replace(":", "").split("\t")
            key, value = "", "" if value == "nil" else value
        else:
            pattern = r'{:process (\d+), :type :(\w+), :f :(\w+), :key "(.*)", :value "?(.*?)"?}'
            process, kind, function, key, value = re.fullmatch(pattern, line).groups()
        if kind == "invoke":
            pending[process] = index, value
            continue
        start, argument = pending.pop(process)
        end = float("inf") if kind == "info" else index
        if (kind, function) != ("fail", "read"):
            keys.setdefault(key, []).append((start, end, kind, function, argument, value))
    assert not pending, "every operation has a result"
    return keys


def apply(state, kind, function, argument, result):
    """Returns the next state, or None if the operation cannot have this outcome."""
    if function in ("read", "get"):
        return state if state == result else None
    if function == "cas":
        old, new = argument.strip("[]").split()
        if kind == "fail":
            return state if state != old else None
        return new if state == old else None
    return state + argument if function == "append" else argument


def is_linearizable(operations):
    """Tries every order that respects real time. Indeterminate operations may be left out."""

    @functools.cache
    def search(rest, state):
        if all(operation[2] == "info" for operation in rest):
            return True
        first_end = min(operation[1] for operation in rest)
        steps = ((each, apply(state, *each[2:])) for each in rest if each[0] < first_end)
        return any(after is not None and search(rest - {each}, after) for each, after in steps)

    return search(frozenset(operations), "")


def verdict(path):
    holds = all(map(is_linearizable, parse(path).values()))
    return "linearizable" if holds else "not-linearizable"


def record_all():
    with socket.create_server(("127.0.0.1", 0)) as a, socket.create_server(("127.0.0.1", 0)) as b:
        port, peer_port = a.getsockname()[1], b.getsockname()[1]
    url = f"http://127.0.0.1:{port}"
    with tempfile.TemporaryDirectory() as data:
        command = ["etcd", "--data-dir", data, "--listen-client-urls", url]
        command += ["--advertise-client-urls", url]
        command += ["--listen-peer-urls", f"http://127.0.0.1:{peer_port}"]
        etcd = subprocess.Popen(command, stderr=subprocess.DEVNULL)
        try:
            for _ in range(100):
                try:
                    Client(port).put("ready", "")
                    break
                except OSError:
                    time.sleep(0.2)
            else:
                sys.exit("etcd did not start")
            for run in RUNS:
                record(etcd, port, *run)
        finally:
            etcd.kill()
            etcd.wait()


if __name__ == "__main__":
    is_verifying = sys.argv[1:] == ["--verify"]
    if not is_verifying:
        record_all()
    verdicts = "".join(f"{name} {verdict(path_of(name))}\n" for name, *_ in RUNS)
    for line, (_, _, _, is_stale, _) in zip(verdicts.splitlines(), RUNS):
        if line.endswith(" not-linearizable") != is_stale:
            sys.exit(f"unexpected verdict, record again: {line}")
    if not is_verifying:
        (DIRECTORY / "verdicts.txt").write_text(verdicts)
    elif verdicts != (DIRECTORY / "verdicts.txt").read_text():
        sys.exit(f"verdicts.txt should be:\n{verdicts}")
