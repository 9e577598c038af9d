"""Questions about the past of keys."""

from datetime import datetime, timedelta
from urllib.parse import urlencode

from ._errors import check_type
from ._runtime import Request
from ._servers import Servers
from ._values import Entry, Fields, Stored, escape, text_in, time_of

# A time, an index such as a version, or an age such as "10m".
Moment = datetime | timedelta | int | str


class PastChange(Stored):
    """A write in the history of a key.

    Attributes:
        type: "set", "delete", "expire", "increment", "touch", "append" or "prepend".
        version: That of the value that it wrote, if any.
        writer: The name of the key or token that wrote it, if the cluster has recorded one.
        transaction: Is the same for exactly the changes of one transaction.
    """

    def __init__(self, fields: Fields) -> None:
        self.type: str = fields["type"]
        self.key = text_in(fields, "key") or ""
        super().__init__(fields)
        self.index: int = fields["index"]
        self.version: int | None = fields.get("version")
        self.time = time_of(fields["time"])
        self.writer: str | None = fields.get("writer")
        self.transaction: str = fields["transaction"]


def text_of_moment(name: str, moment: Moment) -> str:
    check_type(name, moment, Moment, "a datetime, a timedelta, an index or a string")
    if isinstance(moment, timedelta):
        return f"{moment.total_seconds():f}s"
    if not isinstance(moment, datetime):
        return str(moment)
    # Python means local time by it and the server UTC, so the answer would be of another hour.
    if moment.tzinfo is None:
        raise ValueError(f"{name} has no time zone; add .astimezone() if it is local time")
    return moment.isoformat()


async def entry_at(servers: Servers, key: str, at: Moment) -> Entry | None:
    path = f"/history?key={escape('a key', key)}&{urlencode({'at': text_of_moment('at', at)})}"
    fields = (await servers.send(Request(path, subject=key))).json["entry"]
    return Entry(fields) if fields else None


class History:
    """Reads the changes of a key, page by page."""

    def __init__(
        self, servers: Servers, key: str, is_prefix: bool, from_: Moment | None, to: Moment | None, newest_first: bool
    ) -> None:
        self.has_more = True
        self._servers = servers
        self._path = f"/history?{'prefix' if is_prefix else 'key'}={escape('a key', key)}"
        self._query = {"order": "newest" if newest_first else "oldest"}
        for name, moment in (("from", from_), ("to", to)):
            if moment is not None:
                self._query[name] = text_of_moment(name, moment)

    async def next_page(self) -> list[PastChange]:
        page = (await self._servers.send(Request(f"{self._path}&{urlencode(self._query)}"))).json
        self.has_more = page["more"]
        self._query = {"cursor": page.get("cursor", "")}
        return [PastChange(fields) for fields in page["changes"]]
