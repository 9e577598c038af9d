"""What readers cost while they wait: their requests, their effect on a writer, and the delivery to many subscribers."""
import contextlib
import json
import resource
import selectors
import socket
import statistics
import struct
import subprocess
import threading
import time
from collections.abc import Iterator

from lib import replicas, runner
from lib.replicas import Replicas
from lib.runner import Options, Result

PARTITIONS = 256
CROWD_TOPICS, CROWD_CONSUMERS = 16, 30
SUBSCRIBERS = 1000
# The default of librdkafka and of Java's client.
FETCH_WAIT_MS = 500
# A reader in .NET needs two waits to find out that its partitions are idle.
SETTLE_SECONDS = 3
# The replicas ask each other in bursts, every five or six seconds, which a short count would charge to the reader.
COUNT_SECONDS = 30


def fetch_request(topics: list[str]) -> bytes:
    """A Fetch of version 4 for offset 0 of all partitions."""
    partitions = struct.pack(">i", PARTITIONS) + b"".join(struct.pack(">iqi", number, 0, 1 << 20) for number in range(PARTITIONS))
    body = struct.pack(">hhih", 1, 4, 0, 0) + struct.pack(">iiiibi", -1, FETCH_WAIT_MS, 1, 50 << 20, 0, len(topics))
    body += b"".join(struct.pack(">h", len(topic)) + topic.encode() + partitions for topic in topics)
    return struct.pack(">i", len(body)) + body


@contextlib.contextmanager
def kafka_consumers(cluster: Replicas, topics: list[str], count: int) -> Iterator[None]:
    """Consumers that only repeat their fetch. Real clients would compete with the servers for the processors."""
    request, ended, port = fetch_request(topics), threading.Event(), cluster.door("-kafka", cluster.leading())
    failures: list[Exception] = []

    def consume(delay: float) -> None:
        time.sleep(delay)
        try:
            with socket.create_connection(("127.0.0.1", port), timeout=60) as connection, connection.makefile("rb") as responses:
                while not ended.is_set():
                    connection.sendall(request)
                    responses.read(struct.unpack(">i", responses.read(4))[0])
        except (OSError, struct.error) as error:
            failures.append(error)

    threads = [threading.Thread(target=consume, args=(number / count * FETCH_WAIT_MS / 1000,)) for number in range(count)]
    for thread in threads:
        thread.start()
    try:
        time.sleep(SETTLE_SECONDS)
        yield
    finally:
        ended.set()
        for thread in threads:
            thread.join()
    if failures:
        raise RuntimeError(f"a Kafka consumer has failed: {failures[0]}")


@contextlib.contextmanager
def dotnet_reader(cluster: Replicas, topic: str) -> Iterator[None]:
    with subprocess.Popen(cluster.command("subscribe", topic), stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL) as reader:
        try:
            time.sleep(SETTLE_SECONDS + 1)
            yield
            if reader.poll() is not None:
                raise RuntimeError("Client subscribe has failed")
        finally:
            reader.kill()


def requests_per_second(group: Replicas) -> float:
    def total() -> int:
        lines = (line for i in range(group.voters) for line in group.get("/metrics", i).splitlines())
        return sum(int(line.split()[-1]) for line in lines if line.startswith("chorus_requests_total"))

    before, start = total(), time.monotonic()
    time.sleep(COUNT_SECONDS)
    return (total() - before) / (time.monotonic() - start)


def create_topics(home: Replicas, group: str) -> list[str]:
    """Creates the topics of a crowd in one group of a sharded store."""
    tag = next(tag for tag in (f"{{{number}}}" for number in range(100))
               if json.loads(home.run("shards", "where", tag, "-o", "json"))["group"] == group)
    topics = [f"{tag}events{number}" for number in range(CROWD_TOPICS)]
    for topic in topics:
        home.run("topic", "create", topic, "-partitions", PARTITIONS)
    return topics


def measure_idle(programs: str, seconds: int) -> Result:
    def p99_ms() -> float:
        return float(home.load(f"{home.dir}/load{time.monotonic_ns()}", seconds, "-clients", 1)["p99_us"] / 1000)

    with Replicas("waiting", programs=programs) as home, Replicas("waiting", number=1, programs=programs) as other:
        home.start(doors=["-http", "-kafka"])
        other.start(doors=["-http"])
        home.run("shards", "init", "own")
        home.run("shards", "join", "other", ",".join(other.addresses))
        home.run("shards", "wait", "-timeout", 600)
        topics = {group: create_topics(home, group) for group in ("own", "other")}
        result: Result = {}
        p99_ms()
        # The groups also ask each other, and do so more often just after a join.
        time.sleep(SETTLE_SECONDS)
        unread = requests_per_second(other)
        with dotnet_reader(home, topics["other"][0]):
            result["requests a second of a reader in .NET"] = requests_per_second(other) - unread
        with kafka_consumers(home, topics["other"][:1], 1):
            result["requests a second through Kafka, other shard"] = requests_per_second(other) - unread
        alone = result["key writes alone, p99, ms"] = p99_ms()
        for group, crowded in topics.items():
            with kafka_consumers(home, crowded, CROWD_CONSUMERS):
                result[f"p99 beside the consumers, against alone: topics in the {group} shard"] = p99_ms() / alone
        return result


def measure_subscribers(programs: str, seconds: int) -> Result:
    def await_all(marker: bytes) -> None:
        """Until each stream has sent a text."""
        tails = {key.fd: b"" for key in streams.get_map().values()}
        while tails:
            for key, _ in streams.select():
                received = key.data.recv(1 << 16)
                if not received:
                    raise RuntimeError("a stream has ended")
                if key.fd in tails:
                    tails[key.fd] += received
                    if marker in tails[key.fd]:
                        del tails[key.fd]

    def deliver_for(duration: int) -> list[float]:
        """Publishes one message at a time, and returns the seconds until the last subscriber had each."""
        times, until = [], time.monotonic() + duration
        while (start := time.monotonic()) < until:
            value = f"message{time.monotonic_ns()}".encode()
            replicas.HTTP.open(f"http://127.0.0.1:{port}/topic/news/messages", data=value, timeout=30).close()
            await_all(value)
            times.append(time.monotonic() - start)
        return times

    files_max = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    with Replicas("waiting", programs=programs) as cluster, contextlib.ExitStack() as opened:
        cluster.start(doors=["-http"])
        cluster.run("topic", "create", "news")
        port, streams = cluster.door("-http", cluster.leading()), opened.enter_context(selectors.DefaultSelector())
        for _ in range(SUBSCRIBERS):
            stream = opened.enter_context(socket.create_connection(("127.0.0.1", port)))
            stream.sendall(b"GET /topic/news/messages HTTP/1.1\r\nHost: 127.0.0.1\r\nAccept: text/event-stream\r\n\r\n")
            streams.register(stream, selectors.EVENT_READ, stream)
        with replicas.at_most(60 + 3 * seconds, "the delivery to the subscribers"):
            await_all(b"event: position")
            deliver_for(seconds)
            cpu_at_start = cluster.cpu()
            times = deliver_for(2 * seconds)
        return {
            f"until {SUBSCRIBERS:,} subscribers have a message, p50, ms": statistics.median(times) * 1000,
            "servers' CPU, ms a message": (cluster.cpu() - cpu_at_start) / len(times) * 1000,
        }


def compare_idle(options: Options) -> None:
    versions = runner.versions(options.old)
    runner.print_versions(runner.repeat(options, versions, lambda name: measure_idle(versions[name], options.dur)))


def compare_subscribers(options: Options) -> None:
    versions = runner.versions(options.old)
    runner.print_versions(runner.repeat(options, versions, lambda name: measure_subscribers(versions[name], options.dur)))
