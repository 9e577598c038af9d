"""Observers in another region than their encrypted voter: the delay of their subscribers, and the time of their copies."""
import contextlib
import http.client
import json
import os
import re
import subprocess
import threading
import time
import urllib.parse
from collections.abc import Iterator
from typing import NamedTuple

import harness
import runner
from replicas import wait
from runner import Options, Result
from slow_network import Host, Network

HTTP_PORT = 8080
VALUE_BYTES, BATCH, BATCHES_A_SECOND = 1024, 4, 50
COPIED_TOPICS, MESSAGES_A_TOPIC = 300, 300
FAR_MS = 40
FULL_SPEED_BATCHES = 1000
VOTER, REPLICA, LOGGER, OLD_LOGGER = "the voter", "a non-voting replica", "a Logger", "a Logger, old version"
P50, P99 = "p50, ms", "p99, ms"


class Condition(NamedTuple):
    round_trip_ms: int
    partitions: int
    idle_topics: int = 0


CONDITIONS = [Condition(2, 64), Condition(FAR_MS, 1), Condition(FAR_MS, 16), Condition(FAR_MS, 64), Condition(FAR_MS, 1, 1000)]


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
        self.sp(*host.inside, os.path.join(self.programs, program), *flags, "-keyring", "keys", "-insecure",
                "-raft", f"{host.back}:12000", "-http", f"0.0.0.0:{HTTP_PORT}")
        wait(lambda: serves(host, "/readyz"), f"{program} did not become ready", seconds=600, pause=0.05)

    def start_voter(self, *flags: str) -> None:
        for key in "server", "client -role client", "voter,replica,logger -role member":
            self.run("Client", "access", "new", *key.split())
        self.start(self.home, "Kvstore", "-id", "voter", "-init-newest", "-port", f"{self.home.back}:11000",
                   "-hjoin", f"{self.home.back}:13000", *flags)

    def start_observer(self, place: str) -> None:
        join = "-join", f"{self.home.back}:13000"
        if place == REPLICA:
            self.start(self.away, "Kvstore", "-id", "replica", "-nonvoter", "-port", f"{self.away.back}:11000", *join)
        else:
            self.start(self.away, "Logger", "-id", "logger", "-logfolder", "data", *join)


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
                    self.delays += [time.monotonic() - float(sent) for sent in re.findall(rb"sent=([0-9.]+)", line)]
            time.sleep(0.2)


def publish_steadily(regions: Regions, count: int) -> None:
    began = time.monotonic()
    for first in range(0, count, BATCH):
        time.sleep(max(0, began + first / BATCH / BATCHES_A_SECOND - time.monotonic()))
        value = f"sent={time.monotonic():.6f} ".ljust(VALUE_BYTES, "x")
        messages = [{"key": f"user{first + number}", "value": value} for number in range(BATCH)]
        request(regions.publisher, "POST", "/topic/events/messages?batch", messages)


def measure_delay(network: Network, programs: str, place: str, condition: Condition, seconds: int) -> Result:
    with Regions(network, programs) as regions:
        regions.start_voter()
        for number in range(condition.idle_topics):
            request(regions.publisher, "PUT", f"/topic/idle{number}", {})
        request(regions.publisher, "PUT", "/topic/events", {"partitions": condition.partitions})
        if place != VOTER:
            regions.start_observer(place)
        subscriber = Subscriber(regions.away, regions.home if place == VOTER else regions.away)
        wait(lambda: serves(subscriber.server, "/topic/events/messages"), "the topic did not arrive")
        subscriber.start()
        time.sleep(2)
        count = seconds * BATCHES_A_SECOND * BATCH
        bytes_before, cpu_before = network.carried_bytes, harness.exact_cpu(regions.procs[0].pid)
        publish_steadily(regions, count)
        wait(lambda: len(subscriber.delays) >= count, "not all messages were delivered")
        subscriber.is_done = True
        delays = sorted(subscriber.delays)
        return {
            P50: 1000 * delays[count // 2],
            P99: 1000 * delays[count * 99 // 100],
            "link's bytes for each one published": (network.carried_bytes - bytes_before) / count / VALUE_BYTES,
            "voter's CPU, %": 100 * (harness.exact_cpu(regions.procs[0].pid) - cpu_before) / seconds,
            "streams broken": subscriber.streams - 1,
        }


def compare_delays(options: Options) -> None:
    network = Network()
    new, *old = runner.versions(options.old).values()
    places = {VOTER: new, REPLICA: new, LOGGER: new, **({OLD_LOGGER: old[0]} if old else {})}

    def compare(condition: Condition) -> dict[str, runner.Results]:
        network.shape(condition.round_trip_ms)
        return runner.repeat(options, places, lambda place: measure_delay(network, places[place], place, condition, options.dur))

    rows = []
    for condition in [Condition(FAR_MS, partitions) for partitions in options.partitions or ()] or CONDITIONS:
        found = compare(condition)
        fields = [field for field in found[VOTER][0] if field not in ("variant", "rep")]
        for place, own in found.items():
            rows.append([place, *condition, *(own.spread(field, 1) for field in fields),
                         own.ratio(found[REPLICA], P50), own.ratio(found[REPLICA], P99)])
    runner.print_table(["read at", "round trip, ms:", "partitions:", "idle topics:", *(f"{field}:" for field in fields),
                        "p50 against the replica's:", "p99 against the replica's:"], rows)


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


def measure_cost(network: Network, programs: str, seconds: int) -> Result:
    result = {}
    with Regions(network, programs) as regions:
        regions.start_voter()
        request(regions.publisher, "PUT", "/topic/events", {"partitions": 16})
        regions.start_observer(LOGGER)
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
            publish_steadily(regions, seconds * BATCHES_A_SECOND * BATCH)
        messages = [{"key": f"user{number}", "value": "x" * VALUE_BYTES} for number in range(32)]
        with charged("full speed"):
            began = time.monotonic()
            for _ in range(FULL_SPEED_BATCHES):
                request(regions.publisher, "POST", "/topic/events/messages?batch", messages)
            result["full speed: publishes a second"] = FULL_SPEED_BATCHES / (time.monotonic() - began)
            time.sleep(1)
    return result


def compare_costs(options: Options) -> None:
    network = Network()
    versions = runner.versions(options.old)
    runner.print_versions(runner.repeat(options, versions, lambda version: measure_cost(network, versions[version], options.dur)))
