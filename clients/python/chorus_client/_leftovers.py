"""Frees what a failed handler or a closed event loop has left behind, such as a connection with a transaction."""

import gc
import sys
import threading
import time
import traceback
from collections.abc import Iterator
from contextlib import suppress
from types import FrameType, FunctionType, TracebackType
from typing import cast

# The pause after a collection is this many times its duration, so that a series of failures costs little.
PAUSE_FACTOR = 20


def close_django_connections() -> None:
    """Django's pool never gets a connection back whose thread has ended."""
    if database := sys.modules.get("django.db"):
        # Django may have no settings, or the connection may be broken.
        with suppress(Exception):
            database.connections.close_all()


def detach_tracebacks(error: BaseException | None) -> None:
    """A traceback holds the local variables of the handler. This replaces it by one that has only the places."""
    chain, seen = [error], set()
    while chain:
        error = chain.pop()
        if error is None or id(error) in seen:
            continue
        seen.add(id(error))
        detached = None
        for frame, line in reversed(list(traceback.walk_tb(error.__traceback__))):
            detached = TracebackType(detached, empty_frame_like(frame), -1, line or 0)
        error.with_traceback(detached)
        chain += [error.__cause__, error.__context__]


def empty_frame_like(frame: FrameType) -> FrameType:
    """Clearing the frame would not do, because it would keep its callers and the closure of its function."""

    def stand_in() -> Iterator[None]:
        yield

    code = stand_in.__code__.replace(co_filename=frame.f_code.co_filename, co_name=frame.f_code.co_name)
    return cast(FrameType, FunctionType(code, frame.f_globals)().gi_frame)


class Collector:
    """Runs the garbage collector in the background.

    A session of SQLAlchemy and a connection of sqlite3 are in reference cycles, so they outlive their thread. The next
    attempt would wait for their locks, and a program that only waits never collects garbage by itself.
    """

    def __init__(self) -> None:
        self._is_planned = False
        self._not_before = 0.0

    def collect_soon(self) -> None:
        if self._is_planned:
            return
        self._is_planned = True
        timer = threading.Timer(self._not_before - time.monotonic(), self._collect)
        timer.daemon = True
        timer.start()

    def _collect(self) -> None:
        self._is_planned = False
        start = time.thread_time()
        gc.collect()
        self._not_before = time.monotonic() + PAUSE_FACTOR * (time.thread_time() - start)
