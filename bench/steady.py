"""Delay and cost of a steady load through three replicas, as it is spread over more partitions."""
import math
import os
import subprocess
import sys

import harness
import peers
import runner
import streams
from replicas import Replicas
from runner import Options, Result

PARTITIONS = (1, 16, 100, 1000)
TOPIC_PARTITIONS_MAX = 256
PRODUCERS = 4
MESSAGES_PER_SECOND = 5000
CPU = "servers' CPU, µs a message"
# A figure, and the two numbers of partitions whose ratio is shown.
RATIOS = (("p50, ms", 100, 1), ("p99, ms", 100, 1), (CPU, 1000, 100))


def name_of(partitions: int) -> str:
    return "1 partition" if partitions == 1 else f"{partitions:,} partitions"


def measure(programs: str, partitions: int, seconds: int) -> Result:
    """The client warms up for some seconds, and measures for twice as long."""
    topics = [f"events{number}" for number in range(math.ceil(partitions / TOPIC_PARTITIONS_MAX))]
    topic_partitions = partitions // len(topics)
    with Replicas("steady", programs=programs) as cluster:
        cluster.start(doors=["-kafka"])
        for topic in topics:
            cluster.run("topic", "create", topic, "-partitions", topic_partitions)
        command = [os.path.join(harness.B, "steady"), peers.loopback(cluster.door("-kafka")),
                   *map(str, (topic_partitions, PRODUCERS, MESSAGES_PER_SECOND, 3 * seconds)), *topics]
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as client:
            assert client.stdout
            client.stdout.readline()
            cpu_at_start = cluster.cpu()
            records_at_start = cluster.applied(0)
            figures = client.stdout.read().split()
        if client.returncode:
            raise RuntimeError("bench/steady.c has failed")
        cpu = cluster.cpu() - cpu_at_start
        records = cluster.applied(0) - records_at_start
        leader_mib = harness.peak_rss_mb(cluster.leader)
    rate, p50, p99, _ = map(float, figures)
    messages = MESSAGES_PER_SECOND * 2 * seconds
    found = {
        "delivered a second": rate,
        "p50, ms": p50,
        "p99, ms": p99,
        CPU: cpu / messages * 1e6,
        "records a message": records / messages,
        "the leader's largest resident size, MiB": leader_mib,
    }
    return {f"{name_of(partitions)}: {figure}": value for figure, value in found.items()}


def measure_all(options: Options) -> None:
    if obstacle := streams.compile_client("steady"):
        print(f"skipped the steady load: {obstacle}", file=sys.stderr)
        return
    versions = runner.versions(options.old)
    counts = options.partitions or PARTITIONS

    def measure_counts(name: str) -> Result:
        result: Result = {}
        for partitions in counts:
            result |= measure(versions[name], partitions, options.dur)
        for figure, more, fewer in RATIOS:
            if more in counts and fewer in counts:
                ratio = result[f"{name_of(more)}: {figure}"] / result[f"{name_of(fewer)}: {figure}"]
                result[f"{name_of(more)} against {fewer}: {figure.split(',')[0]}"] = ratio
        return result

    runner.print_versions(runner.repeat(options, versions, measure_counts))
