"""What the adapters of both Python clients have in common."""

import logging
import re
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from datetime import datetime
from typing import Any

from certificates import context_of
from chorus_client import (
    ChorusError,
    Job,
    JobDescription,
    Message,
    PostponeJob,
    QueueDescription,
    RejectJob,
    Transaction,
)
from refusal import Refusal

USUAL_TIME = re.compile(r":\d\d\.\d{3}Z$")


@contextmanager
def refusals() -> Iterator[None]:
    try:
        yield
    except ChorusError as error:
        raise Refusal("outcome_unknown" if error.maybe_applied else error.code, str(error)) from error
    except ValueError as error:
        raise Refusal("invalid_argument", str(error)) from error


@contextmanager
def named_options() -> Iterator[None]:
    """Python refuses an unknown option with a TypeError, which in any other call is a fault of the adapter."""
    try:
        yield
    except TypeError as error:
        raise Refusal("invalid_argument", str(error)) from error


def options_of(access: dict[str, Any]) -> dict[str, Any]:
    tls = context_of(access["certificate"])
    servers = [f"{'https' if tls else 'http'}://{address}" for address in access["http"]]
    return {"servers": servers, "token": access["token"], "timeout": 100, "tls": tls}


class Warned(Exception):
    """Ends a call at its first warning, by which the client reports an outage while it keeps trying."""


ends_at_warning = ContextVar("ends_at_warning", default=False)


def end_at_warning(record: logging.LogRecord) -> bool:
    if ends_at_warning.get():
        raise Warned(record.getMessage())
    return True


logging.getLogger("chorus_client").addFilter(end_at_warning)


def time_of(text: str) -> datetime:
    return datetime.fromisoformat(text.replace("Z", "+00:00"))


def moments(**texts: str | None) -> dict[str, Any]:
    """Passes a time in the table's usual form as a datetime, as most programs do, and any other text as it is."""
    return {name: time_of(text) if USUAL_TIME.search(text or "") else text for name, text in texts.items()}


def message_of(message: Message) -> dict[str, Any]:
    fields = {name: getattr(message, name, None) for name in ("partition", "offset", "key", "value", "cursor")}
    return {**fields, "time": message.time.isoformat()}


def change_of(change: Any) -> dict[str, Any]:
    fields = {name: getattr(change, name, None) for name in ("key", "value", "writer", "cursor")}
    return {**fields, "index": getattr(change, "index", change.version), "time": change.time.isoformat()}


def queue_of(queue: QueueDescription) -> dict[str, Any]:
    return {"dead": queue.dead, "longest": dict(queue.longest_backlogs), "paused": dict(queue.paused_keys)}


def job_of(job: JobDescription) -> dict[str, Any]:
    return {name: getattr(job, name) for name in ("state", "offset", "attempt", "error")}


def add_steps(steps: Transaction, absent=(), versions=None, sets=None, deletes=(), messages=None, cancels=None) -> None:
    for key in absent:
        steps.if_absent(key)
    for key, version in (versions or {}).items():
        steps.if_version(key, version)
    for key, value in (sets or {}).items():
        steps.set(key, value)
    for key in deletes:
        steps.delete(key)
    for topic, value in (messages or {}).items():
        steps.publish(topic, value)
    for topic, name in (cancels or {}).items():
        steps.cancel_timer(topic, name)


class Handler:
    """Handles jobs, and sets `stop` at the last one."""

    def __init__(self, count: int, results: str | None, stop: Any) -> None:
        self._count = count
        self._results = results
        self._stop = stop
        self._finished: set[tuple[int, int]] = set()

    def handle(self, job: Job, effects: Transaction) -> None:
        value = job.value or ""
        if self._results:
            effects.publish(self._results, value)
        if value.startswith("flaky") and job.attempt == 1:
            raise OSError("flaky")
        self._finished.add((job.partition, job.offset))
        if len(self._finished) == self._count or value.startswith(("later", "last")):
            self._stop.set()
        if value.startswith("later"):
            raise PostponeJob("1h")
        if value.startswith("bad"):
            raise RejectJob("bad")
