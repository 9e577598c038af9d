"""What a client keeps about the calls that are under way."""

import asyncio
import os
import threading
from collections.abc import Awaitable
from typing import TypeVar

from ._batches import Target
from ._clock import CallClock
from ._lane_names import LaneNames
from ._link import Link
from ._pool import Pool
from ._rotation import Rotation
from ._runtime import Mailbox, Runtime
from ._survey import Survey

T = TypeVar("T")


class PendingWrites:
    """The writes that a flush waits for. It has no lock, so signal handlers can use it too."""

    def __init__(self, runtime: Runtime) -> None:
        self._runtime = runtime
        # For each write, its thread, and the flushes that wait for it.
        self._writes: dict[object, tuple[int, list[Mailbox]]] = {}

    async def track(self, write: Awaitable[T]) -> T:
        flushes: list[Mailbox] = []
        try:
            self._writes[write] = (threading.get_ident(), flushes)
            return await write
        finally:
            self._writes.pop(write, None)
            for flush in flushes:
                flush.put(True)

    async def flush(self) -> None:
        for write, (thread, flushes) in self._writes.copy().items():
            # A signal handler has interrupted this write, which cannot go on before the handler returns.
            if not self._runtime.is_async and thread == threading.get_ident():
                continue
            ended = self._runtime.mailbox()
            flushes.append(ended)
            if write in self._writes:
                await ended.get()


class Scope:
    """What the callers of one event loop share, or all threads of the blocking client."""

    def __init__(self, runtime: Runtime, rotation: Rotation, clock: CallClock, lane_names: LaneNames) -> None:
        # Guards the pool and the lanes.
        self.lock = threading.RLock()
        self.link = Link(runtime, clock)
        self.pool = Pool(runtime, self.lock, rotation, self.link)
        self.targets: dict[object, Target] = {}
        self.threads_in_calls: set[int] = set()
        # Whether a read or transaction is under way without a lane. It needs no lock: a second one does no harm.
        self.has_lone_call = False
        self.lane_names = lane_names
        self.writes = PendingWrites(runtime)
        self.survey: Survey | None = None
        # Of the value that was read last. The next ones are probably as large.
        self.value_size = 0

    def is_locked_by_this_thread(self) -> bool:
        """A finalizer may interrupt the holder of the lock. While it waits, no other thread can end its turn."""
        # threading.Condition relies on the same method.
        return bool(self.lock._is_owned())  # type: ignore[attr-defined]


class Scopes:
    """The scopes of one client in one process."""

    def __init__(self, runtime: Runtime, rotation: Rotation, clock: CallClock) -> None:
        self.process = os.getpid()
        self._runtime = runtime
        self._rotation = rotation
        self._clock = clock
        # They outlast a loop, because some programs make a new one for each call.
        self._lane_names = LaneNames()
        self._by_loop: dict[asyncio.AbstractEventLoop | None, Scope] = {}

    def current(self) -> Scope:
        loop = asyncio.get_running_loop() if self._runtime.is_async else None
        if scope := self._by_loop.get(loop):
            return scope
        for other in self._by_loop.copy():
            if other and other.is_closed():
                self._by_loop.pop(other, None)
        return self._by_loop.setdefault(loop, Scope(self._runtime, self._rotation, self._clock, self._lane_names))
