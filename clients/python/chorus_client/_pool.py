"""Limits the attempts, and so the connections, at each server."""

import math
import threading
from collections import OrderedDict
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from typing import NamedTuple

from ._clock import CallClock, Deadline, now
from ._link import SMALL_BYTES, Link
from ._rotation import Rotation
from ._runtime import Mailbox, Request, Runtime
from ._shards import ShardMap

# Idle connections stay open for a while, so a client that goes from server to server has some to each.
ATTEMPTS_MAX = 512
ATTEMPTS_PER_SERVER_MAX = 96
ATTEMPTS_PER_QUEUE_MAX = 32

# A queue that has not advanced for this long may be held up by a shard that is down.
STALL_SECONDS = 0.25
MAP_INTERVAL_SECONDS = 1

# On a slow link, queues stall all the time, and the map must not take much of it.
KNOWN_MAP_INTERVAL_SECONDS = 10

# Gets a timeout, and returns the status and content of GET /slots.
AskForSlots = Callable[[float], Awaitable[tuple[int, object]]]


class RequestDeadline(Deadline):
    """Waiting in a queue counts only while nothing ahead of the request gets a response.

    So a burst of any size succeeds, and yet all its calls fail together in an outage.
    """

    def __init__(self, clock: CallClock, seconds: float) -> None:
        self.seconds = seconds
        self.start = self._created_at = clock.now()
        self._clock = clock
        # The credit of earlier waits, the queue of the present one, and its start. Other threads read them together.
        self._wait: tuple[float, Queue | None, float] = (0, None, 0)
        # The pauses of the clock that have not applied to it, and their sum when it last began to ignore them.
        self._ignoring: tuple[float, float | None] = (0, None)

    def advanced_at(self) -> float:
        """No timeout of the request, or of a call behind it, counts from before this time."""
        credit = self._credit()
        return self._created_at + credit if credit else -math.inf

    def left(self) -> float:
        return max(0, max(self.start, self.advanced_at()) + self.seconds - self._clock.now() - self._ignored())

    def ignore_pauses(self, ignores: bool) -> None:
        """A small request that has its turn does not wait for the transfers of others, so they earn it no time."""
        self._ignoring = (self._ignored(), self._clock.paused() if ignores else None)

    def wait_in(self, queue: "Queue | None") -> None:
        self.ignore_pauses(False)
        self._wait = (self._credit(), queue, self._clock.now())

    def _ignored(self) -> float:
        ignored, since = self._ignoring
        return ignored if since is None else ignored + self._clock.paused() - since

    def _credit(self) -> float:
        credit, queue, queued_at = self._wait
        return credit + max(0, queue.advanced_at - queued_at) if queue else credit


class Need(NamedTuple):
    """An attempt that is due."""

    request: Request
    is_retry: bool
    # The most bytes that it sends.
    size: int
    deadline: RequestDeadline


@dataclass(slots=True, eq=False)
class Turn:
    """The right to make one attempt at a server."""

    queue: "Queue"
    url: str
    # What it counts against the window.
    size: float
    # The size of the window when it began.
    window_size: float


@dataclass(slots=True, eq=False)
class Waiter:
    need: Need
    mailbox: Mailbox
    queue: "Queue"
    turn: Turn | None = None


@dataclass(slots=True)
class Queue:
    name: object
    is_for_jobs: bool
    is_for_large: bool
    # When a request that has passed it last had a clear outcome.
    advanced_at: float = -math.inf
    # The server of each attempt that is under way.
    attempts: list[str] = field(default_factory=list)
    turns: set[Turn] = field(default_factory=set)
    waiters: OrderedDict[Waiter, None] = field(default_factory=OrderedDict)

    def push(self, waiter: Waiter) -> None:
        waiter.queue = self
        waiter.need.deadline.wait_in(self)
        self.waiters[waiter] = None

    def discount_outdated(self, window_size: float) -> None:
        """Stops counting the attempts that began when the window was more than twice as large.

        The first response after an outage shrinks the window. TCP may hold the other attempts back for seconds more,
        and they would keep it closed.
        """
        for turn in self.turns:
            if turn.window_size > 2 * window_size:
                turn.size = 0


def kind_of(request: Request, is_retry: bool) -> str:
    """A burst must not let a lease run out, hold up a lane, or delay a retry until its first copy is forgotten."""
    if request.is_for_job:
        return "jobs"
    if is_retry:
        return "retries"
    # These stay at a hung server for long, and other calls must not wait behind them.
    if request.outwaits_silence:
        return "transactions"
    # These may count as large, and yet their calls must pass an upload.
    if request.is_shared:
        return "shared"
    return "batches" if request.batch else "calls"


class Pool:
    """The attempts beyond the limit wait for whichever server is in use. Thread-safe.

    Each kind of request has a queue for each shard, and the queues that are in use have equal shares of the limit.
    Those for jobs divide a limit of their own. Large requests have queues apart, each of which keeps to the window.
    """

    def __init__(self, runtime: Runtime, lock: threading.RLock, rotation: Rotation, link: Link) -> None:
        self._window = link.window
        self._clock = link.clock
        self._runtime = runtime
        self._lock = lock
        self._rotation = rotation
        self._attempts_max = min(ATTEMPTS_PER_SERVER_MAX, ATTEMPTS_MAX / len(rotation.urls))
        self.shards = ShardMap()
        self._queues: dict[object, Queue] = {}
        self._map_due_at = -math.inf

    async def acquire(self, need: Need, ask_for_slots: AskForSlots) -> Turn | None:
        """Returns None if the deadline comes before the request's turn."""
        with self._lock:
            queue = self._queue_for(need)
            if not queue.waiters and (turn := self._begin(queue, need)):
                return turn
            waiter = Waiter(need, self._runtime.mailbox(), queue)
            queue.push(waiter)
            # The server in use may have changed.
            self._admit_from(queue)
        try:
            await self._wait(waiter, ask_for_slots)
        except BaseException:
            if turn := self._stop_waiting(waiter):
                self.release(turn, need, has_outcome=False)
            raise
        return self._stop_waiting(waiter)

    def release(self, turn: Turn, need: Need, has_outcome: bool) -> None:
        with self._lock:
            if has_outcome:
                # The outcome of a retry is also progress for those that have waited behind its first attempt.
                first = self._queues.get(self._queue_name_of(need, is_retry=False), turn.queue)
                first.advanced_at = turn.queue.advanced_at = self._clock.now()
            turn.queue.attempts.remove(turn.url)
            turn.queue.turns.remove(turn)
            if has_outcome and turn.queue.is_for_large:
                turn.queue.discount_outdated(self._window.size)
            self._admit_from(turn.queue)

    def batch_bytes_of(self, turn: Turn) -> float:
        """Batches that share their queue take half the window each, so that the link has no idle time between them."""
        is_alone = not turn.queue.waiters and turn.queue.attempts.count(turn.url) == 1
        return self._window.size if is_alone else self._window.size / 2

    async def _wait(self, waiter: Waiter, ask_for_slots: AskForSlots) -> None:
        """The blocking client has no thread of its own, so the last waiter of a queue watches for a stall."""
        is_last, deadline = True, waiter.need.deadline
        while not waiter.turn and (left := deadline.left()):
            await waiter.mailbox.get(min(left, STALL_SECONDS) if is_last else left)
            with self._lock:
                is_last = next(reversed(waiter.queue.waiters), None) is waiter
                is_stalled = not waiter.turn and self._clock.now() - waiter.queue.advanced_at >= STALL_SECONDS
                if not is_stalled or now() < self._map_due_at:
                    continue
                self._map_due_at = math.inf
            interval = MAP_INTERVAL_SECONDS
            try:
                # A server that hangs must leave this caller time for its own request.
                status, content = await ask_for_slots(deadline.left() / 4)
                if not self._sort_by_shard(content) and status == 200:
                    interval = KNOWN_MAP_INTERVAL_SECONDS
            finally:
                self._map_due_at = now() + interval

    def _sort_by_shard(self, content: object) -> bool:
        """Returns whether the map has changed."""
        with self._lock:
            if not self.shards.learn(content):
                return False
            for waiter in [waiter for queue in self._queues.values() for waiter in queue.waiters]:
                del waiter.queue.waiters[waiter]
                self._queue_for(waiter.need).push(waiter)
            for queue in list(self._queues.values()):
                self._admit_from(queue)
            return True

    def _stop_waiting(self, waiter: Waiter) -> Turn | None:
        with self._lock:
            waiter.need.deadline.wait_in(None)
            waiter.queue.waiters.pop(waiter, None)
            return waiter.turn

    def _queue_for(self, need: Need) -> Queue:
        name = self._queue_name_of(need, need.is_retry)
        if name not in self._queues:
            self._queues[name] = Queue(name, need.request.is_for_job, need.size > SMALL_BYTES)
        return self._queues[name]

    def _queue_name_of(self, need: Need, is_retry: bool) -> object:
        return kind_of(need.request, is_retry), need.size > SMALL_BYTES, self.shards.shard_of(need.request)

    def _has_room(self, queue: Queue, url: str) -> bool:
        attempts = queue.attempts.count(url)
        if attempts == 0:
            return True
        if attempts >= ATTEMPTS_PER_QUEUE_MAX:
            return False
        if queue.is_for_large and sum(turn.size for turn in queue.turns if turn.url == url) >= self._window.size:
            return False
        queues = list(self._queues.values())
        # Renewals must keep their pace, however many shards a burst of other calls reaches.
        if queue.is_for_jobs:
            return attempts * sum(one.is_for_jobs for one in queues) < self._attempts_max
        if attempts * len(queues) >= self._attempts_max:
            return False
        # Earlier queues keep their larger shares until those attempts end.
        return sum(one.attempts.count(url) for one in queues) < 2 * self._attempts_max

    def _begin(self, queue: Queue, need: Need) -> Turn | None:
        url = self._rotation.url()
        if not self._has_room(queue, url):
            return None
        # A batch that is still to be made counts as half the window, until its sender corrects that.
        size = min(need.size, self._window.size / 2) if need.request.batch else need.size
        turn = Turn(queue, url, size, self._window.size)
        queue.attempts.append(url)
        queue.turns.add(turn)
        return turn

    def _admit_from(self, queue: Queue) -> None:
        while queue.waiters and (turn := self._begin(queue, next(iter(queue.waiters)).need)):
            waiter, _ = queue.waiters.popitem(last=False)
            waiter.turn = turn
            waiter.mailbox.put(turn)
        if not queue.attempts:
            self._queues.pop(queue.name, None)
