"""Serves a set in a Raft cluster of three nodes, adds values to it, and reads them back."""
import json, os, random, socket, socketserver, sys, time

HOSTS = ["db1", "db2", "db3"]


def event(**fields):
    print(json.dumps(fields), flush=True)


def serve(name):
    from pysyncobj import SyncObj, SyncObjConf, SyncObjException, batteries

    peers = [f"{host}:4321" for host in HOSTS if host != name]
    values, ballast = batteries.ReplSet(), batteries.ReplList()
    ballast.rawData().append(random.Random(0).randbytes(300_000))  # A snapshot has several chunks.
    config = SyncObjConf(logCompactionMinEntries=8)
    SyncObj(f"{name}:4321", peers, config, [values, ballast])

    class Handler(socketserver.StreamRequestHandler):
        def handle(self):
            try:
                if value := self.rfile.readline().decode().strip():
                    values.add(value, sync=True, timeout=10)
                    self.wfile.write(json.dumps(sorted(values.rawData() - {"barrier"})).encode())
            except (OSError, SyncObjException):
                pass

    socketserver.TCPServer.allow_reuse_address = True
    socketserver.ThreadingTCPServer(("", 8000), Handler).serve_forever()


def request(host, value):
    with socket.create_connection((host, 8000), 10) as link:
        link.sendall(f"{value}\n".encode())
        return json.load(link.makefile())


def add(host):
    end, number = time.monotonic() + 12, 0
    while time.monotonic() < end:
        value = f"{host}-{os.getenv('STEADFAST_INCARNATION', 1)}-{(number := number + 1)}"
        event(type="invoke", op="add", value=value)
        try:
            request(host, value)
            event(type="ok")
        except (OSError, ValueError) as error:
            event(type="info", error=str(error))
        time.sleep(0.1)


def read():
    time.sleep(8)  # The nodes reconnect and elect a leader.
    for host in HOSTS:
        event(type="invoke", op="read")
        event(type="ok", value=request(host, "barrier"))


{"serve": serve, "add": add, "read": read}[sys.argv[1]](*sys.argv[2:])
