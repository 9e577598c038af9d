"""The class `AsyncChorus` of the Python client. All calls run in one event loop."""

import asyncio
import functools
import threading
from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing
from typing import Any

from chorus_client import AsyncChorus
from python_shared import (
    Handler,
    Warned,
    add_steps,
    change_of,
    ends_at_warning,
    job_of,
    message_of,
    moments,
    named_options,
    options_of,
    queue_of,
    refusals,
    time_of,
)

loop = asyncio.new_event_loop()
threading.Thread(target=loop.run_forever, daemon=True).start()


def in_loop(operation: Callable[..., Any]) -> Callable[..., Any]:
    @functools.wraps(operation)
    def call(*arguments: Any, **options: Any) -> Any:
        with refusals():
            return asyncio.run_coroutine_threadsafe(operation(*arguments, **options), loop).result()

    return call


async def take(stream: AsyncGenerator[Any, None], count: int) -> list[Any]:
    async with aclosing(stream):
        return [await anext(stream) for _ in range(count)]


class Adapter:
    def __init__(self, access: dict[str, Any]) -> None:
        self._chorus = AsyncChorus(**options_of(access))

    @in_loop
    async def get(self, key, at=None):
        entry = await self._chorus.get(key, **moments(at=at))
        return entry and entry.value

    @in_loop
    async def version(self, key):
        return (await self._chorus.get(key)).version

    @in_loop
    async def list(self, prefix):
        return [(entry.key, entry.value) async for entry in self._chorus.list(prefix)]

    @in_loop
    async def set(self, key, value, ttl_seconds=None):
        await self._chorus.set(key, value, ttl=ttl_seconds)

    @in_loop
    async def set_with(self, key, value, options):
        with named_options():
            await self._chorus.set(key, value, **options)

    def replace(self, key, value, version):
        self.transaction(versions={key: version}, sets={key: value})

    @in_loop
    async def delete(self, key):
        await self._chorus.delete(key)

    @in_loop
    async def transaction(self, idempotency_key=None, **wanted):
        async with self._chorus.transaction(idempotency_key=idempotency_key) as steps:
            add_steps(steps, **wanted)

    @in_loop
    async def history(self, prefix, from_=None, to=None):
        return [
            change_of(change)
            async for change in self._chorus.history(prefix, is_prefix=True, **moments(from_=from_, to=to))
        ]

    @in_loop
    async def watch(self, prefix, cursor, count):
        return [change_of(change) for change in await take(self._chorus.watch(prefix, from_=cursor), count)]

    @in_loop
    async def watch_until_outage(self, prefix):
        ends_at_warning.set(True)
        try:
            await take(self._chorus.watch(prefix), 1)
        except Warned as warning:
            return str(warning)

    @in_loop
    async def create_topic(self, topic, partitions, compact):
        await self._chorus.create_topic(topic, partitions=partitions, compact=compact)

    @in_loop
    async def publish(self, topic, values, key=None, idempotency_key=None):
        calls = [self._chorus.publish(topic, value, key=key, idempotency_key=idempotency_key) for value in values]
        # Only the calls for one key keep their order.
        if key is not None:
            await asyncio.gather(*calls)
        else:
            for call in calls:
                await call

    @in_loop
    async def read(self, topic, from_=None, to=None):
        return [message_of(message) async for message in self._chorus.read(topic, **moments(from_=from_, to=to))]

    @in_loop
    async def subscribe(self, topic, key, cursor, count):
        return [message_of(one) for one in await take(self._chorus.subscribe(topic, keys=key, from_=cursor), count)]

    @in_loop
    async def work(self, topic, consumer, count, results=None, order=None):
        stop = asyncio.Event()
        handler = Handler(count, results, stop)

        async def handle(job, effects):
            handler.handle(job, effects)

        orders = {"order_by_key": order == "key", "fifo": order == "fifo"}
        await self._chorus.work(topic, consumer, handle, stop=stop, concurrency=4, **orders)

    @in_loop
    async def queue(self, topic, consumer):
        return queue_of(await self._chorus.queue(topic, consumer).describe())

    @in_loop
    async def jobs(self, topic, consumer):
        return [job_of(job) for job in await self._chorus.queue(topic, consumer).jobs()]

    @in_loop
    async def retry(self, topic, consumer, offset):
        await self._chorus.queue(topic, consumer).retry(offset)

    @in_loop
    async def give_up(self, topic, consumer, offset):
        await self._chorus.queue(topic, consumer).give_up(offset)

    @in_loop
    async def replay(self, topic, consumer, offset):
        await self._chorus.queue(topic, consumer).replay(offset)

    @in_loop
    async def discard(self, topic, consumer, offset):
        await self._chorus.queue(topic, consumer).discard(offset)

    @in_loop
    async def pause(self, topic, consumer, key=None):
        queue = self._chorus.queue(topic, consumer)
        await (queue.pause() if key is None else queue.pause_key(key))

    @in_loop
    async def resume(self, topic, consumer, key=None):
        queue = self._chorus.queue(topic, consumer)
        await (queue.resume() if key is None else queue.resume_key(key))

    @in_loop
    async def purge_key(self, topic, consumer, key, discard):
        return await self._chorus.queue(topic, consumer).purge_key(key, discard=discard)

    @in_loop
    async def set_jobs_per_key(self, topic, consumer, count):
        await self._chorus.queue(topic, consumer).set_jobs_per_key(count)

    @in_loop
    async def schedule(self, topic, value, name, at, idempotency_key=None):
        await self._chorus.schedule(topic, value, name=name, at=time_of(at), idempotency_key=idempotency_key)

    @in_loop
    async def cancel_timer(self, topic, name):
        await self._chorus.cancel_timer(topic, name)
