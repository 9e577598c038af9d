"""The part `keys` of bench/topics: reads by key at a follower, beside JetStream's direct get.

A message has 200 bytes. A user has four keys such as user/7/orders, and each key has 20 messages, which are spread over the whole
topic. Every read asks for another user, and is checked. CPU, bytes and memory are those of all three servers, with their background work.
"""
import contextlib
import http.client
import itertools
import json
import socket
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor

from lib import harness, peers, replicas, runner
from lib.replicas import Replicas
from lib.runner import Options, Result, Results

from parts.replays import ask, connect

Message = tuple[str, str]
Reader = Callable[[str], list[Message]]

KINDS = ("orders", "billing", "mail", "alerts")
KEY_MESSAGES = 20
PADDING = "x" * 173
# Multiplying by a prime shuffles the users, in a way that can be undone to find the messages of one.
PRIME = 2_147_483_647
WRITERS = 8
JETSTREAM_BATCH = 1000
# Each kind of read gets this share of --dur.
READING_SHARE = 1 / 3
WARM_UP_READS_MAX = 10
NEW, OLD, JETSTREAM, TENFOLD = "this version", "old version", "JetStream", "ten times the messages"
PUBLISH_RATE, PUBLISH_CPU, MEMORY = "publish: messages a second", "publish: CPU, µs a message", "memory after the reads, MiB"
# What is compared, the figure, and its two variants.
RATIOS = [
    ("one key, against JetStream", "one key: CPU, ms", NEW, JETSTREAM),
    ("a prefix, against JetStream", "a prefix: CPU, ms", NEW, JETSTREAM),
    ("one key among ten times the messages", "one key: CPU, ms", TENFOLD, NEW),
]
COMPARED_WITH_OLD = [PUBLISH_RATE, PUBLISH_CPU, "the first read: CPU, ms", "one key: ms", "one key: CPU, ms", MEMORY]


class Inbox:
    """The messages of the topic, which follow from their numbers."""

    def __init__(self, size: int) -> None:
        self.users = max(1, size // (len(KINDS) * KEY_MESSAGES))
        self.size = self.users * len(KINDS) * KEY_MESSAGES
        self.visitors = (number % self.users for number in itertools.count(7, 7919))

    def messages(self, numbers: range) -> list[Message]:
        return [(f"user/{n * PRIME % self.users}/{KINDS[n // self.users % len(KINDS)]}", f"{n:010}{PADDING}") for n in numbers]

    def batch(self, first: int, count: int) -> list[Message]:
        return self.messages(range(first, min(first + count, self.size)))

    def check(self, user: int, pattern: str, found: list[Message]) -> None:
        own = self.messages(range(user * pow(PRIME, -1, self.users) % self.users, self.size, self.users))
        if sorted(found) != sorted(message for message in own if message[0].startswith(pattern.rstrip("*"))):
            raise RuntimeError(f"the {len(found)} messages that were read for {pattern} are not the expected ones")


class ChorusTopic:
    def __init__(self, cluster: Replicas, link: http.client.HTTPConnection, batch: int) -> None:
        self.cluster = cluster
        self.link = link
        self.batch = batch

    def fill(self, inbox: Inbox) -> None:
        def write(writer: int) -> None:
            with connect(self.cluster, self.cluster.leading()) as link:
                for first in range(writer * self.batch, inbox.size, WRITERS * self.batch):
                    objects = ",".join(f'{{"key":"{key}","value":"{value}"}}' for key, value in inbox.batch(first, self.batch))
                    publish(link, f"[{objects}]")

        with ThreadPoolExecutor(WRITERS) as pool:
            list(pool.map(write, range(WRITERS)))
        self.cluster.settle()

    def get_page(self, pattern: str, query: str) -> Result:
        path = f"/topic/bench/messages?{'match' if '*' in pattern else 'key'}={pattern}&{query}"
        try:
            return dict(json.loads(ask(self.link, path)))
        except ConnectionError:  # the server has closed the idle connection while it built a large index
            self.link.close()
            return dict(json.loads(ask(self.link, path)))

    def read(self, pattern: str) -> list[Message]:
        page = self.get_page(pattern, "from=start")
        found = page["messages"]
        while page["more"]:
            page = self.get_page(pattern, f"from={page['cursor']}")
            found += page["messages"]
        return pairs_of(found)

    def read_last(self, pattern: str) -> list[Message]:
        page = self.get_page(pattern, f"last={KEY_MESSAGES}")
        found = page["messages"]
        while len(found) < KEY_MESSAGES and "earlier" in page:
            page = self.get_page(pattern, f"last={KEY_MESSAGES - len(found)}&before={page['earlier']}")
            found += page["messages"]
        return pairs_of(found)


def publish(link: http.client.HTTPConnection, batch: str) -> None:
    def is_accepted() -> bool:
        link.request("POST", "/topic/bench/messages?batch", batch.encode())
        response = link.getresponse()
        text = response.read()
        if response.status not in (200, 503):
            raise RuntimeError(f"a publish has failed: {text.decode()}")
        return response.status == 200
    replicas.wait(is_accepted, "the cluster takes no more messages")


def pairs_of(messages: list[Result]) -> list[Message]:
    return [(message["key"], message["value"]) for message in messages]


class JetStreamTopic:
    def __init__(self, cluster: peers.Nats, connection: socket.socket) -> None:
        self.cluster = cluster
        self.connection = connection
        self.lines = connection.makefile("rb")
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        connection.sendall(b'CONNECT {"verbose":false,"headers":true,"no_responders":true}\r\nSUB reply 1\r\n')

    def request(self, subject: str, body: str) -> None:
        self.connection.sendall(f"PUB {subject} reply {len(body)}\r\n{body}\r\n".encode())

    def receive(self) -> tuple[str, str]:
        """The headers and the body of the next reply."""
        while (words := self.lines.readline().split())[0] not in (b"MSG", b"HMSG"):
            if words[0] == b"PING":
                self.connection.sendall(b"PONG\r\n")
        text = self.lines.read(int(words[-1]) + 2).decode()
        header_bytes = int(words[-2]) if words[0] == b"HMSG" else 0
        return text[:header_bytes], text[header_bytes:-2]

    def fill(self, inbox: Inbox) -> None:
        """Only the last message of a batch asks for an acknowledgement, and four of those may be outstanding."""
        ahead = 4 * JETSTREAM_BATCH
        for first in range(0, inbox.size + ahead, JETSTREAM_BATCH):
            if first >= ahead:
                self.receive()
            if first < inbox.size:
                *others, last = [(key.replace("/", "."), value) for key, value in inbox.batch(first, JETSTREAM_BATCH)]
                self.connection.sendall("".join(f"PUB {key} {len(value)}\r\n{value}\r\n" for key, value in others).encode())
                self.request(*last)

    def read(self, pattern: str) -> list[Message]:
        self.request("$JS.API.DIRECT.GET.bench", json.dumps({"seq": 1, "batch": 1000, "next_by_subj": pattern.replace("/", ".")}))
        found = []
        headers, body = self.receive()
        while body:
            found.append((headers.split("Nats-Subject: ")[1].split()[0].replace(".", "/"), body))
            headers, body = self.receive()
        return found


@contextlib.contextmanager
def running(options: Options, variant: str, partitions: int) -> Iterator[ChorusTopic | JetStreamTopic]:
    if variant == JETSTREAM:
        nats = peers.Nats(program=options.nats, subjects="user.>")
        nats.stream_settings = {"allow_direct": True}
        with nats.running(), peers.connect(peers.CLIENT_PORT + (nats.leader_number + 1) % len(peers.SERVERS), 60) as connection:
            yield JetStreamTopic(nats, connection)
        return
    with Replicas("keys", programs=runner.versions(options.old).get(variant, replicas.BIN)) as cluster:
        try:
            cluster.start(doors=["-http"])
            cluster.run("topic", "create", "bench", "-size", "1000G", "-partitions", partitions, "-timeout", 60)
            with connect(cluster, (cluster.leading() + 1) % cluster.voters) as link:
                yield ChorusTopic(cluster, link, options.batch)
        finally:
            for process in cluster.procs:  # a clean stop takes seconds, and the data is discarded
                process.kill()


class Trial:
    """The measurements on one cluster."""

    def __init__(self, topic: ChorusTopic | JetStreamTopic, inbox: Inbox, seconds: float) -> None:
        self.topic = topic
        self.cluster = topic.cluster
        self.inbox = inbox
        self.seconds = seconds

    def fill(self) -> Result:
        cpu = self.cluster.exact_cpu()
        begin = time.monotonic()
        self.topic.fill(self.inbox)
        rate = self.inbox.size / (time.monotonic() - begin)
        self.cluster.wait_until_idle()
        return {PUBLISH_RATE: rate, PUBLISH_CPU: (self.cluster.exact_cpu() - cpu) * 1e6 / self.inbox.size}

    def warm_up(self) -> Result:
        """Reads until that leaves no more work in the background, where Chorus builds its index."""
        first = self.time_reads("the first read", self.topic.read, "orders", 0)
        cpu = self.cluster.exact_cpu()
        begin = time.monotonic()
        for _ in range(WARM_UP_READS_MAX):
            if not self.cluster.wait_until_idle():
                break
            self.time_reads("", self.topic.read, "orders", 0)
        return {**first, "then until idle: s": time.monotonic() - begin, "then until idle: CPU, s": self.cluster.exact_cpu() - cpu}

    def measure(self, variant: str) -> Result:
        result: Result = {}
        # Each read of a version without an index takes seconds, and all cost the same.
        if variant != OLD:
            self.time_reads("", self.topic.read, "orders", self.seconds)
        result |= self.time_reads("one key", self.topic.read, "orders", self.seconds)
        if variant != OLD:
            result |= self.time_reads("a prefix", self.topic.read, "*", self.seconds)
            result |= self.time_reads("an absent key", self.topic.read, "none", self.seconds)
            if isinstance(self.topic, ChorusTopic):
                result |= self.time_reads("the last 20 of a key", self.topic.read_last, "orders", self.seconds)
        return {**result, MEMORY: sum(harness.rss_mb(process.pid) for process in self.cluster.procs)}

    def time_reads(self, name: str, read: Reader, ending: str, seconds: float) -> Result:
        """The mean cost of the reads that fit into some seconds; there is at least one."""
        def totals() -> dict[str, float]:
            read_bytes = sum(harness.read_bytes(process.pid) for process in self.cluster.procs)
            return {"ms": time.monotonic() * 1e3, "CPU, ms": self.cluster.exact_cpu() * 1e3, "KiB read": read_bytes / 1024}

        reads: list[tuple[int, str, list[Message]]] = []
        before = totals()
        until = time.monotonic() + seconds
        while not reads or time.monotonic() < until:
            user = next(self.inbox.visitors)
            pattern = f"user/{user}/{ending}"
            reads.append((user, pattern, read(pattern)))
        result = {f"{name}: {unit}": (total - before[unit]) / len(reads) for unit, total in totals().items()}
        for one in reads:
            self.inbox.check(*one)
        return result


def measure(options: Options, variant: str, partitions: int, rounds: int) -> list[Result]:
    inbox = Inbox(options.messages * (10 if variant == TENFOLD else 1))
    with running(options, variant, partitions) as topic:
        trial = Trial(topic, inbox, options.dur * READING_SHARE)
        preparation = trial.fill() | trial.warm_up()
        return [preparation | trial.measure(variant) for _ in range(rounds)]


def compare(options: Options, partitions: int) -> None:
    found = runner.repeat(options, runner.versions(options.old), lambda variant: measure(options, variant, partitions, 1)[0])
    # These take long to fill, so their repeats share a cluster.
    for variant, is_wanted in (JETSTREAM, options.nats), (TENFOLD, options.tenfold):
        if is_wanted:
            rounds = measure(options, variant, partitions, options.reps)
            found[variant] = Results(runner.note(options, {"variant": variant, **result}) for result in rounds)

    def cell(results: Results, field: str) -> str:
        return results.spread(field, 2 if results.median(field) < 10 else 0) if field in results[0] else ""

    runner.print_table([f"{options.messages:,} messages; partitions: {partitions}", *(f"{variant}:" for variant in found)], (
        [field, *(cell(results, field) for results in found.values())] for field in found[NEW][0] if field not in ("variant", "rep")))
    runner.print_table(["the servers' CPU", "ratio:"], (
        [name, found[own].ratio(found[base], field, 3)] for name, field, own, base in RATIOS if own in found and base in found))
    if options.old:
        titles = {field: f"reads by key, {field}" for field in COMPARED_WITH_OLD}
        runner.print_versions({version: found[version].renamed(titles) for version in (NEW, OLD)})


def measure_all(options: Options) -> None:
    for partitions in options.partitions or [1]:
        compare(options, partitions)
