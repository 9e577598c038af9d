"""The Runtime of the blocking client."""

import contextvars
import ssl
import threading
import time
from collections import deque
from collections.abc import Callable, Coroutine
from contextlib import suppress
from dataclasses import dataclass
from queue import SimpleQueue
from typing import Any, TypeVar, cast

from ._clock import Deadline
from ._connections import Connections, Exchange
from ._leftovers import Collector, close_django_connections, detach_tracebacks
from ._runtime import Mailbox, Request

T = TypeVar("T")


@dataclass
class Assignment:
    work: Coroutine[Any, Any, object]
    outcomes: Mailbox | None
    is_cancelled: bool = False

    def cancel(self) -> None:
        self.is_cancelled = True


def complete(coroutine: Coroutine[Any, Any, T]) -> T:
    """Runs a coroutine that uses only this runtime, and therefore never suspends."""
    try:
        coroutine.send(None)
    except StopIteration as end:
        return cast(T, end.value)
    raise AssertionError("a coroutine of the blocking client has suspended")


class ThreadMailbox:
    """It is no SimpleQueue, whose get can wait for ever in Python 3.10 if its timeout is very short."""

    def __init__(self) -> None:
        self._items: deque[object] = deque()
        self._wakeup = threading.Lock()

    def put(self, item: object) -> None:
        self._items.append(item)
        # The reader may not have used the last wakeup yet.
        with suppress(RuntimeError):
            self._wakeup.release()

    async def get(self, timeout: float | None = None) -> Any:
        while not self._items:
            if not self._wakeup.acquire(timeout=-1 if timeout is None else timeout):
                return None
        return self._items.popleft()


class ThreadRunner:
    """Starts a thread only if none is idle, because libraries such as Django keep a connection for each thread.

    A thread ends if its work fails or is cancelled. Otherwise the next job would inherit its thread-local values, and
    could commit the rows that the failed one has written.

    ThreadPoolExecutor would not do: a handler that hangs would keep the program from ending.
    """

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._idle: list[SimpleQueue[Assignment | None]] = []
        self._is_closed = False
        self._collector = Collector()

    def start(self, work: Coroutine[Any, Any, object], outcomes: Mailbox | None = None) -> Callable[[], object]:
        with self._lock:
            inbox = self._idle.pop() if self._idle else None
        if inbox is None:
            inbox = SimpleQueue()
            threading.Thread(target=self._serve, args=[inbox], daemon=True).start()
        assignment = Assignment(work, outcomes)
        inbox.put(assignment)
        return assignment.cancel

    def clean_up_after(self, failure: BaseException) -> None:
        detach_tracebacks(failure)
        self._collector.collect_soon()

    def close(self) -> None:
        with self._lock:
            self._is_closed = True
            while self._idle:
                self._idle.pop().put(None)

    def _serve(self, inbox: SimpleQueue[Assignment | None]) -> None:
        for assignment in iter(inbox.get, None):
            try:
                outcome = contextvars.Context().run(complete, assignment.work)
            except BaseException as error:  # noqa: BLE001 - the reader of the outcomes handles it
                outcome = error
            if isinstance(outcome, BaseException) or assignment.is_cancelled:
                close_django_connections()
                arguments = [threading.current_thread(), assignment, outcome]
                threading.Thread(target=self._report_after_end, args=arguments, daemon=True).start()
                return
            # It must be idle before its outcome is known, or the next job would start another thread.
            with self._lock:
                if self._is_closed:
                    inbox.put(None)
                else:
                    self._idle.append(inbox)
            if assignment.outcomes:
                assignment.outcomes.put(outcome)

    def _report_after_end(self, thread: threading.Thread, assignment: Assignment, outcome: object) -> None:
        thread.join()
        if assignment.is_cancelled:
            detach_tracebacks(outcome if isinstance(outcome, BaseException) else None)
            self._collector.collect_soon()
        elif assignment.outcomes:
            assignment.outcomes.put(outcome)


class ThreadRuntime:
    is_async = False

    def __init__(self, urls: list[str], tls: ssl.SSLContext | None) -> None:
        self._connections = {url: Connections(url, tls) for url in urls}

    async def open(self, url: str, request: Request, deadline: Deadline) -> Exchange:
        try:
            return Exchange(self._connections[url], request, deadline)
        except OSError:
            # The other connections to this server are probably broken too.
            self._connections[url].close_idle()
            raise

    async def sleep(self, seconds: float) -> None:
        time.sleep(seconds)  # noqa: ASYNC251 - this runtime blocks

    def can_queue(self) -> bool:
        # Signal handlers interrupt the main thread, which must not fail or hold up the calls of other threads.
        return threading.current_thread() is not threading.main_thread()

    def mailbox(self) -> ThreadMailbox:
        return ThreadMailbox()

    def runner(self) -> ThreadRunner:
        return ThreadRunner()

    def close(self) -> None:
        for connections in self._connections.values():
            connections.close()
