"""The part `queue` of bench/topics: a shared consumer beside a JetStream pull consumer."""
import json
import subprocess
import time
from collections.abc import Callable
from contextlib import AbstractContextManager

import harness
import runner
from replicas import Replicas, at_most
from runner import Options, Result

JOB_BYTES = 1024
HANDLERS = 1, 16, 256
SMALL_MIB = 100
IDLE_WORKERS = 1000
PLAIN, KEYED, JETSTREAM = "Chorus", "Chorus, each job writes a key", "JetStream, sync_interval: always"
OLD = {name: f"{name}, old version" for name in (PLAIN, KEYED)}


class Generator:
    """The program of bench/Topics, against one cluster."""

    def __init__(self, command: list[str], target: list[str], options: Options) -> None:
        self.command = [*command, *target]
        self.seconds = options.dur

    def run(self, mode: str, *numbers: int) -> str:
        return subprocess.check_output([*self.command, mode, *map(str, (JOB_BYTES, *numbers))], timeout=1800, text=True)

    def fill(self, mib: int) -> None:
        self.run("fill", jobs_in(mib))

    def work(self, handlers: int, mib: int) -> Result:
        return json.loads(self.run("work", self.seconds, handlers, jobs_in(mib)))

    def measure(self) -> Result:
        rates = {f"{handlers}": self.work(handlers, SMALL_MIB)["rate"] for handlers in HANDLERS}
        return rates | json.loads(self.run("work-latency", self.seconds))


def jobs_in(mib: int) -> int:
    return (mib << 20) // JOB_BYTES


def chorus(command: list[str], cluster: Replicas, options: Options, kind: str = "chorus") -> Generator:
    return Generator(command, [kind, ",".join(cluster.addresses)], options)


def compare(options: Options, command: list[str], jetstream: Callable[[], AbstractContextManager[list[str]]]) -> None:
    def measure(name: str) -> Result:
        if name == JETSTREAM:
            with jetstream() as target:
                generator = Generator(command, target, options)
                generator.fill(SMALL_MIB)
                return generator.measure()
        with Replicas("topics", programs=versions["old version" if name in OLD.values() else "this version"]) as cluster:
            generator = chorus(command, cluster.start(), options)
            generator.fill(SMALL_MIB)
            if name in (PLAIN, OLD[PLAIN]):
                return generator.measure()
            keyed = chorus(command, cluster, options, "keys")
            return {f"{handlers}": keyed.work(handlers, SMALL_MIB)["rate"] for handlers in HANDLERS}

    def rates(variant: str, title: str) -> runner.Results:
        return found[variant].renamed({f"{handlers}": f"{title}: jobs a second, {handlers} at a time" for handlers in HANDLERS})

    versions = runner.versions(options.old)
    names = [PLAIN, KEYED, *(OLD.values() if options.old else []), *([JETSTREAM] if options.nats else [])]
    found = runner.repeat(options, names, measure)
    bases = [found[JETSTREAM]] if options.nats else []
    titles = [f"{handlers}:" for handlers in HANDLERS]
    runner.print_table(["jobs a second, by handlers", *titles, *(f"ratio to JetStream, {title}" for _ in bases for title in titles)], (
        [name, *(own.spread(f"{handlers}") for handlers in HANDLERS),
         *(own.ratio(base, f"{handlers}") for base in bases for handlers in HANDLERS)] for name, own in found.items()))
    runner.print_table(["publish to handler, µs", "p50:", "p99:"], (
        [name, own.spread("p50"), own.spread("p99")] for name, own in found.items() if "p50" in own[0]))
    if options.old:
        runner.print_versions(*({"this version": rates(name, name), "old version": rates(old, name)} for name, old in OLD.items()))


def backlogs(options: Options, command: list[str]) -> None:
    def measure(mib: int) -> Result:
        with Replicas("topics") as cluster:
            generator = chorus(command, cluster.start(), options)
            generator.fill(mib)
            cluster.settle()
            before = cluster.status()["commit"]
            few = generator.work(16, mib)
            records = cluster.status()["commit"] - before
            many = generator.work(256, mib)
            return {"16": few["rate"], "256": many["rate"], "records": records / few["jobs"], "mib": harness.rss_mb(cluster.leader)}

    found = runner.repeat(options, [SMALL_MIB, options.mib], measure)
    runner.print_table(["backlog, MiB:", "jobs a second, 16 handlers:", "256:", "records for each job at 16:", "resident at the leader, MiB:"], (
        [f"{mib:,}", own.spread("16"), own.spread("256"), own.spread("records", 2), own.spread("mib")] for mib, own in found.items()))


def idle(options: Options, command: list[str]) -> None:
    with Replicas("topics") as cluster:
        words = [*chorus(command, cluster.start(), options).command, "idle-workers", "0", f"{IDLE_WORKERS}"]
        with subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as workers:
            try:
                with at_most(300, "starting the workers"):
                    if not (workers.stdout and workers.stdout.readline()):
                        raise RuntimeError("the workers have failed")
                time.sleep(options.dur)
                before = cluster.status()["commit"]
                time.sleep(3 * options.dur)
                records = cluster.status()["commit"] - before
            finally:
                workers.kill()
    runner.print_table(["idle workers:", f"records in {3 * options.dur} s:"], [[f"{IDLE_WORKERS:,}", records]])


def measure_all(options: Options, command: list[str], jetstream: Callable[[], AbstractContextManager[list[str]]]) -> None:
    compare(options, command, jetstream)
    if options.mib != SMALL_MIB:
        backlogs(options, command)
    idle(options, command)
