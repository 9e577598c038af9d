"""Follows server-sent events over outages."""

import json
import re
import threading
import time
from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Callable, Iterator
from typing import Generic, TypeVar

from ._callbacks import call, headers_of, refuse_async
from ._clock import Deadline
from ._errors import ChorusError, is_outage, log
from ._runtime import Request, Response, Stopped, backoff
from ._servers import Servers

T = TypeVar("T")

# Its fields "event", "id" and "data".
Event = dict[str, str]

# Three keep-alives in a row are missing.
SILENCE_SECONDS = 45

# After a stream that has lasted this long, the pauses between connections begin anew.
STABLE_SECONDS = 10


class EventParser:
    """Reads the format text/event-stream from pieces that may end anywhere."""

    def __init__(self) -> None:
        self._line = bytearray()
        self._is_after_return = False
        self._event = {"event": "message"}

    def feed(self, piece: bytes) -> Iterator[Event]:
        if self._is_after_return:
            piece = piece.removeprefix(b"\n")
        self._is_after_return = piece.endswith(b"\r")
        for part in piece.splitlines(keepends=True):
            self._line += part
            if not part.endswith((b"\r", b"\n")):
                return
            line = self._line.decode().rstrip("\r\n").removeprefix("\ufeff")
            self._line.clear()
            name, _, value = line.partition(":")
            value = value.removeprefix(" ")
            if name == "data" and name in self._event:
                self._event[name] += f"\n{value}"
            elif name in ("event", "id", "data") and value:
                self._event[name] = value
            elif not line:
                event, self._event = self._event, {"event": "message"}
                if "data" in event or "id" in event:
                    yield event


class Connection:
    """The whole events of one response. It always ends with an error that says why."""

    def __init__(self, url: str, response: Response) -> None:
        self.has_delivered = False
        self.close = response.close
        self._response = response
        self._parser = EventParser()
        self._events: deque[Event] = deque()
        content_type = response.header("Content-Type") or ""
        if re.search("html|json", content_type):
            response.close()
            detail = f"{url} responds with {content_type}, not with events"
            cure = "Check the address, and that no proxy asks for a login"
            raise ChorusError({"code": "not_a_stream", "detail": detail, "cure": cure})

    async def next_event(self) -> Event:
        while not self._events:
            piece = await self._response.read()
            if not piece:
                raise ConnectionError("the stream has ended")
            self._events.extend(self._parser.feed(piece))
        event = self._events.popleft()
        if event["event"] in ("gone", "expired", "unavailable"):
            raise ChorusError(json.loads(event["data"]))
        return event


class Stream(ABC, Generic[T]):
    """What a subscription and a watch share."""

    def __init__(
        self, servers: Servers, on_connect: Callable[[], object] | None, ticket: Callable[[], object] | None = None
    ) -> None:
        self._servers = servers
        refuse_async(servers.runtime, on_connect, ticket)
        self._on_connect = on_connect
        self._ticket = ticket
        self._headers: dict[str, str] = {}
        self._connection: Connection | None = None
        self._items: deque[T] = deque()
        # The servers that cannot serve this stream, although another one may.
        self._unsuited: set[str] = set()
        self._failures = 0

    async def next(self, stop: threading.Event | None = None) -> T:
        """Raises Stopped once `stop` is set."""
        while not (stop and stop.is_set()):
            if self._items:
                self._unsuited.clear()
                return self._items.popleft()
            try:
                await self._read_event(stop)
            except ChorusError as error:
                self.close()
                await self._recover(error)
        raise Stopped

    def close(self) -> None:
        if self._connection:
            self._connection.close()
        self._connection = None

    @abstractmethod
    async def _resume(self) -> str:
        """Returns the path for a new connection."""

    @abstractmethod
    async def _accept(self, event: Event) -> list[T]:
        """Returns what the caller gets for an event."""

    async def _read_event(self, stop: threading.Event | None) -> None:
        connection = self._connection = self._connection or await self._connect(stop)
        with self._servers.noting_failures(self._url):
            event = await connection.next_event()
        if self._on_connect and not connection.has_delivered:
            await call(self._servers.runtime, self._on_connect)
        connection.has_delivered = True
        self._items.extend(await self._accept(event))

    async def _connect(self, stop: threading.Event | None) -> Connection:
        self._start = time.monotonic()
        await self._servers.compare_clusters()
        self._url = self._servers.url_except(self._unsuited)
        path = await self._resume()
        headers = {**self._headers, **await headers_of(self._servers.runtime, self._ticket)}
        request = Request(path, headers=headers, is_stream=True, stop=stop)
        with self._servers.noting_failures(self._url):
            return Connection(self._url, await self._servers.open(self._url, request, Deadline(SILENCE_SECONDS)))

    async def _recover(self, error: ChorusError) -> None:
        """Waits until the next connection is due, or raises the error."""
        if error.code == "other_source":
            self._unsuited.add(self._url)
            if len(self._unsuited) == len(self._servers.urls):
                raise error
            return
        # The server says "unauthorized" of a text that is no ticket at all.
        needs_ticket = self._ticket is not None and error.code in ("ticket_expired", "unauthorized")
        if not needs_ticket and not is_outage(error):
            raise error
        was_stable = time.monotonic() - self._start > STABLE_SECONDS
        self._failures = 1 if was_stable else self._failures + 1
        # It is routine that a ticket expires, but not that a fresh one has.
        if needs_ticket and was_stable:
            return
        log.warning("a subscription connects again: %s", error)
        await self._servers.runtime.sleep(backoff(self._failures))
