"""The README's table of speed, made from the tables of docs/performance.md."""
from collections.abc import Iterator
from typing import NamedTuple

import performance
from performance import (
    CHORUS,
    FLUSHING_JETSTREAM,
    MISSING,
    UNFLUSHED_JETSTREAM,
    Table,
    figure,
)

NOTABLE_CHANGE = 0.1
UNFLUSHED_NATS = "NATS that does not flush"
WRITES = {"1": "writes of one caller", "256": "writes of 256 callers"}


class Comparison(NamedTuple):
    """Two cells whose quotient is above 1 where Chorus is faster."""

    load: str
    peer: str
    dividend: str
    divisor: str = "1"
    is_encrypted: bool = False


def median(cell: str) -> float:
    """The first number of "2.22 [2.06–3.33]"."""
    return float(cell.split()[0].replace(",", ""))


def plain_writes(summary: Table) -> Iterator[Comparison]:
    peers = {
        "own client, to the best durable peer": "the best of five other durable systems",
        "own client, to a peer that does not flush": UNFLUSHED_NATS,
    }
    for comparison, callers, ratio, _ in summary[1:]:
        if comparison in peers and callers in WRITES:
            yield Comparison(WRITES[callers], peers[comparison], ratio)


def encrypted_writes(table: Table) -> Iterator[Comparison]:
    for callers, load in WRITES.items():
        durable = [figure(table, callers, column) for column in ("etcd", FLUSHING_JETSTREAM)]
        best = MISSING if MISSING in durable else max(durable, key=median)
        yield Comparison(load, "the better of etcd and NATS that flushes", figure(table, callers, CHORUS), best, is_encrypted=True)
    for callers, load in WRITES.items():
        unflushed = figure(table, callers, UNFLUSHED_JETSTREAM)
        yield Comparison(load, UNFLUSHED_NATS, figure(table, callers, CHORUS), unflushed, is_encrypted=True)


def streams(table: Table) -> Iterator[Comparison]:
    for load, peer, row, column in (
        ("publishing one long stream", "Kafka that flushes, as Chorus does", performance.PUBLISH, performance.FLUSHING_KAFKA),
        ("publishing one long stream", "Kafka's default, which does not flush", performance.PUBLISH, performance.DEFAULT_KAFKA),
        ("replaying it from memory", "Kafka's default", performance.REPLAY, performance.DEFAULT_KAFKA),
    ):
        yield Comparison(load, peer, figure(table, row, CHORUS), figure(table, row, column))


def subscribers(table: Table) -> Iterator[Comparison]:
    own_delay = figure(table, "5,000 at a follower", "p50, ms")
    other_delay = figure(table, "5,000 at JetStream, no flush", "p50, ms")
    yield Comparison("median delivery to one of 5,000 subscribers", UNFLUSHED_NATS, other_delay, own_delay)


def key_reads(table: Table) -> Iterator[Comparison]:
    for load, row in ("reading one key among a million messages", "one key: ms"), ("reading a prefix of keys there", "a prefix: ms"):
        yield Comparison(load, UNFLUSHED_NATS, figure(table, row, UNFLUSHED_JETSTREAM), figure(table, row, CHORUS))


def verdict(ratio: float) -> str:
    # It judges the printed figure, so that equal figures get the same word.
    if round(abs(ratio - 1), 1) <= NOTABLE_CHANGE:
        return "level"
    return "faster" if ratio > 1 else "slower"


def speed_table(tables: dict[str, list[Table]]) -> Table:
    """What was not measured is left out."""
    sources = {"compare": plain_writes, "encrypted": encrypted_writes, "stream": streams, "fanout": subscribers, "keys": key_reads}
    rows = [["load", "encrypted", "against", "ratio", "Chorus is"]]
    for command, comparisons in sources.items():
        for one in comparisons(tables[command][0]):
            if MISSING in (one.dividend, one.divisor):
                continue
            ratio = median(one.dividend) / median(one.divisor)
            rows.append([one.load, "yes" if one.is_encrypted else "no", one.peer, f"{ratio:.1f}", verdict(ratio)])
    return rows
