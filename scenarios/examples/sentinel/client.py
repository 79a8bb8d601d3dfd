#!/usr/bin/python3
"""Adds numbers to a set on the primary that Sentinel names, and reads them back."""
import json, random, sys, time
from redis import Redis, RedisError

sentinels = [Redis(f"redis{number}", 26379, socket_timeout=0.5) for number in (1, 2, 3)]


def event(**fields):
    print(json.dumps(fields), flush=True)


def primary(sentinel):
    return Redis(sentinel.sentinel_master("main")["ip"], socket_timeout=0.5)


def is_settled():
    """Returns whether all sentinels know the whole cluster, and both replicas follow one primary."""
    views = [sentinel.sentinel_master("main") for sentinel in sentinels]
    known = {(view["ip"], view["num-slaves"], view["num-other-sentinels"]) for view in views}
    replication = primary(sentinels[0]).info("replication")
    return known == {(views[0]["ip"], 2, 2)} and replication["connected_slaves"] == 2


def wait():
    while not is_settled():
        time.sleep(1)


def add():
    for value in range(40):
        event(type="invoke", op="add", value=value)
        try:
            primary(random.choice(sentinels)).sadd("numbers", value)
            event(type="ok")
        except RedisError as error:
            event(type="info", error=str(error))
        time.sleep(0.25)


def read():
    wait()
    event(type="invoke", op="read")
    event(type="ok", value=sorted(map(int, primary(sentinels[0]).smembers("numbers"))))


{"wait": wait, "add": add, "read": read}[sys.argv[1]]()
