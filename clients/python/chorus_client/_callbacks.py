"""Calls the functions that a caller has given to a read, a subscription or a watch."""

import inspect
import re
from collections.abc import Callable
from typing import Any

from ._errors import ChorusError
from ._runtime import Runtime


class AsyncCallbackError(TypeError):
    def __init__(self) -> None:
        super().__init__(
            "the functions of a read, subscription or watch must not be async; for async code, use AsyncChorus"
        )


def refuse_async(runtime: Runtime, *functions: object) -> None:
    if not runtime.is_async and any(map(inspect.iscoroutinefunction, functions)):
        raise AsyncCallbackError


async def call(runtime: Runtime, function: Callable[..., object], *arguments: object) -> Any:
    result = function(*arguments)
    if not inspect.isawaitable(result):
        return result
    if not runtime.is_async:
        raise AsyncCallbackError
    return await result


async def headers_of(runtime: Runtime, ticket: Callable[[], object] | None) -> dict[str, str]:
    """The application's server may be as unreachable as the cluster, so its failure counts as an outage."""
    if ticket is None:
        return {}
    try:
        text = (await call(runtime, ticket)).strip()
        if not re.fullmatch(r"[\w.~+/=-]+", text, re.ASCII):
            raise ValueError("its result is not a ticket, but perhaps an error page")
    except AsyncCallbackError:
        raise
    except Exception as error:
        detail = f"the function that gets tickets has failed: {error!r}"
        raise ChorusError({"code": "no_ticket", "detail": detail}) from error
    return {"Authorization": f"Bearer {text}"}
