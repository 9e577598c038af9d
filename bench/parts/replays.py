"""The part `logger` of bench/topics: replays at a Logger, and what they cost its subscribers."""
import contextlib
import http.client
import json
import statistics
import subprocess
import tempfile
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from lib import replicas, runner
from lib.replicas import ROOT, Replicas
from lib.runner import Options, Result

MESSAGE_BYTES = 1024
BATCH = 32
READERS = 8
READ_MS = 20
# For up to four seconds, a Logger serves what it has copied as recent messages.
COOLING_SECONDS = 4
PUBLISH_PAUSE_SECONDS = 0.047
REPLICA, LOGGER = 0, 1


def connect(cluster: Replicas, server: int) -> contextlib.closing[http.client.HTTPConnection]:
    return contextlib.closing(http.client.HTTPConnection("127.0.0.1", cluster.door("-http", server), timeout=60))


def ask(link: http.client.HTTPConnection, path: str, body: str | None = None) -> bytes:
    link.request("GET" if body is None else "POST", path, body)
    response = link.getresponse()
    content = response.read()
    if response.status != 200:
        raise RuntimeError(f"{path}: {content.decode()}")
    return content


def await_copy(cluster: Replicas, topic: str, count: int) -> None:
    def is_copied() -> bool:
        with contextlib.suppress(OSError):
            return bool(json.loads(cluster.get(f"/topic/{topic}", LOGGER))["published"] == count)
        return False
    replicas.wait(is_copied, f"the Logger does not copy the topic {topic}", 300)


@contextlib.contextmanager
def with_history(programs: str, count: int, wrapper: tuple[str, ...] = ()) -> Iterator[Replicas]:
    """One replica, and a Logger that alone has the messages of the topic old."""
    with Replicas("replays", voters=1, programs=programs) as cluster:
        try:
            cluster.start(doors=["-http"])
            cluster.observe(1, "-http", f":{cluster.door('-http', LOGGER)}", wrapper=wrapper)
            batch = json.dumps([{"value": "x" * MESSAGE_BYTES}] * BATCH)
            with connect(cluster, REPLICA) as link:
                for _ in range(count // BATCH):
                    ask(link, "/topic/old/messages?batch", batch)
                await_copy(cluster, "old", count)
                ask(link, "/topic/old/trim", '{"before": "end"}')
            yield cluster
        finally:
            for process in cluster.procs:  # a clean stop takes seconds, and the data is discarded
                process.kill()


def replay_by_http(cluster: Replicas) -> None:
    page = {"cursor": "start", "more": True}
    with connect(cluster, LOGGER) as link:
        while page["more"]:
            content = ask(link, f"/topic/old/messages?from={page['cursor']}&limit=10000")
            page = json.loads(b"{" + content[content.rindex(b'"cursor"'):])


def replay_by_client(cluster: Replicas) -> None:
    subprocess.run(cluster.command("subscribe", "old", "-from", "start", "-stop-at-end"),
                   stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, check=True)


def measure_lone_replay(options: Options, programs: str) -> Result:
    result = {}
    with with_history(programs, (options.mib << 20) // MESSAGE_BYTES) as cluster:
        for name, replay in ("HTTP", replay_by_http), ("Client subscribe", replay_by_client):
            rates: list[float] = []
            until = time.monotonic() + options.dur
            while not rates or time.monotonic() < until:
                begin = time.monotonic()
                with replicas.at_most(300, "a replay"):
                    replay(cluster)
                rates.append(options.mib / (time.monotonic() - begin))
            result[f"a lone replay by {name}, MiB/s"] = statistics.median(rates)
    return result


def delivery_ms(cluster: Replicas, seconds: float) -> float:
    """The median time from a publish to its event at the Logger."""
    delays = []
    with connect(cluster, REPLICA) as publisher, connect(cluster, LOGGER) as subscriber:
        subscriber.request("GET", "/topic/live/messages?stream&key=me")
        events = (line for line in subscriber.getresponse() if b'"offset"' in line)
        until = time.monotonic() + seconds
        while time.monotonic() < until:
            begin = time.monotonic()
            ask(publisher, "/topic/live/messages?key=me", "x")
            next(events)
            delays.append(1000 * (time.monotonic() - begin))
            time.sleep(PUBLISH_PAUSE_SECONDS)
    return statistics.median(delays)


def read_until(cluster: Replicas, offset: int, stop: threading.Event) -> None:
    with connect(cluster, LOGGER) as link:
        while not stop.is_set():
            ask(link, f"/topic/old/messages?from={offset}&limit=1000")


def measure_subscriber(options: Options, programs: str, slowdisk: Path) -> Result:
    setting = slowdisk.with_name("delay")
    setting.write_text("0")
    with with_history(programs, READERS * 1024, (str(slowdisk), "-reads", str(setting))) as cluster:
        cold_at = time.monotonic() + COOLING_SECONDS
        # The names of a topic's files begin with its id.
        setting.write_text(f"{READ_MS} {json.loads(cluster.get('/topic/old', LOGGER))['id']:016x}")
        cluster.run("topic", "create", "live")
        await_copy(cluster, "live", 0)
        alone = delivery_ms(cluster, max(options.dur, cold_at - time.monotonic()))
        stop = threading.Event()
        with ThreadPoolExecutor(READERS) as pool:
            readers = [pool.submit(read_until, cluster, number * 1024, stop) for number in range(READERS)]
            try:
                beside = delivery_ms(cluster, options.dur)
            finally:
                stop.set()
                setting.write_text("0")
            for reader in readers:
                reader.result()
    return {"a subscriber's p50, ms": alone, f"while {READERS} readers replay slow files, ms": beside,
            "with those readers, against without": beside / alone}


def measure_all(options: Options) -> None:
    versions = runner.versions(options.old)
    with tempfile.TemporaryDirectory() as tools:
        slowdisk = Path(tools, "slowdisk")
        subprocess.run(["cc", "-O2", "-o", slowdisk, Path(ROOT, "bench", "loads", "slowdisk.c")], check=True)
        runner.print_versions(
            runner.repeat(options, versions, lambda name: measure_subscriber(options, versions[name], slowdisk)),
            runner.repeat(options, versions, lambda name: measure_lone_replay(options, versions[name])))
