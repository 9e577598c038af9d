"""Finds the newest messages of a selection."""

from dataclasses import dataclass

from ._cursor import offsets_of, with_offsets
from ._errors import ChorusError
from ._pages import Forwards, Pages
from ._values import Fields

# Of the parameter last.
MESSAGES_MAX = 10_000


@dataclass
class Span:
    """All matches between two cursors, the oldest first. `earlier` is None if nothing comes before them."""

    messages: list[Fields]
    earlier: str | None
    cursor: str
    has_gap: bool = False

    def keep_newest(self, added: list[Fields], count: int) -> None:
        """The sort is stable, so the added ones come last among messages of the same time."""
        merged = sorted(self.messages + added, key=lambda message: message["time"])
        self.messages = merged[-count:]
        newest_dropped = {message["partition"]: message["offset"] for message in merged[:-count]}
        for partition, offset in newest_dropped.items():
            self.move_earlier(partition, offset + 1)

    def move_earlier(self, partition: int, offset: int) -> None:
        offsets = offsets_of(self.earlier) if self.earlier else [0] * len(offsets_of(self.cursor))
        offsets[partition] = offset
        self.earlier = with_offsets(self.cursor, offsets)


def check_last(last: int, from_: object) -> None:
    if isinstance(last, bool) or not isinstance(last, int) or not 1 <= last <= MESSAGES_MAX:
        raise ValueError(f"last must be an integer from 1 to {MESSAGES_MAX}")
    # A caller who resumes at a stored cursor would silently miss all but the last messages.
    if from_ is not None:
        raise ValueError("from_ and last both say where to begin; pass only one")


def check_history(history: str | None, last: int | None) -> None:
    if history not in (None, "optional"):
        raise ValueError('history can only be "optional"')
    if history and last is None:
        raise ValueError("history needs the option last; other reads always wait for a Logger")


async def read_last(pages: Pages, count: int, before: str | None, history: str | None) -> Span:
    span = await get_span(pages, count, before, history)
    if len(span.messages) == count or not span.earlier or span.has_gap:
        return span
    # A server ends a page after a second, or at 4 MiB.
    while len(span.messages) < count and span.earlier and not span.has_gap:
        older = await get_span(pages, count - len(span.messages), span.earlier, history)
        span.has_gap = older.has_gap
        span.messages = older.messages + span.messages
        span.earlier = older.earlier
    if not before:
        await catch_up(pages, span, count)
    return span


async def get_span(pages: Pages, last: int, before: str | None, history: str | None) -> Span:
    parameters = {"last": last, "before": before, "history": history}
    page = await pages.get_after_gaps({name: value for name, value in parameters.items() if value})
    if "gap" in page:
        await pages.report_gap(ChorusError(page["gap"]))
    return Span(page["messages"], page.get("earlier"), page["cursor"], "gap" in page)


async def catch_up(pages: Pages, span: Span, count: int) -> None:
    """During a search of several requests, compaction may replace a match by one beyond the end at which it began.

    Without this, the last message of a key that exists could be missing.
    """
    newer = Forwards(pages, span.cursor)
    while newer.has_more:
        span.keep_newest(await newer.next_page(), count)
    span.cursor = newer.cursor
