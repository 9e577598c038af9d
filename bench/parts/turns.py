"""The part `turns` of bench/topics: a queue with order by key whose keys have long backlogs."""
import json
import subprocess

from lib import runner
from lib.replicas import Replicas
from lib.runner import Options, Result

KEYS = 1000
JOBS = 150_000
QUIET_JOBS = 500
FLOOD = 1_000_000
BASE = "no backlog"

# The keys, the jobs of each, and how they are published. A key parks all but about its first hundred jobs.
BACKLOGS = {
    BASE: (JOBS + 10_000, 1, "mixed"),
    "300 jobs of each key, mixed": (KEYS, 300, "mixed"),
    "3,000 jobs of each key, mixed": (KEYS, 3000, "mixed"),
    "300 jobs of each key, in bursts": (KEYS, 300, "bursts"),
    "3,000 jobs of each key, in bursts": (KEYS, 3000, "bursts"),
}


class Queues:
    """Runs the program of bench/loads/Topics against one cluster."""

    def __init__(self, command: list[str], cluster: Replicas) -> None:
        self.command = [*command, "turns", ",".join(cluster.addresses)]
        self.cluster = cluster

    def run(self, topic: str, *words: object) -> Result:
        return json.loads(subprocess.check_output([*self.command, topic, *map(str, words)], timeout=1800))

    def prepare(self, topic: str, keys: int, jobs_per_key: int, layout: str) -> None:
        """Returns when the leader has read as many keys as it will."""
        self.run(topic, "fill", keys, jobs_per_key, layout)
        self.cluster.run("consumer", "set", topic, "turns", "-order-by-key")
        self.cluster.wait_until_idle()

    def measure_cpu(self, topic: str) -> Result:
        before = self.cluster.exact_cpu()
        worker = self.run(topic, "work", JOBS)
        servers = (self.cluster.exact_cpu() - before) * 1e6 / worker["jobs"]
        return {"rate": worker["rate"], "worker": worker["cpu"], "servers": servers, "all": worker["cpu"] + servers}


def costs(options: Options, command: list[str]) -> None:
    def measure(name: str) -> Result:
        with Replicas("topics") as cluster:
            queues = Queues(command, cluster.start())
            queues.prepare("warm", KEYS, 200, "mixed")
            queues.measure_cpu("warm")
            queues.prepare("jobs", *BACKLOGS[name])
            return queues.measure_cpu("jobs")

    found = runner.repeat(options, BACKLOGS, measure)
    titles = ["backlog", "jobs a second:", "CPU for a job, µs: worker:", "three replicas:", f"both / {BASE}:"]
    runner.print_table(titles, (
        [name, own.spread("rate"), own.spread("worker"), own.spread("servers"), own.ratio(found[BASE], "all")]
        for name, own in found.items()))


def delays(options: Options, command: list[str]) -> None:
    floods = {"idle queue": 1, "beside a million jobs of one key": FLOOD}

    def measure(name: str) -> Result:
        with Replicas("topics") as cluster:
            queues = Queues(command, cluster.start())
            queues.prepare("jobs", 1, floods[name], "bursts")
            return queues.run("jobs", "latency", QUIET_JOBS)

    found = runner.repeat(options, floods, measure)
    runner.print_table(["a quiet key, from publish to handler, µs", "p50:", "p99:", "p99 / idle:"], (
        [name, own.spread("p50"), own.spread("p99"), own.ratio(found["idle queue"], "p99")]
        for name, own in found.items()))


def measure_all(options: Options, command: list[str]) -> None:
    delays(options, command)
    costs(options, command)
