"""The shop of scripts/system-test --languages, which runs it beside the installed package. shop.mjs does the same."""

import os
import signal
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

from chorus_client import Chorus, ChorusError

PREFIX = os.environ["PREFIX"]
chorus = Chorus(os.environ["SERVERS"], token=os.environ["TOKEN"], timeout=120)


def place_order(number):
    # A repeat that is not recognized fails the condition, and thus the program.
    with chorus.transaction() as order:
        order.if_absent(f"{PREFIX}order/{number}")
        order.set(f"{PREFIX}order/{number}", "new")
        order.publish(f"{PREFIX}orders", number)
        order.schedule(f"{PREFIX}mails", number, after="1s" if number % 2 else "1h", name=f"remind/{number}")
    chorus.publish(f"{PREFIX}confirmations", number, key=f"order/{number}")
    if number % 10 == 0:
        assert numbers_of(chorus.read(f"{PREFIX}confirmations", keys=f"order/{number}", last=2)) == [number]


def numbers_of(reading):
    return [message.json() for message in reading]


def check_paging():
    page = chorus.read(f"{PREFIX}confirmations", match="order/*7", last=20)
    paged = numbers_of(page)
    while page.earlier:
        page = chorus.read(f"{PREFIX}confirmations", match="order/*7", last=20, before=page.earlier)
        paged = numbers_of(page) + paged
    assert paged == [number for number in numbers_of(chorus.read(f"{PREFIX}confirmations")) if number % 10 == 7]


def order(first, end):
    with ThreadPoolExecutor(8) as sellers:
        list(sellers.map(place_order, range(first, end)))
    check_paging()


def bill(job, effects):
    number = job.json()
    effects.set(f"{PREFIX}order/{number}", "billed")
    effects.publish(f"{PREFIX}bills", number)
    if number % 2 == 0:
        effects.cancel_timer(f"{PREFIX}mails", f"remind/{number}")
    if job.attempt == 1 and number % 50 == 7:
        raise OSError("the bank is busy")
    if job.attempt == 1 and number % 500 == 8:
        threading.Event().wait()


def bill_carelessly(job, _effects):
    chorus.publish(f"{PREFIX}bills", job.json())
    if job.attempt == 1:
        raise OSError("the bank is busy")


def work(handler):
    stop = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stop.set())
    options = {"concurrency": 8, "tries": 50, "lease": 2, "timeout": 3, "dead_letters": f"{PREFIX}dead"}
    chorus.work(f"{PREFIX}orders", "billing", handler, stop=stop, **options)


def book(job, effects):
    """The balance is read outside of the effects, so it is right only if no other job of the account runs meanwhile."""
    number = job.json()
    balance = chorus.get(f"{PREFIX}balance/{job.key}")
    effects.set(f"{PREFIX}balance/{job.key}", (balance.json() if balance else 0) + number)
    effects.publish(f"{PREFIX}booked", number, key="shop.py")
    if job.attempt == 1 and number % 100 == 7:
        raise OSError("the bank is busy")


def book_if_open(job, effects):
    if chorus.get(f"{PREFIX}closed/{job.key}"):
        raise OSError("the account is closed")
    book(job, effects)


def keep_books(handler, **order):
    stop = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stop.set())
    options = {**order, "concurrency": 3, "lease": 2, "dead_letters": f"{PREFIX}dead"}
    chorus.work(f"{PREFIX}payments", "ledger", handler, stop=stop, **options)


def audit(count):
    for seen, message in enumerate(chorus.subscribe(f"{PREFIX}payments", from_="start"), 1):
        print(message.value)
        if seen == count:
            break


def follow(count):
    for message in chorus.subscribe(f"{PREFIX}bills", from_="start"):
        print(message.value)
        if message.offset == count - 1:
            break


def burst(count):
    def make_calls(number):
        client.publish(f"{PREFIX}keyless", number)
        client.publish(f"{PREFIX}keyed", number, key=str(number % 10))
        client.publish(f"{PREFIX}named", number, idempotency_key=str(number))
        client.get(f"{PREFIX}burst/{number}")
        with client.transaction() as steps:
            steps.set(f"{PREFIX}burst/{number}", 1)
            steps.publish(f"{PREFIX}transacted", number)

    client = Chorus(os.environ["SERVERS"], token=os.environ["TOKEN"])
    # More threads than the process has descriptors.
    with ThreadPoolExecutor(2000) as pool:
        list(pool.map(make_calls, range(count)))


def repeat(others):
    """Publishes one message, which loses its response, and is repeated after many others."""

    async def lose_response(*arguments):
        await attempt(*arguments)
        client._servers.attempt = attempt
        with ThreadPoolExecutor(400) as pool:
            list(pool.map(lambda i: chorus.publish(f"{PREFIX}flood{i % 10}", 1, key=str(i)), range(others)))
        raise ChorusError({"code": "unreachable"})

    client = Chorus(os.environ["SERVERS"], token=os.environ["TOKEN"], timeout=300)
    for number in range(10):
        client.create_topic(f"{PREFIX}flood{number}", partitions=256)
    attempt, client._servers.attempt = client._servers.attempt, lose_response
    client.publish(f"{PREFIX}repeated", 0)


def backlog(count, devices):
    """This and the next run behind a slow link, and keep the default timeout and lease."""

    def publish(number):
        client.publish(f"{PREFIX}readings", str(number).ljust(300), key=str(number * devices // count))

    client = Chorus(os.environ["SERVERS"], token=os.environ["TOKEN"])
    with ThreadPoolExecutor(500) as pool:
        list(pool.map(publish, range(count)))


def scale():
    def handler(job, effects):
        effects.publish(f"{PREFIX}thumbnails", job.json())

    stop = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stop.set())
    client = Chorus(os.environ["SERVERS"], token=os.environ["TOKEN"])
    client.work(f"{PREFIX}photos", "scaler", handler, stop=stop, concurrency=32, dead_letters=f"{PREFIX}dead")


ROLES = {
    "backlog": backlog,
    "scale": scale,
    "book": lambda: keep_books(book, fifo=True),
    "book-by-key": lambda: keep_books(book_if_open, order_by_key=True),
    "audit": audit,
    "order": order,
    "follow": follow,
    "burst": burst,
    "repeat": repeat,
    "bill": lambda: work(bill),
    "bill-carelessly": lambda: work(bill_carelessly),
}
ROLES[sys.argv[1]](*map(int, sys.argv[2:]))
