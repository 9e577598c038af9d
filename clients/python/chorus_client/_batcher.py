"""Lets concurrent calls share a request. docs/design/http-clients.md explains when that is safe."""

import asyncio
import os
import threading
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from typing import Any

from ._errors import ChorusError
from ._runtime import Mailbox
from ._servers import Servers

# A batch waits for the one before it, but not for a distant or hung server.
LINGER_SECONDS = 0.01

# A batch that has not left after this long is dissolved.
STALL_SECONDS = 1

# These keep a batch within the limits of a transaction.
STEPS_MAX = 127
BYTES_MAX = 384 << 10

# The outcome of an item that its caller must now send by itself.
ALONE = object()


@dataclass(frozen=True)
class Item:
    """What one call wants to send. Two items that have a name in common never share a batch."""

    json: bytes
    steps: int = 1
    names: frozenset[str] = frozenset()


# Sends items to a path, and returns for each its result, its error or ALONE.
Send = Callable[[Servers, str, list[Item]], Awaitable[Sequence[object]]]


class Batch:
    def __init__(self, turn: Mailbox) -> None:
        self.turn = turn
        self.is_open = True
        self.items: list[Item] = []
        self.callers: list[Mailbox] = []
        self.cancelled_callers = 0
        self.cancel: Callable[[], object] = lambda: None
        self._steps = 0
        self._bytes = 0
        self._names: set[str] = set()

    def fits(self, item: Item) -> bool:
        has_room = self._steps + item.steps <= STEPS_MAX and self._bytes + len(item.json) <= BYTES_MAX
        return has_room and self._names.isdisjoint(item.names)

    def add(self, item: Item, caller: Mailbox) -> None:
        self.items.append(item)
        self.callers.append(caller)
        self._steps += item.steps
        self._bytes += len(item.json)
        self._names |= item.names


class Batcher:
    """The caller that begins a batch sends it, so the blocking client needs no thread of its own. Thread-safe."""

    def __init__(self, send: Send) -> None:
        self._send = send
        self._reset()
        # A child process lacks the threads that would send the batches of its parent.
        if hasattr(os, "register_at_fork"):
            os.register_at_fork(after_in_child=self._reset)

    async def add(self, servers: Servers, path: str, item: Item) -> Any:
        """Returns the result of the item."""
        # Signal handlers interrupt the main thread, which must not fail or hold up the calls of other threads.
        is_alone = not servers.runtime.is_async and threading.current_thread() is threading.main_thread()
        outcome = ALONE if is_alone else await self._join(servers, path, item)
        if outcome is ALONE:
            [outcome] = await self._send(servers, path, [item])
        if isinstance(outcome, Exception):
            raise outcome
        return outcome

    async def _join(self, servers: Servers, path: str, item: Item) -> object:
        runtime = servers.runtime
        target = (servers, runtime.scope(), path)
        caller = runtime.mailbox()
        with self._lock:
            batch = self._open.get(target)
            if batch is None or not batch.fits(item):
                batch = self._open[target] = Batch(runtime.mailbox())
            batch.add(item, caller)
        if batch.callers[0] is caller:
            batch.cancel = await runtime.detach(self._dispatch(servers, path, target, batch))
        try:
            return await self._await_outcome(target, batch, caller)
        except asyncio.CancelledError:
            batch.cancelled_callers += 1
            # Its retries would store the messages long after their callers have given up, or have published anew.
            if batch.cancelled_callers == len(batch.callers):
                self._close(target, batch)
                batch.cancel()
            raise

    def _reset(self) -> None:
        self._lock = threading.RLock()
        # For each target, the batch that still takes items, and the newest one that is under way.
        self._open: dict[object, Batch] = {}
        self._sent: dict[object, Batch] = {}

    async def _await_outcome(self, target: object, batch: Batch, caller: Mailbox) -> object:
        outcome = await caller.get(STALL_SECONDS)
        if outcome is not None:
            return outcome
        # Its sender may have been interrupted or cancelled before it could begin.
        if self._close(target, batch):
            for other in batch.callers:
                other.put(ALONE)
        return await caller.get()

    def _close(self, target: object, batch: Batch) -> bool:
        """Whether this call has closed the batch, and must therefore give its callers their outcomes."""
        with self._lock:
            if self._open.get(target) is batch:
                del self._open[target]
            was_open, batch.is_open = batch.is_open, False
            return was_open

    async def _dispatch(self, servers: Servers, path: str, target: object, batch: Batch) -> None:
        if target in self._sent:
            await batch.turn.get(LINGER_SECONDS)
        if not self._close(target, batch):
            return
        outcomes: Sequence[object] = []
        try:
            self._sent[target] = batch
            outcomes = await self._send(servers, path, batch.items)
        except Exception as error:  # noqa: BLE001 - each caller raises it
            outcomes = [error] * len(batch.items)
        finally:
            for number, caller in enumerate(batch.callers):
                caller.put(outcomes[number] if number < len(outcomes) else interruption())
            with self._lock:
                if self._sent.get(target) is batch:
                    del self._sent[target]
                    if target in self._open:
                        self._open[target].turn.put(True)


def interruption() -> ChorusError:
    error = ChorusError({"code": "unreachable", "detail": "the call that was sending this write was interrupted"})
    error.maybe_applied = True
    return error
