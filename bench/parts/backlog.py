"""The part `backlog` of bench/fanout: what subscribers cost that resume together, against getting the same messages live.

All subscribers first listen at one follower, and a single one at the other, which therefore has the messages in its window. What the
first follower uses beyond the second is the cost of the live delivery, without that of publishing. Then all resume at the second
follower, and once more after its restart.
"""
import contextlib
import json
import socket
import time
from collections.abc import Iterator

from lib import harness, peers, runner
from lib.replicas import Replicas
from lib.runner import Options, Result, Results

from parts.keyreads import publish
from parts.replays import connect

SECONDS = 60
# As many requests as a producer would make that publishes every 10 ms, but without the pauses.
BATCHES_A_SECOND = 100
TIMEOUT_SECONDS = 300
LIVE = "connect and get it live: CPU, s"
# Each message has this byte once, and nothing else in a response has it.
MARK = "~"


@contextlib.contextmanager
def subscribed(cluster: Replicas, server: int, count: int) -> Iterator[list[socket.socket]]:
    """Streams from the first offset on, each for a key of its own. All their responses have begun."""
    with contextlib.ExitStack() as stack:
        streams = [stack.enter_context(peers.connect(cluster.door("-http", server), TIMEOUT_SECONDS)) for _ in range(count)]
        for number, stream in enumerate(streams):
            stream.sendall(f"GET /topic/bench/messages?stream&from=0&key=u{number} HTTP/1.1\r\nHost: localhost\r\n\r\n".encode())
        for stream in streams:
            refuse_failure(stream.recv(1024, socket.MSG_PEEK))
        yield streams


def refuse_failure(piece: bytes) -> None:
    if not piece or b'"detail"' in piece:
        raise RuntimeError(f"a stream has ended: {piece.decode()}")


def receive_all(streams: list[socket.socket], messages: int) -> None:
    """One stream after the other. The few messages of each fit into its socket, so the server waits for none."""
    deadline = time.monotonic() + TIMEOUT_SECONDS
    for number, stream in enumerate(streams):
        missing = len(range(number, messages, len(streams)))
        while missing > 0 and time.monotonic() < deadline:
            piece = stream.recv(1 << 16)
            refuse_failure(piece)
            missing -= piece.count(MARK.encode())
        if missing != 0:
            raise RuntimeError(f"subscriber {number} has got too {'few' if missing > 0 else 'many'} messages")


def cost_of_live(options: Options, cluster: Replicas, crowded: int, quiet: int) -> float:
    def excess_cpu() -> float:
        return harness.exact_cpu(cluster.procs[crowded].pid) - harness.exact_cpu(cluster.procs[quiet].pid)

    numbers = range(options.rate * SECONDS)
    batch = max(1, options.rate // BATCHES_A_SECOND)
    cpu = cluster.exact_cpu()
    with subscribed(cluster, crowded, options.subscribers) as streams, connect(cluster, cluster.leading()) as link:
        connecting = cluster.exact_cpu() - cpu
        excess = excess_cpu()
        for first in numbers[::batch]:
            publish(link, json.dumps([{"key": f"u{n % len(streams)}", "value": MARK.ljust(100)} for n in numbers[first:first + batch]]))
        receive_all(streams, len(numbers))
        return connecting + excess_cpu() - excess


def measure_resume(options: Options, cluster: Replicas, server: int, name: str, live_cpu: float) -> Result:
    cluster.wait_until_idle()
    cpu = cluster.exact_cpu()
    begin = time.monotonic()
    with subscribed(cluster, server, options.subscribers) as streams:
        receive_all(streams, options.rate * SECONDS)
        used = cluster.exact_cpu() - cpu
        return {f"{name}: s": time.monotonic() - begin, f"{name}: CPU, s": used, f"{name}: CPU against live": used / live_cpu}


def measure(options: Options, cluster: Replicas) -> Result:
    crowded, quiet = (server for server in range(cluster.voters) if server != cluster.leading())
    with subscribed(cluster, quiet, 1):
        live_cpu = cost_of_live(options, cluster, crowded, quiet)
        in_window = measure_resume(options, cluster, quiet, "resume in the window", live_cpu)
    cluster.time_restart(quiet)
    cluster.wait_until_ready(quiet)
    return {LIVE: live_cpu, **in_window, **measure_resume(options, cluster, quiet, "resume after a restart", live_cpu)}


def report(found: dict[str, Results]) -> None:
    fields = [field for field in next(iter(found.values()))[0] if field not in ("variant", "rep")]
    runner.print_table(["a minute's messages", *(f"{variant}:" for variant in found)],
                       ([field, *(results.spread(field, 2) for results in found.values())] for field in fields))
