from collections.abc import Mapping
from datetime import datetime

from ._errors import check_type
from ._values import Duration, Fields, duration_of, message_of, text_of


class Transaction:
    """Conditions and writes that are applied together or not at all. Each method only notes its step.

    Attributes:
        duplicate: After its block, whether the cluster had already applied it with the same idempotency key.
    """

    def __init__(self) -> None:
        self.duplicate = False
        self._body: Fields = {"if": [], "set": {}, "ttl": {}, "delete": [], "cancel": [], "publish": []}
        self._has_ended = False

    def if_absent(self, key: str) -> None:
        self._steps["if"].append({"key": key, "exists": False})

    def if_present(self, key: str) -> None:
        self._steps["if"].append({"key": key, "exists": True})

    def if_value(self, key: str, value: str) -> None:
        """Requires that a key has exactly this text."""
        self._steps["if"].append({"key": key, "value": text_of(value)})

    def if_version(self, key: str, version: int) -> None:
        """Requires that a key was not written since it was read with this version."""
        self._steps["if"].append({"key": key, "version": version})

    def set(self, key: str, value: object, *, ttl: Duration | None = None) -> None:
        """Sets a key to a string, or to anything that JSON can hold. `ttl` lets it expire."""
        text = text_of(value)
        self._forget_write(key)
        self._steps["set"][key] = text
        if ttl is not None:
            self._steps["ttl"][key] = duration_of(ttl)

    def delete(self, key: str) -> None:
        self._forget_write(key)
        self._steps["delete"].append(key)

    def publish(
        self, topic: str, value: object, *, key: str | None = None, headers: Mapping[str, str] | None = None
    ) -> None:
        """Publishes a string, bytes, anything that JSON can hold, or None for a message without a value."""
        self._steps["publish"].append({"topic": topic, **message_of(value, key, headers)})

    def schedule(
        self,
        topic: str,
        value: object,
        *,
        after: Duration | None = None,
        at: datetime | None = None,
        cron: str | None = None,
        zone: str | None = None,
        name: str | None = None,
        key: str | None = None,
        headers: Mapping[str, str] | None = None,
    ) -> None:
        """Sets a timer, which publishes the message later. It needs one of `after`, `at` and `cron`.

        Args:
            cron: Such as "0 9 * * MON-FRI". It needs a name.
            zone: The time zone of `cron`, such as "Europe/Berlin". The default is UTC.
            name: By which the timer is replaced or cancelled.
        """
        if after is None and at is None and cron is None:
            raise ValueError("a timer needs one of after, at and cron")
        if cron is not None and not name:
            raise ValueError("a cron timer needs the option name, by which it can be cancelled")
        # Libraries such as Arrow have types that only behave like a datetime.
        if at is not None and not hasattr(at, "utcoffset"):
            raise TypeError(f"at must be a datetime, and not {type(at).__name__}")
        if at is not None and at.utcoffset() is None:
            raise ValueError("at needs a time zone; for local time, pass at.astimezone()")
        timer = {"timer": name, "after": duration_of(after), "at": at and at.isoformat(), "cron": cron, "zone": zone}
        self._steps["publish"].append({"topic": topic, **timer, **message_of(value, key, headers)})

    def cancel_timer(self, topic: str, name: str) -> None:
        """Also succeeds if the timer has fired, or was never set."""
        # The server applies cancels first, so it would keep a timer that this transaction has set before.
        messages = self._steps["publish"]
        messages[:] = [message for message in messages if (message["topic"], message.get("timer")) != (topic, name)]
        self._steps["cancel"].append({"topic": topic, "timer": name})

    @property
    def _steps(self) -> Fields:
        if self._has_ended:
            raise RuntimeError("this step comes after the end of its block or handler, and is not applied")
        return self._body

    def _forget_write(self, key: str) -> None:
        check_type("a key", key, str, "a string")
        self._steps["set"].pop(key, None)
        self._steps["ttl"].pop(key, None)
        if key in self._steps["delete"]:
            self._steps["delete"].remove(key)


def finish(transaction: Transaction) -> Fields:
    """Lets a transaction take no more steps, and returns them as the body of a request."""
    transaction._has_ended = True
    return {name: steps for name, steps in transaction._body.items() if steps}


def keys_in(body: Fields) -> list[str]:
    return [*(one["key"] for one in body.get("if", [])), *body.get("set", []), *body.get("delete", [])]


def messages_in(body: Fields) -> list[Fields]:
    """Includes the cancels of timers."""
    return [*body.get("cancel", []), *body.get("publish", [])]
