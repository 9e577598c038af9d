"""The two arguments of a handler, for unit tests that need no server."""

from collections.abc import Mapping
from datetime import datetime, timezone

from ._job import Job
from ._transaction import Transaction
from ._values import Entry, Fields, Message, message_of


def make_job(
    value: object, *, key: str | None = None, headers: Mapping[str, str] | None = None, attempt: int = 1
) -> Job:
    """The job that a worker would get for a message with this value."""
    return Job({**as_delivered(message_of(value, key, headers)), "attempt": attempt})


class RecordedMessage(Message):
    def __init__(self, step: Fields) -> None:
        self.topic: str = step["topic"]
        super().__init__(as_delivered(step))
        self.name: str | None = step.get("timer")
        self.after: float | str | None = step.get("after")
        self.at: str | None = step.get("at")
        self.cron: str | None = step.get("cron")
        self.zone: str | None = step.get("zone")


class RecordedEntry(Entry):
    def __init__(self, key: str, value: str, ttl: float | str | None) -> None:
        super().__init__({"key": key, "value": value, "version": 0})
        self.ttl = ttl


class RecordedEffects(Transaction):
    """Effects that are only recorded. Nothing checks their conditions."""

    @property
    def published(self) -> list[RecordedMessage]:
        """The messages, without those of timers."""
        return [RecordedMessage(step) for step in self._body["publish"] if "timer" not in step]

    @property
    def scheduled(self) -> list[RecordedMessage]:
        """The messages of timers."""
        return [RecordedMessage(step) for step in self._body["publish"] if "timer" in step]

    @property
    def written(self) -> dict[str, RecordedEntry]:
        """The keys that are set, by name."""
        return {key: RecordedEntry(key, value, self._body["ttl"].get(key)) for key, value in self._body["set"].items()}

    @property
    def deleted(self) -> list[str]:
        return list(self._body["delete"])

    @property
    def cancelled(self) -> list[Fields]:
        """Each has the "topic" and the name of the "timer"."""
        return list(self._body["cancel"])

    @property
    def conditions(self) -> list[Fields]:
        """Each has a "key", and one of "exists", "value" and "version"."""
        return list(self._body["if"])


def as_delivered(message: Fields) -> Fields:
    headers = [{"name": name, "value": value} for name, value in message["headers"].items()]
    return {**message, "headers": headers, "partition": 0, "offset": 0, "time": datetime.now(timezone.utc).isoformat()}
