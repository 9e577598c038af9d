"""What topic_publisher.py and topic_subscriber.py share: encoding, and requests that find the leader."""
import sys
import time
from collections import deque
from typing import Any

import zmq
from changes import fields
from keys import secure

WRITE, READ = 2, 3  # fields of Request
OK, NOT_LEADER, OVERLOADED, OUTCOME_UNKNOWN, CONDITION_FAILED = 0, 2, 5, 7, 11  # Code
TOPIC_WRITE, TOPIC_QUERY, TOPIC_FETCH = 30, 31, 32  # operations of KvCommand
TIMEOUT_MS = 3000
PATIENCE_S = 20

Message = dict[int, Any]


def varint(number: int) -> bytes:
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def field(number: int, value: int | bytes) -> bytes:
    if isinstance(value, int):
        return varint(number << 3) + varint(value)
    return varint(number << 3 | 2) + varint(len(value)) + value


def parse(data: bytes) -> Message:
    return dict(fields(data))


def repeated(data: bytes, number: int) -> list[bytes]:
    return [value for found, value in fields(data) if found == number]


def command(operation: int, topic: str, body: bytes) -> bytes:
    return field(1, operation) + field(2, topic.encode()) + field(19, body)


class Cluster:
    """A DEALER to one replica at a time. It repeats requests, so they must be safe to repeat."""

    def __init__(self, servers: str) -> None:
        self.servers = deque(servers.split(","))
        self.socket: zmq.Socket | None = None

    def ask(self, kind: int, commands: list[bytes]) -> list[Message]:
        """Sends commands together, and returns their responses, each with OK or CONDITION_FAILED."""
        deadline = time.monotonic() + PATIENCE_S
        while time.monotonic() < deadline:
            responses = self.exchange(kind, commands)
            failed = next((one for one in responses if one.get(2, OK) not in (OK, CONDITION_FAILED)), None)
            if failed is None:
                return responses
            if failed[2] not in (NOT_LEADER, OVERLOADED, OUTCOME_UNKNOWN):
                sys.exit(b". ".join(failed[number] for number in (4, 5) if number in failed).decode())
            self.switch(failed.get(6, b"").decode())
        sys.exit(f"no leader has responded for {PATIENCE_S} s; what was being published may be missing")

    def exchange(self, kind: int, commands: list[bytes]) -> list[Message]:
        if self.socket is None:
            self.socket = secure(zmq.Context.instance().socket(zmq.DEALER))
            self.socket.linger, self.socket.rcvtimeo = 0, TIMEOUT_MS
            self.socket.connect("tcp://" + self.servers[0])
        responses: list[Message] = []
        try:
            for number, body in enumerate(commands, 1):
                self.socket.send(field(1, field(1, number) + field(kind, body)))
            while len(responses) < len(commands):
                responses += map(parse, repeated(self.socket.recv(), 1))
        except zmq.Again:
            return [{2: OUTCOME_UNKNOWN}]
        return sorted(responses, key=lambda response: response.get(1, 0))

    def switch(self, leader: str) -> None:
        """A new socket gets no late response to an old request."""
        if self.socket is not None:
            self.socket.close()
        self.socket = None
        self.servers.rotate(-1)
        if leader:
            self.servers = deque([leader, *(other for other in self.servers if other != leader)])
        time.sleep(0.05)
