"""A stream of messages through three replicas and back, beside what the disk and the client allow."""
import os
import shutil
import subprocess
import sys
import threading
import time
from pathlib import Path

from lib import harness, kafka_peer, peers, runner
from lib.replicas import ROOT, Replicas
from lib.runner import Options, Result

PROGRAM = os.path.join(harness.B, "stream")
# Bytes of a message, codec, partitions, and bytes of a batch; 0 is librdkafka's default of 1 MB.
LOADS = {"128": (128, "none", 1, 0), "1024": (1024, "none", 1, 0), "lz4": (1024, "lz4", 1, 0), "zstd": (1024, "zstd", 1, 0),
         "64-partitions": (1024, "none", 64, 0), "small-batches": (1024, "none", 16, 16 << 10)}
KEY_SECONDS = 2
FLUSH_BYTES = 4 << 20
# With small batches, Kafka gets a part of the payload; all of it would take longer than stream.c allows.
KAFKA_SMALL_BATCHES_DIVISOR = 16


def compile_client(name: str = "stream") -> str | None:
    """Compiles a program on librdkafka; returns why that is impossible."""
    compiler = shutil.which(os.environ.get("CC") or "cc")
    if not compiler:
        return "there is no C compiler (Debian: gcc)"
    os.makedirs(harness.B, exist_ok=True)
    done = subprocess.run([compiler, "-O2", "-o", os.path.join(harness.B, name), os.path.join(ROOT, "bench", "loads", f"{name}.c"), "-lrdkafka"],
                          check=False, capture_output=True, timeout=120)
    return f"bench/{name}.c does not compile; it needs librdkafka (Debian: librdkafka-dev)" if done.returncode else None


def disk_rate(folder: Path, total_bytes: int) -> float:
    """MB/s at which three writers each append the payload once, with a flush after each block."""
    block = os.urandom(FLUSH_BYTES)
    blocks = max(1, total_bytes // FLUSH_BYTES)
    paths = [folder / f"disk{number}" for number in range(3)]

    def append(path: Path) -> None:
        with open(path, "wb", buffering=0) as file:
            for _ in range(blocks):
                file.write(block)
                os.fdatasync(file.fileno())

    writers = [threading.Thread(target=append, args=(path,)) for path in paths]
    began = time.monotonic()
    for writer in writers:
        writer.start()
    for writer in writers:
        writer.join()
    seconds = time.monotonic() - began
    for path in paths:
        path.unlink()
    return blocks * FLUSH_BYTES / seconds / 1e6


def read_phase(client: "subprocess.Popen[str]") -> tuple[float, float]:
    """The rate in MB/s and the client's processor seconds, of the phase that ends next."""
    words = client.stdout.readline().split() if client.stdout else []
    if not words:
        raise RuntimeError("bench/loads/stream.c has failed")
    return float(words[3]), float(words[6])


def compression_flags(programs: str) -> list[str]:
    """Makes a topic keep what its producer has compressed, if this release can."""
    usage = subprocess.run([os.path.join(programs, "Client"), "topic", "create", "--help"],
                           check=True, capture_output=True, text=True, timeout=60).stdout
    return ["-compression", "producer"] if "-compression" in usage else []


def key_delay(cluster: Replicas, replay: list[str]) -> Result:
    """The p99 of one caller's key writes while a consumer replays at full speed, and against that without one."""
    def p99() -> float:
        return float(cluster.measure(1, 128, KEY_SECONDS, warm=0.5)["p99_us"])

    alone = p99()
    with subprocess.Popen([*replay, "again"], stdout=subprocess.PIPE, text=True) as client:
        try:
            read_phase(client)
            beside = p99()
        finally:
            client.kill()
    return {"p99 of key writes during a replay, ms": beside / 1000, "p99 of key writes during a replay, against none": beside / alone}


def client_arguments(topic: str, load: str, total_bytes: int) -> list[str]:
    size, codec, partitions, batch_bytes = LOADS[load]
    return [topic, f"{total_bytes // size}", f"{size}", codec, f"{partitions}", f"{batch_bytes}"]


def publish_and_replay(cluster: harness.Cluster, command: list[str], total_bytes: int) -> Result:
    cpu_at_start, threads_at_start = cluster.cpu(), cluster.thread_cpu()
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as client:
        publish_rate, _ = read_phase(client)
        cpu_between = cluster.cpu()
        busiest = max(used - threads_at_start.get(thread, 0) for thread, used in cluster.thread_cpu().items())
        replay_rate, client_cpu = read_phase(client)
        replay_cpu = cluster.cpu() - cpu_between
    return {
        "publish, MB/s": publish_rate,
        "publish, servers' CPU s/GB": (cpu_between - cpu_at_start) / (total_bytes / 1e9),
        "publish, busiest thread's CPU s/GB": busiest / (total_bytes / 1e9),
        "replay, MB/s": replay_rate,
        "replay, servers' CPU s/GB": replay_cpu / (total_bytes / 1e9),
        "replay, servers' CPU against the client's": replay_cpu / max(client_cpu, 0.01),
    }


def measure(programs: str, load: str, total_bytes: int) -> Result:
    _, _, partitions, _ = LOADS[load]
    arguments = client_arguments("events", load, total_bytes)
    with subprocess.Popen([PROGRAM, "mock", *arguments], stdout=subprocess.PIPE, text=True) as client:
        client_rate, _ = read_phase(client)
    with Replicas("stream", programs=programs) as cluster:
        limit = min(client_rate, disk_rate(Path(cluster.dir), total_bytes))
        cluster.start(doors=["-kafka"])
        cluster.run("topic", "create", "events", "-size", "none", "-partitions", f"{partitions}", *compression_flags(programs))
        broker = peers.loopback(cluster.door("-kafka"))
        found = publish_and_replay(cluster, [PROGRAM, broker, *arguments], total_bytes)
        leader_mib = harness.peak_rss_mb(cluster.leader)
        stored = sum(path.stat().st_size for path in Path(cluster.dir, "node0", "topics").rglob("*"))
        keys = key_delay(cluster, [PROGRAM, broker, *arguments]) if load == "1024" else {}
    return {
        f"{load}: limit, MB/s": limit,
        f"{load}: publish, share of the limit": found["publish, MB/s"] / limit,
        **{f"{load}: {figure}": value for figure, value in found.items()},
        f"{load}: bytes stored per byte": stored / total_bytes,
        f"{load}: the leader's largest resident size, MiB": leader_mib,
        **keys,
    }


def measure_kafka(variant: str, load: str, total_bytes: int) -> Result:
    _, _, partitions, batch_bytes = LOADS[load]
    if batch_bytes:
        total_bytes //= KAFKA_SMALL_BATCHES_DIVISOR
    kafka = kafka_peer.cluster()
    with kafka.topics(variant, partitions) as (topic,):
        command = [PROGRAM, kafka.address, *client_arguments(topic, load, total_bytes)]
        found = publish_and_replay(kafka, command, total_bytes)
    # The replay of so little is too short to be timed.
    return {f"{load}: {figure}": value for figure, value in found.items()
            if not (batch_bytes and figure.startswith("replay"))}


def measure_all(options: Options) -> None:
    if obstacle := compile_client():
        print(f"skipped the stream: {obstacle}", file=sys.stderr)
        return
    versions = runner.versions(options.old)
    loads = options.loads or list(LOADS)

    def measure_loads(name: str) -> Result:
        result: Result = {}
        for load in loads:
            if name in versions:
                result |= measure(versions[name], load, options.mib << 20)
            else:
                result |= measure_kafka(name, load, options.mib << 20)
        if {"small-batches", "1024"} <= set(loads):
            result["publish: small-batches against 1024"] = result["small-batches: publish, MB/s"] / result["1024: publish, MB/s"]
        return result

    names = [*versions, *kafka_peer.warm_variants(measure_loads)]
    runner.print_versions(runner.repeat(options, names, measure_loads))
