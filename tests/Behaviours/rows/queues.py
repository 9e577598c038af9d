"""The promises about work queues and timers in docs/guarantees.md."""

from datetime import datetime, timedelta, timezone

from clusters import eventually
from operations import text_of, time_of
from table import FAIL_OVER, PREFIX, SHARDED, Cell, expect, outcome_of, row

FAR_AHEAD = "2099-01-01T00:00:00Z"


def in_seconds(seconds: float) -> str:
    return text_of(datetime.now(timezone.utc) + timedelta(seconds=seconds))


def publish_surely(cell: Cell, topic: str, value: str) -> None:
    name = cell.name(value)
    eventually("it is published", lambda: outcome_of(cell.other.publish, topic, value, idempotency_key=name) == "ok")


@row(SHARDED)
def job_has_its_effects_once(cell: Cell) -> None:
    """Each job either has its effects once or becomes a dead letter once."""
    jobs, results = cell.tagged("jobs"), cell.tagged("results")
    cell.other.publish(jobs, "a", "flaky", "bad", "b")
    cell.client.work(jobs, "workers", count=4, results=results)
    expect(sorted(map(str, cell.other.values(results))), ["a", "b", "flaky"])
    expect(cell.other.values(f"{jobs}.workers.dead" if "{" in jobs else f"{{{jobs}}}.workers.dead"), ["bad"])


@row(only=(PREFIX,), mishap=FAIL_OVER)
def job_outlasts_fail_over(cell: Cell) -> None:
    """A job has its effects once, even if the leader changes while it is taken or finished."""
    jobs, results, values = cell.name("jobs"), cell.name("results"), []
    cell.client.needs("work")
    for number in cell.across_fail_over():
        values.append(str(number))
        publish_surely(cell, jobs, values[-1])
        outcome_of(cell.client.work, jobs, "workers", count=1, results=results)
    # Plain HTTP gives a job up when a request fails.
    if unfinished := set(values) - set(cell.other.values(results)):
        cell.client.work(jobs, "workers", count=len(unfinished), results=results)
    expect(sorted(map(str, cell.other.values(results))), sorted(values))


@row()
def jobs_of_a_key_keep_their_order(cell: Cell) -> None:
    """With order by key, the effects of a key's jobs commit in the order of their messages."""
    jobs, results = cell.name("jobs"), cell.name("results")
    cell.other.publish(jobs, "flaky-ann1", "ann2", key="ann")
    cell.other.publish(jobs, "bob1", "bob2", key="bob")
    cell.client.work(jobs, "workers", count=4, results=results, order="key")
    values = cell.other.values(results)
    expect([value for value in values if "ann" in str(value)], ["flaky-ann1", "ann2"])
    expect([value for value in values if "bob" in str(value)], ["bob1", "bob2"])


@row()
def fifo_queue_keeps_its_order(cell: Cell) -> None:
    """In a FIFO queue, the effects of a partition's jobs commit in the order of their offsets."""
    jobs, results = cell.name("jobs"), cell.name("results")
    cell.other.publish(jobs, "a", "flaky", "b")
    cell.client.work(jobs, "workers", count=3, results=results, order="fifo")
    expect(cell.other.values(results), ["a", "flaky", "b"])


@row(SHARDED)
def timer_fires_once_when_due(cell: Cell) -> None:
    """A timer publishes its message once, and not before it is due."""
    topic, due = cell.name("t"), in_seconds(2)
    cell.client.schedule(topic, "ring", name="alarm", at=due)
    eventually("the timer has fired", lambda: not cell.other.timers(topic))
    [message] = cell.other.read(topic)
    expect(message.value, "ring")
    assert time_of(message.time) >= time_of(due), f"it was due at {due}, and has fired at {message.time}"


@row()
def replaced_timer_does_not_fire(cell: Cell) -> None:
    """A timer that was cancelled or replaced is gone, and only its replacement fires."""
    topic = cell.name("t")
    for name in ("cancelled", "replaced"):
        cell.other.schedule(topic, name, name=name, at=FAR_AHEAD)
    cell.client.cancel_timer(topic, "cancelled")
    cell.client.schedule(topic, "replacement", name="replaced", at=in_seconds(1))
    eventually("no timer is left", lambda: not cell.other.timers(topic))
    expect(cell.other.values(topic), ["replacement"])


@row(SHARDED)
def pending_timer_is_listed(cell: Cell) -> None:
    """A timer is kept, with the time for which it was set."""
    topic = cell.name("t")
    cell.client.schedule(topic, "ring", name="alarm", at="2099-01-01T02:00:00+02:00")
    expect(cell.client.timers(topic), {"alarm": time_of(FAR_AHEAD)})
