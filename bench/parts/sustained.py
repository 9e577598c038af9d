"""Loads that last until the message files reach the disk: a long stream beside its floor, and a steady load over a snapshot."""
import json
import os
import subprocess
import sys
import time
from pathlib import Path

from lib import harness, kafka_peer, peers, runner
from lib.replicas import PORT, Replicas
from lib.runner import Options, Result

from parts import steady, streams

FLOOR = "floor"
FLOOR_PORT = PORT + 440
REST_SECONDS = 3
MESSAGE_BYTES = 1024
# Kafka warms up on streams of at most this size, because it compiles nothing while it waits for the disk.
WARM_BYTES_MAX = 512 << 20


class Floor(harness.Cluster):
    """The three processes of streamfloor.c."""

    def start(self) -> str:
        """Returns its address."""
        leader = subprocess.Popen([os.path.join(harness.B, "streamfloor"), self.dir, f"{FLOOR_PORT}"], stdout=subprocess.PIPE)
        self.procs.append(leader)
        assert leader.stdout
        self.pids = [int(word) for word in leader.stdout.readline().split()]
        if not self.pids:
            raise RuntimeError("bench/loads/streamfloor.c has failed; it needs a file system with O_DIRECT")
        return peers.loopback(FLOOR_PORT)

    def cpu(self) -> float:
        return sum(harness.cpu(pid) for pid in self.pids)


def rest() -> None:
    """The deletion of the last cluster's files would delay the flushes of the next."""
    os.sync()
    time.sleep(REST_SECONDS)


def evict(folder: str) -> None:
    """Drops the flushed files of a folder from the page cache."""
    for path in Path(folder).rglob("*"):
        try:
            with open(path, "rb") as file:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        except (FileNotFoundError, IsADirectoryError):
            continue


def read_plainly(folder: str) -> float:
    """Reads the files of a folder from the disk, and does nothing with them. Returns the rate in MB/s."""
    evict(folder)
    buffer = bytearray(1 << 20)
    total_bytes = 0
    began = time.monotonic()
    for path in sorted(path for path in Path(folder).iterdir() if path.is_file()):
        with open(path, "rb", buffering=0) as file:
            while length := file.readinto(buffer):
                total_bytes += length
    return total_bytes / 1e6 / (time.monotonic() - began)


def publish(command: list[str]) -> float:
    """Runs stream.c without its replay, and returns the rate in MB/s."""
    with subprocess.Popen([*command, "publish"], stdout=subprocess.PIPE, text=True) as client:
        rate, _ = streams.read_phase(client)
    return rate


def run_stream(cluster: harness.Cluster, broker: str, topic: str, load: str, total_bytes: int) -> Result:
    command = [streams.PROGRAM, broker, *streams.client_arguments(topic, load, total_bytes)]
    megabytes = total_bytes / 1e6
    cpu_at_start = cluster.cpu()
    rate = publish(command)
    cpu = cluster.cpu() - cpu_at_start
    began = time.monotonic()
    os.sync()
    flushed_rate = megabytes / (megabytes / rate + time.monotonic() - began)
    evict(cluster.dir)
    with subprocess.Popen([*command, "again"], stdout=subprocess.PIPE, text=True) as client:
        try:
            cold_rate, _ = streams.read_phase(client)
            cpu_at_start = cluster.cpu()
            cached_rate, _ = streams.read_phase(client)
            replay_cpu = cluster.cpu() - cpu_at_start
        finally:
            client.kill()
    return {
        "publish, MB/s": rate,
        "publish until all files are flushed, MB/s": flushed_rate,
        "publish, servers' CPU s/GB": cpu / megabytes * 1000,
        "replay from the disk, MB/s": cold_rate,
        "replay from the page cache, MB/s": cached_rate,
        "replay from the page cache, servers' CPU s/GB": replay_cpu / megabytes * 1000,
    }


def run_kafka(variant: str, load: str, total_bytes: int) -> Result:
    _, _, partitions, _ = streams.LOADS[load]
    kafka = kafka_peer.cluster()
    with kafka.topics(variant, partitions) as (topic,):
        cpu, compiling = kafka.cpu(), kafka.compiling_seconds()
        found = run_stream(kafka, kafka.address, topic, load, total_bytes)
        # Only the raw results show this. It tells whether the warm-up was long enough.
        return found | {"share of the CPU for compiling": (kafka.compiling_seconds() - compiling) / (kafka.cpu() - cpu)}


def compare_streams(options: Options) -> None:
    if obstacle := streams.compile_client():
        print(f"skipped the long stream: {obstacle}", file=sys.stderr)
        return
    versions = runner.versions(options.old)
    total_bytes = 2 * options.mib << 20
    loads = options.loads or ["1024"]
    has_floor = streams.compile_client("streamfloor") is None
    if not has_floor:
        print("skipped the floor: bench/loads/streamfloor.c needs gcc on x64", file=sys.stderr)

    def measure(name: str, load: str) -> Result:
        _, _, partitions, _ = streams.LOADS[load]
        if name == FLOOR and partitions > 1:
            return {}
        rest()
        if name == FLOOR:
            with Floor("streamfloor") as floor:
                return run_stream(floor, floor.start(), "events", load, total_bytes)
        if name not in versions:
            return run_kafka(name, load, total_bytes)
        with Replicas("sustained", programs=versions[name]) as cluster:
            cluster.start(doors=["-kafka"])
            cluster.run("topic", "create", "events", "-size", "none", "-partitions", partitions,
                        *streams.compression_flags(versions[name]))
            broker = peers.loopback(cluster.door("-kafka"))
            found = run_stream(cluster, broker, "events", load, total_bytes)
            plain_rate = found["plain read of the same files, MB/s"] = read_plainly(f"{cluster.dir}/node0/topics")
            found["replay from the disk, against the slower of that and the page cache"] = (
                found["replay from the disk, MB/s"] / min(plain_rate, found["replay from the page cache, MB/s"]))
            found["the leader's largest resident size, MiB"] = harness.peak_rss_mb(cluster.leader)
            return found | streams.key_delay(cluster, [streams.PROGRAM, broker, *streams.client_arguments("events", load, total_bytes)])

    def measure_loads(name: str) -> Result:
        return {f"{load}: {figure}": value for load in loads for figure, value in measure(name, load).items()}

    def warm_up(variant: str) -> None:
        for load in loads:
            run_kafka(variant, load, min(total_bytes, WARM_BYTES_MAX))

    names = [*versions, *([FLOOR] if has_floor else []), *kafka_peer.warm_variants(warm_up)]
    runner.print_versions(runner.repeat(options, names, measure_loads))


def measure_snapshot(programs: str, partitions: int, options: Options) -> Result:
    rest()
    with Replicas("sustained", programs=programs) as cluster:
        def count_snapshots() -> int:
            return len(list(Path(cluster.dir).glob("node*/snapshot-*")))

        def fill(total_bytes: int) -> None:
            publish([streams.PROGRAM, broker, *streams.client_arguments("filler", "1024", total_bytes)])

        def log_bytes() -> int:
            """About so much: the stored messages are as long as the records of their publishes."""
            return sum(json.loads(cluster.run("topic", "describe", topic, "-o", "json"))["bytes"] for topic in ("filler", "without"))

        cluster.start("-snapshot", f"{options.mib}M", doors=["-kafka"])
        broker = peers.loopback(cluster.door("-kafka"))
        cluster.run("topic", "create", "filler", "-size", "none", *streams.compression_flags(programs))
        for topic in "without", "over":
            cluster.run("topic", "create", topic, "-partitions", partitions)
        without = steady.run_client(cluster, broker, ["without"], partitions, options.dur)

        # The snapshot is due in the middle of the measurement. The second fill allows for the overhead of the first.
        start_bytes = (options.mib << 20) - steady.measured_messages(options.dur) * MESSAGE_BYTES
        for share in 0.9, 1:
            fill(max(0, int(share * (start_bytes - log_bytes()))))
            time.sleep(0.2)
        before: list[int] = []
        over = steady.run_client(cluster, broker, ["over"], partitions, options.dur,
                                 at_start=lambda: before.append(count_snapshots()))
        if before[0] > 0 or count_snapshots() == 0:
            raise RuntimeError("the snapshot did not fall into the measurement; raise --mib or --dur")
    return {
        "p50 without a snapshot, ms": without["p50, ms"],
        "p99 without a snapshot, ms": without["p99, ms"],
        "p99 over a snapshot, ms": over["p99, ms"],
        "p99 over a snapshot, against none": over["p99, ms"] / without["p99, ms"],
    }


def compare_snapshots(options: Options) -> None:
    if obstacle := streams.compile_client() or streams.compile_client("steady"):
        print(f"skipped the load over a snapshot: {obstacle}", file=sys.stderr)
        return
    versions = runner.versions(options.old)
    runner.print_versions(runner.repeat(options, versions, lambda name: {
        f"{steady.name_of(partitions)}: {figure}": value
        for partitions in options.partitions or (1, 100)
        for figure, value in measure_snapshot(versions[name], partitions, options).items()}))
