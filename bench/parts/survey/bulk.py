"""Many keys or messages at once."""
import json
import random
import socket
import sys

from parts.survey.meter import REDIS, Survey, end, has
from parts.survey.ports import web_of
from parts.survey.samples import entry, key, keyed, redis_set, value

LARGE_VALUES = 64
# The name of a row, its topic, its header Accept, and its reference. The clients for JavaScript and Python ask for sparse ids.
STREAMS = [
    ("HTTP stream", "k", "", "HTTP pages"),
    ("HTTP stream, 256 partitions", "wide", "", "HTTP stream"),
    ("HTTP stream, 256 partitions, sparse ids", "wide", "text/event-stream;ids=sparse", "HTTP stream"),
]
PAGES = """import http.client, sys
web, after = http.client.HTTPConnection("127.0.0.1", int(sys.argv[1])), ""
while after is not None:
    web.request("GET", "/key?prefix=user/&limit=10000" + (after and "&after=" + after))
    response = web.getresponse()
    response.read()
    after = response.getheader("X-Chorus-More")"""


def keys(survey: Survey, count: int) -> None:
    run = survey.run
    survey.write("dump", map(entry, range(count)))
    run("jq", count, "jq -c . dump")
    if has("redis-server", "redis-cli"):
        peer = survey.redis()
        survey.write("resp", map(redis_set, range(count)))
        run("redis --pipe", count, f"redis-cli -p {REDIS} --pipe <resp")
        run("redis --scan", count, f"redis-cli -p {REDIS} --scan", lines=count)
        end(peer)
    cluster = survey.start()
    run("import", count, "Client import <dump", "load")
    run("import -dry-run", count, "Client import -dry-run <dump", "jq")
    run("ls, the first", count, "Client ls", "redis --scan", lines=count)
    run("ls", count, "Client ls", "redis --scan", lines=count)
    run("get -prefix", count, "Client get -prefix user/", "HTTP pages", lines=count)
    run("export", count, "Client export", "HTTP pages", lines=count)
    survey.write("pages.py", [PAGES])
    run("HTTP pages", count, f"{sys.executable} -S pages.py {cluster.door('-http')}")
    web = web_of(survey)
    with survey.measured("HTTP 10 by prefix", 1000, "HTTP get"):
        for i in range(1000):
            web.call("GET", f"/key?prefix={key(i)[:9]}&limit=10")
    with survey.measured("HTTP get", 1000):
        for i in range(1000):
            web.call("GET", f"/key/{key(i)}")
    run("watch -from", count, f"Client watch user/ -from 1 -count {count}", "export", lines=count)
    run("watch -from -o json", count, f"Client watch user/ -from 1 -count {count} -o json", "export", lines=count)
    with survey.measured("HTTP watch", count, "HTTP pages"):
        web.stream("/watch?prefix=user/&from=1", count, b"event: set")
    piped_lines(survey, count // 2)
    survey.load("load", count)


def piped_lines(survey: Survey, count: int) -> None:
    for name, line in {"set": "set {key} '{value}'", "get": "get {key}", "delete": "delete {key}",
                       "set -ttl": "set {key} '{value}' -ttl 3600", "incr": "incr count/{key}", "publish": "publish t '{value}'"}.items():
        survey.write("script", (line.format(key=key(i), value=value(i)) for i in range(count)))
        survey.run(f"repl {name}", count, "Client repl <script", "import", lines=count)
    survey.write("dump", (entry(i, ',"ttl":3600') for i in range(count)))
    survey.run("import with ttl", count, "Client import <dump", "import")
    chance = random.Random(1)
    survey.write("dump", (entry(int(chance.paretovariate(0.3)) % count) for _ in range(count)))
    survey.run("import, keys repeat", count, "Client import <dump", "import")


def topics(survey: Survey, count: int) -> None:
    run = survey.run
    survey.write("values", map(value, range(count)))
    survey.write("keyed", map(keyed, range(count)))
    survey.write("json", (entry(i, ',"headers":{"via":"web"}') for i in range(count)))
    cluster = survey.start()
    for name, partitions in {"a": 1, "k": 1, "j": 1, "wide": 256, "ka": 1, "kwide": 256, "single": 1, "h": 1}.items():
        survey.shell(f"Client topic create {name} -partitions {partitions}")
    kcat, web, few = f"kcat -b 127.0.0.1:{cluster.door('-kafka')} -q", web_of(survey), count // 40
    run("kcat -P", count, f"{kcat} -P -t ka <values")
    run("publish", count, "Client publish a <values", "kcat -P")
    run("publish -json", count, "Client publish j -json <json", "kcat -P")
    run("publish, keys", count, r"Client publish k -key-separator '\t' <keyed", "kcat -P")
    run("publish, 256 partitions", count, r"Client publish wide -key-separator '\t' <keyed", "publish, keys")
    run("kcat -P, 256 partitions", count, rf"{kcat} -P -t kwide -K '\t' <keyed", "kcat -P")
    run("kcat -P, unbatched", few, f"head -n {few} values | {kcat} -P -t single -X batch.num.messages=1 -X linger.ms=0", "load")
    with survey.measured("HTTP batches", count // 4, "kcat -P"):
        for first in range(0, count // 4, 1000):
            web.call("POST", "/topic/h/messages?batch", f"[{','.join(map(entry, range(first, first + 1000)))}]")
    run("kcat -C", count, f"{kcat} -C -t a -c {count}", lines=count)
    run("subscribe", count, "Client subscribe a -stop-at-end", "kcat -C", lines=count)
    run("subscribe -o json", count, "Client subscribe j -stop-at-end -o json", "subscribe", lines=count)
    run("subscribe -consumer", count, "Client subscribe a -stop-at-end -consumer c", "subscribe", lines=count)
    run("subscribe, 256 partitions", count, "Client subscribe wide -stop-at-end", "subscribe", lines=count)
    run("subscribe -consumer, 256 partitions", count, "Client subscribe wide -stop-at-end -consumer c", "subscribe", lines=count)
    run("kcat -C, 256 partitions", count, f"{kcat} -C -t wide -c {count}", "kcat -C", lines=count)
    run("kcat -C, unbatched", few, f"{kcat} -C -t single -c {few}", "kcat -C")
    for name, topic in {"HTTP pages": "k", "HTTP pages, 256 partitions": "wide"}.items():
        with survey.measured(name, count, "kcat -C"):
            web_of(survey).read_topic(topic)
    for name, topic, accept, reference in STREAMS:
        with survey.measured(name, count, reference):
            web_of(survey).stream(f"/topic/{topic}/messages?stream&from=start", count, b'"offset":', accept)
    survey.load("load", count // 4)


def large_values(survey: Survey, size: int) -> None:
    """Values of this size. An item is 1 kB."""
    run = survey.run
    text = "".join(map(value, range(size // 100)))[:size]
    count, items = LARGE_VALUES, LARGE_VALUES * size // 1000
    survey.write("dump", (json.dumps({"key": f"large/{i}", "value": text}) for i in range(count)))
    survey.write("values", (text for _ in range(count)))
    run("jq", items, "jq -c . dump")
    cluster = survey.start()
    url = f"http://127.0.0.1:{cluster.door('-http')}/key/large/[0-{count - 1}]"
    run("load", items, f"Client load -req {count} -key {count} -size {size} -clients 8 -conns 1 -warm 0 -log=0 -prefix load/")
    run("import", items, "Client import <dump", "load")
    run("export", items, "Client export large/", "subscribe -o json", lines=count)
    run("get -prefix", items, "Client get -prefix large/", "subscribe -o json", lines=count)
    run("HTTP get ?raw", items, f"curl -s --noproxy '*' '{url}?raw'")
    run("HTTP get", items, f"curl -s --noproxy '*' '{url}'", "HTTP get ?raw")
    web = web_of(survey)
    with survey.measured("HTTP put", items, "load"):
        for i in range(count):
            web.call("PUT", f"/key/large/{i}", text)
    with survey.measured("HTTP txn", items, "load"):
        for i in range(count):
            web.call("POST", "/txn", json.dumps({"set": {f"large/{i}": text}}))
    large_memcached(survey, text, items)
    run("publish", items, "Client publish a <values", "load")
    run("subscribe", items, "Client subscribe a -stop-at-end", "HTTP get ?raw", lines=count)
    run("subscribe -o json", items, "Client subscribe a -stop-at-end -o json", "subscribe", lines=count)
    with survey.measured("HTTP stream", items, "HTTP get ?raw"):
        web_of(survey).stream("/topic/a/messages?stream&from=start", count, b'"offset":')
    run("Logger dump", 4 * items, f"Logger dump {cluster.dir}/node0 -key large/", "jq")


def large_memcached(survey: Survey, text: str, items: int) -> None:
    def ask(request: str, lines: int, last: bytes) -> None:
        door.sendall(request.encode())
        if [answers.readline() for _ in range(lines)][-1] != last:
            raise RuntimeError(f"memcached's {request[:20]} has failed")

    with socket.create_connection(("127.0.0.1", survey.cluster.door("-memcached"))) as door, door.makefile("rb") as answers:
        with survey.measured("memcached set", items, "load"):
            for i in range(LARGE_VALUES):
                ask(f"set large/{i} 0 0 {len(text)}\r\n{text}\r\n", 1, b"STORED\r\n")
        with survey.measured("memcached get", items, "HTTP get ?raw"):
            for i in range(LARGE_VALUES):
                ask(f"get large/{i}\r\n", 3, b"END\r\n")
