from typing import NamedTuple

from ._errors import ChorusError, is_outage
from ._runtime import Request
from ._servers import Servers
from ._values import segment_of


class Subscribers(NamedTuple):
    """Who follows a topic.

    Attributes:
        names: The `sub` of the tickets that are in use, in order.
        unanswered: The servers whose subscribers are unknown. Do not take those for offline.
    """

    names: list[str]
    unanswered: list[str]


async def subscribers_of(servers: Servers, topic: str) -> Subscribers:
    """No server knows the subscribers of another, so this asks them all."""
    request = Request(f"/topic/{segment_of(topic)}/subscribers")
    await servers.compare_clusters()
    names: set[str] = set()
    failures: dict[str, ChorusError] = {}
    for url in servers.urls:
        try:
            names.update((await servers.ask_one(url, request)).json["subscribers"])
        except ChorusError as error:
            if not is_outage(error):
                raise
            failures[url] = error
    if len(failures) == len(servers.urls):
        raise failures[servers.urls[0]]
    return Subscribers(sorted(names), list(failures))
