"""Turns the events of a topic's stream into messages."""

import json
from collections.abc import Callable, Iterable
from datetime import datetime
from urllib.parse import quote, urlencode

from ._errors import ChorusError, check_type
from ._servers import Servers
from ._stream import Event, Stream
from ._values import Fields, Message, segment_of


class StreamMessage(Message):
    """A message of a subscription. Another subscription continues after it with `from_=message.cursor`."""

    def __init__(self, fields: Fields, cursor: str) -> None:
        super().__init__(fields)
        self.cursor = cursor


def filter_of(keys: str | Iterable[str] | None, match: str | Iterable[str] | None) -> str:
    check_type("keys", keys, Iterable | None, "a string or a list of strings")
    check_type("match", match, Iterable | None, "a string or a list of strings")
    given = {
        name: [values] if isinstance(values, str) else list(values)
        for name, values in (("key", keys), ("match", match))
        if values is not None
    }
    if given and not any(given.values()):
        raise ValueError("keys and match are empty; leave them out for all")
    return urlencode(given, doseq=True)


class Subscription(Stream[StreamMessage]):
    def __init__(
        self,
        servers: Servers,
        topic: str,
        key_filter: str,
        from_: str | datetime | None,
        ticket: Callable[[], object] | None,
        on_gap: Callable[[ChorusError], object] | None,
        on_connect: Callable[[], object] | None,
    ) -> None:
        if ticket is not None and not callable(ticket):
            raise TypeError("ticket must be a function")
        super().__init__(servers, on_connect, ticket)
        self._refuse_async(on_gap)
        if isinstance(from_, datetime) and from_.tzinfo:
            from_ = from_.isoformat()
        self._path = f"/topic/{segment_of(topic)}/messages?stream&{key_filter}"
        self._cursor = "end" if from_ is None else str(from_)
        self._on_gap = on_gap

    def _resume(self) -> str:
        return f"{self._path}&from={quote(self._cursor)}"

    async def _accept(self, event: Event) -> list[StreamMessage]:
        if event["event"] == "gap":
            gap = ChorusError(json.loads(event["data"]))
            if not self._on_gap:
                raise gap
            await self._call(self._on_gap, gap)
        self._cursor = event.get("id", self._cursor)
        if event["event"] == "message" and "data" in event:
            return [StreamMessage(json.loads(event["data"]), self._cursor)]
        return []
