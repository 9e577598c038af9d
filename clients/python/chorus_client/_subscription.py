"""Turns the events of a topic's stream into messages."""

import json
from collections.abc import Callable
from datetime import datetime
from urllib.parse import quote

from ._cursor import PartitionCursors
from ._errors import ChorusError
from ._last import check_history, check_last
from ._pages import Pages, place_of
from ._stream import Event, Stream
from ._values import Fields, Message

# A cursor has an offset for each partition. With this, a server leaves it out where the client can tell it.
SPARSE_IDS = {"Accept": "text/event-stream;ids=sparse, */*"}


class StreamMessage(Message):
    """A message of a subscription. Another subscription continues after it with `from_=message.cursor`."""

    def __init__(self, fields: Fields, cursor: str) -> None:
        super().__init__(fields)
        self.cursor = cursor


class Subscription(Stream[StreamMessage]):
    def __init__(
        self,
        pages: Pages,
        from_: str | datetime | None,
        last: int | None,
        history: str | None,
        on_connect: Callable[[], object] | None,
    ) -> None:
        super().__init__(pages.servers, on_connect, pages.ticket)
        self._headers = SPARSE_IDS
        check_history(history, last)
        if last is not None:
            check_last(last, from_)
        self._pages = pages
        self._last = last
        # With `last`, there is none until the first event has told where those messages begin.
        self._cursor = "" if last else place_of(from_, "end")
        # Of the last message, unless an id has come since.
        self._cursors: PartitionCursors | None = None
        self._history = history

    async def _resume(self) -> str:
        path = f"{self._pages.path}?stream&{self._pages.key_filter}"
        if self._last and not self._cursor:
            history = f"&history={self._history}" if self._history else ""
            return f"{path}&last={self._last}{history}"
        return f"{path}&from={quote(self._cursor)}"

    async def _accept(self, event: Event) -> list[StreamMessage]:
        if event["event"] == "gap":
            await self._pages.report_gap(ChorusError(json.loads(event["data"])))
        if "id" in event:
            self._cursor, self._cursors = event["id"], None
        if event["event"] != "message" or "data" not in event:
            return []
        fields = json.loads(event["data"])
        if "id" not in event:
            if not self._cursors or self._cursors.partition != fields["partition"]:
                self._cursors = PartitionCursors(self._cursor, fields["partition"])
            self._cursor = self._cursors.after(fields["offset"])
        return [StreamMessage(fields, self._cursor)]
