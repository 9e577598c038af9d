#!/usr/bin/env python3
"""The changes of keys that took place, out of the log: changes.py [transfer host:port] [--follow] [--after CURSOR]"""
import argparse
import io
import struct
import sys
import time
import uuid
from collections import deque
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

import zmq
from keys import secure

SET, DELETE, COMPARE_AND_SET, INCREMENT, EDIT = 1, 2, 3, 4, 5  # operations of KvCommand
PUT, REMOVE, CHECK, APPEND, PREPEND, ADD, SUBTRACT, TOUCH, EXPIRE = range(9)  # KvEdit
COMMAND, NO_OPERATION, SESSION_COMMAND = 1, 3, 5  # kinds of records
OPEN, CREDIT, DESCRIBE, CHUNK, END, REFUSED, DESCRIPTION = 1, 2, 4, 16, 17, 18, 19  # messages of state transfer
SHARDING = (20, 21)
KEYLESS = range(30, 100)  # topics, Kafka and what later versions add there: these operations never change a key
TIMEOUT_S = 10
FULL = (1 << 64) - 1

Message = dict[int, Any]


@dataclass
class Record:
    """A record waits here until it is known what came of it, and of those before it."""
    index: int
    chain: int
    time_ms: int
    steps: list[Message]
    outcome: str  # "applied", "refused", "unknown", "unreadable", "sharded", or "" while the log has not said
    number: int = 0  # the sum of an increment, or a bit for each key that has expired


def fields(data: bytes) -> Iterator[tuple[int, Any]]:
    """Number and value of each field of a message: a number, or bytes."""
    stream = io.BytesIO(data)

    def number(byte: int) -> int:
        return byte if byte < 128 else byte & 127 | number(stream.read(1)[0]) << 7

    while first := stream.read(1):
        tag = number(first[0])
        length = {1: 8, 5: 4}.get(tag & 7) or number(stream.read(1)[0])
        yield tag >> 3, stream.read(length) if tag & 7 else length


def zigzag(number: int) -> int:
    return number >> 1 ^ -(number & 1)


def is_leaderless(description: bytes) -> bool:
    """A replica that is cut off still answers, but does not hear of new changes. A logger says why it does not."""
    found = dict(fields(description))
    return bool(found.get(160) or dict(fields(found.get(11, b""))).get(2))


def read(data: bytes) -> Record:
    _, _, index, _, chain, micros, kind, version = struct.unpack_from("<IIQQQqBB", data)
    record = Record(index, chain, micros // 1000, [], "applied")
    if kind not in (COMMAND, SESSION_COMMAND):
        return record
    payload = data[72 if kind == SESSION_COMMAND else 48:]
    command = dict(fields(payload))
    operation = command.get(1, 0)
    if SET <= operation <= EDIT:
        record.steps = [command] + [dict(fields(body)) for number, body in fields(payload) if number == 12]
        # An edit that does more than put one value depends on what was there.
        if operation in (COMPARE_AND_SET, INCREMENT) or (operation == EDIT and command.keys() & {4, 6, 7, 8, 12}):
            record.outcome = ""
    elif operation in SHARDING:
        record.outcome = "sharded"
    elif version > 0 and operation not in KEYLESS:
        record.outcome = "unreadable"
    return record


def decide(held: deque[Record], payload: bytes) -> None:
    """The leader writes to the log what came of the commands below an index."""
    until = dict(fields(payload)).get(2, 0)
    outcomes = {one[1]: one for one in (dict(fields(body)) for number, body in fields(payload) if number == 3)}
    for record in held:
        if not record.outcome and record.index < until:
            outcome = outcomes.get(record.index)
            record.outcome = "unknown" if outcome is None else "applied" if outcome.get(2) else "refused"
            record.number = zigzag(outcome.get(3, 0)) if outcome else 0


def changes(record: Record) -> Iterator[tuple[bytes, str | bytes]]:
    for at, step in enumerate(record.steps):
        operation, edit, value = step.get(1), step.get(6, PUT), step.get(3, b"")[:60]
        is_past = zigzag(step[10]) < 0 if step.get(10) else 0 < step.get(11, 0) <= record.time_ms
        if edit == CHECK or record.outcome == "refused":
            continue
        if record.outcome == "unknown":
            yield step[2], "may have changed: read it"
        elif edit == EXPIRE:
            if record.number >> at & 1:
                yield step[2], "is gone"
        elif operation == DELETE or edit == REMOVE or (is_past and edit in (PUT, TOUCH)):
            yield step[2], "is gone"
        elif operation == INCREMENT or edit in (ADD, SUBTRACT):
            yield step[2], b"%d" % (record.number if operation == INCREMENT else record.number & FULL)
        elif edit in (APPEND, PREPEND):
            yield step[2], f"now {'ends' if edit == APPEND else 'begins'} with {value!r}"
        else:
            yield step[2], "has another expiry" if edit == TOUCH else value


class Follower:
    """Prints the changes after a cursor, and moves the cursor only past whole transactions."""

    def __init__(self, address: str, cluster: uuid.UUID, index: int, chain: int) -> None:
        self.address, self.cluster, self.index, self.chain = address, cluster, index, chain
        self.held: deque[Record] = deque()
        self.socket = secure(zmq.Context.instance().socket(zmq.DEALER))
        self.socket.linger, self.socket.rcvtimeo, self.socket.sndtimeo = 0, TIMEOUT_S * 1000, TIMEOUT_S * 1000
        self.socket.connect("tcp://" + address)

    def ask(self, kind: int, first: int = 0, until: int = 0, chain: int = 0, credit: int = 0) -> None:
        self.socket.send(struct.pack(
            "<BBBBI16sQQQQQqqII", 1, kind, 1, 0, 1 << 18, self.cluster.bytes_le, 1, first, until, chain, 0, 0, 0,
            credit, chain != 0))

    def receive(self) -> tuple[bytes, bytes]:
        header, *body = self.socket.recv_multipart()
        if header[1] == REFUSED:  # also when the cluster or the chain is not that of the cursor
            sys.exit(b"".join(body).decode())
        return header, b"".join(body)

    def run(self, follows: bool) -> None:
        self.ask(DESCRIBE)
        header, _ = self.receive()
        self.cluster = uuid.UUID(bytes_le=header[8:24])
        if self.index > (end := struct.unpack_from("<Q", header, 56)[0]):
            sys.exit(f"index {self.index} is beyond the end of the log, which is {end}. Ask another source")
        self.ask(OPEN, self.index + 1, FULL if follows else 0, self.chain, credit=16)
        current = time.monotonic()
        while (message := self.receive())[0][1] != END:
            header, body = message
            if header[1] == CHUNK and body:
                self.take(body)
                self.ask(CREDIT, credit=1)  # for each chunk that is used another one may come
                current = time.monotonic()
            elif header[1] == CHUNK:  # a sign of life, twice a second
                self.ask(CREDIT)  # or the source forgets the stream
                self.ask(DESCRIBE)
            elif not is_leaderless(body):
                current = time.monotonic()
            elif time.monotonic() - current > TIMEOUT_S:
                sys.exit(f"{self.address} is not in contact with a leader: changes may be missing. Ask another source")

    def take(self, records: bytes) -> None:
        while records:
            length = struct.unpack_from("<I", records)[0]
            if records[40] == NO_OPERATION:
                decide(self.held, records[48:length])
            self.held.append(read(records[:length]))
            records = records[length:]
        while self.held and self.held[0].outcome:
            record = self.held.popleft()
            if record.outcome == "sharded":
                sys.exit(f"from index {record.index} on, this log is one of several of a sharded store. Use Client watch")
            if record.outcome == "unreadable":
                sys.exit(f"the command at index {record.index} is of a newer version. Update this program")
            print("".join(f"{record.index} {key!r} {what!s}\n" for key, what in changes(record)), end="", flush=True)
            self.index, self.chain = record.index, record.chain


def cursor(text: str) -> tuple[uuid.UUID, int, int]:
    cluster, index, chain = text.split("/")
    return uuid.UUID(cluster), int(index), int(chain, 16)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("address", nargs="?", default="127.0.0.1:14000")
    parser.add_argument("--follow", action="store_true", help="wait for further changes")
    parser.add_argument("--after", type=cursor, default=(uuid.UUID(int=0), 0, 0), help="the cursor of an earlier run")
    arguments = parser.parse_args()
    follower = Follower(arguments.address, *arguments.after)
    try:
        follower.run(arguments.follow)
    except zmq.Again:
        sys.exit(f"nothing was received from {arguments.address} for {TIMEOUT_S} s. Check that it is running, and CHORUS_KEYRING")
    except KeyboardInterrupt:
        sys.exit(130)
    finally:
        if follower.cluster.int:
            print(f"continue with --after {follower.cluster}/{follower.index}/{follower.chain:016x}", file=sys.stderr)


if __name__ == "__main__":
    main()
