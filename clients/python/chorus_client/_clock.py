"""The time by which calls expire."""

import asyncio
import math
import threading
import time

# The clocks are taken to agree unless their difference changes by this much.
JUMP_SECONDS_MIN = 1

# An event loop that runs no timer for longer counts as blocked. It is watched until the calls have been quiet for a
# while, since an idle client should not wake its process.
TICK_SECONDS = 0.1
QUIET_SECONDS = 5


def now() -> float:
    """The monotonic time, which all timeouts use."""
    return time.monotonic()


class SleepClock:
    def __init__(self) -> None:
        # The difference of the clocks, and the sum of its jumps forwards. Threads replace them together.
        self._state = (time.time() - time.monotonic(), 0.0)

    def now(self) -> float:
        """A monotonic time that also passes while the machine sleeps, or when its clock is set ahead."""
        difference, slept = self._state
        monotonic = time.monotonic()
        jump = time.time() - monotonic - difference
        # A pause of the thread between the two readings is no jump.
        if abs(jump) >= JUMP_SECONDS_MIN and time.monotonic() - monotonic < JUMP_SECONDS_MIN / 10:
            slept += max(0, jump)
            self._state = (difference + jump, slept)
        return monotonic + slept


now_with_sleep = SleepClock().now


class CallClock:
    """The time by which the calls of a client expire. With the default timeout, it omits the time of slow transfers."""

    def __init__(self, can_pause: bool) -> None:
        self.can_pause = can_pause
        # The sum of its pauses, and the end of the last one. Threads replace them together.
        self._state = (0.0, -math.inf)

    def now(self) -> float:
        return time.monotonic() - self._state[0]

    def paused(self) -> float:
        return self._state[0]

    def pause(self, since: float, seconds: float) -> None:
        """Omits some of the time that has passed since a moment. None is omitted twice, for however many transfers."""
        if not self.can_pause:
            return
        paused, paused_until = self._state
        start = max(since, paused_until)
        end = min(start + seconds, now())
        self._state = (paused + end - start, end)


class Tick(threading.local):
    """The timer that watches the event loop of a thread."""

    loop: asyncio.AbstractEventLoop | None = None
    due_at = math.inf
    # When a call last asked for the time.
    used_at = -math.inf
    # The sum of the times by which earlier ones have come late.
    blocked = 0.0


class LoopClock(CallClock):
    """Also omits the time in which the event loop is blocked, as by a burst of calls. No call can advance then."""

    def __init__(self, can_pause: bool) -> None:
        super().__init__(can_pause)
        self._tick = Tick()

    def now(self) -> float:
        tick, moment = self._tick, time.monotonic()
        try:
            loop = asyncio.get_running_loop()
        except RuntimeError:
            # The garbage collector is ending a call whose loop is gone.
            return super().now() - tick.blocked
        tick.used_at = moment
        if tick.loop is not loop:
            self._begin_tick(loop)
        return super().now() - tick.blocked - max(0, moment - tick.due_at)

    def _begin_tick(self, loop: asyncio.AbstractEventLoop) -> None:
        self._tick.loop, self._tick.due_at = loop, time.monotonic() + TICK_SECONDS
        loop.call_later(TICK_SECONDS, self._end_tick, loop)

    def _end_tick(self, loop: asyncio.AbstractEventLoop) -> None:
        tick = self._tick
        if tick.loop is not loop:
            return
        tick.blocked += max(0, time.monotonic() - tick.due_at)
        if tick.due_at - tick.used_at < QUIET_SECONDS:
            self._begin_tick(loop)
        else:
            tick.loop = None


class Deadline:
    def __init__(self, seconds: float) -> None:
        self.seconds = seconds
        self.start = now()

    def left(self) -> float:
        return max(0, self.start + self.seconds - now())

    def wait_seconds(self) -> float:
        """How long to wait before asking again, because a subclass may postpone the end. Zero if the time is over."""
        return self.left()
