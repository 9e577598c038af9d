# Below this, a request would consist mostly of its headers.
BYTES_MIN = 8 << 10


class Window:
    """How many bytes cross a link in a given time, judging by the transfers so far."""

    def __init__(self, size: float, growth_max: int) -> None:
        self.size = size
        # The factor for each round trip. A shaped link passes a first burst at full speed.
        self._growth_max = growth_max

    def adjust(self, carried: int, elapsed: float, target: float) -> None:
        """A transfer that was quick can only raise the window, because it may have had little to carry.

        Args:
            carried: The bytes that the link has carried during the transfer.
            elapsed: Its seconds.
            target: How many seconds a full window should take.
        """
        capacity = carried * target / max(0.001, elapsed)
        if elapsed > target:
            self.size = min(self.size, max(BYTES_MIN, capacity))
        else:
            self.size = max(self.size, min(capacity, self._growth_max * carried))

    def collapse(self) -> None:
        self.size = BYTES_MIN
