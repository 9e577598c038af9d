"""Asks all servers at once to which cluster they belong."""

from contextlib import closing, suppress
from http.client import HTTPException

from ._clock import Deadline, now
from ._clusters import HEADER, Answer, cluster_of
from ._runtime import Mailbox, Request, Runtime

# How long it waits for the rest, once most servers have responded or failed.
GRACE_SECONDS = 0.25


class Survey:
    """One round of questions, which all waiting callers share. Thread-safe."""

    def __init__(self, runtime: Runtime, urls: list[str], seconds: float) -> None:
        self.answers: list[Answer] = []
        self._runtime = runtime
        self._urls = urls
        self._deadline = Deadline(seconds)
        self._runner = runtime.runner()
        self._waiters: list[Mailbox] = []
        # When each question has ended, in that order.
        self._ends: list[float] = []

    async def start(self) -> None:
        for url in self._urls:
            asking = self._ask(url)
            try:
                self._runner.start(asking)
            except RuntimeError:
                # A program that is ending cannot start a thread.
                await asking

    def left(self) -> float:
        ends, count = self._ends.copy(), len(self._urls)
        if len(ends) == count:
            return 0
        if self.answers and len(ends) > count // 2:
            return min(self._deadline.left(), max(0, ends[-1] + GRACE_SECONDS - now()))
        return self._deadline.left()

    async def wait(self, seconds: float) -> bool:
        """Returns whether it has ended in time."""
        limit, mailbox = Deadline(seconds), self._runtime.mailbox()
        self._waiters.append(mailbox)
        while left := self.left():
            if not limit.left():
                return False
            await mailbox.get(min(left, limit.left()))
        self._runner.close()
        return True

    async def _ask(self, url: str) -> None:
        with (
            suppress(OSError, HTTPException),
            closing(await self._runtime.open(url, Request("/readyz"), self._deadline)) as response,
        ):
            # A body that is read to its end leaves the connection open for the first request.
            while await response.read():
                pass
            if header := response.header(HEADER):
                self.answers.append(Answer(url, cluster_of(header), response.status == 200))
        self._ends.append(now())
        for waiter in self._waiters.copy():
            waiter.put(True)
        # Its threads must end although no caller may be waiting any longer.
        if len(self._ends) == len(self._urls):
            self._runner.close()
