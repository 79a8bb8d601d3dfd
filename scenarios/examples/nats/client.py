#!/usr/bin/python3
"""Publishes numbers to a JetStream stream with three replicas, and reads them back."""
import base64, json, random, socket, sys, time


def event(**fields):
    print(json.dumps(fields), flush=True)


def request(subject, body):
    """Returns the response of a random server, or raises OSError."""
    body = json.dumps(body)
    with socket.create_connection((f"nats{random.randint(1, 3)}", 4222), 0.5) as connection:
        inbox = f"inbox.{random.getrandbits(60)}"
        publish = f"PUB {subject} {inbox} {len(body)}\r\n{body}\r\n"
        connection.sendall(f'CONNECT {{"verbose":false}}\r\nSUB {inbox} 1\r\n{publish}'.encode())
        lines = connection.makefile()
        for line in lines:
            if line.startswith("MSG "):
                response = json.loads(lines.readline())
                if "error" in response:
                    raise OSError(response["error"]["description"])
                return response
    raise OSError("connection closed")


def retry(subject, body):
    while True:
        try:
            return request(subject, body)
        except OSError as error:
            print(subject, error, file=sys.stderr)
            time.sleep(0.5)


def create():
    """Returns the state of the stream, which it creates unless it exists."""
    stream = {"name": "S", "subjects": ["numbers"], "num_replicas": 3}
    return retry("$JS.API.STREAM.CREATE.S", stream)["state"]


def publish():
    for value in range(20):
        event(type="invoke", op="add", value=value)
        try:
            request("numbers", value)
            event(type="ok")
        except OSError as error:
            event(type="info", error=str(error))
        time.sleep(0.25)


def read():
    event(type="invoke", op="read")
    sequence = range(1, create()["last_seq"] + 1)
    responses = [retry("$JS.API.STREAM.MSG.GET.S", {"seq": number}) for number in sequence]
    event(type="ok", value=[int(base64.b64decode(it["message"]["data"])) for it in responses])


{"create": create, "publish": publish, "read": read}[sys.argv[1]]()
