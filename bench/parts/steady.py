"""Delay and cost of a steady load through three replicas, as it is spread over more partitions."""
import math
import os
import signal
import subprocess
import sys
from collections.abc import Callable

from lib import harness, kafka_peer, peers, runner
from lib.replicas import Late, Replicas
from lib.runner import Options, Result

from parts import streams

PARTITIONS = (1, 16, 100, 1000)
TOPIC_PARTITIONS_MAX = 256
PRODUCERS = 4
MESSAGES_PER_SECOND = 5000
# librdkafka sends a request for each partition, and Kafka handles those of a connection one at a time. Without a limit
# the batches do not grow while they wait, and Kafka falls behind by seconds.
KAFKA_IN_FLIGHT = 1
CPU = "servers' CPU, µs a message"
# A figure, and the two numbers of partitions whose ratio is shown.
RATIOS = (("p50, ms", 100, 1), ("p99, ms", 100, 1), (CPU, 1000, 100))


def name_of(partitions: int) -> str:
    return "1 partition" if partitions == 1 else f"{partitions:,} partitions"


def split(partitions: int) -> tuple[int, int]:
    """The number of topics, and the partitions of each."""
    topics = math.ceil(partitions / TOPIC_PARTITIONS_MAX)
    return topics, partitions // topics


def run_client(cluster: harness.Cluster, broker: str, topics: list[str], topic_partitions: int, seconds: int,
               in_flight: int = 0, at_start: Callable[[], object] = lambda: None) -> Result:
    """The client warms up for some seconds, and measures for twice as long. at_start is called between the two."""
    numbers = topic_partitions, PRODUCERS, in_flight, MESSAGES_PER_SECOND, 3 * seconds
    command = [os.path.join(harness.B, "steady"), broker, *map(str, numbers), *topics]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as client:
        assert client.stdout
        client.stdout.readline()
        cpu_at_start = cluster.cpu()
        at_start()
        figures = client.stdout.read().split()
    if client.returncode == -signal.SIGALRM:
        raise Late("the messages of bench/loads/steady.c did not arrive within its time limit")
    if client.returncode:
        raise RuntimeError("bench/loads/steady.c has failed")
    cpu = cluster.cpu() - cpu_at_start
    rate, p50, p99, _ = map(float, figures)
    return {"delivered a second": rate, "p50, ms": p50, "p99, ms": p99, CPU: cpu / measured_messages(seconds) * 1e6}


def measured_messages(seconds: int) -> int:
    return MESSAGES_PER_SECOND * 2 * seconds


def measure(programs: str, partitions: int, seconds: int) -> Result:
    count, topic_partitions = split(partitions)
    topics = [f"events{number}" for number in range(count)]
    with Replicas("steady", programs=programs) as cluster:
        cluster.start(doors=["-kafka"])
        for topic in topics:
            cluster.run("topic", "create", topic, "-partitions", topic_partitions)
        applied: list[int] = []
        found = run_client(cluster, peers.loopback(cluster.door("-kafka")), topics, topic_partitions, seconds,
                           at_start=lambda: applied.append(cluster.applied(0)))
        return found | {
            "records a message": (cluster.applied(0) - applied[0]) / measured_messages(seconds),
            "the leader's largest resident size, MiB": harness.peak_rss_mb(cluster.leader),
        }


def measure_kafka(variant: str, partitions: int, seconds: int) -> Result:
    count, topic_partitions = split(partitions)
    kafka = kafka_peer.cluster()
    with kafka.topics(variant, topic_partitions, count) as topics:
        try:
            return run_client(kafka, kafka.address, topics, topic_partitions, seconds, KAFKA_IN_FLIGHT)
        except Late as late:
            print(f"{variant}, {name_of(partitions)}: {late}", file=sys.stderr)
            return {"delivered a second": math.nan, "p50, ms": math.inf, "p99, ms": math.inf, CPU: math.nan}


def measure_all(options: Options) -> None:
    if obstacle := streams.compile_client("steady"):
        print(f"skipped the steady load: {obstacle}", file=sys.stderr)
        return
    versions = runner.versions(options.old)
    counts = options.partitions or PARTITIONS

    def measure_counts(name: str) -> Result:
        result: Result = {}
        for partitions in counts:
            if name in versions:
                found = measure(versions[name], partitions, options.dur)
            else:
                found = measure_kafka(name, partitions, options.dur)
            result |= {f"{name_of(partitions)}: {figure}": value for figure, value in found.items()}
        for figure, more, fewer in RATIOS:
            if more in counts and fewer in counts:
                ratio = result[f"{name_of(more)}: {figure}"] / result[f"{name_of(fewer)}: {figure}"]
                result[f"{name_of(more)} against {fewer}: {figure.split(',')[0]}"] = ratio
        return result

    names = [*versions, *kafka_peer.warm_variants(measure_counts)]
    runner.print_versions(runner.repeat(options, names, measure_counts))
