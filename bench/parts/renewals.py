"""The part `tickets` of bench/fanout: what short tickets and listings cost subscribers, with TLS."""
import json
import subprocess
from pathlib import Path

from lib import harness, replicas, runner
from lib.replicas import Replicas
from lib.runner import Options, Result

# Renewals leave garbage in any version, so the old one gets short tickets too. It may not have the listing.
SHORT, LONG, OLD = "short tickets and listings", "long tickets", "short tickets, old version"


def measure(options: Options, place: str, variant: str) -> Result:
    programs = runner.versions(options.old)["old version" if variant == OLD else "this version"]
    with Replicas("tickets", voters=1, programs=programs) as cluster:
        def run(*command: str) -> str:
            return subprocess.run(command, cwd=cluster.dir, check=True, capture_output=True, text=True).stdout

        cluster.use_keys()
        access = cluster.program("Client"), "access"
        run(*access, "new", "log0", "-role", "observer")
        run(*access, "signer", "app", "-out", "signer.pem")
        Path(cluster.dir, "token").write_text(run(*access, "token", "backend", "-role", "writer"))
        run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", "tls.key",
            "-out", "ca.crt", "-subj", "/CN=bench", "-addext", "subjectAltName=IP:127.0.0.1")
        flags = "-auth", "-tls-cert", "ca.crt", "-tls-key", "tls.key"
        cluster.start(*flags, doors=["-http"])
        cluster.run("topic", "create", "bench")
        port = cluster.door("-http", 1 if place == "Logger" else 0)
        if place == "Logger":
            cluster.observe(1, "-http", f":{port}", *flags)
        server = cluster.procs[-1].pid
        empty_kib = harness.memory_kib(server, "VmRSS")
        load = options.subscribers, options.rate, options.warm, options.dur
        numbers = cluster.door("-http"), port, *load, int(variant != LONG), int(variant == SHORT)
        command = ["node", f"{replicas.ROOT}/bench/loads/renewals.mjs", *map(str, numbers)]
        with subprocess.Popen(command, cwd=cluster.dir, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as client:
            assert client.stdout
            client.stdout.readline()
            # The delays include the load's own, so they say little about the server if the load needs a whole core.
            processes = {"server": server, "load": client.pid}
            before = {name: harness.cpu(pid) for name, pid in processes.items()}
            line = client.stdout.readline()
            if not line:
                raise RuntimeError(f"bench/loads/renewals.mjs has ended with exit code {client.wait()}")
            figures = json.loads(line)
            for name, pid in processes.items():
                figures[f"{name}'s CPU, % of a core"] = 100 * (harness.cpu(pid) - before[name]) / options.dur
            figures["KiB a subscriber"] = (harness.memory_kib(server, "VmRSS") - empty_kib) / options.subscribers
        for process in cluster.procs:  # a clean stop takes seconds, and the data is discarded
            process.kill()
        return {f"at a {place}: {name}": value for name, value in figures.items()}


def compare(options: Options) -> None:
    def repeat_at(place: str) -> dict[str, runner.Results]:
        return runner.repeat(options, variants, lambda variant: measure(options, place, variant))

    variants = [SHORT, LONG, OLD] if options.old else [SHORT, LONG]
    runner.print_versions(repeat_at("replica"), repeat_at("Logger"))
