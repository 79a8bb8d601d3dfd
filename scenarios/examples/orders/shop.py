#!/usr/bin/python3
"""A service that stores orders in PostgreSQL. Its retry has a bug, which `--idempotent` fixes."""
import json, sys, time
from contextlib import closing
from socketserver import StreamRequestHandler, ThreadingTCPServer
import psycopg2

UNIQUE = "UNIQUE" if "--idempotent" in sys.argv else ""


def execute(statement, *values):
    """Runs a statement, and repeats it after a connection error or a timeout."""
    while True:
        try:
            with closing(psycopg2.connect(host="db", user="postgres", connect_timeout=2)) as db:
                db.autocommit = True
                cursor = db.cursor()
                cursor.execute(statement, values)
                return cursor.fetchall() if cursor.description else []
        except psycopg2.OperationalError as error:
            print("retrying after an error:", str(error).splitlines()[0], file=sys.stderr)
            time.sleep(0.5)


class Handler(StreamRequestHandler):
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
ThreadingTCPServer.allow_reuse_address = True
ThreadingTCPServer(("0.0.0.0", 8000), Handler).serve_forever()
