#!/usr/bin/python3
"""Places orders at the shop, and lists them."""
import json, socket, sys, time


def event(**fields):
    print(json.dumps(fields), flush=True)


def request(line):
    with socket.create_connection(("shop", 8000), 10) as connection:
        connection.sendall(line.encode() + b"\n")
        return json.loads(connection.makefile().readline())


if sys.argv[1] == "order":
    for number in range(12):
        event(type="invoke", op="add", value=number)
        try:
            request(f"order {number}")
            event(type="ok")
        except (OSError, ValueError) as error:
            event(type="info", error=str(error))
        time.sleep(0.25)
else:
    event(type="invoke", op="read")
    event(type="ok", value=request("list"))
