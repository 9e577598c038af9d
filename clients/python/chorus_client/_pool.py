"""Limits the attempts, and so the connections, at each server."""

import math
import threading
from collections import Counter, deque
from collections.abc import Callable
from dataclasses import dataclass

from ._clock import Deadline, now
from ._runtime import Mailbox, Runtime

ATTEMPTS_PER_SERVER_MAX = 32

# The cluster recognizes a repeat for ten minutes. Half of that is left for a copy that is under way.
TIMEOUT_SECONDS_MAX = 300


class RequestDeadline(Deadline):
    """Waiting in a pool counts only while nothing ahead of the request gets a response.

    So a burst of any size succeeds, and yet all its calls fail together in an outage.
    """

    def __init__(self, seconds: float) -> None:
        super().__init__(seconds)
        self._created_at = self.start
        self._first_sent_at = math.inf
        # The credit of earlier waits, the pool of the present one, and its start. Other threads read them together.
        self._wait: tuple[float, Pool | None, float] = (0, None, 0)

    def advanced_at(self) -> float:
        """No timeout of the request, or of a call behind it, counts from before this time."""
        credit = self._credit()
        if not credit:
            return -math.inf
        return min(self._created_at + credit, self._first_sent_at + TIMEOUT_SECONDS_MAX - self.seconds)

    def left(self) -> float:
        return max(0, max(self.start, self.advanced_at()) + self.seconds - now())

    def restart(self) -> None:
        self.start = min(now(), self._first_sent_at + TIMEOUT_SECONDS_MAX - self.seconds)

    def wait_in(self, pool: "Pool | None") -> None:
        self._wait = (self._credit(), pool, now())

    def note_attempt(self, start: float) -> None:
        self._first_sent_at = min(self._first_sent_at, start)

    def _credit(self) -> float:
        credit, pool, queued_at = self._wait
        return credit + max(0, pool.advanced_at - queued_at) if pool else credit


@dataclass(slots=True)
class Waiter:
    # None once it has left.
    mailbox: Mailbox | None
    url: str | None = None


class Pool:
    """The attempts that have no slot wait for whichever server is in use. Thread-safe."""

    def __init__(self, runtime: Runtime, lock: threading.RLock, current_url: Callable[[], str]) -> None:
        # When a request that has passed it last had a clear outcome.
        self.advanced_at = -math.inf
        self._runtime = runtime
        self._lock = lock
        self._current_url = current_url
        self._running: Counter[str] = Counter()
        self._waiting: deque[Waiter] = deque()

    async def acquire(self, deadline: RequestDeadline) -> str | None:
        """Takes a slot, and returns its server, or None at the deadline."""
        with self._lock:
            if not self._waiting and (url := self._occupy()):
                return url
            mailbox = self._runtime.mailbox()
            waiter = Waiter(mailbox)
            self._waiting.append(waiter)
            # The server in use may have changed.
            self._admit_waiting()
        try:
            deadline.wait_in(self)
            while not waiter.url and (left := deadline.left()):
                await mailbox.get(left)
        except BaseException:
            if url := self._stop_waiting(waiter, deadline):
                self.release(url)
            raise
        return self._stop_waiting(waiter, deadline)

    def release(self, url: str) -> None:
        with self._lock:
            self._running[url] -= 1
            self._admit_waiting()

    def _stop_waiting(self, waiter: Waiter, deadline: RequestDeadline) -> str | None:
        with self._lock:
            deadline.wait_in(None)
            waiter.mailbox = None
            return waiter.url

    def _occupy(self) -> str | None:
        url = self._current_url()
        if self._running[url] >= ATTEMPTS_PER_SERVER_MAX:
            return None
        self._running[url] += 1
        return url

    def _admit_waiting(self) -> None:
        while self._waiting and (url := self._occupy()):
            waiter = self._waiting.popleft()
            if waiter.mailbox:
                waiter.url = url
                waiter.mailbox.put(url)
            else:
                self._running[url] -= 1
