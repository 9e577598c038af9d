"""The parts `queue`, `kitchen` and `order` of bench/topics: workers with and without effects, beside a JetStream pull consumer."""
import functools
import json
import os
import subprocess
import sys
import time
from typing import NamedTuple

from lib import harness, peers, runner
from lib.replicas import BIN, ROOT, Replicas, at_most
from lib.runner import Options, Result

JOB_BYTES = 1024
HANDLERS = 1, 16, 256
NODE_HANDLERS = 32, 16
FIFO = "FIFO, 16 partitions, 16 handlers"
SMALL_MIB = 100
IDLE_WORKERS = 1000
CHORUS, OLD, JETSTREAM = "Chorus", "Chorus, old version", "JetStream, sync_interval: always"


class Jobs(NamedTuple):
    title: str
    write_keys: bool = False
    are_encrypted: bool = False


JOBS = {
    "plain": Jobs("no effects"),
    "keys": Jobs("each job writes a key", write_keys=True),
    "encrypted": Jobs("each job writes a key, encrypted", write_keys=True, are_encrypted=True),
}


class Generator:
    """The program of bench/loads/Topics, against one cluster. `keys` is a keyring, or the certificate for NATS."""

    def __init__(self, command: list[str], target: list[str], options: Options, keys: str = "") -> None:
        self.command = [*(["env", f"BENCH_KEYS={keys}"] if keys else []), *command, *target]
        self.seconds = options.dur

    def run(self, mode: str, *numbers: int) -> str:
        return subprocess.check_output([*self.command, mode, *map(str, (JOB_BYTES, *numbers))], timeout=1800, text=True)

    def fill(self, mib: int) -> None:
        self.run("fill", jobs_in(mib))

    def work(self, mib: int, *handlers: int) -> Result:
        return json.loads(self.run("work", self.seconds, jobs_in(mib), *sorted(handlers, reverse=True)))

    def measure(self, jobs: Jobs) -> Result:
        rates = self.work(SMALL_MIB, *HANDLERS)
        return rates if jobs.write_keys else rates | json.loads(self.run("work-latency", self.seconds))


def jobs_in(mib: int) -> int:
    return (mib << 20) // JOB_BYTES


def chorus(command: list[str], cluster: Replicas, options: Options, kind: str = "chorus") -> Generator:
    return Generator(command, [kind, ",".join(cluster.addresses)], options, *cluster.keyring[1:])


def checkout_of(programs: str) -> str:
    return ROOT if programs == BIN else os.path.dirname(programs)


@functools.cache
def old_generator(programs: str) -> list[str]:
    """The generator with the client library of the checkout that has these programs."""
    checkout = checkout_of(programs)
    if not os.path.isdir(f"{checkout}/Common/Client"):
        raise SystemExit(f"--old: {checkout} has no sources of a client; name the bin folder of a checkout")
    folder = f"{checkout}/artifacts/generator"
    subprocess.run(["dotnet", "build", f"{ROOT}/bench/loads/Topics", "-c", "Release", "-v", "quiet", "--nologo", "--artifacts-path", folder,
                    f"-p:ClientRoot={checkout}", "-p:DefaultItemExcludesInProjectFolder=obj/**"], check=True, stdout=sys.stderr)
    return ["dotnet", f"{folder}/bin/TopicsBench/release/TopicsBench.dll"]


def measure_chorus(command: list[str], programs: str, jobs: Jobs, options: Options) -> Result:
    with Replicas("topics", programs=programs) as cluster:
        if jobs.are_encrypted:
            cluster.use_keys()
        chorus(command, cluster.start(), options).fill(SMALL_MIB)
        result = chorus(command, cluster, options, "keys" if jobs.write_keys else "chorus").measure(jobs)
        return result | {"leader's memory": harness.rss_mb(cluster.leader)}


def measure_jetstream(command: list[str], jobs: Jobs, options: Options) -> Result:
    nats = peers.Nats(sync=True, program=options.nats, subjects="bench", encrypted=jobs.are_encrypted)
    with nats.running():
        servers = ",".join(peers.loopback(peers.CLIENT_PORT + number) for number in peers.SERVERS)
        generator = Generator(command, ["nats-keys" if jobs.write_keys else "nats", servers], options, nats.certificate)
        generator.fill(SMALL_MIB)
        return generator.measure(jobs)


def compare(options: Options, command: list[str]) -> None:
    systems = {CHORUS: functools.partial(measure_chorus, command, BIN)}
    if old := runner.versions(options.old).get("old version"):
        systems[OLD] = functools.partial(measure_chorus, old_generator(old), old)
    if options.nats:
        systems[JETSTREAM] = functools.partial(measure_jetstream, command)
    kinds = [JOBS[name] for name in options.jobs]
    variants = {f"{system}: {jobs.title}": functools.partial(measure, jobs) for jobs in kinds for system, measure in systems.items()}
    found = runner.repeat(options, variants, lambda name: variants[name](options))

    def versions(jobs: Jobs) -> dict[str, runner.Results]:
        titles = {f"{handlers}": f"jobs a second, {handlers} at a time" for handlers in HANDLERS}
        titles[f"cpu {HANDLERS[-1]}"] = "the worker's CPU for a job, µs"
        titles |= {field: f"the {field}, MiB" for field in ("worker's memory", "leader's memory")}
        titles = {field: f"{jobs.title}: {title}" for field, title in titles.items()}
        return {"this version": found[f"{CHORUS}: {jobs.title}"].renamed(titles),
                "old version": found[f"{OLD}: {jobs.title}"].renamed(titles)}

    runner.print_table(["jobs a second, by handlers", *(f"{handlers}:" for handlers in HANDLERS)], (
        [name, *(own.spread(f"{handlers}") for handlers in HANDLERS)] for name, own in found.items()))
    if "plain" in options.jobs:
        runner.print_table(["publish to handler, µs", "p50:", "p99:"], (
            [name, own.spread("p50"), own.spread("p99")] for name, own in found.items() if "p50" in own[0]))
    if old:
        runner.print_versions(*map(versions, kinds))


def compare_kitchens(options: Options, command: list[str]) -> None:
    """The README's worker, in .NET and in Node."""
    def measure(programs: str) -> Result:
        generator = command if programs == BIN else old_generator(programs)
        with Replicas("topics", programs=programs) as cluster:
            cluster.start(doors=["-http"])
            rates = json.loads(subprocess.check_output([*generator, "kitchen", ",".join(cluster.addresses), f"{options.dur}"], timeout=1800))
            script = ["node", f"{ROOT}/bench/loads/kitchen.mjs", checkout_of(programs), str(cluster.door("-http", cluster.settle()))]

            def in_node(handlers: int, *kind: str) -> float:
                return float(subprocess.check_output([*script, f"{handlers}", f"{options.dur}", *kind], timeout=1800))

            rates |= {f"shared, {handlers} handlers in Node": in_node(handlers) for handlers in NODE_HANDLERS}
            if FIFO in rates:
                rates[f"{FIFO} in Node"] = in_node(16, "fifo")
            return rates

    versions = runner.versions(options.old)
    runner.print_versions(runner.repeat(options, versions, lambda name: measure(versions[name])))


def compare_orders(options: Options, command: list[str]) -> None:
    def measure(programs: str) -> Result:
        generator = command if programs == BIN else old_generator(programs)
        with Replicas("topics", programs=programs) as cluster:
            cluster.start()
            return json.loads(subprocess.check_output([*generator, "order", ",".join(cluster.addresses), f"{options.dur}"], timeout=1800))

    versions = runner.versions(options.old)
    by_version = runner.repeat(options, versions, lambda name: measure(versions[name]))
    if options.old:
        runner.print_versions(by_version)
    found = by_version["this version"]
    titles = ["handlers", "jobs a second, no order:", "by key:", "healthy jobs beside failing keys:", "by key / no order:", "healthy / by key:"]
    runner.print_table(titles, (
        [f"{handlers}", *(found.spread(f"{kind} {handlers}") for kind in ("unordered", "by key", "healthy")),
         *(found.spread(f"{ratio} {handlers}", 2) for ratio in ("cost of order", "cost of failures"))] for handlers in HANDLERS[1:]))


def backlogs(options: Options, command: list[str]) -> None:
    def measure(mib: int) -> Result:
        with Replicas("topics") as cluster:
            generator = chorus(command, cluster.start(), options)
            generator.fill(mib)
            cluster.settle()
            before = cluster.status()["commit"]
            few = generator.work(mib, 16)
            records = cluster.status()["commit"] - before
            many = generator.work(mib, 256)
            return {"16": few["16"], "256": many["256"], "records": records / few["jobs"], "mib": harness.rss_mb(cluster.leader)}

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


def measure_all(options: Options, command: list[str]) -> None:
    compare(options, command)
    if "plain" not in options.jobs:
        return
    if options.mib != SMALL_MIB:
        backlogs(options, command)
    idle(options, command)
