"""Observers in another region than their encrypted voter: the delay of their subscribers, their traffic, and the time of their copies."""
import base64
import contextlib
import http.client
import itertools
import json
import os
import re
import shutil
import subprocess
import sys
import threading
import time
import urllib.parse
from collections.abc import Callable, Iterator
from typing import NamedTuple

from lib import harness, nats_mirror, runner
from lib.replicas import wait
from lib.runner import Options, Result
from lib.slow_network import Host, Network

HTTP_PORT, KAFKA_PORT = 8080, 9092
VALUE_BYTES, BATCH, BATCHES_A_SECOND = 1024, 4, 50
COPIED_TOPICS, MESSAGES_A_TOPIC = 300, 300
FAR_MS = 40
FULL_SPEED_BATCHES = 1000
KAFKA_MESSAGES = 32_000
VOTER, REPLICA, LOGGER, OLD_LOGGER = "the voter", "a non-voting replica", "a Logger", "a Logger, old version"
MIRROR = "JetStream's mirror"
P50, P99, LINK_BYTES, BROKEN = "p50, ms", "p99, ms", "link's bytes for each one published", "streams broken"
Messages = list[dict[str, str]]


class Condition(NamedTuple):
    round_trip_ms: int
    partitions: int
    idle_topics: int = 0
    value_bytes: int = VALUE_BYTES
    is_compacted: bool = False
    uses_kafka: bool = False


CONDITIONS = [Condition(2, 64), Condition(FAR_MS, 1), Condition(FAR_MS, 16), Condition(FAR_MS, 64), Condition(FAR_MS, 1, 1000)]
TRAFFIC = {
    "large batches through Kafka": Condition(FAR_MS, 1, uses_kafka=True),
    "100 bytes, 1 partition": Condition(FAR_MS, 1, value_bytes=100),
    "100 bytes, 64 partitions": Condition(FAR_MS, 64, value_bytes=100),
    "a compacted topic": Condition(FAR_MS, 1, is_compacted=True),
}
COST_CONDITION = Condition(0, 16)


def request(connection: http.client.HTTPConnection, method: str, path: str, body: object = None) -> bytes:
    connection.request(method, path, None if body is None else json.dumps(body))
    response = connection.getresponse()
    text = response.read()
    if response.status >= 300:
        raise http.client.HTTPException(f"{path}: {response.status} {text!r}")
    return text


def serves(host: Host, path: str) -> bool:
    try:
        with contextlib.closing(http.client.HTTPConnection(host.front, HTTP_PORT, timeout=30)) as connection:
            request(connection, "GET", path)
    except (OSError, http.client.HTTPException):
        return False
    return True


class Regions(harness.Cluster):
    """One voter at home, and programs at the other end of the link."""

    def __init__(self, network: Network, programs: str) -> None:
        super().__init__("faraway")
        self.home, self.away, _ = network.hosts
        self.programs = programs
        self.publisher = http.client.HTTPConnection(self.home.front, HTTP_PORT, timeout=60)

    def run(self, program: str, *words: str) -> None:
        done = subprocess.run([*self.away.inside, os.path.join(self.programs, program), *words, "-keyring", "keys"],
                              cwd=self.dir, check=False, capture_output=True, text=True, timeout=600)
        if done.returncode:
            raise RuntimeError(f"{program} {' '.join(words)} failed: {done.stderr}")

    def start(self, host: Host, program: str, *flags: str) -> None:
        self.sp(*host.inside, os.path.join(self.programs, program), *flags, "-keyring", "keys", "-insecure", "-auth=false",
                "-raft", f"{host.back}:12000", "-http", f"0.0.0.0:{HTTP_PORT}")
        wait(lambda: serves(host, "/readyz"), f"{program} did not become ready", seconds=600, pause=0.05)

    def start_voter(self, *flags: str) -> None:
        for key in "server", "client -role client", "voter,replica,logger -role member":
            self.run("Client", "access", "new", *key.split())
        self.start(self.home, "Kvstore", "-id", "voter", "-port", f"{self.home.back}:11000",
                   "-hjoin", f"{self.home.back}:13000", "-kafka", f"{self.home.front}:{KAFKA_PORT}", *flags)

    def start_observer(self, place: str) -> None:
        join = "-join", f"{self.home.back}:13000"
        if place == REPLICA:
            self.start(self.away, "Kvstore", "-id", "replica", "-nonvoter", "-port", f"{self.away.back}:11000", *join)
        else:
            self.start(self.away, "Logger", "-id", "logger", "-logfolder", "data", *join)

    def publish(self, messages: Messages) -> None:
        request(self.publisher, "POST", "/topic/events/messages?batch", messages)

    def produce(self, count: int) -> None:
        """As fast as librdkafka can, in batches of up to 1 MB."""
        lines = "".join(f"{make_value(VALUE_BYTES)}\n" for _ in range(count))
        subprocess.run(["kcat", "-P", "-b", f"{self.home.front}:{KAFKA_PORT}", "-t", "events", "-X", "linger.ms=100"],
                       input=lines, text=True, check=True, timeout=120)

    def compact(self) -> None:
        """Forces a pass, and gives its records time to cross the link."""
        request(self.publisher, "PUT", "/topic/events", {"compact_within_ms": 1000})
        has_passed = re.compile(rb"\nchorus_topic_compaction_time_seconds{.*} [1-9]")
        wait(lambda: has_passed.search(request(self.publisher, "GET", "/metrics")), "the pass did not end", pause=0.1)
        time.sleep(0.5)


class Subscriber(threading.Thread):
    """Resumes from its last id when a stream ends, as a browser does."""

    def __init__(self, host: Host, server: Host) -> None:
        super().__init__(daemon=True)
        self.host = host
        self.server = server
        self.delays: list[float] = []
        self.streams = 0
        self.is_done = False

    def run(self) -> None:
        self.host.enter()
        cursor = "start"
        while not self.is_done:
            connection = http.client.HTTPConnection(self.server.back, HTTP_PORT, timeout=120)
            with contextlib.suppress(OSError, http.client.HTTPException), contextlib.closing(connection):
                connection.request("GET", f"/topic/events/messages?stream&from={urllib.parse.quote(cursor)}")
                self.streams += 1
                for line in connection.getresponse():
                    if line.startswith(b"id:"):
                        cursor = line[3:].decode().strip()
                    self.delays += delays_in(line)
            time.sleep(0.2)


def make_value(size: int) -> str:
    """Random, because JetStream compresses its link, and compaction the messages that it keeps."""
    return f"sent={time.monotonic():.6f} {base64.b64encode(os.urandom(size)).decode()}"[:size]


def delays_in(text: bytes) -> list[float]:
    return [time.monotonic() - float(sent) for sent in re.findall(rb"sent=([0-9.]+)", text)]


def publish_steadily(publish: Callable[[Messages], None], count: int, condition: Condition) -> None:
    keys = count // 2 if condition.is_compacted else count
    began = time.monotonic()
    for first in range(0, count, BATCH):
        time.sleep(max(0, began + first / BATCH / BATCHES_A_SECOND - time.monotonic()))
        publish([{"key": f"user{(first + number) % keys}", "value": make_value(condition.value_bytes)} for number in range(BATCH)])


def figures_of(delays: list[float], link_bytes: int, cpu_share: float, condition: Condition) -> Result:
    delays = sorted(delays)
    return {
        P50: 1000 * delays[len(delays) // 2],
        P99: 1000 * delays[len(delays) * 99 // 100],
        LINK_BYTES: link_bytes / len(delays) / condition.value_bytes,
        "voter's CPU, %": 100 * cpu_share,
    }


def measure_chorus(network: Network, programs: str, place: str, condition: Condition, seconds: int) -> Result:
    with Regions(network, programs) as regions:
        regions.start_voter()
        for number in range(condition.idle_topics):
            request(regions.publisher, "PUT", f"/topic/idle{number}", {})
        request(regions.publisher, "PUT", "/topic/events", {"partitions": condition.partitions, "compact": condition.is_compacted})
        if place != VOTER:
            regions.start_observer(place)
        subscriber = Subscriber(regions.away, regions.home if place == VOTER else regions.away)
        wait(lambda: serves(subscriber.server, "/topic/events/messages"), "the topic did not arrive")
        subscriber.start()
        time.sleep(2)
        count = KAFKA_MESSAGES if condition.uses_kafka else seconds * BATCHES_A_SECOND * BATCH
        bytes_before, cpu_before = network.carried_bytes, harness.exact_cpu(regions.procs[0].pid)
        if condition.uses_kafka:
            regions.produce(count)
        else:
            publish_steadily(regions.publish, count, condition)
        wait(lambda: len(subscriber.delays) >= count, "not all messages were delivered")
        subscriber.is_done = True
        if condition.is_compacted:
            regions.compact()
        cpu_share = (harness.exact_cpu(regions.procs[0].pid) - cpu_before) / seconds
        figures = figures_of(subscriber.delays, network.carried_bytes - bytes_before, cpu_share, condition)
        return {**figures, BROKEN: subscriber.streams - 1}


def measure_mirror(network: Network, program: str, condition: Condition, seconds: int) -> Result:
    with nats_mirror.Mirror(network, program) as mirror:
        mirror.start(keeps_last=condition.is_compacted)
        count = seconds * BATCHES_A_SECOND * BATCH
        delays: list[float] = []

        def read() -> None:
            for body in itertools.islice(mirror.reader.bodies(), count):
                delays.extend(delays_in(body))

        threading.Thread(target=read, daemon=True).start()
        time.sleep(2)
        bytes_before, cpu_before = network.carried_bytes, harness.exact_cpu(mirror.procs[0].pid)
        publish_steadily(mirror.publish, count, condition)
        wait(lambda: len(delays) >= count, "not all messages were mirrored")
        cpu_share = (harness.exact_cpu(mirror.procs[0].pid) - cpu_before) / seconds
        return {**figures_of(delays, network.carried_bytes - bytes_before, cpu_share, condition), BROKEN: 0}


def compare_places(options: Options, network: Network, condition: Condition, with_voter: bool) -> dict[str, runner.Results]:
    new, *old = runner.versions(options.old).values()
    places = {VOTER: new} if with_voter else {}
    places |= {REPLICA: new, LOGGER: new}
    if old:
        places[OLD_LOGGER] = old[0]
    if options.nats and not condition.uses_kafka and not condition.idle_topics:
        places[MIRROR] = options.nats

    def measure(place: str) -> Result:
        if place == MIRROR:
            return measure_mirror(network, places[place], condition, options.dur)
        return measure_chorus(network, places[place], place, condition, options.dur)

    network.shape(condition.round_trip_ms)
    return runner.repeat(options, places, measure)


def compare_delays(options: Options) -> None:
    network = Network()
    rows = []
    for condition in [Condition(FAR_MS, partitions) for partitions in options.partitions or ()] or CONDITIONS:
        found = compare_places(options, network, condition, with_voter=True)
        fields = [field for field in found[VOTER][0] if field not in ("variant", "rep")]
        for place, own in found.items():
            rows.append([place, condition.round_trip_ms, condition.partitions, condition.idle_topics,
                         *(own.spread(field, 2 if field == LINK_BYTES else 1) for field in fields),
                         *(own.ratio(found[REPLICA], field) for field in (P50, P99, LINK_BYTES))])
    runner.print_table(["read at", "round trip, ms:", "partitions:", "idle topics:", *(f"{field}:" for field in fields),
                        "p50 against the replica's:", "p99 against the replica's:", "bytes against the replica's:"], rows)


def compare_traffic(options: Options) -> None:
    network = Network()
    rows = []
    for load, condition in TRAFFIC.items():
        if condition.uses_kafka and not shutil.which("kcat"):
            print(f"skipped {load}: install kcat", file=sys.stderr)
            continue
        found = compare_places(options, network, condition, with_voter=False)
        rows += [[load, place, own.spread(LINK_BYTES, 2), own.ratio(found[REPLICA], LINK_BYTES)] for place, own in found.items()]
    runner.print_table(["load", "copied to", f"{LINK_BYTES}:", "against the replica's:"], rows)


def has_all_topics(replica: Host) -> bool:
    """A new replica reports that it is ready before it has caught up."""
    with contextlib.closing(http.client.HTTPConnection(replica.front, HTTP_PORT, timeout=30)) as connection:
        return re.search(rf"\nchorus_topics(\{{.*\}})? {COPIED_TOPICS}\n", request(connection, "GET", "/metrics").decode()) is not None


def time_copies(network: Network, programs: str, round_trip_ms: int) -> dict[str, float]:
    network.shape(round_trip_ms)
    with Regions(network, programs) as regions:
        # With a short log, the messages can come only as files.
        regions.start_voter("-snapshot", "4M", "-keep", "4M", "-keepfor", "0")
        messages = [{"value": os.urandom(500).hex()} for _ in range(MESSAGES_A_TOPIC)]
        for number in range(COPIED_TOPICS):
            request(regions.publisher, "POST", f"/topic/topic{number}/messages?batch", messages)
        regions.wait_until_idle(30)
        source = "-recov", f"{regions.home.back}:14000"
        servers = "-servers", f"{regions.home.back}:11000"
        seconds = {}

        @contextlib.contextmanager
        def timed(name: str) -> Iterator[None]:
            began = time.monotonic()
            yield
            seconds[name] = time.monotonic() - began

        with timed("backup"):
            regions.run("Client", "backup", "-out", "backup", *servers)
        with timed("Recovery -out"):
            regions.run("Recovery", *source, "-out", "recovered", "-id", "recovered")
        with timed("new replica"):
            regions.start_observer(REPLICA)
            wait(lambda: has_all_topics(regions.away), "the replica did not catch up", seconds=600, pause=0.05)
        # The Logger would copy from its neighbor.
        regions.procs[-1].kill()
        regions.run("Client", "members", "remove", "replica", *servers)
        with timed("new Logger"):
            regions.start_observer(LOGGER)
        return seconds


def compare_copies(options: Options) -> None:
    network = Network()
    versions = runner.versions(options.old)

    def measure(version: str) -> Result:
        near, far = (time_copies(network, versions[version], round_trip_ms) for round_trip_ms in (0, FAR_MS))
        result = {}
        for name in near:
            result[f"{name}: without delay, s"] = near[name]
            result[f"{name}: across {FAR_MS} ms, s"] = far[name]
            result[f"{name}: across {FAR_MS} ms against none"] = far[name] / near[name]
        return result

    runner.print_versions(runner.repeat(options, versions, measure))


def measure_loads(regions: Regions, seconds: int) -> Result:
    result = {}
    servers = dict(zip(("voter", "Logger"), (process.pid for process in regions.procs)))

    @contextlib.contextmanager
    def charged(load: str) -> Iterator[None]:
        before = {name: harness.exact_cpu(pid) for name, pid in servers.items()}
        yield
        for name, pid in servers.items():
            result[f"{load}: {name}'s CPU, ms"] = 1000 * (harness.exact_cpu(pid) - before[name])
            result[f"{load}: {name}'s memory, MB"] = harness.rss_mb(pid)

    time.sleep(2)
    with charged("idle"):
        time.sleep(seconds)
    with charged("steady"):
        publish_steadily(regions.publish, seconds * BATCHES_A_SECOND * BATCH, COST_CONDITION)
    messages = [{"key": f"user{number}", "value": "x" * VALUE_BYTES} for number in range(32)]
    with charged("full speed"):
        began = time.monotonic()
        for _ in range(FULL_SPEED_BATCHES):
            regions.publish(messages)
        result["full speed: publishes a second"] = FULL_SPEED_BATCHES / (time.monotonic() - began)
        time.sleep(1)
    if shutil.which("kcat"):
        with charged("Kafka"):
            regions.produce(KAFKA_MESSAGES)
            regions.wait_until_idle()
    return result


def measure_cost(network: Network, programs: str, seconds: int) -> Result:
    def measure(has_logger: bool) -> Result:
        with Regions(network, programs) as regions:
            regions.start_voter()
            request(regions.publisher, "PUT", "/topic/events", {"partitions": COST_CONDITION.partitions})
            if has_logger:
                regions.start_observer(LOGGER)
            return measure_loads(regions, seconds)

    alone, result = measure(has_logger=False), measure(has_logger=True)
    for field in alone:
        if "CPU" in field:
            result[field.replace("CPU", "CPU for the Logger")] = result[field] - alone[field]
    result["without a Logger: publishes a second"] = alone["full speed: publishes a second"]
    return result


def compare_costs(options: Options) -> None:
    network = Network()
    versions = runner.versions(options.old)
    runner.print_versions(runner.repeat(options, versions, lambda version: measure_cost(network, versions[version], options.dur)))
