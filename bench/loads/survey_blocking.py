"""A load of bench/wide: survey_blocking.py URL LOAD COUNT TOPIC. It prints the seconds of CPU that it has used since its start."""
import http.client
import importlib
import itertools
import os
import sys
import threading
import time
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor

VALUE = "x" * 100


def main(url: str, load: str, count: int, topic: str) -> None:
    def each(callers: int, call: Callable[[str], object]) -> None:
        def repeat(first: int) -> None:
            for number in range(first, count, callers):
                call(f"k{number}")
        list(ThreadPoolExecutor(callers).map(repeat, range(callers)))

    def take(items: Iterable[object]) -> None:
        for _ in itertools.islice(items, count):
            pass

    def work(consumer: str, **options: bool) -> None:
        def handle(*_: object) -> None:
            if next(done) >= count:
                stop.set()
        stop, done = threading.Event(), itertools.count(1)
        chorus.work(topic, consumer, handle, concurrency=16, stop=stop, **options)

    def plain_get(key: str) -> None:
        web.request("GET", f"/key/{key}")
        web.getresponse().read()

    chorus = importlib.import_module("chorus_client").Chorus(url)
    web = http.client.HTTPConnection(url.removeprefix("http://"))
    loads: dict[str, Callable[[], None]] = {
        "plain get": lambda: each(1, plain_get),
        "get": lambda: each(1, chorus.get),
        "set": lambda: each(1, lambda key: chorus.set(key, VALUE)),
        "get, 64 callers": lambda: each(64, chorus.get),
        "set, 64 callers": lambda: each(64, lambda key: chorus.set(key, VALUE)),
        "publish, 64 callers": lambda: each(64, lambda _: chorus.publish("b", VALUE)),
        "list": lambda: take(chorus.list("user/")),
        "read": lambda: take(chorus.read(topic)),
        "subscribe": lambda: take(chorus.subscribe(topic, from_="start")),
        "work": lambda: work("python"),
        "work by key": lambda: work("python-keys", order_by_key=True),
    }
    chorus.get("k")
    began = time.process_time()
    loads[load]()
    print(time.process_time() - began, flush=True)
    os._exit(0)


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2], int(sys.argv[3]), sys.argv[4])
