import math

from ._window import Window

# What a link of 128 kbit/s carries. A worker assumes no more until it has seen more.
FIRST_BYTES_PER_SECOND = 16_000

# A window that is too large costs jobs an attempt, so it grows with caution.
GROWTH_MAX = 4

# A lease begins at the server, and the first renewal may come a third of a lease after the jobs have arrived.
PART_OF_LEASE = 1 / 4


class Intake:
    """Sizes a worker's takes so that their jobs arrive well within their lease."""

    def __init__(self, lease: float) -> None:
        # It is for the server to refuse a lease that is out of range.
        self._target = lease * PART_OF_LEASE if 0 < lease < math.inf else 1
        self._window = Window(self._target * FIRST_BYTES_PER_SECOND, GROWTH_MAX)
        # The mean of the last take that had any jobs. Before that, only `bytes_max` limits a take.
        self._job_bytes = 1.0
        # Whether the last download has failed. Jobs then come singly, so that one which never arrives delays no other.
        self._has_broken = False

    def bytes_max(self) -> int:
        return math.ceil(self._window.size)

    def jobs_max(self) -> int:
        """How many probably fit. The server gives the others back."""
        if self._has_broken:
            return 1
        return max(1, int(self._window.size / self._job_bytes))

    def note_take(self, jobs: int, size: int, seconds: float) -> None:
        if jobs:
            self._has_broken = False
            self._job_bytes = size / jobs
            self._window.adjust(size, seconds, self._target)

    def note_break(self) -> None:
        self._has_broken = True
