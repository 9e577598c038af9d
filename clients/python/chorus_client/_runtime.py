"""What the protocol's logic needs from its surroundings.

That logic is written once, as coroutines. With asyncio they run on the caller's loop. With threads every operation
blocks instead of suspending, so a coroutine is an ordinary call, and needs no loop.
"""

import random
import socket
import struct
import threading
from collections.abc import Callable, Coroutine, Mapping
from contextlib import suppress
from typing import Any, NamedTuple, Protocol

from ._clock import Deadline


class Batched(NamedTuple):
    """A body that is made only when an attempt begins."""

    # The most bytes that it can have.
    size: int
    # Gets a limit of bytes, which it exceeds only with a single item.
    make_body: Callable[[float], bytes]
    # Says that the body has certainly not arrived, and that another will be made.
    discard_body: Callable[[], None]


class Request(NamedTuple):
    """The timeout of a stream limits each silence. Any other request has one deadline, which may be postponed."""

    path: str
    body: bytes | None = None
    headers: Mapping[str, str] = {}
    method: str = "GET"
    is_stream: bool = False
    # Makes a blocking read raise Stopped. With asyncio, the task is cancelled instead.
    stop: threading.Event | None = None
    # Gets the JSON of a successful response, and raises if that is of no use.
    check: Callable[[Any], None] | None = None
    # In place of the body.
    batch: Batched | None = None
    # Is added to the path.
    lane: str = ""
    # Whether it renews, acknowledges or releases jobs.
    is_for_job: bool = False
    # The key or topic that decides its shard, unless the path begins with a topic.
    subject: str | bytes | None = None
    # Whether its first attempt goes on at a silent server.
    outwaits_silence: bool = False
    # Is called when a successful response begins, with a function that looks up its headers.
    on_headers: Callable[[Callable[[str], str | None]], None] | None = None
    # Whether it changes nothing, although it is a POST.
    is_read: bool = False
    # Whether it carries calls that go on alone if it fails. It then has only one attempt.
    is_shared: bool = False


class Stopped(Exception):
    """The caller has ended a stream."""


class NotConnected(OSError):
    """No connection was made, so nothing was sent. Its argument is the cause."""


class Flag(Protocol):
    """An Event of threading or of asyncio."""

    def is_set(self) -> bool: ...


class Response(Protocol):
    status: int

    def header(self, name: str) -> str | None: ...

    async def read(self) -> bytes:
        """The next piece of the body, which is empty at its end."""

    def close(self) -> None: ...


class Mailbox(Protocol):
    """A queue with one reader."""

    def put(self, item: object) -> None: ...

    async def get(self, timeout: float | None = None) -> Any:
        """Returns None after the timeout."""


class Runner(Protocol):
    """Runs coroutines in the background, as threads or as tasks."""

    def start(self, work: Coroutine[Any, Any, object], outcomes: Mailbox | None = None) -> Callable[[], object]:
        """Puts the result or the exception into `outcomes`. Returns a function that cancels it, if that is possible."""

    def clean_up_after(self, failure: BaseException) -> None:
        """Frees what failed work still holds. The traceback may lose its local variables."""

    def close(self) -> None:
        """Cancels the tasks, or lets each thread end once it is idle."""


class Runtime(Protocol):
    is_async: bool

    async def open(self, url: str, request: Request, deadline: Deadline) -> Response:
        """If the network fails, this and the response raise an OSError or an HTTPException."""

    async def sleep(self, seconds: float) -> None: ...

    def can_queue(self) -> bool:
        """Whether this caller may use the lanes and the pool that it would share with others."""

    def mailbox(self) -> Mailbox: ...

    def runner(self) -> Runner: ...


def discard_unsent(sock: socket.socket) -> None:
    """Call this before closing a connection whose request has failed.

    Otherwise the kernel goes on sending the request, which takes a slow link from its repeat, and may deliver a write
    long after its call has ended.
    """
    with suppress(OSError):
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))


def backoff(failures: int) -> float:
    """The pause after some failures in a row. It is random, so that clients do not all return together."""
    return min(0.02 * 2.0 ** min(failures, 10), 2) * random.uniform(0.5, 1)
