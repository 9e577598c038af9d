"""One small request or process at a time, and servers that have nothing to do."""
import json
import os
import socket
import time
from collections.abc import Callable, Collection

from parts.survey.meter import PEER_MEMCACHED, REDIS, Process, Survey, end, has, until
from parts.survey.ports import measure_memcached, web_of
from parts.survey.samples import entry, key, value

Request = tuple[str, str, str | None]
REST_S = 2


def values_from(first: int, count: int) -> dict[str, str]:
    return {key(i): value(i) for i in range(first, first + count)}


def post(path: str, body: object) -> Request:
    return "POST", path, json.dumps(body)


# The name of a row, its reference, the items of one request, and the request with a number.
HTTP_ROWS: list[tuple[str, str, int, Callable[[int], Request]]] = [
    ("put", "load, one at a time", 1, lambda i: ("PUT", f"/key/{key(i)}", value(i))),
    ("get", "load, reads", 1, lambda i: ("GET", f"/key/{key(i)}", None)),
    ("publish", "load, one at a time", 1, lambda i: ("POST", "/topic/a/messages", value(i))),
    ("read a message", "load, reads", 1, lambda i: ("GET", f"/topic/a/messages?from={i}&limit=1", None)),
    ("txn of 1", "load, one at a time", 1, lambda i: post("/txn", {"set": values_from(i, 1)})),
    ("128 keys at once", "load", 128, lambda i: post("/key", values_from(i, 128))),
    ("txn of 128", "load", 128, lambda i: post("/txn", {"set": values_from(i, 128)})),
    ("txn of 64 ifs and sets", "load", 128, lambda i: post(
        "/txn", {"if": [{"key": name, "exists": True} for name in values_from(i, 64)], "set": values_from(i, 64)})),
    ("txn of 127 publishes", "load", 127, lambda i: post("/txn", {"publish": [{"topic": "a", "value": value(j)} for j in range(127)]})),
    ("128 gets at once", "memcached multi-get", 128, lambda i: post("/keys", list(values_from(i, 128)))),
]


def is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def doors(survey: Survey, count: int) -> None:
    """An item is a key."""
    if has("memcached"):
        peer = survey.peers.sp("memcached", "-l", "127.0.0.1", "-p", PEER_MEMCACHED, *(["-u", "root"] if os.getuid() == 0 else []))
        until(lambda: is_listening(PEER_MEMCACHED))
        measure_memcached(survey, PEER_MEMCACHED, count, "real memcached ")
        end(peer)
    cluster = survey.start()
    survey.load("load, one at a time", count, "-size 100 -clients 1")
    survey.load("load, reads", count, "-size 100 -clients 1 -reads 1")
    survey.load("load", 30 * count)
    measure_memcached(survey, cluster.door("-memcached"), count, "memcached ", "real memcached ")
    # memcached itself writes nothing to a disk.
    survey.rows["memcached set"].reference = "load, one at a time"
    survey.rows["memcached set, pipelined"].reference = "load"
    web = web_of(survey)
    for name, reference, each, request in HTTP_ROWS:
        requests = count if each == 1 else count // 10
        with survey.measured(f"HTTP {name}", requests * each, reference):
            for i in range(requests):
                web.call(*request(i))
    with survey.measured("HTTP get, new connections", count // 3, "HTTP get"):
        for i in range(count // 3):
            web.link.close()
            web.call("GET", f"/key/{key(i)}")


def clocks(survey: Survey, count: int) -> None:
    """Keys that expire, and timers. Firing and expiry count from before they are set."""
    def schedule(after: str) -> None:
        web = web_of(survey)
        for first in range(0, count, 100):
            web.call(*post("/txn", {"publish": [
                {"topic": "t", "value": text, "after": after, "timer": name} for name, text in values_from(first, 100).items()]}))

    def count_fired() -> int:
        return int(json.loads(web_of(survey).call("GET", "/topic/t/offsets?at=end"))["partitions"][0]["offset"])

    survey.start()
    survey.write("dump", map(entry, range(count)))
    survey.run("import", count, "Client import <dump")
    survey.write("dump", (entry(i, ',"ttl":2') for i in range(count)))
    with survey.measured("keys set and expired", count, "import"):
        survey.shell("Client import <dump")
        until(lambda: json.loads(survey.shell("Client status -o json"))["nodes"][0]["state_bytes"] < 1000, 1)
    with survey.measured("timers set", count, "import"):
        schedule("1h")
    survey.run("timer list", count, f"Client timer list t -limit {count}", "import", lines=count)
    survey.run("timer cancel -all", count, "Client timer cancel t -all", "import")
    with survey.measured("timers set and fired", count, "import"):
        schedule("1s")
        until(lambda: count_fired() >= count, 0.5)


def shell(survey: Survey, count: int) -> None:
    """A process for each item."""
    def in_turn(name: str, line: str, reference: str = "") -> None:
        survey.run(name, few, f"for i in $(seq {few}); do {line}; done", reference)

    def at_once(name: str, line: str, reference: str = "") -> None:
        survey.run(name, few, f"for i in $(seq {few}); do {line} & done; wait", reference)

    few = count // 5
    survey.write("values", map(value, range(count)))
    survey.run("xargs true", count, "xargs -d '\\n' -n 1 true <values")
    if has("redis-server", "redis-cli"):
        peer = survey.redis()
        in_turn("redis-cli get", f"redis-cli -p {REDIS} get a")
        end(peer)
    if has("etcd", "etcdctl"):
        peer = survey.etcd()
        in_turn("etcdctl get", "etcdctl get up")
        in_turn("etcdctl lock", "etcdctl lock l true")
        at_once("etcdctl lock, all at once", "etcdctl lock l true")
        end(peer)
    survey.start()
    survey.shell("Client set a 1 && Client publish jobs <values")
    for words in "get a", "set a 1", "publish t 1", "status", "-version":
        in_turn(f"Client {words.split()[0]}", f"Client {words}", "etcdctl get")
    in_turn("lock", "Client lock l -- true", "etcdctl lock")
    at_once("lock, all at once", "Client lock l -- true", "etcdctl lock, all at once")
    survey.run("work", count, "Client work jobs -consumer a -stop-at-end -- true", "xargs true")
    survey.run("work -parallel 8", count, "Client work jobs -consumer b -parallel 8 -stop-at-end -- true", "xargs true")


def idle(survey: Survey, topics: int) -> None:
    """An item is a start, or a second. In the last row, each topic has a work queue with a job that is running."""
    def rest(name: str, servers: Collection[Process], reference: str = "") -> None:
        time.sleep(REST_S)
        survey.settle()
        began = time.monotonic()
        with survey.measured(name, 1, reference, servers) as row:
            time.sleep(2 * REST_S)
        row.items = round(time.monotonic() - began, 1)

    for name, programs, start in ("redis", ["redis-server", "redis-cli"], survey.redis), ("etcd", ["etcd", "etcdctl"], survey.etcd):
        if has(*programs):
            with survey.measured(f"{name} starts", 1):
                peer = start()
            rest(name, [peer])
            end(peer)
    with survey.measured("DiskStorage starts", 1, "etcd starts"):
        survey.start("-slots", "1000", kind="DiskStorage")
    survey.stop_clusters()
    with survey.measured("Kvstore starts", 1, "etcd starts"):
        survey.start()
    rest("one replica", survey.servers(), "etcd")
    survey.stop_clusters()
    survey.start(voters=3)
    with survey.measured("Logger starts", 1, "etcd starts", []):
        survey.add_logger()
    rest("three and a Logger", survey.servers(), "one replica")
    web = web_of(survey)
    for i in range(topics):
        web.call("POST", f"/topic/t{i}/messages", "1")
        web.call("POST", f"/topic/t{i}/consumer/c/take?lease=3600")
    time.sleep(2 * REST_S)
    rest("the same with topics", survey.servers(), "three and a Logger")
