"""The README's figures of speed, made from the tables of docs/performance.md."""
from collections.abc import Iterator
from typing import NamedTuple

from parts import faraway, performance, queues
from parts.performance import (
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
    is_headline: bool = False


def median(cell: str) -> float:
    """The first number of "2.22 [2.06–3.33]"."""
    return float(cell.split()[0].replace(",", ""))


def encrypted_writes(table: Table) -> Iterator[Comparison]:
    for callers, load in WRITES.items():
        durable = [figure(table, callers, column) for column in ("etcd", FLUSHING_JETSTREAM)]
        best = MISSING if MISSING in durable else max(durable, key=median)
        yield Comparison(load, "the better of etcd and NATS that flushes", figure(table, callers, CHORUS), best,
                         is_encrypted=True, is_headline=True)
    unflushed = figure(table, "1", UNFLUSHED_JETSTREAM)
    yield Comparison(WRITES["1"], UNFLUSHED_NATS, figure(table, "1", CHORUS), unflushed, is_encrypted=True)


def streams(table: Table) -> Iterator[Comparison]:
    for load, peer, row, column in (
        ("publishing one long stream", "Kafka that flushes, as Chorus does", performance.PUBLISH, performance.FLUSHING_KAFKA),
        ("replaying a stream from memory", "Kafka's default", performance.REPLAY, performance.DEFAULT_KAFKA),
        ("replaying a stream from the disk", "Kafka's default", performance.COLD_REPLAY, performance.DEFAULT_KAFKA),
    ):
        yield Comparison(load, peer, figure(table, row, CHORUS), figure(table, row, column), is_headline=row == performance.PUBLISH)


def jobs(table: Table) -> Iterator[Comparison]:
    own, other = (figure(table, f"{system}: {queues.JOBS['encrypted'].title}", "256") for system in (CHORUS, "JetStream"))
    yield Comparison("jobs that write a key, 256 handlers", "NATS that flushes", own, other, is_encrypted=True)


def distant_logger(table: Table) -> Iterator[Comparison]:
    direct, own = (figure(table, place, faraway.P50) for place in (faraway.VOTER, faraway.LOGGER))
    peer = "reading from a single Chorus voter across that link"
    yield Comparison("median delay through a Logger 40 ms away", peer, direct, own, is_encrypted=True)


def key_reads(table: Table) -> Iterator[Comparison]:
    other, own = (figure(table, "one key: ms", system) for system in (UNFLUSHED_JETSTREAM, CHORUS))
    yield Comparison("reading one key among a million messages", UNFLUSHED_NATS, other, own)


def verdict(ratio: float) -> str:
    # It judges the printed figure, so that equal figures get the same word.
    if round(abs(ratio - 1), 1) <= NOTABLE_CHANGE:
        return "level"
    return "faster" if ratio > 1 else "slower"


def measured(tables: dict[str, list[Table]]) -> Iterator[tuple[Comparison, str, float]]:
    """Each comparison, its load as a link, and its ratio. What was not measured is left out."""
    sources = (
        ("encrypted", "encryption", encrypted_writes),
        ("queue", "work-queues", jobs),
        ("faraway", "loggers", distant_logger),
        ("stream", "a-stream-beside-kafka", streams),
        ("keys", "reads-by-key", key_reads),
    )
    for command, section, comparisons in sources:
        for one in comparisons(tables[command][0]):
            if MISSING not in (one.dividend, one.divisor):
                yield one, f"[{one.load}](docs/performance.md#{section})", median(one.dividend) / median(one.divisor)


def speed_table(tables: dict[str, list[Table]]) -> Table:
    rows = [["load", "encrypted", "against", "ratio", "Chorus is"]]
    for one, link, ratio in measured(tables):
        if one.is_headline:
            rows.append([link, "yes" if one.is_encrypted else "no", one.peer, f"{ratio:.1f}", verdict(ratio)])
    return rows


def slower_loads(tables: dict[str, list[Table]]) -> list[str]:
    """The other comparisons that Chorus loses, so that the three of the table do not mislead."""
    return [f"{link} ({ratio:.1f}, against {one.peer})" for one, link, ratio in measured(tables)
            if not one.is_headline and verdict(ratio) == "slower"]
