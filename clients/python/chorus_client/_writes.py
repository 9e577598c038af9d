"""Sends writes so that each is applied once, and gives each call in a batch its own outcome."""

import copy
import json
import uuid
from collections.abc import Sequence
from typing import Any

from ._batcher import ALONE, Batcher, Item
from ._errors import ChorusError, is_outage
from ._runtime import Request
from ._servers import Servers, encode
from ._transaction import Transaction, finish
from ._values import Fields, Place, escape, segment_of


async def commit(servers: Servers, transaction: Transaction, idempotency_key: str | None) -> None:
    if steps := finish(transaction):
        reply = await write_once(servers, "/txn", encode(steps), idempotency_key)
        # With a key that this call has made up, the first copy was its own.
        transaction.duplicate = idempotency_key is not None and reply["duplicate"]


async def publish(servers: Servers, topic: str, message: Fields, idempotency_key: str | None) -> Place:
    path = f"/topic/{segment_of(topic)}/messages?batch"
    if idempotency_key is None:
        batcher = keyless_messages if message["key"] is None else keyed_messages
        place = await batcher.add(servers, path, Item(encode(message)))
    else:
        [place] = await write_once(servers, path, encode([message]), idempotency_key)
    return Place(place["partition"], place["offset"])


async def acknowledge(servers: Servers, path: str, receipt: str, effects: Fields) -> None:
    """A transaction checks all conditions before its first write, and cancels timers before it sets any.

    So two jobs that use the same key or timer must not share one.
    """
    keys = [*(one["key"] for one in effects.get("if", [])), *effects.get("set", []), *effects.get("delete", [])]
    messages = [*effects.get("cancel", []), *effects.get("publish", [])]
    timers = [message["timer"] for message in messages if message.get("timer")]
    steps = max(1, len(keys) + len(messages))
    item = Item(encode({"receipts": [receipt], **effects}), steps, frozenset(keys + timers))
    await acknowledgements.add(servers, path, item)


async def write_once(servers: Servers, path: str, body: bytes, idempotency_key: str | None = None) -> Any:
    key = uuid.uuid4().hex if idempotency_key is None else escape("idempotency_key", idempotency_key)
    return (await servers.send(Request(path, body, {"Idempotency-Key": key}, "POST"))).json


async def publish_together(servers: Servers, path: str, messages: list[Item]) -> Sequence[object]:
    """If a batch is refused, its messages are sent one by one, so that only the bad ones fail.

    They then have new idempotency keys, so this is done only with those that certainly are not in the topic.
    """
    try:
        return list(await write_once(servers, path, b"[%b]" % b",".join(message.json for message in messages)))
    except ChorusError as error:
        if len(messages) == 1:
            raise
        is_partial, places = error.problem.get("partial"), error.problem.get("places")
        # A copy whose response was lost has had the same content, and was refused too.
        if not is_partial and error.code in ("bad_request", "too_large", "no_key"):
            error.maybe_applied = False
        if is_partial and not places:
            error.maybe_applied = True
        is_final = error.maybe_applied or is_outage(error)
        return [place or (copy.copy(error) if is_final else ALONE) for place in places or [None] * len(messages)]


async def acknowledge_together(servers: Servers, path: str, jobs: list[Item]) -> Sequence[object]:
    """If a batch is refused, each job is acknowledged alone. That is safe, because a receipt is valid only once."""
    body: Fields = {}
    for job in jobs:
        for name, steps in json.loads(job.json).items():
            if isinstance(steps, list):
                body.setdefault(name, []).extend(steps)
            else:
                body.setdefault(name, {}).update(steps)
    try:
        await servers.send(Request(path, encode(body), method="POST"))
        return [True] * len(jobs)
    except ChorusError as error:
        if len(jobs) == 1:
            raise
        return [copy.copy(error) if is_outage(error) else ALONE for _ in jobs]


# A compacted topic refuses messages without a key, which must not affect those that have one.
keyed_messages = Batcher(publish_together)
keyless_messages = Batcher(publish_together)
acknowledgements = Batcher(acknowledge_together)
