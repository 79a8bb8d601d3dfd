#!/usr/bin/python3
"""A service that stores orders in PostgreSQL. Its retry has a bug, which `--idempotent` fixes."""
import json, select, socketserver, sys, time
import psycopg2
from psycopg2.extensions import POLL_OK, POLL_READ

UNIQUE = "UNIQUE" if "--idempotent" in sys.argv else ""
db = None


def wait():
    """Waits for the database's response, with a timeout."""
    while (state := db.poll()) != POLL_OK:
        readers, writers = ([db], []) if state == POLL_READ else ([], [db])
        if not any(select.select(readers, writers, [], 0.3)):
            raise TimeoutError("the database did not respond")


def execute(statement, *values):
    """Runs a statement, and repeats it on a new connection after an error or a timeout."""
    global db
    while True:
        try:
            if not db:
                db = psycopg2.connect(host="db", user="postgres", async_=True)
                wait()
            cursor = db.cursor()
            cursor.execute(statement, values)
            wait()
            return cursor.fetchall() if cursor.description else []
        except (psycopg2.Error, TimeoutError) as error:
            print("retrying", *values, "after an error:", error, file=sys.stderr)
            db = None
            time.sleep(0.5)


class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        request = self.rfile.readline().decode().split()
        if request == ["list"]:
            response = [number for (number,) in execute("SELECT number FROM orders")]
        elif request:
            response = execute("INSERT INTO orders VALUES (%s) ON CONFLICT DO NOTHING", request[1])
        else:
            return
        self.wfile.write(json.dumps(response).encode() + b"\n")


execute(f"CREATE TABLE IF NOT EXISTS orders (number integer {UNIQUE})")
socketserver.TCPServer.allow_reuse_address = True
socketserver.TCPServer(("0.0.0.0", 8000), Handler).serve_forever()
