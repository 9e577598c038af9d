"""One run of a group: its servers, and what they and a client use for each row."""
import os
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Collection, Iterable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Self

from lib import harness, replicas
from lib.replicas import PORT, Replicas

Process = subprocess.Popen[bytes]

DOORS = ["-http", "-memcached", "-kafka"]
PATIENCE_S = 300
REDIS, PEER_MEMCACHED, ETCD = PORT + 450, PORT + 451, PORT + 452
# The servers have ended their background work when they use less than this share of a core.
SETTLED_SHARE, SETTLE_STEP_S, SETTLE_STEPS_MAX = 0.05, 0.06, 100


@dataclass
class Row:
    """Totals for all items. Times are seconds of CPU."""

    items: float
    reference: str
    client: float | None = None
    server: float = 0
    packets: int = 0
    bytes: int = 0
    calls: int | None = None
    client_mib: int | None = None
    server_mib: int = 0

    def cost(self, beside: "Row | None" = None) -> float:
        """CPU for an item. The client counts only if the other row has one too."""
        has_client = (beside or self).client is not None
        return (self.server + ((self.client or 0) if has_client else 0)) / self.items

    def for_each_item(self) -> dict[str, float]:
        totals = {"client": self.client and self.client * 1e6, "server": self.server * 1e6, "packets": self.packets,
                  "bytes": self.bytes, "calls": self.calls}
        return {name: total / self.items for name, total in totals.items() if total is not None}

    def memory(self) -> str:
        return f"{self.client_mib or '-'}/{self.server_mib}"


def has(*programs: str) -> bool:
    return all(map(shutil.which, programs))


def until(holds: Callable[[], object], pause: float = 0.1) -> None:
    replicas.wait(holds, "a server of the survey takes too long", PATIENCE_S, pause)


def loopback_traffic() -> tuple[int, int]:
    """Packets and bytes so far."""
    fields = Path("/proc/net/dev").read_text().split("lo:")[1].split()
    return int(fields[1]), int(fields[0])


class Survey(ExitStack):
    """Commands run in a folder of their own, with the measured programs on their PATH, and reach the newest cluster."""

    def __init__(self, programs: str) -> None:
        super().__init__()
        self.programs = programs
        self.rows: dict[str, Row] = {}
        self.peers = harness.Cluster(f"wide-clients-{PORT}")
        self.clusters: list[Replicas] = []
        self.folder = Path(self.peers.dir)
        self.variables = {**os.environ, "PATH": f"{programs}:{os.environ['PATH']}", "CHORUS_TIMEOUT": "60"}

    def __enter__(self) -> Self:
        self.enter_context(self.peers)
        self.callback(self.stop_clusters)
        return self

    @property
    def cluster(self) -> Replicas:
        return self.clusters[0]

    def servers(self) -> list[Process]:
        return [process for one in (self.peers, *self.clusters) for process in one.procs if process.poll() is None]

    def new_cluster(self, voters: int = 1, kind: str = "Kvstore") -> Replicas:
        """Commands go to the first of the clusters."""
        self.clusters.append(Replicas("wide", voters, kind, number=len(self.clusters), programs=self.programs))
        self.variables["CHORUS_SERVERS"] = self.cluster.addresses[0]
        return self.clusters[-1]

    def start(self, *flags: str, voters: int = 1, kind: str = "Kvstore") -> Replicas:
        return self.new_cluster(voters, kind).start("-election", "1000", *flags, doors=DOORS if kind == "Kvstore" else [])

    def stop_clusters(self) -> None:
        for cluster in self.clusters:
            for process in cluster.procs:  # a clean stop takes seconds, and the data is discarded
                process.kill()
            cluster.stop()
        self.clusters.clear()

    def add_replica(self, *flags: str) -> Process:
        """A second one, which has caught up."""
        self.cluster.add(1, "-election", "1000", *flags)
        until(lambda: self.succeeds("Client wait -lag 0 -voters 2 -time 5"))
        process: Process = self.cluster.names["node1"]
        return process

    def add_logger(self, *flags: str) -> Process:
        """log0, which has caught up."""
        self.cluster.observe(1, *flags)
        self.shell(f"Client wait -lag 0 -time {PATIENCE_S}")
        process: Process = self.cluster.names["log0"]
        return process

    def remove(self, name: str) -> None:
        self.shell(f"Client members remove {name}")
        end(self.cluster.names[name])
        self.cluster.procs.remove(self.cluster.names[name])

    def restart(self, name: str, items: int, reference: str, number: signal.Signals) -> None:
        """Measures a start of the first replica after a signal."""
        end(self.cluster.procs[0], number)
        with self.measured(name, items, reference):
            self.cluster.restart(0)
            until(lambda: self.succeeds("Client wait -lag 0 -time 5"))

    def start_peer(self, line: str, probe: str) -> Process:
        process: Process = self.peers.sp(*line.split())
        until(lambda: self.succeeds(probe))
        return process

    def redis(self) -> Process:
        return self.start_peer(
            f"redis-server --port {REDIS} --bind 127.0.0.1 --appendonly yes --appendfsync always --auto-aof-rewrite-percentage 0 "
            "--save 86400 1", f"redis-cli -p {REDIS} ping | grep PONG")

    def etcd(self) -> Process:
        url = self.variables["ETCDCTL_ENDPOINTS"] = f"http://127.0.0.1:{ETCD}"
        return self.start_peer(
            f"etcd --listen-client-urls {url} --advertise-client-urls {url} --listen-peer-urls http://127.0.0.1:{ETCD + 1}", "etcdctl put up 1")

    def write(self, name: str, lines: Iterable[str]) -> None:
        with open(self.folder / name, "w") as file:
            file.writelines(line + "\n" for line in lines)

    def succeeds(self, line: str) -> bool:
        return self.attempt(line).returncode == 0

    def shell(self, line: str) -> str:
        done = self.attempt(line)
        if done.returncode != 0:
            raise RuntimeError(f"{line}: {done.stderr[-500:]}")
        return done.stdout

    def attempt(self, line: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(line, shell=True, check=False, capture_output=True, text=True, stdin=subprocess.DEVNULL,
                              cwd=self.folder, env=self.variables, timeout=2 * PATIENCE_S)

    def settle(self) -> None:
        """Waits for what the servers do afterwards, such as collecting garbage or writing a snapshot."""
        servers = self.servers()
        for _ in range(SETTLE_STEPS_MAX):
            before = sum(harness.exact_cpu(server.pid) for server in servers)
            time.sleep(SETTLE_STEP_S)
            if sum(harness.exact_cpu(server.pid) for server in servers) - before < SETTLED_SHARE * SETTLE_STEP_S:
                return

    @contextmanager
    def measured(self, name: str, items: float, reference: str = "", of: Collection[Process] | None = None) -> Iterator[Row]:
        """Servers that start inside count from their start. `of` limits the others that count."""
        row = Row(items, reference)
        before = {server: harness.exact_cpu(server.pid) for server in self.servers()}
        traffic = loopback_traffic()
        yield row
        self.settle()
        counted = [server for server in self.servers() if of is None or server in of or server not in before]
        row.server = sum(harness.exact_cpu(server.pid) - before.get(server, 0) for server in counted)
        row.server_mib = max((harness.peak_rss_mb(server.pid) for server in counted), default=0)
        row.packets, row.bytes = (now - then for now, then in zip(loopback_traffic(), traffic))
        self.rows[name] = row
        print(time.strftime("%X"), name, f"{row.cost() * 1e6:.2f} µs", file=sys.stderr, flush=True)

    @contextmanager
    def starting(self, name: str, items: float, reference: str) -> Iterator[None]:
        """For a new server that does the work of a tool: the reference counts with its client."""
        with self.measured(name, items, reference) as row:
            row.client = 0
            yield

    def run(self, name: str, items: int, line: str, reference: str = "", lines: int = 0) -> None:
        """Measures a shell command, if its programs exist. Its output, in the file `out`, must have so many lines."""
        if not all(has(program) for program in ("jq", "kcat", "curl") if f"{program} " in line):
            return
        output, errors = self.folder / "out", self.folder / "errors"
        with self.measured(name, items, reference) as row, output.open("w") as out, errors.open("w") as error:
            process = subprocess.Popen(["timeout", str(PATIENCE_S), "sh", "-c", line], stdin=subprocess.DEVNULL, stdout=out, stderr=error,
                                       cwd=self.folder, env=self.variables)
            # Its counts, which include those of its children, can be read until it is reaped.
            os.waitid(os.P_PID, process.pid, os.WEXITED | os.WNOWAIT)
            counts = dict(pair.split(": ") for pair in Path(f"/proc/{process.pid}/io").read_text().splitlines())
            _, process.returncode, usage = os.wait4(process.pid, 0)
            row.client = usage.ru_utime + usage.ru_stime
            row.client_mib = usage.ru_maxrss // 1024
            row.calls = int(counts["syscr"]) + int(counts["syscw"])
        if process.returncode != 0:
            raise RuntimeError(f"{line}: {errors.read_text()[-500:]}")
        with output.open("rb") as printed:
            if sum(1 for _ in printed) < lines:
                raise RuntimeError(f"{line} has printed fewer than {lines} lines")

    def load(self, name: str, count: int, flags: str = "-size 100 -clients 256", reference: str = "") -> None:
        self.run(name, count, f"Client load -req {count} -key {count} -conns 1 -warm 0 -log=0 -prefix load/ {flags}", reference)


def end(process: Process, number: signal.Signals = signal.SIGKILL) -> None:
    process.send_signal(number)
    process.wait()


@dataclass(frozen=True)
class Group:
    measure: Callable[[Survey, int], None]
    size: int
