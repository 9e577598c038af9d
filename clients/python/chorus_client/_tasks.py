"""The Runtime of the asyncio client. Only this module needs aiohttp."""

import asyncio
import ssl
from collections import deque
from collections.abc import AsyncGenerator, Callable, Coroutine, Iterator
from contextlib import contextmanager
from http.client import BadStatusLine
from typing import Any

from ._runtime import Mailbox, Request, Work

try:
    import aiohttp
    import yarl
except ImportError as missing:
    raise ImportError("AsyncChorus needs aiohttp; install it with: pip install 'aiohttp>=3.9'") from missing

# The header X-Chorus-More holds an escaped key.
HEADER_BYTES_MAX = 64 << 10


class TaskMailbox:
    """It does not use asyncio.wait_for, which before Python 3.12 can swallow a cancellation."""

    def __init__(self) -> None:
        self._items: deque[object] = deque()
        self._wakeup = asyncio.Event()

    def put(self, item: object) -> None:
        self._items.append(item)
        self._wakeup.set()

    async def get(self, timeout: float | None = None) -> Any:
        if not self._items and timeout != 0:
            self._wakeup.clear()
            timer = None if timeout is None else asyncio.get_running_loop().call_later(timeout, self._wakeup.set)
            try:
                await self._wakeup.wait()
            finally:
                if timer:
                    timer.cancel()
        return self._items.popleft() if self._items else None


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


class TaskResponse:
    def __init__(self, response: aiohttp.ClientResponse) -> None:
        self._response = response
        self.status: int = response.status

    def header(self, name: str) -> str | None:
        value: str | None = self._response.headers.get(name)
        return value

    async def read(self) -> bytes:
        with standard_errors():
            return bytes(await self._response.content.readany())

    def close(self) -> None:
        # A connection whose response was read to its end is back in the pool already.
        self._response.close()


class TaskRuntime:
    """Keeps a session for each event loop, because tests often use one client with several."""

    is_async = True

    def __init__(self, tls: ssl.SSLContext | None) -> None:
        self._tls = tls
        self._detached = TaskRunner()
        self._sessions: dict[object, tuple[aiohttp.ClientSession, AsyncGenerator[object, None]]] = {}

    async def open(self, url: str, request: Request, timeout: float) -> TaskResponse:
        if self.scope() not in self._sessions:
            holder = hold_session(self._tls)
            self._sessions[self.scope()] = (await anext(holder), holder)
            self._forget_closed_sessions()
        session, _ = self._sessions[self.scope()]
        if request.is_stream:
            limits = aiohttp.ClientTimeout(connect=timeout, sock_read=timeout)
        else:
            limits = aiohttp.ClientTimeout(total=timeout, ceil_threshold=float("inf"))
        with standard_errors():
            response = await session.request(
                request.method,
                yarl.URL(url + request.path, encoded=True),
                data=request.body,
                headers=request.headers,
                timeout=limits,
                # A redirect would turn a publish into a read, which succeeds.
                allow_redirects=False,
            )
        return TaskResponse(response)

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)

    async def detach(self, work: Work) -> Callable[[], object]:
        return self._detached.start(work)

    def scope(self) -> object:
        return asyncio.get_running_loop()

    def mailbox(self) -> TaskMailbox:
        return TaskMailbox()

    def runner(self) -> TaskRunner:
        return TaskRunner()

    async def close(self) -> None:
        if self.scope() in self._sessions:
            _, holder = self._sessions.pop(self.scope())
            await holder.aclose()

    def _forget_closed_sessions(self) -> None:
        for loop, (session, _) in list(self._sessions.items()):
            if session.closed:
                self._sessions.pop(loop, None)


async def hold_session(tls: ssl.SSLContext | None) -> AsyncGenerator[aiohttp.ClientSession, None]:
    """A loop closes its generators when it ends, and with this one the session that a caller has left open."""
    # With a limit on connections, open subscriptions would hold up all other calls.
    connector = aiohttp.TCPConnector(limit=0, ssl=tls or True)
    jar = aiohttp.DummyCookieJar()
    async with aiohttp.ClientSession(connector=connector, cookie_jar=jar, max_field_size=HEADER_BYTES_MAX) as session:
        yield session


@contextmanager
def standard_errors() -> Iterator[None]:
    try:
        yield
    except aiohttp.ClientConnectorCertificateError as error:
        raise error.certificate_error from None
    except asyncio.TimeoutError as error:
        raise TimeoutError("it has not responded in time") from error
    except aiohttp.ClientResponseError as error:
        raise BadStatusLine(error.message) from None
    except (aiohttp.ClientError, aiohttp.http.HttpProcessingError) as error:
        raise ConnectionError(str(error)) from error
