"""Lets concurrent reads of keys, and concurrent transactions, share requests. See docs/design/http-clients.md."""

import copy
from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any, NamedTuple, cast

from ._batches import Item, Shipment
from ._errors import ChorusError, is_outage
from ._lane_names import random_key
from ._lanes import Carrier, Lanes
from ._pool import RequestDeadline
from ._retries import Retries
from ._runtime import Request
from ._servers import Servers, encode
from ._values import Entry, escape

# The most transactions that a server takes at once.
STEPS_MAX = 128

# A call counts as one step for each so many bytes, so that a batch crosses even a slow link in seconds.
STEP_BYTES = 256

# The same for the value that a read expects. A server refuses to read more than twice of what this allows.
VALUE_STEP_BYTES = 1 << 10

# A server takes a URL of 64 KiB, which an escaped key can exceed. Proxies often take only 8 KiB.
PATH_LENGTH_MAX = 8000


@dataclass(slots=True, kw_only=True)
class SharedCall(Item):
    # The request that has only this call.
    alone: Request


class Unfinished(NamedTuple):
    """The outcome of a call to which its batch has given no result. It goes on with a request of its own."""

    retries: Retries
    deadline: RequestDeadline


async def get(servers: Servers, key: str) -> Entry | None:
    alone = Request(f"/keys?details&key={escape('a key', key)}", subject=key)
    # JSON cannot hold a key that is given as bytes.
    if not isinstance(key, str):
        [fields] = (await servers.send(alone)).json
        return Entry(fields) if fields else None
    json = encode(key)
    if len(alone.path) > PATH_LENGTH_MAX:
        alone = Request("/keys?details", b"[%b]" % json, method="POST", subject=key, is_read=True)
    scope = servers.scope()
    steps = 1 + max(len(json) // STEP_BYTES, scope.value_size // VALUE_STEP_BYTES)
    [fields] = await share(servers, READS, SharedCall(json, steps=steps, alone=alone))
    scope.value_size = len(fields.get("value") or fields.get("value_base64") or "") if fields else 0
    return Entry(fields) if fields else None


async def transact(servers: Servers, body: bytes, subject: str) -> None:
    """Applies a transaction once."""
    key = random_key()
    alone = Request("/txn", body, {"Idempotency-Key": key}, "POST", subject=subject)
    json = b'{"idempotency_key":"%b","transaction":%b}' % (key.encode(), body)
    call = SharedCall(json, steps=1 + len(json) // STEP_BYTES, alone=alone)
    await servers.scope().writes.track(share(servers, TRANSACTIONS, call))


async def share(servers: Servers, carrier: Carrier, call: SharedCall) -> Any:
    """Returns what the response to the call would have been if it had been alone."""
    if not servers.runtime.can_queue():
        return (await servers.send(call.alone)).json
    scope = servers.scope()
    # A lane would add a tenth to the time of a call that has nothing to share.
    if not scope.targets and not scope.has_lone_call:
        try:
            scope.has_lone_call = True
            return (await servers.send(call.alone)).json
        finally:
            scope.has_lone_call = False
    shard = scope.pool.shards.shard_of(call.alone)
    outcome = await Lanes(servers, carrier, f"shard {shard}").add(call)
    if isinstance(outcome, Unfinished):
        return (await servers.resume(outcome.retries, outcome.deadline)).json
    return outcome


async def send_together(route: Request, lanes: Lanes, shipment: Shipment) -> Sequence[object]:
    calls = cast(list[SharedCall], shipment.items())
    retries = shipment.retries = shipment.retries or Retries(request_of(route, calls))
    if len(calls) == 1:
        return [(await lanes.servers.resume(retries, shipment.deadline)).json]
    try:
        results = (await lanes.servers.resume(retries, shipment.deadline)).json
    except ChorusError:
        return [Unfinished(retries.copy_for(call.alone), copy.copy(shipment.deadline)) for call in calls]

    def outcome_of(call: SharedCall, result: Any) -> object:
        if not result or "status" not in result:
            return [result] if route.is_read else result
        error, own = ChorusError(result), retries.copy_for(call.alone)
        # A read may have been refused for the size of other values.
        if not route.is_read:
            own.note(error)
        return Unfinished(own, copy.copy(shipment.deadline)) if route.is_read or is_outage(error) else error

    return [outcome_of(call, result) for call, result in zip(calls, results, strict=True)]


def request_of(route: Request, calls: list[SharedCall]) -> Request:
    if len(calls) == 1:
        return calls[0].alone
    body = b"[%b]" % b",".join([call.json for call in calls])
    return route._replace(body=body, method="POST", subject=calls[0].alone.subject, is_shared=True)


READS = Carrier(STEPS_MAX, partial(send_together, Request("/keys?details&each", is_read=True)), is_unordered=True)
TRANSACTIONS = Carrier(STEPS_MAX, partial(send_together, Request("/txn?each")), is_unordered=True)
