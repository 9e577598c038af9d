#!/usr/bin/env python3
"""Prints offset and value of the messages of one partition: topic_subscriber.py SERVERS TOPIC [--follow]"""
import argparse
import sys
import time
from collections.abc import Iterator

from topic_wire import (
    PATIENCE_S,
    READ,
    TOPIC_FETCH,
    TOPIC_QUERY,
    Cluster,
    command,
    field,
    parse,
    repeated,
)

TRIMMED, UNAVAILABLE, NO_TOPIC = 1, 2, 3  # TopicPage.State
WAIT_MS = 1000


def messages(page: bytes) -> Iterator[tuple[int, bytes | None]]:
    for batch in map(parse, repeated(page, 6)):
        for offset, message in enumerate(repeated(batch[3], 1), batch.get(1, 0)):
            yield offset, parse(message).get(2)


def read(cluster: Cluster, topic: str, partition: int, offset: int | None, follows: bool) -> None:
    # A linearizable query: the end includes every message that has been acknowledged.
    found = repeated(cluster.ask(READ, [command(TOPIC_QUERY, topic, b"")])[0].get(3, b""), 1)
    partitions = repeated(found[0], 4) if found else []
    if partition not in range(len(partitions)):
        sys.exit(f"there is no topic {topic} with a partition {partition}")
    topic_id, kept = parse(found[0])[2], parse(partitions[partition])
    wanted: int = kept.get(1, 0) if offset is None else offset
    if wanted > kept.get(2, 0):
        sys.exit(f"the partition ends at offset {kept.get(2, 0)}, before {wanted}")
    served = time.monotonic()
    end = kept.get(2, 0)
    while follows or wanted < end:
        fetch = field(1, topic_id) + field(2, partition) + field(3, wanted) + field(6, WAIT_MS)
        data = cluster.ask(READ, [command(TOPIC_FETCH, topic, fetch)])[0].get(3, b"")
        page = parse(data)
        if page.get(1) == TRIMMED or page.get(3, 0) > wanted:  # a compacted topic only says where it begins
            sys.exit(f"the messages {wanted} to {page[3] - 1} are no longer kept; continue with --offset {page[3]}")
        if page.get(1) == NO_TOPIC:
            sys.exit(f"topic {topic} was deleted or restored")
        end = max(end, page.get(33, 0))  # compaction may have replaced a message by one before this horizon
        for number, value in messages(data):
            if number >= wanted:  # the first batch may begin earlier
                print(number, value)
        sys.stdout.flush()
        if page.get(5, 0) > wanted or not (page.get(1) == UNAVAILABLE or page.get(7)):
            wanted, served = max(wanted, page.get(5, 0)), time.monotonic()
        elif time.monotonic() - served < PATIENCE_S:
            cluster.switch("")  # this replica is cut off, or its copy is damaged
        else:
            sys.exit(f"no replica has served offset {wanted} for {PATIENCE_S} s")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("servers", help="client addresses, as in 127.0.0.1:11000,127.0.0.1:11001")
    parser.add_argument("topic")
    parser.add_argument("--partition", type=int, default=0)
    parser.add_argument("--offset", type=int, help="the first message (default: the oldest that is kept)")
    parser.add_argument("--follow", action="store_true", help="wait for further messages")
    arguments = parser.parse_args()
    if (arguments.offset or 0) < 0:
        parser.error("the offset must not be negative")
    try:
        read(Cluster(arguments.servers), arguments.topic, arguments.partition, arguments.offset, arguments.follow)
    except KeyboardInterrupt:
        sys.exit(130)


if __name__ == "__main__":
    main()
