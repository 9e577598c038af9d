"""Requests for the pages of a topic."""

import threading
from collections.abc import Callable, Iterable
from datetime import datetime
from urllib.parse import urlencode

from ._callbacks import call, headers_of, refuse_async
from ._cursor import awaits_replacements, has_reached
from ._errors import ChorusError, check_type
from ._runtime import Request, Stopped
from ._servers import Servers
from ._values import Fields, segment_of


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


def place_of(from_: str | datetime | None, default: str) -> str:
    if isinstance(from_, datetime) and from_.tzinfo:
        return from_.isoformat()
    return default if from_ is None else str(from_)


def refuse_incomplete(page: Fields) -> None:
    """The status of its error makes that an outage, after which another server is tried."""
    if "incomplete" in page:
        detail = f"the Logger may lack the newest messages ({page['incomplete']['cause']})"
        cure = "Try again, or read at a replica"
        raise ChorusError({"code": "incomplete", "status": 503, "detail": detail, "cure": cure})


class Pages:
    """The messages of a topic that have certain keys. Its requests raise Stopped once `stop` is set."""

    def __init__(
        self,
        servers: Servers,
        topic: str,
        key_filter: str,
        ticket: Callable[[], object] | None,
        on_gap: Callable[[ChorusError], object] | None,
        stop: threading.Event | None = None,
    ) -> None:
        if ticket is not None and not callable(ticket):
            raise TypeError("ticket must be a function")
        refuse_async(servers.runtime, ticket, on_gap)
        self.servers = servers
        self.path = f"/topic/{segment_of(topic)}/messages"
        self.key_filter = key_filter
        self.ticket = ticket
        self._on_gap = on_gap
        self._stop = stop
        self._headers: dict[str, str] = {}

    async def get(self, parameters: Fields) -> Fields:
        path = f"{self.path}?{self.key_filter}&{urlencode(parameters)}"
        try:
            return await self._send(path)
        except ChorusError as error:
            self._headers = {}
            if not self.ticket or error.code != "ticket_expired":
                raise
        return await self._send(path)

    async def get_after_gaps(self, parameters: Fields) -> Fields:
        while True:
            try:
                return await self.get(parameters)
            except ChorusError as error:
                if error.code != "gap":
                    raise
                await self.report_gap(error)
                parameters = {**parameters, "from": error.problem["cursor"]}

    async def report_gap(self, gap: ChorusError) -> None:
        if self._on_gap:
            await call(self.servers.runtime, self._on_gap, gap)
        # Only a caller who has made history optional gets this cause, and has thereby accepted it.
        elif gap.problem.get("cause") != "logger_unavailable":
            raise gap

    async def find_end(self) -> str:
        return str((await self.get({"from": "end", "limit": 1}))["cursor"])

    async def _send(self, path: str) -> Fields:
        if self._stop and self._stop.is_set():
            raise Stopped
        self._headers = self._headers or await headers_of(self.servers.runtime, self.ticket)
        page: Fields = (await self.servers.send(Request(path, headers=self._headers, check=refuse_incomplete))).json
        return page


class Forwards:
    """The pages from a place to the present end of the topic, or to a time."""

    def __init__(self, pages: Pages, place: str, to: str | None = None) -> None:
        self.cursor = place
        self.has_more = True
        self._pages = pages
        self._end = ""
        self._limit = {} if to is None else {"to": to}

    async def next_page(self) -> list[Fields]:
        page = await self._pages.get_after_gaps({"from": self.cursor, **self._limit})
        # A duration would stand for a later time at each page.
        self._limit = {"to": page["to"]} if self._limit else {}
        self.cursor = page["cursor"]
        self.has_more = page["more"]
        if self.has_more:
            # A reader that is slower than the producers would be told for ever that there is more.
            self._end = self._end or await self._pages.find_end()
            self.has_more = not has_reached(self.cursor, self._end) or awaits_replacements(self.cursor)
        return list(page["messages"])
