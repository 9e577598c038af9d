"""Finds the newest messages of a selection. A server of 0.8.0 cannot do that, so there the client searches itself."""

from dataclasses import dataclass

from ._cursor import has_reached, is_of_compacted_archive, offsets_of, with_offsets
from ._errors import ChorusError
from ._pages import Forwards, Pages, incomplete
from ._values import Fields

# Of the parameters last and limit.
MESSAGES_MAX = 10_000


@dataclass
class Span:
    """All matches between two cursors, the oldest first. `earlier` is None if nothing comes before them."""

    messages: list[Fields]
    earlier: str | None
    cursor: str
    lacks_history: bool = False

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


def lacks_last(error: ChorusError) -> bool:
    """Whether this is the refusal of a server of 0.8.0, which has no code of its own."""
    return error.problem.get("detail") in ("unknown parameter 'last'", "unknown parameter 'before'")


async def read_last(pages: Pages, count: int, before: str | None, history: str | None) -> Span:
    span = await get_span(pages, count, before, history)
    if len(span.messages) == count or not span.earlier or span.lacks_history:
        return span
    # A server ends a page after a second, or at 4 MiB.
    while len(span.messages) < count and span.earlier and not span.lacks_history:
        older = await get_span(pages, count - len(span.messages), span.earlier, history)
        span.lacks_history = older.lacks_history
        span.messages = older.messages + span.messages
        span.earlier = older.earlier
    if not before:
        await catch_up(pages, span, count)
    return span


async def find_start_of_last(pages: Pages, count: int) -> str:
    """The place from which a stream delivers the last messages, and then the new ones."""
    try:
        span = await search(pages, count, None)
    except ChorusError as error:
        if error.code != "no_topic":
            raise
        if "incomplete" in error.problem:
            raise incomplete(error.problem["incomplete"]["cause"]) from error
        return "0"
    offsets = offsets_of(span.cursor)
    for message in reversed(span.messages):
        offsets[message["partition"]] = message["offset"]
    return with_offsets(span.cursor, offsets)


async def get_span(pages: Pages, last: int, before: str | None, history: str | None) -> Span:
    parameters = {"last": last, "before": before, "history": history}
    try:
        page = await pages.get_after_gaps({name: value for name, value in parameters.items() if value})
        if "gap" in page:
            await pages.report_gap(ChorusError(page["gap"]))
        return Span(page["messages"], page.get("earlier"), page["cursor"], "gap" in page)
    except ChorusError as error:
        if not lacks_last(error):
            raise
    return await search(pages, last, before)


async def search(pages: Pages, count: int, before: str | None) -> Span:
    if before:
        await check_before(pages, before)
    span = Span([], None, before or await pages.find_end())
    for partition in range(len(offsets_of(span.cursor))):
        matches, unsearched = await search_partition(pages, span.cursor, partition, count)
        if unsearched > 0:
            span.move_earlier(partition, unsearched)
        span.keep_newest(matches, count)
    if not before:
        await catch_up(pages, span, count)
    return span


async def check_before(pages: Pages, before: str) -> None:
    if not offsets_of(before):
        cure = "Pass `earlier` of the previous read unchanged"
        raise ChorusError({"code": "bad_request", "status": 400, "detail": "before must be a cursor", "cure": cure})
    try:
        # The server refuses the cursor of a topic that is gone.
        await pages.get({"from": before, "limit": 1})
    except ChorusError as error:
        if error.code != "gap":
            raise
    if not has_reached(await pages.find_end(), before):
        raise incomplete("it has not reached the cursor")


async def search_partition(pages: Pages, cursor: str, partition: int, count: int) -> tuple[list[Fields], int]:
    """Reads growing windows of offsets, backwards from a cursor, until it has enough matches.

    Also returns the offset below which there may be more.
    """
    matches: list[Fields] = []
    gap = None
    first = 0
    until = offsets_of(cursor)[partition]
    width = count
    while until > first and len(matches) < count:
        window = range(max(first, until - width), until)
        try:
            matches = await read_window(pages, cursor, partition, window) + matches
            until = window.start
        except ChorusError as error:
            if error.code != "gap":
                raise
            gap = error
            first = gap.problem["until"]
        width = min(4 * width, MESSAGES_MAX)
    if len(matches) >= count:
        return matches, until
    if gap and await is_hole(pages, cursor, gap.problem):
        await pages.report_gap(gap)
    return matches, 0


async def is_hole(pages: Pages, cursor: str, gap: Fields) -> bool:
    """Whether a gap is more than the beginning of what the topic keeps."""
    # What a Logger lacks of a compacted topic may be the only message of a key.
    if is_of_compacted_archive(cursor):
        return True
    oldest = await pages.get({"from": "start", "partition": gap["partition"], "limit": 1})
    return bool(oldest["next_offset"] < gap["until"])


async def read_window(pages: Pages, cursor: str, partition: int, window: range) -> list[Fields]:
    """With the cursor, the server notices if the topic is no longer the same."""
    matches = []
    offsets = offsets_of(cursor)
    offsets[partition] = window.start
    while offsets[partition] < window.stop:
        limit = window.stop - offsets[partition]
        page = await pages.get({"from": with_offsets(cursor, offsets), "partition": partition, "limit": limit})
        matches += [message for message in page["messages"] if message["offset"] in window]
        offsets[partition] = page["next_offset"] if page["more"] else window.stop
    return matches


async def catch_up(pages: Pages, span: Span, count: int) -> None:
    """During a search of several requests, compaction may replace a match by one beyond the end at which it began.

    Without this, the last message of a key that exists could be missing.
    """
    newer = Forwards(pages, span.cursor)
    while newer.has_more:
        span.keep_newest(await newer.next_page(), count)
    span.cursor = newer.cursor
