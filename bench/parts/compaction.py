"""The part `compaction` of bench/topics: what a compacted topic costs in disk, publishes and memory."""
import os
import re
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from lib import harness, peers, runner
from lib.replicas import Replicas, at_most, wait
from lib.runner import Options, Result

from parts import streams

PROGRAM = os.path.join(harness.B, "table")
KEY_BYTES, MESSAGE_BYTES, SMALL_MESSAGE_BYTES = 12, 1024, 128
# Otherwise messages would stay for ten minutes. Forced passes then pause a second for each 16 KiB that stays, so in a
# large table only growth starts the later ones, as it does by default.
COMPACT = "-compact", "-compact-within", "1s"
# Replicas keep trimmed files for 30 s, and the cleaner looks for work once a second.
GRACE_SECONDS, SEARCH_SECONDS = 30, 1
SURVEY_BYTES_PER_SECOND_MIN = 8 << 20
IDLE_SECONDS, FORCED_SECONDS, FORCED_KEYS = 10, 20, 80


@contextmanager
def running() -> Iterator[Replicas]:
    with Replicas("compaction") as cluster:
        yield cluster.start(doors=["-kafka", "-http"])


def producer(cluster: Replicas, topic: str, messages: int, keys: int, message_bytes: int = MESSAGE_BYTES) -> list[str]:
    return [PROGRAM, peers.loopback(cluster.door("-kafka")), topic, *map(str, (messages, keys, message_bytes - KEY_BYTES))]


def run(command: list[str]) -> None:
    subprocess.run(command, stdout=subprocess.DEVNULL, check=True, timeout=1800)


def pass_end(cluster: Replicas, topic: str) -> float:
    """The Unix time at which the last pass ended; 0 before the first."""
    found = re.search(rf'^chorus_topic_compaction_time_seconds{{.*topic="{topic}".*}} (\S+)$', cluster.get("/metrics"), re.MULTILINE)
    return float(found[1]) if found else 0


def compact(cluster: Replicas, topic: str) -> tuple[float, float]:
    """Makes a topic compacted. Returns when the cleaner has begun at the latest, and when its pass ended."""
    cluster.run("topic", "set", topic, *COMPACT)
    began = time.time() + SEARCH_SECONDS
    wait(lambda: pass_end(cluster, topic), "the pass does not end", 600, 0.5)
    return began, pass_end(cluster, topic)


def file_bytes(cluster: Replicas) -> int:
    total = 0
    for path in Path(cluster.dir, "node0", "topics").glob("*.messages"):
        with suppress(FileNotFoundError):
            total += path.stat().st_size
    return total


def await_rest(cluster: Replicas) -> float:
    """Waits until the cleaner has rested for longer than trimmed files stay. Returns when it last worked."""
    def progress() -> tuple[int, int]:
        counters = dict(line.split(": ") for line in Path(f"/proc/{cluster.leader}/io").read_text().splitlines())
        return cluster.applied(0), int(counters["rchar"])

    cluster.settle()
    worked_at, (index, read_bytes) = time.monotonic(), progress()
    while time.monotonic() < worked_at + GRACE_SECONDS + 2:
        time.sleep(1)
        index_before, read_before = index, read_bytes
        index, read_bytes = progress()
        # The survey before a pass writes no records, but reads much faster than the search for damage.
        if index != index_before or read_bytes - read_before > SURVEY_BYTES_PER_SECOND_MIN:
            worked_at = time.monotonic()
    return worked_at


def files(options: Options, keys: int) -> Result:
    """Passes run while the table is written."""
    written_bytes, live_bytes = 10 * options.mib << 20, keys * MESSAGE_BYTES
    with running() as cluster, at_most(3600, "writing the table"):
        cluster.run("topic", "create", "table", *COMPACT)
        began, most_bytes = time.monotonic(), 0
        with subprocess.Popen(producer(cluster, "table", written_bytes // MESSAGE_BYTES, keys), stdout=subprocess.DEVNULL) as client:
            while client.poll() is None:
                most_bytes = max(most_bytes, file_bytes(cluster))
                time.sleep(1)
        if client.returncode:
            raise RuntimeError("bench/loads/table.c has failed")
        written_at = time.monotonic()
        worked_at = await_rest(cluster)
        index = cluster.applied(0)
        time.sleep(IDLE_SECONDS)
        return {
            "publishes to the table, MB/s": written_bytes / 1e6 / (written_at - began),
            "a replica's message files meanwhile, most MiB": most_bytes / 2**20,
            "from the last publish until the cleaner rests, seconds": worked_at - written_at,
            "a replica's message files at rest, against the live data": file_bytes(cluster) / live_bytes,
            f"records in {IDLE_SECONDS} further seconds": cluster.applied(0) - index,
        }


def publishes(options: Options, keys: int) -> Result:
    """One producer publishes to another topic at full speed: before, during and after the first pass of a smaller table."""
    keys //= 4
    with running() as cluster:
        for topic in "table", "events":
            cluster.run("topic", "create", topic, "-size", "none")
        run(producer(cluster, "table", 3 * keys, keys))
        progress = Path(cluster.dir, "progress")
        with progress.open("w") as output, subprocess.Popen(producer(cluster, "events", sys.maxsize, keys), stdout=output) as client:
            try:
                time.sleep(1 + options.dur)
                before = time.time()
                began, ended = compact(cluster, "table")
                time.sleep(options.dur)
                if client.poll() is not None:
                    raise RuntimeError("bench/loads/table.c has failed")
            finally:
                client.kill()
        samples = [(float(at), int(count)) for at, count in map(str.split, progress.read_text().splitlines())]

    def rate(start: float, end: float) -> float:
        within = [sample for sample in samples if start <= sample[0] <= end]
        if len(within) < 2:
            raise RuntimeError("the pass was too short to measure; raise --mib")
        return (within[-1][1] - within[0][1]) / (within[-1][0] - within[0][0])

    none = (rate(before - options.dur, before) + rate(ended, ended + options.dur)) / 2
    return {"publishes a second without a pass": none, "during a pass, against that": rate(began, ended) / none,
            "the pass, seconds": ended - before}


def memory(_: Options, keys: int) -> Result:
    """The same number of messages goes to the keys, and to ten times as many."""
    def peak_mib(count: int) -> int:
        with running() as cluster:
            cluster.run("topic", "create", "table", "-size", "none")
            run(producer(cluster, "table", 20 * keys, count, SMALL_MESSAGE_BYTES))
            Path(f"/proc/{cluster.leader}/clear_refs").write_text("5")
            compact(cluster, "table")
            return int(harness.peak_rss_mb(cluster.leader))

    base = peak_mib(keys)
    return {f"the leader's largest resident size in a pass over {keys:,} keys, MiB": base,
            "with ten times the keys, against that": peak_mib(10 * keys) / base}


def logger(_: Options, __: int) -> Result:
    """The table is the largest that is copied after each shortest pause, so this is the most that forced passes cost, until their
    allowance is used up."""
    with running() as cluster:
        def stored_bytes() -> int:
            # Segments of the log are allocated ahead.
            return sum(len(path.read_bytes().rstrip(b"\0")) for path in Path(cluster.dir, "logs").rglob("*") if path.is_file())

        cluster.observe()
        cluster.run("topic", "create", "table", *COMPACT)
        run(producer(cluster, "table", 2 * FORCED_KEYS, FORCED_KEYS))
        wait(lambda: pass_end(cluster, "table"), "there is no pass")
        time.sleep(2)
        before, began = stored_bytes(), time.monotonic()
        while time.monotonic() < began + FORCED_SECONDS:
            run(producer(cluster, "table", 1, 1))
            time.sleep(1)
        rate = (stored_bytes() - before) / (time.monotonic() - began)
        return {f"a Logger's growth with forced passes over {FORCED_KEYS} KiB, KiB/s": rate / 1024}


def measure_all(options: Options) -> None:
    if obstacle := streams.compile_client("table"):
        print(f"skipped compaction: {obstacle}", file=sys.stderr)
        return
    keys = 100 * options.mib
    # Only the rates vary much, so the others are measured once.
    found = [{"this version": runner.Results(runner.note(options, step(options, keys)) for _ in range(repeats))}
             for step, repeats in ((publishes, options.reps), (memory, 1), (files, 1), (logger, 1))]
    runner.print_versions(*found)
