import asyncio
import inspect
import itertools
import threading
from collections.abc import Callable
from numbers import Number
from urllib.parse import urlencode

from ._errors import ChorusError, check_type, is_outage, is_temporary, log
from ._intake import Intake
from ._job import NOT_PLAIN, Attempt, Queue
from ._leases import Leases
from ._runtime import Request, backoff
from ._servers import Reply, encode
from ._values import Fields, seconds_of

# A take is never cut off, which could cost its jobs an attempt. So this is also how long an idle worker needs to stop.
WAIT_SECONDS = 2

CONCURRENCY_MAX = 1024


class Worker:
    """Takes the jobs of a queue. An Attempt does the rest for each."""

    def __init__(
        self, queue: Queue, concurrency: int, settings: Fields, *, order_by_key: bool = False, fifo: bool = False
    ) -> None:
        # A handler that cannot be called would turn every job into a dead letter.
        needs_loop = inspect.iscoroutinefunction(queue.handler) and not queue.servers.runtime.is_async
        if needs_loop or inspect.isgeneratorfunction(queue.handler):
            raise TypeError(NOT_PLAIN)
        try:
            inspect.signature(queue.handler, follow_wrapped=False).bind("job", "effects")
        except TypeError:
            raise TypeError("the handler must be a function of two arguments, the job and its effects") from None
        check_type("concurrency", concurrency, Number, "a number")
        check_type("timeout", queue.timeout, Number, "a number of seconds")
        check_type("lease", queue.lease, Number | str, "a number of seconds")
        # The server also takes a text such as "30s", but renewals need the number.
        queue.lease = float(seconds_of(queue.lease))
        if not 1 <= concurrency <= CONCURRENCY_MAX:
            raise ValueError(f"concurrency must be from 1 to {CONCURRENCY_MAX}")
        if not 0 < queue.timeout <= threading.TIMEOUT_MAX:
            raise ValueError("timeout must be a finite number of seconds above 0")
        given = {name: value for name, value in settings.items() if value is not None}
        if order_by_key:
            given["order_by_key"] = "true"
        if fifo:
            given["fifo"] = "true"
        self._take_path = f"{queue.path}/take?wait={WAIT_SECONDS}&{urlencode(given)}"
        self._queue = queue
        self._leases = Leases(queue.servers, queue.path, queue.lease)
        self._intake = Intake(queue.lease)
        self._concurrency = concurrency
        self._runtime = queue.servers.runtime
        self._running = 0
        # Jobs whose workers may have crashed because of them. The cluster gives a worker one at a time.
        self._suspects: set[str] = set()
        self._ended_attempts = self._runtime.mailbox()
        self._ended = self._runtime.mailbox()
        self._has_ended = False
        self._last_note: str | None = None

    async def run(self) -> None:
        """The caller only waits, so that no interruption can strike between a take and the start of its jobs."""
        queue = self._queue
        try:
            queue.background.start(self._take_until_stopped(), self._ended)
            try:
                await self._await_end()
            except (KeyboardInterrupt, SystemExit, asyncio.CancelledError) as interruption:
                queue.fatal_errors.insert(0, interruption)
                queue.handlers.close()
                await self._await_end()
        except BaseException as error:
            # A thread cannot be cancelled, and must not go on taking jobs.
            queue.fatal_errors.append(error)
            raise
        finally:
            queue.handlers.close()
            queue.background.close()
        if queue.fatal_errors:
            raise queue.fatal_errors[0]

    async def _await_end(self) -> None:
        # On Windows, Ctrl-C cannot interrupt a wait.
        while not self._has_ended:
            if failure := await self._ended.get(0.5):
                raise failure

    async def _take_until_stopped(self) -> None:
        try:
            self._queue.background.start(self._leases.renew_until_closed())
            while not self._queue.is_stopping():
                await self._await_attempts(self._concurrency - 1)
                for fields in await self._take(self._concurrency - self._running):
                    if fields.get("suspect"):
                        self._suspects.add(fields["receipt"])
                    self._queue.background.start(self._attempt(fields), self._ended_attempts)
                    self._running += 1
            await self._await_attempts(0)
        except (Exception, asyncio.CancelledError) as error:  # noqa: BLE001 - run() raises it
            self._queue.fatal_errors.append(error)
            await self._await_attempts(0)
        finally:
            self._leases.close()
        self._has_ended = True

    async def _await_attempts(self, running_max: int) -> None:
        """Counts all attempts that have ended, and waits until no more than this many run."""
        while await self._ended_attempts.get(None if self._running > running_max else 0):
            self._running -= 1

    async def _take(self, free_places: int) -> list[Fields]:
        """Waits for the end of any outage."""
        failures = 0
        while not self._queue.is_stopping():
            headers = {
                "X-Chorus-Holds-Suspect": "true" if self._suspects else "false",
                "X-Chorus-Bytes-Max": str(self._intake.bytes_max()),
            }
            limit = min(free_places, self._intake.jobs_max())
            request = Request(f"{self._take_path}&limit={limit}", b"", headers, "POST")
            try:
                reply = await self._take_once(request)
                self._report(reply.json.get("note"))
                jobs = list(reply.json["messages"])
                self._intake.note_take(len(jobs), reply.size, reply.download_seconds)
                return jobs
            except ChorusError as error:
                if not is_temporary(error) and error.code != "no_topic":
                    raise
                log.warning("%s waits: %s", self._queue, error)
            failures += 1
            await self._runtime.sleep(backoff(failures))
        return []

    async def _take_once(self, request: Request) -> Reply:
        """A job that may need longer than its lease to arrive has its receipt in a header, and is renewed meanwhile."""
        receipt = take_name = ""

        def hold(header: Callable[[str], str | None]) -> None:
            nonlocal receipt, take_name
            take_name = header("X-Chorus-Take") or ""
            if receipt := header("X-Chorus-Receipt") or "":
                self._leases.hold(receipt, self._runtime.mailbox())

        try:
            return await self._queue.servers.send_once(request._replace(on_headers=hold))
        except ChorusError as error:
            if take_name:
                self._intake.note_break()
                await self._give_back(take_name, error)
            raise
        finally:
            self._leases.drop(receipt)

    async def _give_back(self, take_name: str, cause: ChorusError) -> None:
        """Returns the jobs of a response that has not arrived, with their attempts.

        It waits for the end of an outage, because a lease that lapses instead counts as a crash, and this worker's next
        take would void the receipts.
        """
        body = encode({"take": take_name, "error": str(cause)})
        release = Request(f"{self._queue.path}/release", body, method="POST", is_for_job=True)
        for failures in itertools.count(1):
            try:
                await self._queue.servers.send(release)
                return
            except ChorusError as error:
                if not is_outage(error) or self._queue.is_stopping():
                    return
            await self._runtime.sleep(backoff(failures))

    def _report(self, note: str | None) -> None:
        """Such as a pause, or a topic that is missing because its name is mistyped."""
        if note and note != self._last_note:
            log.warning("%s waits: %s", self._queue, note)
        self._last_note = note

    async def _attempt(self, fields: Fields) -> bool:
        try:
            await Attempt(self._queue, self._leases, fields).run()
        except Exception as error:  # noqa: BLE001 - run() raises it
            self._queue.fatal_errors.append(error)
        self._suspects.discard(fields["receipt"])
        return True
