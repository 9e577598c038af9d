"""The part `node` of bench/topics: the JavaScript client at one replica, beside BullMQ at one Redis."""
import json
import os
import shutil
import socket
import subprocess
import sys
from contextlib import ExitStack

from lib import harness, runner
from lib.replicas import ROOT, Replicas, wait
from lib.runner import Options, Result

PACKAGES = "bullmq@6.9.14", "ioredis@6.2.0"
CALLERS = 32
# The last one has the option enableAutoPipelining of ioredis.
CHORUS, BULLMQ, PIPELINED = "Chorus", "BullMQ", "BullMQ, pipelined"
OLD = "Chorus, old version"
TITLES = {
    "publishes": "publishes a second",
    "jobs": "jobs a second",
    "publish_cpu": "the client's CPU for a publish, µs",
    "job_cpu": "the client's CPU for a job, µs",
}


def install() -> tuple[str, str]:
    """Returns the folder that has BullMQ, and the program redis-server."""
    folder = os.path.join(harness.B, "peers", "bullmq")
    if not os.path.exists(f"{folder}/node_modules/bullmq"):
        subprocess.run(["npm", "install", "--prefix", folder, "--ignore-scripts", "--no-audit", "--no-fund", *PACKAGES],
                       check=True, stdout=sys.stderr)
    redis = shutil.which("redis-server") or f"{folder}/redis/bin/redis-server"
    if not os.path.exists(redis):
        subprocess.run(["micromamba", "create", "-qy", "-p", f"{folder}/redis", "--override-channels", "-c", "conda-forge",
                        "redis-server"], check=True, stdout=sys.stderr)
    return folder, redis


def listens(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def compare(options: Options) -> None:
    try:
        folder, redis = install()
    except (OSError, subprocess.CalledProcessError) as error:
        print(f"skipped BullMQ, which needs npm, and redis-server or micromamba: {error}", file=sys.stderr)
        return

    def measure(name: str) -> Result:
        clients = os.path.join(versions["old version"], "../clients") if name == OLD else f"{ROOT}/clients"
        command = ["node", f"{ROOT}/bench/loads/node_load.mjs", name, *map(str, (ports[name], CALLERS, options.dur)), clients]
        return json.loads(subprocess.check_output(command, cwd=folder, timeout=120 + 60 * options.dur))

    subprocess.run([redis, "--version"], check=True)
    versions = runner.versions(options.old)
    with Replicas("node", voters=1) as cluster, harness.Cluster("redis") as peer, ExitStack() as stack:
        ports = {CHORUS: cluster.door("-http"), BULLMQ: cluster.door("-http", 1), PIPELINED: cluster.door("-http", 1)}
        cluster.start(doors=["-http"]).wait_until_ready()
        peer.sp(redis, "--bind", "127.0.0.1", "--port", ports[BULLMQ], "--appendonly", "yes", "--appendfsync", "always",
                "--save", "", "--auto-aof-rewrite-percentage", 0)
        wait(lambda: listens(ports[BULLMQ]), "Redis does not start")
        # A portable replica compiles its hot code in its first seconds.
        measure(CHORUS)
        if options.old:
            old = stack.enter_context(Replicas("node", voters=1, number=1, programs=versions["old version"]))
            ports[OLD] = old.door("-http")
            old.start(doors=["-http"]).wait_until_ready()
            measure(OLD)
        found = runner.repeat(options, ports, measure)
    runner.print_versions({name: results.renamed(TITLES) for name, results in found.items()})
