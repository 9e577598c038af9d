"""The parts `clients` and `uplink` of bench/topics: publishes of the clients for Node and asyncio at one replica, with TLS."""
import asyncio
import functools
import json
import shutil
import socket
import subprocess
import threading
import time
import uuid
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import NamedTuple

from lib import runner, slow_network
from lib.replicas import ROOT, Replicas
from lib.runner import Options, Result

ONE_WAY_SECONDS = 0.02
GLOBAL_FETCH = "Node with its global fetch"
PROGRAMS = {
    "Node": ["node", f"{ROOT}/bench/loads/client_load.mjs"],
    GLOBAL_FETCH: ["env", "GLOBAL_FETCH=1", "NODE_EXTRA_CA_CERTS=ca.crt", "node", f"{ROOT}/bench/loads/client_load.mjs"],
    "asyncio": [shutil.which(f"{ROOT}/artifacts/aiohttp/bin/python3") or "python3", "-B", f"{ROOT}/bench/loads/client_load.py"],
}


class Load(NamedTuple):
    callers: int
    calls_each: int
    size: int = 100
    is_distant: bool = False
    keys: int = 0


LOADS = {
    "1 caller": Load(1, 2_000),
    "32 callers": Load(32, 500),
    "10,000 at once": Load(10_000, 1),
    "100,000 at once": Load(100_000, 1),
    "40 ms, 32 callers": Load(32, 40, is_distant=True),
    "40 ms, 10,000 at once": Load(10_000, 1, is_distant=True),
    "40 ms, 500 of 100 kB at once": Load(500, 1, 100_000, is_distant=True),
}


class Outage(NamedTuple):
    seconds: float
    # What was sent towards the servers in vain.
    dropped_bytes: int


UPLINK_BITS = 1_000_000
UP_SECONDS, OUTAGE_SECONDS = 15, 5
BACKLOG = Load(10_000, 1, 300, is_distant=True, keys=40)
# Each with whether its link has outages.
BACKLOGS = {"40 keys": (BACKLOG, False), "1 key": (BACKLOG._replace(keys=1), False), "40 keys, outages": (BACKLOG, True)}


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
    cluster.start("-tls-cert", "ca.crt", "-tls-key", "tls.key", doors=["-http"])
    return cluster


def publish(cluster: Replicas, language: str, load: Load) -> dict[str, float]:
    arguments = [Path(cluster.programs).parent / "clients", "distant" if load.is_distant else "near", uuid.uuid4().hex,
                 load.callers, load.calls_each, load.size, load.keys]
    return dict(json.loads(subprocess.check_output([*PROGRAMS[language], *map(str, arguments)], cwd=cluster.dir, timeout=600)))


def start_versions(stack: ExitStack, options: Options) -> dict[str, Replicas]:
    return {version: start(stack.enter_context(Replicas("clients", 1, number=number, programs=programs)))
            for number, (version, programs) in enumerate(runner.versions(options.old).items())}


def compare(options: Options) -> None:
    def measure(language: str, title: str, version: str) -> Result:
        load = LOADS[title]
        found = publish(clusters[version], language, load)
        count = load.callers * load.calls_each
        figures = {"publishes a second": count / found["seconds"], "CPU for each, µs": 1e6 * found["cpu"] / count,
                   "added memory, MiB": found["kib"] / 1024, "failures": found["failures"]}
        return {f"{language}, {title}: {name}": value for name, value in figures.items()}

    with ExitStack() as stack:
        clusters = start_versions(stack, options)
        for version in clusters:
            # A portable replica compiles its hot code in its first seconds.
            measure("Node", "32 callers", version)
        parts = []
        for language in PROGRAMS:
            for title, load in LOADS.items():
                # The requests of a burst are too few for the kind of fetch to matter.
                if language == GLOBAL_FETCH and (load.calls_each == 1 or load.is_distant):
                    continue
                parts.append(runner.repeat(options, clusters, functools.partial(measure, language, title)))
    runner.print_versions(*parts)


def shape_link(ports: list[int]) -> None:
    """Limits the traffic to these ports of the namespace's loopback, and that from them."""
    slow_network.ip("link set lo mtu 1500 gso_max_size 4096")
    commands = ["qdisc add dev lo root handle 1: htb"]
    for number, side in enumerate(["dport", "sport"], 1):
        commands.append(f"class add dev lo parent 1: classid 1:{number} htb rate {UPLINK_BITS}bit quantum 1500")
        # The buffer of a modem, which holds a quarter of a second.
        commands.append(f"qdisc add dev lo parent 1:{number} bfifo limit {UPLINK_BITS // 32}")
        commands += [f"filter add dev lo parent 1: protocol ip u32 match ip {side} {port} 0xffff flowid 1:{number}" for port in ports]
    subprocess.run(["tc", "-batch", "-"], input="\n".join(commands) + "\n", text=True, check=True)


def uploaded_bytes() -> int:
    """What the link has carried towards the servers, with the headers of its packets."""
    queues = json.loads(subprocess.check_output(["tc", "-json", "-statistics", "qdisc", "show", "dev", "lo"]))
    return int(next(queue["bytes"] for queue in queues if queue.get("parent") == "1:1"))


@contextmanager
def outages(port: int) -> Iterator[list[Outage]]:
    """Now and then drops all packets of a port. Yields a list that gets each outage."""
    def run() -> None:
        rules = f"tcp dport {port} drop; tcp sport {port} drop;"
        while not ended.wait(UP_SECONDS):
            subprocess.run(["nft", f"table ip outage {{ chain arriving {{ type filter hook input priority 0; {rules} }}; }}"], check=True)
            began = time.monotonic()
            before = uploaded_bytes()
            ended.wait(OUTAGE_SECONDS)
            dropped = uploaded_bytes() - before
            subprocess.run(["nft", "delete table ip outage"], check=True)
            past.append(Outage(time.monotonic() - began, dropped))

    past: list[Outage] = []
    ended = threading.Event()
    thread = threading.Thread(target=run)
    thread.start()
    try:
        yield past
    finally:
        ended.set()
        thread.join()


def compare_backlogs(options: Options) -> None:
    def port_of(cluster: Replicas) -> int:
        return int(json.loads(Path(cluster.dir, "distant/addresses.json").read_text())["http"][0].rpartition(":")[2])

    def measure(language: str, title: str, version: str) -> Result:
        load, has_outages = BACKLOGS[title]
        before = uploaded_bytes()
        with ExitStack() as stack:
            past = stack.enter_context(outages(port_of(clusters[version]))) if has_outages else []
            found = publish(clusters[version], language, load)
        capacity = UPLINK_BITS / 8 * (found["seconds"] - sum(outage.seconds for outage in past))
        carried = uploaded_bytes() - before - sum(outage.dropped_bytes for outage in past)
        figures = {"share of the link": carried / capacity,
                   "values alone": load.size * (load.callers - found["failures"]) / capacity, "failures": found["failures"]}
        return {f"{language}, {title}: {name}": value for name, value in figures.items()}

    slow_network.ip("link set lo up")
    with ExitStack() as stack:
        clusters = start_versions(stack, options)
        shape_link([port_of(cluster) for cluster in clusters.values()])
        parts = [runner.repeat(options, clusters, functools.partial(measure, language, title))
                 for language in ("Node", "asyncio") for title in BACKLOGS]
    runner.print_versions(*parts)
