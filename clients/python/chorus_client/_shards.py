"""Tells which shard a request is for. Any server takes any request, so a wrong answer only changes its queue."""

import re
from binascii import crc_hqx
from urllib.parse import unquote_to_bytes

from ._runtime import Request

SLOTS = 1024

TAG = re.compile(rb"[^{]*\{([^}]+)\}")


class ShardMap:
    def __init__(self) -> None:
        self._shard_of_slot: list[int] = []

    def learn(self, content: object) -> bool:
        """Takes a response to GET /slots, and returns whether that has changed the map."""
        before = self._shard_of_slot
        if isinstance(content, list) and len(content) == SLOTS:
            self._shard_of_slot = content
        return before != self._shard_of_slot

    def shard_of(self, request: Request) -> int | None:
        """Returns None without a map, or if the request needs all shards."""
        if not self._shard_of_slot:
            return None
        name = request.subject or topic_in(request.path)
        return self._shard_of_slot[crc_hqx(tag_of(name) or bytes_of(name), 0) % SLOTS] if name else None


def tag_of(name: str | bytes) -> bytes | None:
    """The text in the first braces of a name, unless that is empty."""
    match = TAG.match(bytes_of(name))
    return match[1] if match else None


def topic_in(path: str) -> bytes | None:
    return unquote_to_bytes(path.split("/")[2]).replace(b"~", b"/") if path.startswith("/topic/") else None


def bytes_of(name: object) -> bytes:
    """It takes anything, because it is the server that refuses a bad name."""
    return bytes(name) if isinstance(name, bytes | bytearray) else str(name).encode(errors="replace")
