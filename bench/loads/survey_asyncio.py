"""The loads of survey_blocking.py for the asyncio client."""
import asyncio
import importlib
import itertools
import os
import sys
import time
from collections.abc import AsyncIterable, Awaitable, Callable

VALUE = "x" * 100


async def main(url: str, load: str, count: int, topic: str) -> None:
    async def each(callers: int, call: Callable[[str], Awaitable[object]]) -> None:
        async def repeat(first: int) -> None:
            for number in range(first, count, callers):
                await call(f"k{number}")
        await asyncio.gather(*map(repeat, range(callers)))

    async def take(items: AsyncIterable[object]) -> None:
        taken = itertools.count(1)
        async for _ in items:
            if next(taken) >= count:
                return

    async def work(consumer: str, **options: bool) -> None:
        async def handle(*_: object) -> None:
            if next(done) >= count:
                stop.set()
        stop, done = asyncio.Event(), itertools.count(1)
        await chorus.work(topic, consumer, handle, concurrency=16, stop=stop, **options)

    async def plain_get(key: str) -> None:
        async with web.get(f"{url}/key/{key}") as response:
            await response.read()

    chorus = importlib.import_module("chorus_client").AsyncChorus(url)
    web = importlib.import_module("aiohttp").ClientSession()
    loads: dict[str, Callable[[], Awaitable[None]]] = {
        "plain get": lambda: each(1, plain_get),
        "get": lambda: each(1, chorus.get),
        "set": lambda: each(1, lambda key: chorus.set(key, VALUE)),
        "get, 64 callers": lambda: each(64, chorus.get),
        "set, 64 callers": lambda: each(64, lambda key: chorus.set(key, VALUE)),
        "publish, 64 callers": lambda: each(64, lambda _: chorus.publish("b", VALUE)),
        "list": lambda: take(chorus.list("user/")),
        "read": lambda: take(chorus.read(topic)),
        "subscribe": lambda: take(chorus.subscribe(topic, from_="start")),
        "work": lambda: work("asyncio"),
        "work by key": lambda: work("asyncio-keys", order_by_key=True),
    }
    await chorus.get("k")
    began = time.process_time()
    await loads[load]()
    print(time.process_time() - began, flush=True)
    os._exit(0)


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1], sys.argv[2], int(sys.argv[3]), sys.argv[4]))
