"""The time by which calls expire."""

import math
import time

# The clocks are taken to agree unless their difference changes by this much.
JUMP_SECONDS_MIN = 1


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


class Deadline:
    def __init__(self, seconds: float) -> None:
        self.seconds = seconds
        self.start = now()

    def left(self) -> float:
        return max(0, self.start + self.seconds - now())

    def wait_seconds(self) -> float:
        """How long to wait before asking again, because a subclass may postpone the end. Zero if the time is over."""
        return self.left()
