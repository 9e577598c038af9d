"""A stream of messages through three replicas and back, beside what the disk and the client allow."""
import os
import shutil
import subprocess
import sys
import threading
import time
from pathlib import Path

import harness
import peers
import runner
from replicas import ROOT, Replicas
from runner import Options, Result

PROGRAM = os.path.join(harness.B, "stream")
# Bytes of a message, codec, partitions, and bytes of a batch; 0 is librdkafka's default of 1 MB.
LOADS = {"128": (128, "none", 1, 0), "1024": (1024, "none", 1, 0), "lz4": (1024, "lz4", 1, 0), "zstd": (1024, "zstd", 1, 0),
         "64-partitions": (1024, "none", 64, 0), "small-batches": (1024, "none", 16, 16 << 10)}
KEY_SECONDS = 2
FLUSH_BYTES = 4 << 20


def compile_client(name: str = "stream") -> str | None:
    """Compiles a program on librdkafka; returns why that is impossible."""
    compiler = shutil.which(os.environ.get("CC") or "cc")
    if not compiler:
        return "there is no C compiler (Debian: gcc)"
    os.makedirs(harness.B, exist_ok=True)
    done = subprocess.run([compiler, "-O2", "-o", os.path.join(harness.B, name), os.path.join(ROOT, "bench", f"{name}.c"), "-lrdkafka"],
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
        raise RuntimeError("bench/stream.c has failed")
    return float(words[3]), float(words[6])


def compression_flags(programs: str) -> list[str]:
    """Makes a topic keep what its producer has compressed, if this release can."""
    usage = subprocess.run([os.path.join(programs, "Client"), "topic", "create", "--help"],
                           check=True, capture_output=True, text=True, timeout=60).stdout
    return ["-compression", "producer"] if "-compression" in usage else []


def key_delay(cluster: Replicas, replay: list[str]) -> float:
    """The p99 of one caller's key writes while a consumer replays at full speed, against that without one."""
    def p99() -> float:
        return float(cluster.measure(1, 128, KEY_SECONDS, warm=0.5)["p99_us"])

    alone = p99()
    with subprocess.Popen([*replay, "again"], stdout=subprocess.PIPE, text=True) as client:
        try:
            read_phase(client)
            return p99() / alone
        finally:
            client.kill()


def measure(programs: str, load: str, total_bytes: int) -> Result:
    size, codec, partitions, batch_bytes = LOADS[load]
    arguments = ["events", f"{total_bytes // size}", f"{size}", codec, f"{partitions}", f"{batch_bytes}"]
    gigabytes = total_bytes / 1e9
    with subprocess.Popen([PROGRAM, "mock", *arguments], stdout=subprocess.PIPE, text=True) as client:
        client_rate, _ = read_phase(client)
    with Replicas("stream", programs=programs) as cluster:
        limit = min(client_rate, disk_rate(Path(cluster.dir), total_bytes))
        cluster.start(doors=["-kafka"])
        cluster.run("topic", "create", "events", "-size", "none", "-partitions", f"{partitions}", *compression_flags(programs))

        def servers_cpu() -> float:
            return float(sum(harness.cpu(process.pid) for process in cluster.procs))

        broker = peers.loopback(cluster.door("-kafka"))
        cpu_at_start = servers_cpu()
        with subprocess.Popen([PROGRAM, broker, *arguments], stdout=subprocess.PIPE, text=True) as client:
            publish_rate, _ = read_phase(client)
            cpu_between = servers_cpu()
            replay_rate, client_cpu = read_phase(client)
            replay_cpu = servers_cpu() - cpu_between
        leader_mib = harness.peak_rss_mb(cluster.leader)
        stored = sum(path.stat().st_size for path in Path(cluster.dir, "node0", "topics").rglob("*"))
        keys = {"p99 of key writes during a replay, against none": key_delay(cluster, [PROGRAM, broker, *arguments])} \
            if load == "1024" else {}
    return {
        f"{load}: limit, MB/s": limit,
        f"{load}: publish, MB/s": publish_rate,
        f"{load}: publish, share of the limit": publish_rate / limit,
        f"{load}: publish, servers' CPU s/GB": (cpu_between - cpu_at_start) / gigabytes,
        f"{load}: bytes stored per byte": stored / total_bytes,
        f"{load}: replay, MB/s": replay_rate,
        f"{load}: replay, servers' CPU against the client's": replay_cpu / max(client_cpu, 0.01),
        f"{load}: the leader's largest resident size, MiB": leader_mib,
        **keys,
    }


def measure_all(options: Options) -> None:
    if obstacle := compile_client():
        print(f"skipped the stream: {obstacle}", file=sys.stderr)
        return
    versions = runner.versions(options.old)

    def measure_loads(name: str) -> Result:
        result: Result = {}
        for load in options.loads:
            result |= measure(versions[name], load, options.mib << 20)
        if {"small-batches", "1024"} <= set(options.loads):
            result["publish: small-batches against 1024"] = result["small-batches: publish, MB/s"] / result["1024: publish, MB/s"]
        return result

    runner.print_versions(runner.repeat(options, versions, measure_loads))
