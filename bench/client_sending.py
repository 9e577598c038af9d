"""The part `clients` of bench/topics: publishes of the clients for Node and asyncio at one replica, with TLS."""
import asyncio
import functools
import json
import shutil
import socket
import subprocess
import threading
import uuid
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import NamedTuple

import runner
from replicas import ROOT, Replicas
from runner import Options, Result

ONE_WAY_SECONDS = 0.02
GLOBAL_FETCH = "Node with its global fetch"
PROGRAMS = {
    "Node": ["node", f"{ROOT}/bench/client_load.mjs"],
    GLOBAL_FETCH: ["env", "GLOBAL_FETCH=1", "NODE_EXTRA_CA_CERTS=ca.crt", "node", f"{ROOT}/bench/client_load.mjs"],
    "asyncio": [shutil.which(f"{ROOT}/artifacts/aiohttp/bin/python3") or "python3", "-B", f"{ROOT}/bench/client_load.py"],
}


class Load(NamedTuple):
    callers: int
    calls_each: int
    size: int = 100
    is_distant: bool = False


LOADS = {
    "1 caller": Load(1, 2_000),
    "32 callers": Load(32, 500),
    "10,000 at once": Load(10_000, 1),
    "100,000 at once": Load(100_000, 1),
    "40 ms, 32 callers": Load(32, 40, is_distant=True),
    "40 ms, 10,000 at once": Load(10_000, 1, is_distant=True),
    "40 ms, 500 of 100 kB at once": Load(500, 1, 100_000, is_distant=True),
}


def start_distant_proxy(port: int) -> int:
    """Returns a port that leads to this one, with a delay in each direction."""
    async def copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        loop = asyncio.get_running_loop()
        with suppress(OSError):
            while piece := await reader.read(1 << 20):
                loop.call_later(ONE_WAY_SECONDS, writer.write, piece)
        await asyncio.sleep(ONE_WAY_SECONDS)
        writer.close()

    async def relay(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        server_reader, server_writer = await asyncio.open_connection("127.0.0.1", port)
        await asyncio.gather(copy(reader, server_writer), copy(server_reader, writer))

    async def serve() -> None:
        await (await asyncio.start_server(relay, sock=listener, backlog=4096)).serve_forever()

    listener = socket.create_server(("127.0.0.1", 0))
    listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    threading.Thread(target=asyncio.run, args=[serve()], daemon=True).start()
    return int(listener.getsockname()[1])


def start(cluster: Replicas) -> Replicas:
    """Also writes the keyrings `near` and `distant`."""
    certificate = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=bench -addext subjectAltName=IP:127.0.0.1"
    subprocess.run(["openssl", "req", "-x509", "-keyout", "tls.key", "-out", "ca.crt", *certificate.split()],
                   cwd=cluster.dir, check=True, capture_output=True)
    for name, port in {"near": cluster.door("-http"), "distant": start_distant_proxy(cluster.door("-http"))}.items():
        folder = Path(cluster.dir, name)
        folder.mkdir()
        shutil.copy(f"{cluster.dir}/ca.crt", folder)
        (folder / "addresses.json").write_text(json.dumps({"http": [f"https://127.0.0.1:{port}"]}))
    cluster.start("-init-newest", "-tls-cert", "ca.crt", "-tls-key", "tls.key", doors=["-http"])
    return cluster


def compare(options: Options) -> None:
    def measure(language: str, title: str, version: str) -> Result:
        cluster, load, topic = clusters[version], LOADS[title], uuid.uuid4().hex
        arguments = [Path(cluster.programs).parent / "clients", "distant" if load.is_distant else "near", topic,
                     load.callers, load.calls_each, load.size]
        found = json.loads(subprocess.check_output([*PROGRAMS[language], *map(str, arguments)], cwd=cluster.dir, timeout=600))
        count = load.callers * load.calls_each
        figures = {"publishes a second": count / found["seconds"], "CPU for each, µs": 1e6 * found["cpu"] / count,
                   "added memory, MiB": found["kib"] / 1024, "failures": found["failures"]}
        return {f"{language}, {title}: {name}": value for name, value in figures.items()}

    with ExitStack() as stack:
        clusters = {version: start(stack.enter_context(Replicas("clients", 1, number=number, programs=programs)))
                    for number, (version, programs) in enumerate(runner.versions(options.old).items())}
        for version in clusters:
            # A portable replica compiles its hot code in its first seconds.
            measure("Node", "32 callers", version)
        parts = []
        for language in PROGRAMS:
            for title, load in LOADS.items():
                # The requests of a burst are too few for the kind of fetch to matter.
                if language == GLOBAL_FETCH and (load.calls_each == 1 or load.is_distant):
                    continue
                # A client before 0.10.0 would open a connection for each of so many calls.
                versions = list(clusters)[:1] if load.callers > 10_000 else list(clusters)
                parts.append(runner.repeat(options, versions, functools.partial(measure, language, title)))
    runner.print_versions(*parts)
