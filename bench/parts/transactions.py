"""The part `transactions` of bench/topics: Kafka's transactions through three replicas, with librdkafka."""
import contextlib
import os
import subprocess
import sys
import time

from lib import harness, kafka_peer, peers, runner, zmtp
from lib.replicas import Replicas
from lib.runner import Options, Result

from parts import streams

CHORUS = "Chorus"
# The loads of transactions.c that Kafka gets too, and their figures.
LOADS = {
    "single": "transactions of one message, a second",
    "delay": "from commit to reader, p99, ms",
    "idempotent": "idempotent producer, messages a second",
    "stream": "a commit every 100 ms, messages a second",
    "flushed": "idempotent producer that waits every 100 ms, messages a second",
}
FULL_TRANSACTIONS = 8
# The followers may still be writing when the last commit is acknowledged.
AFTERMATH_SECONDS = 1


def command(broker: str, topic: str, load: str, seconds: int = 0) -> list[str]:
    return [os.path.join(harness.B, "transactions"), broker, topic, load, str(seconds)]


def run_load(broker: str, topic: str, load: str, seconds: int) -> float:
    return float(subprocess.check_output(command(broker, topic, load, seconds), timeout=300))


def start(cluster: Replicas, partitions: int) -> str:
    """Returns the address of a broker, which has the topic `events`."""
    # One transaction can hold a quarter of the quota.
    cluster.start("-maxmemory", "4G", doors=["-kafka"])
    cluster.run("topic", "create", "events", "-partitions", partitions, "-size", "none")
    return peers.loopback(cluster.door("-kafka"))


def measure_load(name: str, load: str, seconds: int) -> float:
    if name != CHORUS:
        with kafka_peer.cluster().topics(name, partitions=1) as (topic,):
            return run_load(kafka_peer.Kafka.address, topic, load, seconds)
    with Replicas("transactions") as cluster:
        return run_load(start(cluster, partitions=1), "events", load, seconds)


def slowest_key_write(cluster: Replicas, client: subprocess.Popen[str]) -> float:
    """Lets the client commit, and writes a key again and again meanwhile. Returns seconds."""
    assert client.stdin
    with contextlib.closing(zmtp.Connection(cluster.leader_address, 30)) as connection:
        zmtp.write(connection)
        client.stdin.close()
        slowest = 0.0
        written_at = running_at = time.monotonic()
        while time.monotonic() < running_at + AFTERMATH_SECONDS:
            is_written = zmtp.write(connection)
            slowest = max(slowest, time.monotonic() - written_at)
            time.sleep(0.002)
            if is_written:
                written_at = time.monotonic()
            if client.poll() is None:
                running_at = time.monotonic()
        return slowest


def measure_commits(load: str, title: str) -> Result:
    with Replicas("transactions") as cluster:
        words = command(start(cluster, FULL_TRANSACTIONS), "events", load)
        term = cluster.status()["term"]
        with subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as client:
            assert client.stdout
            client.stdout.readline()
            slowest = slowest_key_write(cluster, client)
            seconds = client.stdout.read()
        if client.returncode:
            raise RuntimeError("bench/loads/transactions.c has failed")
        return {
            f"{title}: seconds for all": float(seconds),
            f"{title}: slowest key write, ms": slowest * 1000,
            f"{title}: elections": cluster.status()["term"] - term,
            f"{title}: the leader's largest resident size, MiB": harness.peak_rss_mb(cluster.leader),
        }


def measure_all(options: Options) -> None:
    if obstacle := streams.compile_client("transactions"):
        print(f"skipped the transactions: {obstacle}", file=sys.stderr)
        return

    def measure(name: str) -> Result:
        result: Result = {figure: measure_load(name, load, options.dur) for load, figure in LOADS.items()}
        result["a commit every 100 ms, against idempotent"] = result[LOADS["stream"]] / result[LOADS["idempotent"]]
        if name == CHORUS:
            result |= measure_commits("full", "8 commits of 64 MiB") | measure_commits("large", "a commit of 512 MiB")
        return result

    runner.print_versions(runner.repeat(options, [CHORUS, *kafka_peer.warm_variants(measure)], measure))
