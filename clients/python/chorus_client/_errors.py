import logging
from types import UnionType
from typing import Any

# Gets the failures that workers and subscriptions survive.
log = logging.getLogger("chorus_client")

# No response, or what a server or proxy says when another attempt may succeed.
OUTAGES = {0, 408, 429, 500, 502, 503, 504}


class ChorusError(Exception):
    """A request was refused, or no server has responded in time.

    Attributes:
        code: What a program should test, such as "condition_failed".
        status: The status of HTTP; 0 if there was no response.
        problem: All that the server has said, such as the "key" of a condition.
        maybe_applied: Whether a write may have been applied, or may still be, because a response was lost.
    """

    def __init__(self, problem: dict[str, Any]) -> None:
        super().__init__(problem)
        self.code: str = problem["code"]
        self.status: int = problem.get("status", 0)
        self.problem = problem
        self.maybe_applied = False

    def __str__(self) -> str:
        return ". ".join(str(self.problem[part]) for part in ("detail", "cure") if part in self.problem)


class RejectJob(Exception):
    """A handler raises this for a job that can never succeed. It becomes a dead letter without further tries."""


def check_type(name: str, value: object, types: type | UnionType, expected: str) -> None:
    """Names the argument, which an error from within the standard library would not."""
    if not isinstance(value, types):
        raise TypeError(f"{name} must be {expected}, and not {type(value).__name__}")


def is_outage(error: BaseException) -> bool:
    return isinstance(error, ChorusError) and error.status in OUTAGES


def is_temporary(error: ChorusError) -> bool:
    """Whether a worker should wait: for the end of an outage, or for room in a topic, a disk or the memory quota."""
    return is_outage(error) or error.status == 507
