import os
from typing import NamedTuple

from ._clock import now

# After this long, the cluster has forgotten a name.
IDLE_SECONDS_MAX = 600

NUMBER_MAX = 2**31 - 1


class LaneName(NamedTuple):
    name: str
    number: int


def random_name() -> str:
    return os.urandom(16).hex()


def random_key() -> str:
    """An idempotency key for one call. By its prefix the cluster knows that it need not remember the call's content."""
    return f"chorus-random:{random_name()}"


class LaneNames:
    """The names by which the cluster recognizes repeated batches. Each takes room there, so they are used again.

    A batch borrows one for all its attempts, because the cluster would skip it once it has stored one with a higher
    number. It has no lock, so signal handlers can use it too: a race can drop a name, but never lend it twice.
    """

    def __init__(self) -> None:
        # For each target, the names that are not in use, and when the last one came back.
        self._idle: dict[object, tuple[list[LaneName], float]] = {}
        self._swept_at = now()

    def borrow(self, target: object) -> LaneName:
        try:
            name, number = self._idle[target][0].pop()
        except LookupError:
            return LaneName(random_name(), 1)
        return LaneName(name, number + 1)

    def give_back(self, target: object, name: LaneName) -> None:
        time = now()
        names, _ = self._idle.setdefault(target, ([], time))
        if name.number < NUMBER_MAX:
            names.append(name)
        self._idle[target] = (names, time)
        if time - self._swept_at < IDLE_SECONDS_MAX:
            return
        self._swept_at = time
        for other, (_, used_at) in self._idle.copy().items():
            if time - used_at >= IDLE_SECONDS_MAX:
                self.forget(other)

    def forget(self, target: object) -> None:
        self._idle.pop(target, None)
