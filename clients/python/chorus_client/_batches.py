"""Puts calls into batches, and batches into lanes. All of it needs the lock of its Scope."""

import math
from collections.abc import Callable
from dataclasses import dataclass
from itertools import islice

from ._pool import RequestDeadline
from ._retries import Retries
from ._runtime import Mailbox

LANES_MAX = 32

# This keeps a batch within the limits of a transaction.
BYTES_MAX = 384 << 10


@dataclass(slots=True)
class Item:
    """What one call wants to send."""

    json: bytes
    # Items with the same key are sent in order.
    key: str | None = None
    steps: int = 1
    # Two items that have a name in common never share a batch.
    names: frozenset[str] = frozenset()


@dataclass(slots=True, eq=False)
class Call:
    item: Item
    start: float
    mailbox: Mailbox
    batch: "Batch"
    is_sent: bool = False

    def settle(self, outcome: object) -> None:
        if self in self.batch.calls:
            del self.batch.calls[self]
            self.mailbox.put(outcome)


@dataclass(slots=True)
class Shipment:
    """A batch whose turn has come. If its sender is interrupted, the next one goes on with the same request."""

    # The bytes of all its items.
    size: int
    # Gets a limit of bytes, and returns the items to send. They stay the same from then on, and share their outcome.
    seal: Callable[[float], list[Item]]
    # Lets its calls expire alone again. Call it only if they have certainly not arrived.
    unseal: Callable[[], None]
    # That of its last caller.
    deadline: RequestDeadline
    # Whether its items were refused for a reason that a second request may not meet.
    is_second_try: bool
    retries: Retries | None = None
    # Is called when the request will not be repeated again.
    on_end: Callable[[], None] | None = None

    def items(self) -> list[Item]:
        return self.seal(math.inf)

    def end(self) -> None:
        if self.on_end:
            self.on_end()


class Batch:
    def __init__(self, lane: "Lane") -> None:
        self.lane = lane
        # Those that have no outcome yet, in their order.
        self.calls: dict[Call, None] = {}
        # The first of them, which are in the request that is under way.
        self.sent: list[Call] | None = None
        self.shipment: Shipment | None = None
        self.keys: list[str] = []
        self.is_open = True
        self.is_full = False
        self.is_second_try = False
        self._steps = 0
        self._bytes = 0
        self._names: set[str] = set()

    def reserve(self, item: Item) -> bool:
        """Counts an item as its own, if it can. An empty batch takes any."""
        if not self.is_open:
            return False
        if self._steps and not (self._has_room_for(item) and self._names.isdisjoint(item.names)):
            self.is_full = True
            return False
        self._steps += item.steps
        self._bytes += len(item.json)
        self._names |= item.names
        # The next item is probably as large, and may come only when this batch has left.
        self.is_full |= not self._has_room_for(item)
        return True

    def seal(self, bytes_max: float) -> list[Item]:
        """Chooses the calls of a request, unless that has been done. The others wait for the next."""
        if self.sent is None:
            self.sent, size = [], 0
            for call in self.calls:
                size += len(call.item.json)
                if size > bytes_max and self.sent:
                    break
                call.is_sent = True
                self.sent.append(call)
        return [call.item for call in self.sent]

    def unseal(self) -> None:
        for call in self.sent or []:
            call.is_sent = False
        self.sent = None

    def is_abandoned(self) -> bool:
        """Whether all callers of its request have left."""
        return not self.calls or (self.sent is not None and not next(iter(self.calls)).is_sent)

    def end_shipment(self) -> None:
        if self.shipment:
            self.shipment.end()
        self.shipment = None
        self.unseal()

    def _has_room_for(self, item: Item) -> bool:
        return self._steps + item.steps <= self.lane.steps_max and self._bytes + len(item.json) <= BYTES_MAX


class Lane:
    """Batches that are sent one after the other. Only the first can be under way."""

    def __init__(self, steps_max: int) -> None:
        self.steps_max = steps_max
        self.batches: list[Batch] = []
        self.is_running = False
        # Whether its first batch waits a moment for more calls.
        self.lingers = False
        # When the lane began to send, or a batch last had a clear outcome.
        self.advanced_at = -math.inf
        # Of the batch that is under way.
        self.deadline: RequestDeadline | None = None
        # With threads, the caller whose turn it is to send.
        self.sender: Call | None = None
        # With asyncio, cancels the task that sends.
        self.cancel: Callable[[], object] | None = None

    def start_of(self, call: Call) -> float:
        """The time from which the timeout of a call counts."""
        return max(call.start, self.advanced_at, self.deadline.advanced_at() if self.deadline else -math.inf)

    def place(self, item: Item) -> Batch:
        if not self.batches or not self.batches[-1].reserve(item):
            self.batches.append(Batch(self))
            self.batches[-1].reserve(item)
        return self.batches[-1]

    def split_first(self, count: int) -> None:
        """Moves some calls of the first batch into a new one before it. The old one still holds their keys here."""
        rest = self.batches[0]
        front = Batch(self)
        front.is_second_try = rest.is_second_try
        front.calls = dict.fromkeys(islice(rest.calls, count))
        for call in front.calls:
            del rest.calls[call]
            call.batch = front
        self.batches.insert(0, front)


class Target:
    """The lanes to one path. It decides which batch takes an item."""

    def __init__(self, steps_max: int, is_unordered: bool) -> None:
        self.lanes: list[Lane] = []
        self._is_unordered = is_unordered
        self._steps_max = steps_max
        # The newest batch of each key that has pending items.
        self._batch_of_key: dict[str | None, Batch] = {}
        # Takes the items that may use any lane.
        self._filling: Batch | None = None

    def place(self, item: Item) -> Batch:
        earlier = self._batch_of_key.get(item.key)
        batch = earlier.lane.place(item) if earlier else self._place_anywhere(item)
        if item.key is not None and batch is not earlier:
            self._batch_of_key[item.key] = batch
            batch.keys.append(item.key)
        return batch

    def remove_finished(self, lane: Lane) -> None:
        """Removes the batches at the front that have no calls, and the lane with its last one."""
        while lane.batches and not lane.batches[0].calls:
            batch = lane.batches.pop(0)
            batch.is_open = False
            batch.end_shipment()
            for key in batch.keys:
                if self._batch_of_key.get(key) is batch:
                    del self._batch_of_key[key]
        if not lane.batches:
            self.lanes.remove(lane)
        elif lane.batches[0].is_abandoned():
            lane.batches[0].end_shipment()

    def _place_anywhere(self, item: Item) -> Batch:
        if not self._filling or not self._filling.reserve(item):
            self._filling = self._choose_lane().place(item)
        return self._filling

    def _choose_lane(self) -> Lane:
        lanes = [] if self._is_unordered else self.lanes
        for lane in lanes:
            if not any(batch.is_full for batch in lane.batches):
                return lane
        if len(lanes) == LANES_MAX:
            return min(lanes, key=lambda lane: len(lane.batches))
        self.lanes.append(Lane(self._steps_max))
        return self.lanes[-1]
