"""The commands of docs/performance.md, and which of their figures the page shows."""
from dataclasses import dataclass, field

from lib import kafka_peer
from lib.runner import parse_table

from parts import backlog, faraway, keyreads, queues

MISSING = "—"
Table = list[list[str]]  # the first row is the head


def printed_tables(output: str) -> list[Table]:
    return [table for block in output.split("\n\n") if (table := parse_table(block))]


def figure(table: Table, row_name: str, column: str) -> str:
    if not table or column not in table[0]:
        return MISSING
    return next((row[table[0].index(column)] for row in table[1:] if row[0] == row_name), MISSING)


@dataclass(frozen=True)
class Excerpt:
    """A table of the page. `rows` and `columns` map its titles to those that the command prints; without them it has all."""

    title: str
    source: str = ""  # a cell in the first column of the printed table; by default the first table is taken
    rows: dict[str, str] = field(default_factory=dict)
    columns: dict[str, str] = field(default_factory=dict)

    def take(self, output: str) -> Table:
        """Empty if the output lacks the table."""
        for table in printed_tables(output):
            if not self.source or any(row[0] == self.source for row in table):
                if not self.columns:
                    return [[self.title, *table[0][1:]], *table[1:]]
                rows = self.rows or {row[0]: row[0] for row in table[1:]}
                return [[self.title, *self.columns],
                        *([title, *(figure(table, name, column) for column in self.columns.values())] for title, name in rows.items())]
        return []


@dataclass(frozen=True)
class Command:
    begin: str  # how it begins on the page
    seconds: int  # on two cores, with --old and Kafka
    quick: str  # the flags that --quick adds
    excerpts: list[Excerpt]  # the tables that follow it on the page
    takes_old: bool = True


MEASURED = Excerpt("what", columns={"measured": "this version"})
CHORUS, FLUSHING_KAFKA, DEFAULT_KAFKA = "Chorus", "Kafka, flushing each write", "Kafka's default, no flush"
FLUSHING_JETSTREAM, UNFLUSHED_JETSTREAM = "JetStream, flushing each write", "JetStream, no flush"
BESIDE_KAFKA = {CHORUS: "this version", FLUSHING_KAFKA: kafka_peer.FLUSHED, DEFAULT_KAFKA: kafka_peer.DEFAULT}
PUBLISH, REPLAY = "publish, MB/s", "replay from the page cache, MB/s"
COLD_REPLAY = "replay from the disk, MB/s"
STREAM = Excerpt("one stream", columns=BESIDE_KAFKA | {"floor": "floor"}, rows={
    name: f"1024: {name}" for name in (
        PUBLISH, "publish until all files are flushed, MB/s", "publish, servers' CPU s/GB", COLD_REPLAY, REPLAY)})
STEADY = Excerpt("from publish to delivery", columns=MEASURED.columns, rows={
    name: name for name in ("1 partition: p50, ms", "1 partition: p99, ms", "100 partitions: p50, ms", "100 partitions: p99, ms")})
BESIDE_JETSTREAM = {
    CHORUS: "Chorus",
    "Chorus, Kafka port": "Chorus by librdkafka, linger.ms=0",
    FLUSHING_JETSTREAM: queues.JETSTREAM,
    "JetStream's default, no flush": "JetStream, default (not flushed)",
}
SIZES = {"128 B": "128 B", "1 KiB": "1 KiB"}
PIPELINE = Excerpt("publishes a second", "one producer, acknowledged a second", BESIDE_JETSTREAM, SIZES)
DELIVERY = Excerpt("from publish to delivery, p50 in µs", "publish to delivery, p50 in µs", BESIDE_JETSTREAM, SIZES)
JOBS = Excerpt("jobs a second", columns={"1 handler": "1", "16": "16", "256": "256"}, rows={
    f"{title}: {jobs.title}": f"{system}: {jobs.title}"
    for jobs in queues.JOBS.values() for title, system in ((CHORUS, queues.CHORUS), ("JetStream", queues.JETSTREAM))})
KITCHEN = Excerpt("consumer", columns={"orders a second": "this version"})
DISTANT = Excerpt("read at", columns={name: name for name in (faraway.P50, faraway.P99, "link's bytes for each one published")})
SUBSCRIBERS = Excerpt("subscribers", rows={
    "50 at a follower": "50 at a follower",
    "5,000 at a follower": "all at a follower",
    "5,000 at a Logger": "all at a Logger",
    "5,000 at JetStream, no flush": "all at JetStream",
}, columns={name: name for name in ("delivered, %", "p50, ms", "p99, ms", "servers' CPU, µs a message", "KiB a subscriber")})
RESUMING = Excerpt("what", "p99 of key writes before, ms", columns={"measured": "median"}, rows={
    name: name for name in (
        "p99 of key writes before, ms", "p99 of key writes while all resume, ms", "backlog delivered within that measurement, %")})
BACKLOG = Excerpt("a minute's messages", backlog.LIVE)
KEY_READS = Excerpt("a million messages", columns={CHORUS: keyreads.NEW, UNFLUSHED_JETSTREAM: keyreads.JETSTREAM}, rows={
    name: name for name in (
        "the first read: ms", "one key: ms", "one key: CPU, ms", "a prefix: ms", "a prefix: CPU, ms", keyreads.MEMORY)})
ENCRYPTED_PEERS = Excerpt("callers", rows={
    callers: f"key writes, {callers} at a time, per second" for callers in ("1", "64", "256")
}, columns={
    CHORUS: "Chorus",
    "etcd": "etcd",
    FLUSHING_JETSTREAM: "JetStream, flushed",
    UNFLUSHED_JETSTREAM: "JetStream, default (not flushed)",
})
ENCRYPTION_COST = Excerpt("what", columns={name: name for name in ("encrypted", "plain", "ratio")}, rows={
    name: name for name in (
        "key writes, 64 at a time, per second", "HTTP writes, 64 at a time, per second", "publish, MB/s",
        "publish, servers' CPU s/GB", "replay, MB/s", "replay, servers' CPU s/GB")})
DRIVERS = Excerpt("key writes", columns={name: name for name in ("built in", "NetMQ")}, rows={
    f"{callers} at a time: {title}": f"key writes, {callers} at a time, {name}"
    for callers in ("1", "64") for title, name in (("a second", "per second"), ("servers' CPU, µs each", "servers' CPU µs"))})
SURVEY = Excerpt("path", columns={"CPU, against": "reference", "ratio": "ratio"}, rows={
    "JavaScript's `set`, 64 callers": "clients: JavaScript set, 64 callers",
    "JavaScript's `get`, 64 callers": "clients: JavaScript get, 64 callers",
    "Python's `set`, 64 callers": "clients: Python set, 64 callers",
    "Python's `get`, 64 callers": "clients: Python get, 64 callers",
    "memcached, pipelined `set`": "doors: memcached set, pipelined",
    "memcached, pipelined `get`": "doors: memcached get, pipelined",
    "memcached, `get` of 100 keys": "doors: memcached multi-get",
    "`publish` piped into `repl`": "keys: repl publish",
    "`incr` piped into `repl`": "keys: repl incr",
    "`import` with repeated keys": "keys: import, keys repeat",
    "`export` of large values": "large: export",
    "`export -at`": "past: export -at",
    "`export` of a sharded store": "sharded: export",
    "`Logger dump`": "state: Logger dump",
    "pages of messages over HTTP": "topics: HTTP pages",
    "an HTTP stream of 256 partitions": "topics: HTTP stream, 256 partitions",
    "an idle cluster with 1,000 work queues": "idle: the same with topics",
})

COMMANDS = {
    "encrypted": Command("bench/encrypted peers", 220, "--reps 1 --dur 1", [ENCRYPTED_PEERS], takes_old=False),
    "ciphers": Command("bench/encrypted cost", 150, "--reps 1 --dur 1 --mib 32", [ENCRYPTION_COST], takes_old=False),
    "drivers": Command("bench/encrypted drivers", 120, "--reps 1 --dur 1", [DRIVERS], takes_old=False),
    "stream": Command("bench/topics sustained", 1650, "--reps 1 --mib 32", [STREAM]),
    "events": Command("bench/events", 150, "--reps 1 --seconds 1.5 --records 20000", [MEASURED]),
    "steady": Command("env -u KAFKA_HOME bench/topics steady", 100, "--reps 1 --dur 1", [STEADY]),
    "queue": Command("bench/topics queue", 1100, "--reps 1", [JOBS]),
    "kitchen": Command("bench/topics kitchen", 400, "--reps 1", [KITCHEN]),
    "faraway": Command("bench/topics faraway", 160, "--reps 1", [DISTANT], takes_old=False),
    "traffic": Command("bench/topics traffic", 400, "--reps 1 --dur 2", [Excerpt("load")], takes_old=False),
    "topics": Command("bench/topics pipeline latency", 360, "--reps 1 --dur 1", [PIPELINE, DELIVERY]),
    "fanout": Command("bench/fanout", 1100, "--reps 1 --dur 2", [SUBSCRIBERS, RESUMING, BACKLOG], takes_old=False),
    "keys": Command("bench/topics keys", 160, "--reps 1 --messages 20000", [KEY_READS]),
    "wide": Command("bench/wide", 600, "--scale 0.2", [SURVEY], takes_old=False),
    "past": Command("bench/past key", 200, "--reps 1 --changes 20000", [Excerpt("the Logger")], takes_old=False),
    "order": Command("bench/topics order", 120, "--reps 1 --dur 1", [Excerpt("handlers")], takes_old=False),
    "recovery": Command("bench/recovery", 40, "--repeats 1 --commands 20000", [MEASURED]),
    "cost": Command("bench/observers --cost", 50, "--reps 1 --warm 1 --dur 1", [Excerpt("observers")], takes_old=False),
    "latency": Command("bench/observers --latency", 60, "--reps 1 --warm 1 --dur 1", [Excerpt("Logger")], takes_old=False),
    "weather": Command("bench/weather", 120, "--dur 6", [Excerpt("condition")], takes_old=False),
}
