"""HTTP for the asyncio client. Only this module needs aiohttp."""

import asyncio
import errno
import io
import ssl
import sys
from collections.abc import AsyncGenerator
from contextlib import suppress
from http.client import BadStatusLine
from typing import Any

from ._clock import Deadline
from ._runtime import NotConnected, Request, discard_unsent

INSTALLATION = "install it with: pip install 'aiohttp>=3.9'"

try:
    import aiohttp
    import yarl
except ImportError as missing:
    raise ImportError(f"AsyncChorus needs aiohttp; {INSTALLATION}") from missing

if [int(number) for number in aiohttp.__version__.split(".")[:2]] < [3, 9]:
    raise ImportError(f"AsyncChorus needs aiohttp 3.9 or later, and this is {aiohttp.__version__}; {INSTALLATION}")

# The header X-Chorus-More holds an escaped key.
HEADER_BYTES_MAX = 64 << 10

PLAIN_BYTES_MAX = 1 << 20
NO_TIMEOUT = aiohttp.ClientTimeout(total=None)


class Connector(aiohttp.TCPConnector):  # type: ignore[misc, unused-ignore]
    """Notes which task has got a connection. Of a request that is cancelled, aiohttp does not tell that."""

    def __init__(self, tls: ssl.SSLContext | None, is_for_streams: bool) -> None:
        # The pool limits the connections. A limit here would let takes hold up all other calls.
        super().__init__(limit=0, ssl=tls or True, force_close=is_for_streams)
        self.transport_of_task: dict[object, Any] = {}

    async def connect(self, *arguments: Any, **options: Any) -> Any:
        connection = await super().connect(*arguments, **options)
        self.transport_of_task[asyncio.current_task()] = connection.transport
        return connection


class Session:
    """Connections of one event loop. Once it is retired, it closes with its last response."""

    def __init__(self, tls: ssl.SSLContext | None, is_for_streams: bool) -> None:
        connector = self._connector = Connector(tls, is_for_streams)
        jar = aiohttp.DummyCookieJar()
        self._client = aiohttp.ClientSession(connector=connector, cookie_jar=jar, max_field_size=HEADER_BYTES_MAX)
        self._holder: AsyncGenerator[None, None] | None = None
        self._users = 0
        self._is_retired = False

    @property
    def is_closed(self) -> bool:
        return bool(self._client.closed)

    async def open(self, url: str, request: Request, deadline: Deadline) -> "TaskResponse":
        if not self._holder:
            self._holder = hold(self._client)
            await anext(self._holder)
        if request.is_stream:
            limits, alarm = aiohttp.ClientTimeout(connect=deadline.seconds, sock_read=deadline.seconds), None
        else:
            limits, alarm = NO_TIMEOUT, Alarm(deadline)
        self._users += 1
        task, transports = asyncio.current_task(), self._connector.transport_of_task
        try:
            response = await self._client.request(
                request.method,
                yarl.URL(url + request.path, encoded=True),
                data=payload_of(request.body),
                headers=request.headers,
                timeout=limits,
                # A redirect would turn a publish into a read, which succeeds.
                allow_redirects=False,
            )
        except BaseException as error:
            self.end_exchange(alarm)
            if request.body and transports.get(task):
                abort(transports[task])
            raise_standard(error, alarm, was_connected=task in transports)
            raise
        finally:
            transports.pop(task, None)
        return TaskResponse(self, response, alarm)

    def end_exchange(self, alarm: "Alarm | None") -> None:
        if alarm:
            alarm.stop()
        self._users -= 1
        if self._is_retired and not self._users:
            # The loop closes a generator that is dropped, which this method cannot await.
            self._holder = None

    async def retire(self) -> None:
        self._is_retired = True
        if not self._users:
            await self.close()

    async def close(self) -> None:
        if self._holder:
            await self._holder.aclose()


class Alarm:
    """Cancels the running task at a deadline. The timeouts of aiohttp cannot be postponed."""

    def __init__(self, deadline: Deadline) -> None:
        self._deadline = deadline
        self._task = asyncio.current_task()
        if sys.version_info >= (3, 11) and self._task:
            self._cancellations = self._task.cancelling()
        self._has_rung = False
        self._timer = asyncio.get_running_loop().call_later(deadline.wait_seconds(), self._check)

    def stop(self) -> None:
        self._timer.cancel()

    def claim_cancellation(self) -> bool:
        """Whether only this alarm has cancelled the task. Python 3.10 cannot tell if another cause came with it."""
        if sys.version_info >= (3, 11) and self._has_rung and self._task:
            return self._task.uncancel() <= self._cancellations
        return self._has_rung

    def _check(self) -> None:
        if left := self._deadline.wait_seconds():
            self._timer = asyncio.get_running_loop().call_later(left, self._check)
        elif self._task:
            self._has_rung = self._task.cancel()


class TaskResponse:
    def __init__(self, session: Session, response: aiohttp.ClientResponse, alarm: Alarm | None) -> None:
        self._session: Session | None = session
        self._response = response
        self._alarm = alarm
        self.status: int = response.status

    def header(self, name: str) -> str | None:
        value: str | None = self._response.headers.get(name)
        return value

    async def read(self) -> bytes:
        try:
            return bytes(await self._response.content.readany())
        except BaseException as error:
            raise_standard(error, self._alarm)
            raise

    def close(self) -> None:
        # A connection whose response was read to its end is back in the pool already.
        self._response.close()
        if self._session:
            self._session.end_exchange(self._alarm)
        self._session = None


async def hold(client: aiohttp.ClientSession) -> AsyncGenerator[None, None]:
    """A loop closes its generators when it ends, and with this one the session that a caller has left open."""
    async with client:
        yield


def abort(transport: asyncio.Transport) -> None:
    """A transport that is only closed would still send all that it has buffered."""
    # A transport of TLS that is closed already may have let go of its socket.
    with suppress(AttributeError):
        if sock := transport.get_extra_info("socket"):
            discard_unsent(sock)
        transport.abort()


def payload_of(body: bytes | None) -> bytes | io.BytesIO | None:
    """For more plain bytes than this, aiohttp emits a ResourceWarning, which is an exception under -W error."""
    return io.BytesIO(body) if body and len(body) > PLAIN_BYTES_MAX else body


def raise_standard(error: BaseException, alarm: Alarm | None, was_connected: bool = True) -> None:
    """Raises the error of the standard library that stands for this one, if there is any."""
    is_late = isinstance(error, asyncio.CancelledError) and alarm and alarm.claim_cancellation()
    if is_late or isinstance(error, asyncio.TimeoutError):
        lateness = TimeoutError("it has not responded in time")
        raise (lateness if was_connected else NotConnected(lateness)) from None
    if isinstance(error, aiohttp.ClientConnectorCertificateError):
        raise error.certificate_error from None
    if isinstance(error, aiohttp.ClientConnectorError) and error.errno == errno.ECONNREFUSED:
        raise NotConnected(ConnectionRefusedError(str(error))) from error
    if isinstance(error, aiohttp.ClientResponseError):
        raise BadStatusLine(error.message) from None
    if isinstance(error, aiohttp.ClientError | aiohttp.http.HttpProcessingError):
        failure = ConnectionError(str(error))
        raise (failure if was_connected else NotConnected(failure)) from error
