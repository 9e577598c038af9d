"""The time by which calls expire."""

import time

# The clocks are taken to agree unless their difference changes by this much.
JUMP_SECONDS_MIN = 1


class Clock:
    def __init__(self) -> None:
        # The difference of the clocks, and the sum of its jumps forwards. Threads replace them together.
        self._state = (time.time() - time.monotonic(), 0.0)

    def now(self) -> float:
        """A monotonic time. Unlike time.monotonic(), it also passes while the machine sleeps."""
        difference, slept = self._state
        monotonic = time.monotonic()
        jump = time.time() - monotonic - difference
        # A pause of the thread between the two readings is no jump.
        if abs(jump) >= JUMP_SECONDS_MIN and time.monotonic() - monotonic < JUMP_SECONDS_MIN / 10:
            slept += max(0, jump)
            self._state = (difference + jump, slept)
        return monotonic + slept


now = Clock().now


class Deadline:
    def __init__(self, seconds: float) -> None:
        self.seconds = seconds
        self.start = now()

    def left(self) -> float:
        """A subclass may postpone the end, so ask again after waiting this long."""
        return max(0, self.start + self.seconds - now())
