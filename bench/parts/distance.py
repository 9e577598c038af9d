"""A subscriber far from its three replicas, beside a TCP copy over the same link."""
import os
import subprocess
import sys
import time

from lib import harness, runner
from lib.replicas import wait
from lib.runner import Options, Result
from lib.slow_network import Host, Network

from parts.steady import name_of

PARTITIONS = (1, 16)
ROUND_TRIP_MS = 80
MESSAGES = 50_000
MESSAGE_BYTES = 1000
COPY_PORT = 13000
SENDER = f"""import socket
listener = socket.create_server(("", {COPY_PORT}))
print(flush=True)
listener.accept()[0].sendall(bytes({MESSAGES * MESSAGE_BYTES}))"""
RECEIVER = f"""import socket, sys, time
began = time.monotonic()
connection = socket.create_connection((sys.argv[1], {COPY_PORT}))
while connection.recv(1 << 20):
    pass
print(time.monotonic() - began)"""


def copy_seconds(near: Host, far: Host) -> float:
    with subprocess.Popen([*near.inside, sys.executable, "-c", SENDER], stdout=subprocess.PIPE) as sender:
        assert sender.stdout
        sender.stdout.readline()
        return float(subprocess.check_output([*far.inside, sys.executable, "-c", RECEIVER, near.back], timeout=120))


def measure(network: Network, programs: str, partitions: int) -> Result:
    near, far, _ = network.hosts
    servers = ",".join(f"{near.back}:{11000 + number}" for number in range(3))

    def client(host: Host, *words: str, text: bytes = b"", check: bool = True) -> bytes:
        command = [*host.inside, os.path.join(programs, "Client"), *words, "-servers", servers]
        return subprocess.run(command, input=text, capture_output=True, check=check, timeout=120).stdout

    with harness.Cluster("distance") as cluster:
        members = [word for number in range(3) for word in ("-peer", f"node{number}={near.back}:{12000 + number}")]
        for number, address in enumerate(servers.split(",")):
            cluster.sp(*near.inside, os.path.join(programs, "Kvstore"), "-id", f"node{number}", "-port", address,
                       "-raft", f"{near.back}:{12000 + number}", "-insecure", "-quiet", *members)
        wait(lambda: client(near, "members", "list", check=False).split().count(b"voter") == 3, "the cluster did not start")
        client(near, "topic", "create", "events", "-partitions", f"{partitions}")
        lines = b"".join(os.urandom(MESSAGE_BYTES // 2).hex().encode() + b"\n" for _ in range(MESSAGES))
        client(near, "publish", "events", text=lines)
        copy = copy_seconds(near, far)
        began = time.monotonic()
        printed = client(far, "subscribe", "events", "-stop-at-end")
        seconds = time.monotonic() - began
    if len(printed) != len(lines):
        raise RuntimeError(f"the subscriber printed {len(printed)} bytes instead of {len(lines)}")
    found = {"TCP copy, s": copy, "subscriber, s": seconds, "its rate against the copy's": copy / seconds}
    return {f"{name_of(partitions)}: {figure}": value for figure, value in found.items()}


def measure_all(options: Options) -> None:
    network = Network()
    network.shape(ROUND_TRIP_MS)
    versions = runner.versions(options.old)

    def compare(partitions: int) -> dict[str, runner.Results]:
        return runner.repeat(options, versions, lambda name: measure(network, versions[name], partitions))

    runner.print_versions(*map(compare, options.partitions or PARTITIONS))
