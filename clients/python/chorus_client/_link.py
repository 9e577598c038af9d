"""Tells a slow link from a dead server. See docs/design/http-clients.md."""

import math
from collections.abc import Mapping
from contextlib import closing, suppress
from dataclasses import dataclass
from http.client import HTTPException
from typing import TYPE_CHECKING, NamedTuple

from ._clock import CallClock, Deadline, now
from ._runtime import Request, Runner, Runtime
from ._window import BYTES_MIN, Window

if TYPE_CHECKING:
    from ._pool import RequestDeadline

# A longer request counts against the window, and gets time for its size.
SMALL_BYTES = 1 << 10

# The lowest rate that counts as progress, for all transfers of a client together.
BYTES_PER_SECOND_MIN = 4000

# With these, a fast link is in full use after one round trip. A window that is too large only makes requests long.
FIRST_WINDOW_BYTES = 128 << 10
GROWTH_MAX = 32

# For how long the requests in the window may delay each other, beyond twice the time that a lone one takes.
QUEUE_SECONDS = 1

# The duration of a write that exceeds the window may be due to its size, or to its servers. This much is put down to
# the servers, so that large messages to a distant cluster do not go one by one.
LARGE_BASE_SECONDS_MAX = 2

# A transfer is slow once it has lasted this long. A slow upload has its server probed at this interval.
SLOW_SECONDS = 1
PROBE_TIMEOUT = 10
POLL_SECONDS = 0.25

# An upload is taken to get at least this part of the rate that the others reach.
FAIRNESS = 1 / 4

# A request of this part of the window crosses the link in a fraction of a second.
QUICK_PART = 1 / 8

# After a stuck write, uploads do not pause the clock for this long. It is two default timeouts, so that the calls of a
# batch expire. It has an end, or an upload that needs longer than a timeout could never succeed again.
DOUBT_SECONDS = 60

# A small request that has had no response for this long waits for its server, and takes no share of the link.
IDLE_SECONDS = 5

# By the URL of a server.
Times = Mapping[str, float]


class Limits(NamedTuple):
    """Of one attempt, in seconds."""

    # For how long it may make no progress.
    patience: float
    # For how long its server may also answer no other request.
    silence: float = math.inf
    # For how long it may wait for its response to begin.
    sending: float = math.inf
    deadline: "RequestDeadline | None" = None


@dataclass(slots=True)
class Probe:
    ready_at: float = -math.inf
    # Infinite while one is under way.
    due_at: float = -math.inf


class Link:
    """What a client knows about the way to its servers.

    It has no lock, so signal handlers can use it too. A race of two threads only loses one measurement.
    """

    def __init__(self, runtime: Runtime, clock: CallClock) -> None:
        self.clock = clock
        # Limits the bytes that the large requests of a queue have under way.
        self.window = Window(FIRST_WINDOW_BYTES, GROWTH_MAX)
        self.transfers: set[Transfer] = set()
        # Of all requests that have succeeded.
        self.delivered_bytes = 0
        # Until then, uploads do not pause the clock.
        self.doubted_until = -math.inf
        # When a slow upload first failed, unless one has succeeded since.
        self._failed_at = math.inf
        self._large_transfers: set[Transfer] = set()
        # How long a write takes that waits behind no other. The first value is a guess.
        self._base = 0.25
        self._runtime = runtime
        self._probes: dict[str, Probe] = {}
        self._runners: dict[str, Runner] = {}

    def begin(self, url: str, size: int, limits: Limits, answered_at: Times) -> "Transfer":
        transfer = Transfer(self, url, size, limits, answered_at, is_alone=not self._large_transfers)
        self.transfers.add(transfer)
        if transfer.is_large:
            self._large_transfers.add(transfer)
        return transfer

    def end(self, transfer: "Transfer") -> None:
        self.transfers.discard(transfer)
        self._large_transfers.discard(transfer)
        # A probe must not outlive the loop of its call.
        if self._runners and not self._large_transfers:
            self._probes = {}
            for url in self._runners.copy():
                if runner := self._runners.pop(url, None):
                    runner.close()

    def note_delivery(self, transfer: "Transfer") -> None:
        """Measures a write that has succeeded."""
        elapsed = now() - transfer.start
        self.delivered_bytes += transfer.size
        # A quick write proves nothing about a slow one, which may be for another shard.
        if transfer.is_slow_upload:
            self.doubted_until, self._failed_at = -math.inf, math.inf
        # When a disk or route becomes slower, the window shrinks until a request is alone, and then grows again.
        if transfer.is_alone and transfer.size <= 2 * BYTES_MIN:
            self._base = elapsed
        elif transfer.is_alone and transfer.size > 2 * self.window.size:
            self._base = min(elapsed, LARGE_BASE_SECONDS_MAX)
        else:
            self._base = min(self._base, elapsed)
        if transfer.is_large:
            carried = self.delivered_bytes - transfer.delivered_before
            self.window.adjust(carried, elapsed, 2 * self._base + QUEUE_SECONDS)

    def note_outage(self, transfer: "Transfer", status: int) -> None:
        """A write that waits at a ready server looks like a slow upload until it fails.

        Its repeats must not pause the clock again. Only a connection that breaks may be the fault of the link, so that
        gets a second chance. The status is 0 if there was no response.
        """
        if not transfer.has_paused_clock:
            return
        if status or transfer.is_overdue() or transfer.start >= self._failed_at:
            self.doubted_until = now() + DOUBT_SECONDS
        self._failed_at = min(self._failed_at, now())

    def is_too_fast_for(self, transfer: "Transfer") -> bool:
        """Whether an upload has the link to itself, and should have ended long ago at the measured rate.

        A probe would prove little then: behind a load balancer, it may reach another server. If the link has become
        slow instead, the attempt times out, the window collapses, and the repeat gets time for its size.
        """
        is_quick = transfer.size <= QUICK_PART * self.window.size
        return is_quick and len(self._large_transfers) == 1 and transfer.has_time_for_repeat

    def count_active(self) -> int:
        """How many transfers may be using the link."""
        idle_before = now() - IDLE_SECONDS
        return sum(one.is_large or one.moved_at > idle_before for one in self.transfers.copy())

    def probe(self, url: str) -> float:
        """Returns when a server has last said that it is ready, and asks it again if that is due."""
        probe = self._probes.setdefault(url, Probe())
        if now() >= probe.due_at:
            probe.due_at = math.inf
            asking = self._ask(url, probe)
            try:
                self._runners.setdefault(url, self._runtime.runner()).start(asking)
            except RuntimeError:
                # A program that is ending cannot start a thread. Its upload then has only the usual time.
                asking.close()
        return probe.ready_at

    async def _ask(self, url: str, probe: Probe) -> None:
        """A proxy that does not pass this route on proves at least that the link works."""
        due_at = now() + SLOW_SECONDS
        with suppress(OSError, HTTPException):
            with closing(await self._runtime.open(url, Request("/readyz"), Deadline(PROBE_TIMEOUT))) as response:
                # A body that is read to its end leaves the connection open for the next probe.
                while await response.read():
                    pass
            if response.status < 500:
                probe.ready_at = now()
        probe.due_at = due_at


class Transfer(Deadline):
    """The progress of one attempt, and the time that this leaves it."""

    def __init__(self, link: Link, url: str, size: int, limits: Limits, answered_at: Times, is_alone: bool) -> None:
        super().__init__(limits.patience)
        self.size = size
        self.is_large = size > SMALL_BYTES
        self.is_alone = is_alone
        self.delivered_before = link.delivered_bytes
        # When its response has begun.
        self.responded_at = math.inf
        # Whether its upload has been taken to move because its server has answered a probe.
        self.is_slow_upload = False
        self.has_paused_clock = False
        self._link = link
        self._url = url
        self._limits = limits
        self._answered_at = answered_at
        # Up to this time, its bytes have moved at the lowest rate or faster.
        self.moved_at = self.start
        self._unsent_bytes: float = size if self.is_large else 0
        self._delivered_seen = link.delivered_bytes
        # Whether a repeat of it could still get time for its size.
        self.has_time_for_repeat = False
        if limits.deadline:
            limits.deadline.ignore_pauses(not self.is_large)
            if self.is_large and link.clock.can_pause:
                self.has_time_for_repeat = limits.deadline.left() - limits.patience > PROBE_TIMEOUT

    def is_overdue(self) -> bool:
        """Whether its upload should have ended even at the lowest rate, and yet no response has begun."""
        return self._unsent_bytes <= 0 and self.responded_at == math.inf

    def left(self) -> float:
        patience, silence, sending, deadline = self._limits
        end = self.moved_at + patience
        if self.responded_at == math.inf:
            heard_at = max(self.moved_at, self._answered_at.get(self._url, -math.inf))
            end = min(end, heard_at + silence, self.start + sending)
        left = max(0, end - now())
        return min(left, deadline.left()) if deadline else left

    def wait_seconds(self) -> float:
        return min(self._poll_upload(), self.left()) if self._unsent_bytes > 0 else self.left()

    def note_response(self) -> None:
        self.responded_at = self.moved_at = now()
        self._unsent_bytes = 0
        if self._limits.deadline:
            self._limits.deadline.ignore_pauses(False)

    def note_received(self, size: int) -> None:
        moment, worth = now(), size / BYTES_PER_SECOND_MIN
        self.moved_at = min(moment, self.moved_at + worth * len(self._link.transfers))
        if moment - self.responded_at >= SLOW_SECONDS:
            self._link.clock.pause(self.responded_at, worth)

    def _poll_upload(self) -> float:
        """Updates the progress of the upload, and returns in how many seconds to call this again.

        A client cannot see how much of a request has arrived. So an upload is taken to move for as long as its server
        answers probes, until it would have ended even with its share of the lowest rate. If other requests are faster
        than that, its time is used up sooner: then its connection is at fault, and not the link.
        """
        link = self._link
        until_slow = self.start + SLOW_SECONDS - now()
        if until_slow > 0:
            return until_slow
        if link.is_too_fast_for(self):
            return POLL_SECONDS
        elapsed = link.probe(self._url) - self.moved_at
        if elapsed <= 0:
            return POLL_SECONDS
        others_bytes = max(0, link.delivered_bytes - self._delivered_seen)
        share_bytes = (BYTES_PER_SECOND_MIN * elapsed + FAIRNESS * others_bytes) / link.count_active()
        moving = elapsed * min(1, self._unsent_bytes / share_bytes)
        self.is_slow_upload = True
        if now() >= link.doubted_until:
            link.clock.pause(self.moved_at, moving)
            self.has_paused_clock = True
        self.moved_at += moving
        self._unsent_bytes -= share_bytes
        self._delivered_seen = link.delivered_bytes
        return POLL_SECONDS
