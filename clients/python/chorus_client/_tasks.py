"""The Runtime of the asyncio client."""

import asyncio
import ssl
from collections.abc import Callable, Coroutine
from contextlib import suppress
from typing import Any

from ._clock import Deadline
from ._leftovers import Collector
from ._runtime import Mailbox, Request
from ._sessions import Session, TaskResponse


class TaskMailbox:
    """It does not use asyncio.wait_for, which before Python 3.12 can swallow a cancellation."""

    __slots__ = ("_items", "_wakeup")

    def __init__(self) -> None:
        self._items: list[object] = []
        self._wakeup: asyncio.Future[None] | None = None

    def put(self, item: object) -> None:
        self._items.append(item)
        self._wake()

    async def get(self, timeout: float | None = None) -> Any:
        if not self._items and timeout != 0:
            loop = asyncio.get_running_loop()
            self._wakeup = loop.create_future()
            timer = None if timeout is None else loop.call_later(timeout, self._wake)
            try:
                await self._wakeup
            finally:
                if timer:
                    timer.cancel()
        return self._items.pop(0) if self._items else None

    def _wake(self) -> None:
        if self._wakeup and not self._wakeup.done():
            self._wakeup.set_result(None)


class TaskRunner:
    def __init__(self) -> None:
        # The loop itself does not keep a task from being collected.
        self._tasks: set[asyncio.Task[object]] = set()

    def start(self, work: Coroutine[Any, Any, object], outcomes: Mailbox | None = None) -> Callable[[], object]:
        def report(task: asyncio.Task[object]) -> None:
            self._tasks.discard(task)
            if outcomes:
                outcomes.put(asyncio.CancelledError() if task.cancelled() else task.exception() or task.result())

        task = asyncio.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(report)
        return task.cancel

    def clean_up_after(self, failure: BaseException) -> None:
        """A task has no thread-local values of its own."""

    def close(self) -> None:
        for task in self._tasks:
            task.cancel()


class TaskRuntime:
    """Keeps sessions for each event loop, because tests often use one client with several."""

    is_async = True

    def __init__(self, tls: ssl.SSLContext | None) -> None:
        self._tls = tls
        self._collector = Collector()
        # Streams have their own session, so that close() can end all other connections.
        self._sessions: dict[tuple[asyncio.AbstractEventLoop, bool], Session] = {}

    async def open(self, url: str, request: Request, deadline: Deadline) -> TaskResponse:
        key = (asyncio.get_running_loop(), request.is_stream)
        if key not in self._sessions:
            await self._discard_closed_loops()
        if key not in self._sessions:
            self._sessions[key] = Session(self._tls, request.is_stream)
        return await self._sessions[key].open(url, request, deadline)

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)

    def can_queue(self) -> bool:
        return True

    def mailbox(self) -> TaskMailbox:
        return TaskMailbox()

    def runner(self) -> TaskRunner:
        return TaskRunner()

    async def close(self) -> None:
        await self._discard_closed_loops()
        for is_for_streams in (False, True):
            if session := self._sessions.pop((asyncio.get_running_loop(), is_for_streams), None):
                await session.retire()

    async def _discard_closed_loops(self) -> None:
        for loop, is_for_streams in self._sessions.copy():
            session = self._sessions.pop((loop, is_for_streams), None) if loop.is_closed() else None
            if session and not session.is_closed:
                with suppress(RuntimeError):
                    await session.close()
                # Without their loop, only the garbage collector can close the sockets.
                self._collector.collect_soon()
