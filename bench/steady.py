"""Delay and cost of a steady load through three replicas, as it is spread over more partitions."""
import os
import subprocess
import sys

import harness
import peers
import runner
import streams
from replicas import Replicas
from runner import Options, Result

PARTITIONS = (1, 16, 100)
PRODUCERS = 4
MESSAGES_PER_SECOND = 5000


def measure(programs: str, partitions: int, seconds: int) -> Result:
    messages = MESSAGES_PER_SECOND * seconds
    with Replicas("steady", programs=programs) as cluster:
        cluster.start(doors=["-kafka"])
        cluster.run("topic", "create", "events", "-partitions", f"{partitions}")

        def servers_cpu() -> float:
            return float(sum(harness.cpu(process.pid) for process in cluster.procs))

        command = [os.path.join(harness.B, "steady"), peers.loopback(cluster.door("-kafka")), "events",
                   *map(str, (partitions, PRODUCERS, MESSAGES_PER_SECOND, seconds))]
        cpu_at_start = servers_cpu()
        rate, p50, p99, _ = map(float, subprocess.run(command, check=True, stdout=subprocess.PIPE).stdout.split())
        cpu = servers_cpu() - cpu_at_start
        records = cluster.applied(0)
    load = "1 partition" if partitions == 1 else f"{partitions} partitions"
    return {
        f"{load}: delivered a second": rate,
        f"{load}: p50, ms": p50,
        f"{load}: p99, ms": p99,
        f"{load}: servers' CPU, µs a message": cpu / messages * 1e6,
        f"{load}: records a message": records / messages,
    }


def measure_all(options: Options) -> None:
    if obstacle := streams.compile_client("steady"):
        print(f"skipped the steady load: {obstacle}", file=sys.stderr)
        return
    versions = runner.versions(options.old)

    def compare(partitions: int) -> dict[str, runner.Results]:
        # The client takes the first third as its warm-up.
        return runner.repeat(options, versions, lambda name: measure(versions[name], partitions, 3 * options.dur))

    runner.print_versions(*map(compare, PARTITIONS))
