"""What the protocol's logic needs from its surroundings.

That logic is written once, as coroutines. With asyncio they run on the caller's loop. With threads every operation
blocks instead of suspending, so a coroutine is an ordinary call, and needs no loop.
"""

import random
import threading
import time
from collections.abc import Callable, Coroutine, Mapping
from dataclasses import dataclass, field
from typing import Any, Protocol

Work = Coroutine[Any, Any, None]


@dataclass(frozen=True)
class Request:
    """The timeout of a stream limits each silence, and that of any other request the whole exchange."""

    path: str
    body: bytes | None = None
    headers: Mapping[str, str] = field(default_factory=dict)
    method: str = "GET"
    is_stream: bool = False
    # Makes a blocking read raise Stopped. With asyncio, the task is cancelled instead.
    stop: threading.Event | None = None
    # Gets the JSON of a successful response, and raises if that is of no use.
    check: Callable[[Any], None] | None = None


class Stopped(Exception):
    """The caller has ended a stream."""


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
        """Frees what failed work still holds. The exception may lose its traceback."""

    def close(self) -> None:
        """Cancels the tasks, or lets each thread end once it is idle."""


class Runtime(Protocol):
    is_async: bool

    async def open(self, url: str, request: Request, timeout: float) -> Response:
        """If the network fails, this and the response raise an OSError or an HTTPException."""

    async def sleep(self, seconds: float) -> None: ...

    async def detach(self, work: Work) -> Callable[[], object]:
        """Runs work so that it goes on if this caller's task is cancelled. Returns a function that cancels it."""

    def scope(self) -> object:
        """Callers with the same scope can use each other's mailboxes."""

    def mailbox(self) -> Mailbox: ...

    def runner(self) -> Runner: ...


def backoff(failures: int) -> float:
    """The pause after some failures in a row. It is random, so that clients do not all return together."""
    return min(0.02 * 2.0 ** min(failures, 10), 2) * random.uniform(0.5, 1)


class Deadline:
    """Goes by two clocks: the monotonic one may stand still while the machine sleeps, and the other may be set back."""

    def __init__(self, seconds: float) -> None:
        self._wall = time.time() + seconds
        self._monotonic = time.monotonic() + seconds

    def left(self) -> float:
        return max(0, min(self._wall - time.time(), self._monotonic - time.monotonic()))
