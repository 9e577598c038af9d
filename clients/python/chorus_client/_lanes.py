"""Lets concurrent calls share requests, and keeps those of one key in order. See docs/design/http-clients.md."""

import asyncio
import copy
import threading
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from typing import Any

from ._batches import Batch, Call, Item, Lane, Shipment, Target
from ._errors import is_outage
from ._servers import Servers

# The outcomes by which an item returns to the front of its lane: with all others, or in one of two halves.
AGAIN = object()
IN_HALVES = object()

# Tells a thread to send the batch of its call.
TURN = object()

# So many unordered batches leave at once. While they are under way, a further one waits a moment for more calls.
PROMPT_LANES = 2
LINGER_SECONDS = 0.001


@dataclass(frozen=True, eq=False)
class Carrier:
    """Sends one kind of batch."""

    steps_max: int
    # Returns for each item its result, its error, AGAIN or IN_HALVES.
    send: Callable[["Lanes", Shipment], Awaitable[Sequence[object]]]
    # Gives each batch a lane of its own, so that none waits for the response to another.
    is_unordered: bool = False


class Lanes:
    """A caller's access to the lanes of one carrier and path.

    With asyncio, a task sends each batch. The blocking client has no thread of its own, so there the last caller of a
    batch sends it: that one expires last.
    """

    __slots__ = ("_carrier", "path", "scope", "servers", "target")

    def __init__(self, servers: Servers, carrier: Carrier, path: str) -> None:
        self.servers = servers
        self.scope = servers.scope()
        self.path = path
        self.target = (carrier, path)
        self._carrier = carrier

    async def add(self, item: Item) -> Any:
        """Returns the result of the item."""
        runtime, threads = self.servers.runtime, self.scope.threads_in_calls
        if runtime.is_async:
            outcome = await self._join(item)
        # A finalizer that publishes would wait for the call that it has interrupted.
        elif not runtime.can_queue() or threading.get_ident() in threads:
            outcome = await self._send_alone(item)
        else:
            try:
                threads.add(threading.get_ident())
                outcome = await self._join(item)
            finally:
                threads.discard(threading.get_ident())
        if isinstance(outcome, Exception):
            raise outcome
        return outcome

    async def _send_alone(self, item: Item) -> object:
        for is_second_try in (False, True):
            deadline = self.servers.new_deadline()
            shipment = Shipment(len(item.json), lambda _: [item], lambda: None, deadline, is_second_try)
            try:
                [outcome] = await self._carrier.send(self, shipment)
            finally:
                shipment.end()
            if outcome is not AGAIN:
                break
        return outcome

    async def _join(self, item: Item) -> object:
        call = self._enqueue(item)
        lane = call.batch.lane
        left = self.servers.timeout
        try:
            while True:
                outcome = await call.mailbox.get(left)
                if outcome is TURN:
                    await self._send_first(lane)
                    self._hand_over(lane)
                elif outcome is not None:
                    return outcome
                with self.scope.lock:
                    left = self._left_of(call)
                    # A call in a request does not expire alone: the request is repeated unchanged, and would store it.
                    if not left and call.is_sent:
                        left = self.servers.timeout
                    elif not left and call in call.batch.calls:
                        del call.batch.calls[call]
                        return self.servers.expiry()
        finally:
            self._leave(call)

    def _left_of(self, call: Call) -> float:
        return max(0, call.batch.lane.start_of(call) + self.servers.timeout - self.servers.clock.now())

    def _enqueue(self, item: Item) -> Call:
        with self.scope.lock:
            targets = self.scope.targets
            if self.target not in targets:
                targets[self.target] = Target(self._carrier.steps_max, self._carrier.is_unordered)
            batch = targets[self.target].place(item)
            call = Call(item, self.servers.clock.now(), self.servers.runtime.mailbox(), batch)
            batch.calls[call] = None
            if not batch.lane.is_running:
                batch.lane.is_running = True
                is_crowded = len(targets[self.target].lanes) + self.scope.has_lone_call > PROMPT_LANES
                batch.lane.lingers = self._carrier.is_unordered and is_crowded and not batch.is_full
                self._choose_sender(batch.lane)
            return call

    def _leave(self, call: Call) -> None:
        with self.scope.lock:
            batch, lane = call.batch, call.batch.lane
            batch.calls.pop(call, None)
            if lane.sender is call:
                self._hand_over(lane)
            # Its retries would store the messages long after their callers have given up, or have published anew.
            elif lane.cancel and batch is lane.batches[0] and batch.is_abandoned():
                lane.cancel()

    def _choose_sender(self, lane: Lane) -> None:
        if self.servers.runtime.is_async:
            # The calls that come before this task begins still join its batch.
            task = asyncio.create_task(self._send_first(lane))
            task.add_done_callback(lambda _: self._hand_over(lane))
            lane.cancel = task.cancel
        else:
            batch = lane.batches[0] if lane.lingers else self._close_first(lane)
            lane.sender = next(reversed(batch.calls))
            lane.sender.mailbox.put(TURN)

    def _close_first(self, lane: Lane) -> Batch:
        lane.batches[0].is_open = False
        return lane.batches[0]

    async def _send_first(self, lane: Lane) -> None:
        if lane.lingers:
            lane.lingers = False
            await self.servers.runtime.sleep(LINGER_SECONDS)
        with self.scope.lock:
            batch = self._close_first(lane)
            if not batch.calls:
                return
            shipment = batch.shipment = batch.shipment or Shipment(
                sum([len(call.item.json) for call in batch.calls]),
                lambda bytes_max: self._seal(batch, bytes_max),
                lambda: self._unseal(batch),
                self.servers.new_deadline(),
                batch.is_second_try,
            )
            deadline = shipment.deadline
            deadline.start = lane.start_of(next(reversed(batch.calls)))
            lane.deadline = deadline
            count = len(batch.sent or batch.calls)
        try:
            outcomes = await self._carrier.send(self, shipment)
        except Exception as error:  # noqa: BLE001 - each caller raises it
            outcomes = [error, *(copy.copy(error) for _ in range(count - 1))]
            has_advanced = not is_outage(error)
        else:
            has_advanced = True
        with self.scope.lock:
            if has_advanced:
                lane.advanced_at = self.servers.clock.now()
            self._settle(batch, outcomes)

    def _seal(self, batch: Batch, bytes_max: float) -> list[Item]:
        with self.scope.lock:
            return batch.seal(bytes_max)

    def _unseal(self, batch: Batch) -> None:
        """Also ends the calls whose time has run out during the attempt. The last one ends with the request."""
        with self.scope.lock:
            batch.unseal()
            for call in list(batch.calls)[:-1]:
                if self._left_of(call):
                    break
                call.settle(self.servers.expiry())

    def _settle(self, batch: Batch, outcomes: Sequence[object]) -> None:
        """Leaves in the batch the calls that must be sent again."""
        sent = batch.sent or list(batch.calls)
        for call, outcome in zip(sent, outcomes, strict=False):
            if outcome is not AGAIN and outcome is not IN_HALVES:
                call.settle(outcome)
        batch.end_shipment()
        batch.lane.cancel = None
        if not batch.calls:
            return
        is_halved = IN_HALVES in outcomes
        batch.is_second_try = AGAIN in outcomes or (batch.is_second_try and is_halved)
        half = min(len(sent), len(batch.calls)) // 2
        if is_halved and half:
            batch.lane.split_first(half)

    def _hand_over(self, lane: Lane) -> None:
        """Follows each sender, however that has ended."""
        with self.scope.lock:
            lane.sender = lane.cancel = None
            if lane.deadline:
                lane.advanced_at = max(lane.advanced_at, lane.deadline.advanced_at())
            target = self.scope.targets[self.target]
            target.remove_finished(lane)
            if lane.batches:
                self._choose_sender(lane)
            elif not target.lanes:
                del self.scope.targets[self.target]
