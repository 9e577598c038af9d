"""The operator's calls for a work queue."""

import math
from datetime import datetime
from typing import Any, Literal, NamedTuple

from ._errors import ChorusError, check_type
from ._runtime import Request
from ._servers import Servers, encode
from ._threads import complete
from ._values import Fields, escape, segment_of

PAGE_JOBS = 1000

JobState = Literal["running", "delayed", "waiting", "dead"]


class QueueDescription(NamedTuple):
    """How many jobs a work queue has.

    Attributes:
        waiting: New jobs, and retries whose time has come.
        delayed: The jobs that have failed or were postponed, and whose time has not come.
        dead: The dead letters that were neither replayed nor discarded.
        longest_backlogs: Up to ten keys with ten jobs or more, each with its number of jobs, the longest first.
        paused_keys: The same for up to 100 paused keys. A key is shown by its first 64 bytes.
    """

    waiting: int
    running: int
    delayed: int
    dead: int
    is_paused: bool
    longest_backlogs: list[tuple[str, int]]
    paused_keys: list[tuple[str, int]]


class JobDescription(NamedTuple):
    """A job that was handed out and is not done.

    Attributes:
        attempt: How many attempts have begun.
        due: When its lease or its delay ends.
        error: Why its last attempt has failed.
    """

    state: JobState
    partition: int
    offset: int
    attempt: int | None
    due: datetime | None
    died: datetime | None
    error: str | None


class AsyncWorkQueue:
    """The calls that `WorkQueue` describes, for asyncio."""

    def __init__(self, servers: Servers, topic: str, consumer: str) -> None:
        self._servers = servers
        self._path = f"/topic/{segment_of(topic)}/consumer/{segment_of(consumer)}"

    async def describe(self) -> QueueDescription | None:
        try:
            consumer = (await self._servers.send(Request(self._path))).json
        except ChorusError as error:
            if error.code in ("no_topic", "no_consumer"):
                return None
            raise
        return description_of(consumer) if "jobs" in consumer else None

    async def jobs(self, *, state: JobState | None = None, limit: int | None = None) -> list[JobDescription]:
        jobs: list[JobDescription] = []
        wanted = math.inf if limit is None else limit
        only = "" if state is None else f"&state={escape('state', state)}"
        has_more = True
        while has_more and len(jobs) < wanted:
            path = f"{self._path}/jobs?skip={len(jobs)}&limit={min(wanted - len(jobs), PAGE_JOBS)}{only}"
            page = (await self._servers.send(Request(path))).json
            jobs += map(job_of, page["jobs"])
            has_more = page["more"]
        return jobs

    async def pause(self) -> None:
        await self._post("pause", {})

    async def resume(self) -> None:
        await self._post("resume", {})

    async def retry(self, offset: int, partition: int | None = None) -> None:
        await self._post("retry", place_of(offset, partition))

    async def retry_all(self) -> int:
        return int((await self._post("retry", {}))["retried"])

    async def give_up(self, offset: int, partition: int | None = None) -> None:
        await self._post("give-up", place_of(offset, partition))

    async def replay(self, offset: int, partition: int | None = None, *, all: bool = False) -> None:
        await self._post("replay", {**place_of(offset, partition), "all": all, "alone": not all})

    async def discard(self, offset: int, partition: int | None = None) -> None:
        await self._post("discard", place_of(offset, partition))

    async def pause_key(self, key: str) -> None:
        await self._post("pause", key_of(key))

    async def resume_key(self, key: str) -> None:
        await self._post("resume", key_of(key))

    async def purge_key(self, key: str, *, discard: bool = False) -> int:
        count = 0
        fields = {**key_of(key), "discard": discard}
        while True:
            part = await self._post("purge", fields)
            count += int(part["purged"])
            if not part["more"]:
                return count
            fields["ends"] = part["ends"]

    async def set_jobs_per_key(self, count: int) -> None:
        check_type("count", count, int, "an integer")
        await self._write(Request(self._path, encode({"jobs_per_key": count}), method="PUT"))

    async def _post(self, action: str, fields: Fields) -> Any:
        # A purge works for seconds before it responds, and a second attempt would not count the jobs of the first.
        path, is_slow = f"{self._path}/{action}", action == "purge"
        return await self._write(Request(path, encode(fields), method="POST", outwaits_silence=is_slow))

    async def _write(self, request: Request) -> Any:
        return (await self._servers.scope().writes.track(self._servers.send(request))).json


class WorkQueue:
    """What an operator does with one work queue.

    A job is named by its offset, and by its partition if the topic has several. If a response is lost, the repeat of a
    call for one job may fail with the code "no_job" and with `maybe_applied`.
    """

    def __init__(self, servers: Servers, topic: str, consumer: str) -> None:
        self._calls = AsyncWorkQueue(servers, topic, consumer)

    def describe(self) -> QueueDescription | None:
        """Counts its jobs and dead letters. Returns None if there is no such work queue."""
        return complete(self._calls.describe())

    def jobs(self, *, state: JobState | None = None, limit: int | None = None) -> list[JobDescription]:
        """The jobs that were handed out and are not done, and then the dead ones.

        All are read before any is returned, because replaying one would shift the later pages.
        """
        return complete(self._calls.jobs(state=state, limit=limit))

    def pause(self) -> None:
        """Hands out no more jobs. Those that are running may finish."""
        complete(self._calls.pause())

    def resume(self) -> None:
        """Ends `pause`. Paused keys stay paused."""
        complete(self._calls.resume())

    def retry(self, offset: int, partition: int | None = None) -> None:
        """Ends the delay of one job."""
        complete(self._calls.retry(offset, partition))

    def retry_all(self) -> int:
        """Ends the delays of all jobs, and returns their number."""
        return complete(self._calls.retry_all())

    def give_up(self, offset: int, partition: int | None = None) -> None:
        """Makes a job that was handed out a dead letter. If it is running, its effects are refused."""
        complete(self._calls.give_up(offset, partition))

    def replay(self, offset: int, partition: int | None = None, *, all: bool = False) -> None:
        """Gives a dead job back to this queue alone. `all` publishes its message again instead, for all consumers."""
        complete(self._calls.replay(offset, partition, all=all))

    def discard(self, offset: int, partition: int | None = None) -> None:
        """Removes a dead letter without running its job. This cannot be undone."""
        complete(self._calls.discard(offset, partition))

    def pause_key(self, key: str) -> None:
        """Hands out no more jobs of a key, including future ones. Those that are running may finish."""
        complete(self._calls.pause_key(key))

    def resume_key(self, key: str) -> None:
        complete(self._calls.resume_key(key))

    def purge_key(self, key: str, *, discard: bool = False) -> int:
        """Makes dead letters of the unfinished jobs that a key has now, or discards them, and returns their number.

        If it fails, the key stays paused until the next purge or resume.
        """
        return complete(self._calls.purge_key(key, discard=discard))

    def set_jobs_per_key(self, count: int) -> None:
        """Sets how many jobs of a key run at once. With more than 1 they have no order. A missing queue is created."""
        complete(self._calls.set_jobs_per_key(count))


def key_of(key: str) -> Fields:
    """Without a key, the request would concern the whole queue."""
    check_type("key", key, str, "a string")
    return {"key": key}


def place_of(offset: int, partition: int | None) -> Fields:
    """Without an offset, a retry would concern all jobs."""
    check_type("offset", offset, int, "an integer")
    return {"offset": offset} if partition is None else {"offset": offset, "partition": partition}


def description_of(consumer: Fields) -> QueueDescription:
    jobs, keys = consumer["jobs"], consumer.get("order_by_key", {})
    return QueueDescription(
        waiting=jobs["waiting"],
        running=jobs["running"],
        delayed=jobs["delayed"],
        dead=jobs["dead"],
        is_paused=consumer["paused"],
        longest_backlogs=[(one["key"], one["jobs"]) for one in keys.get("longest", [])],
        paused_keys=[(one["key"], one["jobs"]) for one in keys.get("paused", [])],
    )


def job_of(job: Fields) -> JobDescription:
    due, died = time_of(job["due"]), time_of(job["died"])
    return JobDescription(job["state"], job["partition"], job["offset"], job["attempt"], due, died, job["error"])


def time_of(text: str | None) -> datetime | None:
    """The server leaves out trailing zeros of the fraction, which Python 3.10 cannot read with fromisoformat."""
    if text is None:
        return None
    if "." in text:
        return datetime.strptime(text, "%Y-%m-%dT%H:%M:%S.%f%z")
    return datetime.strptime(text, "%Y-%m-%dT%H:%M:%S%z")
