"""What bench/compare measures: the clusters, the loads on each, and the ratios between them."""
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from lib import peers
from lib.replicas import is_native

SHARED_CONNECTIONS = 16


@dataclass(frozen=True)
class Load:
    """One way to load a cluster, and so one row of the results."""

    name: str
    own_client: bool = False  # `Client bench`, with sessions; otherwise bench/peers/loadgen
    connection_each: bool = False  # measured only at the largest number of callers

    def callers(self, wanted: list[int]) -> list[int]:
        """Most first, so that the servers warm up under the heaviest load."""
        descending = sorted(wanted, reverse=True)
        return descending[:1] if self.connection_each else descending

    def connections(self, callers: int) -> int:
        return callers if self.connection_each else min(callers, SHARED_CONNECTIONS)

    def warm_s(self) -> float:
        """Before each window. A portable .NET client compiles its hot methods meanwhile."""
        return 2 if self.own_client and not is_native() else 0.3


@dataclass(frozen=True)
class Setup:
    """A cluster that is started once in each repeat."""

    title: str
    settings: str
    part: str  # of bench/peers/setup
    create: Callable[[], peers.System]
    loads: list[Load]
    warm_s: float = 1  # before the first window; .NET and the JVM compile meanwhile
    start_s: float = 2  # for the estimate of --plan
    durable: bool = True  # a majority has flushed a write before the response

    def windows(self, callers: list[int]) -> list[tuple[Load, int, float]]:
        """Load, callers and seconds of warm-up of each measurement, in order."""
        points = [(load, count) for load in self.loads for count in load.callers(callers)]
        return [(load, count, load.warm_s() if i else self.warm_s) for i, (load, count) in enumerate(points)]


SETUPS = {
    "chorus": Setup(
        "Chorus", "defaults", "loadgen", peers.Chorus, warm_s=6, start_s=5, loads=[
            Load("chorus", own_client=True),
            Load("chorus-loadgen"),
            Load("chorus-loadgen-each", connection_each=True),
            Load("chorus-each", own_client=True, connection_each=True)]),
    "chorus-keys": Setup(
        "Chorus, encrypted", "CURVE keys for clients and replicas", "loadgen",
        partial(peers.Chorus, encrypted=True), [Load("chorus-keys", own_client=True)], warm_s=6, start_s=7),
    "etcd": Setup("etcd", "gRPC on a port of its own", "etcd", peers.Etcd, [Load("etcd")]),
    "etcd-tls": Setup(
        "etcd, encrypted", "mutual TLS for clients and peers", "etcd",
        partial(peers.Etcd, encrypted=True), [Load("etcd-tls")]),
    "hraft": Setup(
        "hashicorp/raft", "BoltDB with a log cache, buffered applies, batches of up to 1,024", "hraft",
        peers.Hraft, [Load("hraft"), Load("hraft-each", connection_each=True)]),
    "dotnext": Setup(
        "DotNext", "TCP transport; its write-ahead log, subclassed so that followers flush before they confirm",
        "dotnext", peers.DotNext, [Load("dotnext")], warm_s=20, start_s=3),
    # On two cores, the JVMs have finished compiling after about 20 s of load.
    "zookeeper": Setup(
        "ZooKeeper", "`setData`; the JVM's optimizing compiler and parallel collector, 1 GiB of heap in huge pages",
        "zookeeper", peers.ZooKeeper, [Load("zookeeper")], warm_s=25, start_s=7),
    "nats-sync": Setup(
        "NATS, sync", "a JetStream stream with `sync_interval: always`", "nats",
        partial(peers.Nats, sync=True), [Load("nats-sync")]),
    "nats": Setup(
        "NATS, no sync", "a JetStream stream with the default, which flushes every two minutes", "nats",
        peers.Nats, [Load("nats")], durable=False),
}
FLOOR = "floor"  # bench/loads/floor.c, which is measured right after Chorus
FLOOR_LOADS = [Load("floor"), Load("floor-each", connection_each=True)]


@dataclass(frozen=True)
class Ratio:
    """Writes a second of one load on Chorus, divided by those of the fastest of some other loads."""

    title: str
    ours: str
    theirs: list[str]
    targets: dict[int, float]  # by callers


DURABLE_PEERS = ["etcd", "hraft", "dotnext", "zookeeper", "nats-sync"]
RATIOS = [
    Ratio("own client, to the best durable peer", "chorus", DURABLE_PEERS, {1: 2, 64: 5, 256: 6}),
    Ratio("own client, to a peer that does not flush", "chorus", ["nats"], {}),
    Ratio("own client, a connection per caller", "chorus-each", ["hraft-each"], {256: 3}),
    Ratio("own client, both encrypted", "chorus-keys", ["etcd-tls"], {}),
    Ratio("the same generator, to the best durable peer", "chorus-loadgen", DURABLE_PEERS, {}),
    Ratio("the same generator, a connection per caller", "chorus-loadgen-each", ["hraft-each"], {}),
    Ratio("own client, share of the floor", "chorus", ["floor"], {1: 0.75, 64: 0.7, 256: 0.55}),
    Ratio("own client, a connection per caller, share of the floor", "chorus-each", ["floor-each"], {256: 0.6}),
]
