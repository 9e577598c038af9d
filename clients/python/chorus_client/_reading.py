"""Reads of a topic that end."""

from collections.abc import AsyncIterator, Iterator
from datetime import datetime

from ._last import check_history, check_last, read_last
from ._pages import Forwards, Pages, place_of
from ._past import Moment, text_of_moment
from ._threads import complete
from ._values import Message


class BaseReading:
    def __init__(
        self,
        pages: Pages,
        from_: str | datetime | None,
        last: int | None,
        before: str | None,
        history: str | None,
        to: Moment | None = None,
    ) -> None:
        check_history(history, last)
        if last is not None:
            check_last(last, from_)
        elif before:
            raise ValueError("before needs the option last, which says how many messages to read")
        if last is not None and to is not None:
            raise ValueError("to cannot be used with last")
        self._pages = pages
        self._to = None if to is None else text_of_moment("to", to)
        self._from = place_of(from_, "start")
        self._last = last
        self._before = before
        self._history = history
        self._cursors: tuple[str | None, str] | None = None

    @property
    def earlier(self) -> str | None:
        """After a loop with `last`: the `before` for older messages; None if there are none."""
        return self._ended()[0]

    @property
    def cursor(self) -> str:
        """After the loop: the `from_` with which a subscription or another read continues."""
        return self._ended()[1]

    def _ended(self) -> tuple[str | None, str]:
        if self._cursors is None:
            raise RuntimeError("cursor and earlier are not known yet; read all the messages first")
        return self._cursors


class Reading(BaseReading):
    """The messages of a read. Each loop over it reads them anew."""

    def __iter__(self) -> Iterator[Message]:
        self._cursors = None
        if self._last:
            span = complete(read_last(self._pages, self._last, self._before, self._history))
            yield from map(Message, span.messages)
            self._cursors = span.earlier, span.cursor
        else:
            forwards = Forwards(self._pages, self._from, self._to)
            while forwards.has_more:
                yield from map(Message, complete(forwards.next_page()))
            self._cursors = None, forwards.cursor


class AsyncReading(BaseReading):
    """The same for `async for`."""

    async def __aiter__(self) -> AsyncIterator[Message]:
        self._cursors = None
        if self._last:
            span = await read_last(self._pages, self._last, self._before, self._history)
            for fields in span.messages:
                yield Message(fields)
            self._cursors = span.earlier, span.cursor
        else:
            forwards = Forwards(self._pages, self._from, self._to)
            while forwards.has_more:
                for fields in await forwards.next_page():
                    yield Message(fields)
            self._cursors = None, forwards.cursor
