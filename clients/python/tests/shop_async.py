"""The shop of shop.py on the asyncio client."""

import asyncio
import os
import signal
import sys

from chorus_client import AsyncChorus, ChorusError

PREFIX = os.environ["PREFIX"]
chorus = AsyncChorus(os.environ["SERVERS"], token=os.environ["TOKEN"], timeout=120)


async def place_order(number):
    # A repeat that is not recognized fails the condition, and thus the program.
    async with chorus.transaction() as order:
        order.if_absent(f"{PREFIX}order/{number}")
        order.set(f"{PREFIX}order/{number}", "new")
        order.publish(f"{PREFIX}orders", number)
        order.schedule(f"{PREFIX}mails", number, after="1s" if number % 2 else "1h", name=f"remind/{number}")
    await chorus.publish(f"{PREFIX}confirmations", number, key=f"order/{number}")
    if number % 10 == 0:
        assert await numbers_of(chorus.read(f"{PREFIX}confirmations", keys=f"order/{number}", last=2)) == [number]


async def numbers_of(reading):
    return [message.json() async for message in reading]


async def check_paging():
    page = chorus.read(f"{PREFIX}confirmations", match="order/*7", last=20)
    paged = await numbers_of(page)
    while page.earlier:
        page = chorus.read(f"{PREFIX}confirmations", match="order/*7", last=20, before=page.earlier)
        paged = await numbers_of(page) + paged
    assert paged == [number for number in await numbers_of(chorus.read(f"{PREFIX}confirmations")) if number % 10 == 7]


async def order(first, end):
    numbers = iter(range(first, end))

    async def sell():
        for number in numbers:
            await place_order(number)

    await asyncio.gather(*(sell() for _ in range(8)))
    await check_paging()


async def bill(job, effects):
    number = job.json()
    effects.set(f"{PREFIX}order/{number}", "billed")
    effects.publish(f"{PREFIX}bills", number)
    if number % 2 == 0:
        effects.cancel_timer(f"{PREFIX}mails", f"remind/{number}")
    if job.attempt == 1 and number % 50 == 7:
        raise OSError("the bank is busy")
    if job.attempt == 1 and number % 500 == 8:
        await asyncio.Event().wait()


async def bill_carelessly(job, _effects):
    await chorus.publish(f"{PREFIX}bills", job.json())
    if job.attempt == 1:
        raise OSError("the bank is busy")


async def work(handler):
    stop = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stop.set)
    options = {"concurrency": 8, "tries": 50, "lease": 2, "timeout": 3, "dead_letters": f"{PREFIX}dead"}
    await chorus.work(f"{PREFIX}orders", "billing", handler, stop=stop, **options)


async def book(job, effects):
    """The balance is read outside of the effects, so it is right only if no other job of the account runs meanwhile."""
    number = job.json()
    balance = await chorus.get(f"{PREFIX}balance/{job.key}")
    effects.set(f"{PREFIX}balance/{job.key}", (balance.json() if balance else 0) + number)
    effects.publish(f"{PREFIX}booked", number, key="shop_async.py")
    if job.attempt == 1 and number % 100 == 7:
        raise OSError("the bank is busy")


async def book_if_open(job, effects):
    if await chorus.get(f"{PREFIX}closed/{job.key}"):
        raise OSError("the account is closed")
    await book(job, effects)


async def keep_books(handler, **order):
    stop = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stop.set)
    options = {**order, "concurrency": 3, "lease": 2, "dead_letters": f"{PREFIX}dead"}
    await chorus.work(f"{PREFIX}payments", "ledger", handler, stop=stop, **options)


async def follow(count):
    async for message in chorus.subscribe(f"{PREFIX}bills", from_="start"):
        print(message.value)
        if message.offset == count - 1:
            break


async def burst(count):
    async def transact(number):
        async with client.transaction() as steps:
            steps.set(f"{PREFIX}burst/{number}", 1)
            steps.publish(f"{PREFIX}transacted", number)

    client = AsyncChorus(os.environ["SERVERS"], token=os.environ["TOKEN"])
    kinds = [
        lambda number: client.publish(f"{PREFIX}keyless", number),
        lambda number: client.publish(f"{PREFIX}keyed", number, key=str(number % 10)),
        lambda number: client.publish(f"{PREFIX}named", number, idempotency_key=str(number)),
        lambda number: client.get(f"{PREFIX}burst/{number}"),
        transact,
    ]
    await asyncio.gather(*(call(number) for number in range(count) for call in kinds))


async def repeat(others):
    """Publishes one message, which loses its response, and is repeated after many others."""

    async def lose_response(*arguments):
        await attempt(*arguments)
        client._servers.attempt = attempt
        for first in range(0, others, 400):
            numbers = range(first, first + 400)
            await asyncio.gather(*(chorus.publish(f"{PREFIX}flood{i % 10}", 1, key=str(i)) for i in numbers))
        raise ChorusError({"code": "unreachable"})

    client = AsyncChorus(os.environ["SERVERS"], token=os.environ["TOKEN"], timeout=300)
    for number in range(10):
        await client.create_topic(f"{PREFIX}flood{number}", partitions=256)
    attempt, client._servers.attempt = client._servers.attempt, lose_response
    await client.publish(f"{PREFIX}repeated", 0)


async def backlog(count, devices):
    """This and the next run behind a slow link, and keep the default timeout and lease."""

    def publish(number):
        return client.publish(f"{PREFIX}readings", str(number).ljust(300), key=str(number * devices // count))

    client = AsyncChorus(os.environ["SERVERS"], token=os.environ["TOKEN"])
    await asyncio.gather(*map(publish, range(count)))


async def scale():
    async def handler(job, effects):
        effects.publish(f"{PREFIX}thumbnails", job.json())

    stop = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stop.set)
    client = AsyncChorus(os.environ["SERVERS"], token=os.environ["TOKEN"])
    await client.work(f"{PREFIX}photos", "scaler", handler, stop=stop, concurrency=32, dead_letters=f"{PREFIX}dead")


ROLES = {
    "backlog": backlog,
    "scale": scale,
    "book": lambda: keep_books(book, fifo=True),
    "book-by-key": lambda: keep_books(book_if_open, order_by_key=True),
    "order": order,
    "follow": follow,
    "burst": burst,
    "repeat": repeat,
    "bill": lambda: work(bill),
    "bill-carelessly": lambda: work(bill_carelessly),
}
asyncio.run(ROLES[sys.argv[1]](*map(int, sys.argv[2:])))
