"""The promises about the keys of a queue, about postponing, and about the operator's calls, in docs/queues.md."""

from clusters import eventually
from operations import Job, Queue
from table import PREFIX, SHARDED, Cell, expect, refused, row

WORKERS = "workers"

# More than a key may have waiting, so that the rest is parked.
BACKLOG = 600


def numbers(prefix: str, count: int) -> list[str]:
    return [f"{prefix}{number}" for number in range(count)]


@row()
def keys_take_turns(cell: Cell) -> None:
    """No key gets its second job before each other key has had its first."""
    jobs, results = cell.name("jobs"), cell.name("results")
    for key in "abcdefgh":
        cell.other.publish(jobs, *numbers(key, 3), key=key)
    cell.client.work(jobs, WORKERS, count=24, results=results, order="key")
    rounds = [str(value)[1:] for value in cell.other.values(results)]
    # Three of the eight first jobs may still be running when a second one is finished.
    expect(rounds[:5], ["0"] * 5)
    expect(len(rounds), 24)


@row()
def backlog_stops_no_other_key(cell: Cell) -> None:
    """A job behind the long backlog of another key runs at once, and the queue names that backlog."""
    jobs, results = cell.name("jobs"), cell.name("results")
    cell.other.publish(jobs, *numbers("big", BACKLOG), key="big")
    expect(eventually("a job comes", lambda: cell.other.take(jobs, WORKERS)), ["big0"])
    cell.other.publish(jobs, "last", key="small")
    cell.client.work(jobs, WORKERS, count=1, results=results, order="key")
    expect(cell.other.values(results), ["last"])
    eventually("the backlog has its name", lambda: "big" in cell.other.queue(jobs, WORKERS).longest)
    expect(cell.client.queue(jobs, WORKERS).longest, {"big": BACKLOG})


@row(SHARDED)
def postponed_job_has_not_failed(cell: Cell) -> None:
    """A postponed job uses no attempt, has no error and no effects, and holds its key."""
    jobs, results = cell.tagged("jobs"), cell.tagged("results")
    cell.other.create_topic(results)
    cell.other.publish(jobs, "later", "next", key="ann")
    cell.client.work(jobs, WORKERS, count=2, results=results, order="key")
    expect(cell.other.jobs(jobs, WORKERS), [Job("delayed", offset=0, attempt=0, error=None)])
    expect(cell.other.values(results), [])
    expect(cell.other.take(jobs, WORKERS), [])
    cell.client.retry(jobs, WORKERS, offset=0)
    expect(cell.other.take(jobs, WORKERS), ["later"])


@row()
def job_is_postponed_in_any_queue(cell: Cell) -> None:
    """A queue without order and a FIFO queue postpone a job too."""
    jobs = cell.name("jobs")
    cell.other.publish(jobs, "later")
    for consumer, order in (("plain", None), ("fifo", "fifo")):
        cell.client.work(jobs, consumer, count=1, results=None, order=order)
        expect(cell.other.jobs(jobs, consumer), [Job("delayed", offset=0, attempt=0, error=None)])


@row(SHARDED)
def paused_key_waits(cell: Cell) -> None:
    """A paused key gets no turn until it is resumed, also for jobs that come later, and the others go on."""
    jobs = cell.name("jobs")
    cell.other.create_topic(jobs)
    cell.other.set_jobs_per_key(jobs, WORKERS, count=1)
    cell.client.pause(jobs, WORKERS, key="ann")
    cell.other.publish(jobs, "ann1", "ann2", key="ann")
    cell.other.publish(jobs, "bob1", key="bob")
    expect(eventually("a job comes", lambda: cell.other.take(jobs, WORKERS)), ["bob1"])
    expect(cell.client.queue(jobs, WORKERS).paused, {"ann": 2})
    cell.client.resume(jobs, WORKERS, key="ann")
    expect(cell.other.take(jobs, WORKERS), ["ann1"])


@row(only=(PREFIX,))
def shortened_key_is_not_taken_for_the_key(cell: Cell) -> None:
    """A long key in the form in which it is listed is refused, instead of being taken for another key."""
    jobs, key = cell.name("jobs"), "https://example.org/" + "x" * 100
    cell.other.create_topic(jobs)
    cell.other.set_jobs_per_key(jobs, WORKERS, count=1)
    cell.other.pause(jobs, WORKERS, key=key)
    [listed] = cell.client.queue(jobs, WORKERS).paused
    for call in (cell.client.pause, cell.client.purge_key, cell.client.resume):
        with refused("no_job"):
            call(jobs, WORKERS, key=listed)
    cell.client.resume(jobs, WORKERS, key=key)
    expect(cell.other.queue(jobs, WORKERS).paused, {})


@row(SHARDED)
def purge_takes_all_jobs_of_a_key(cell: Cell) -> None:
    """A purge makes dead letters of a key's jobs, running or parked, in their order, or discards them."""
    jobs = cell.tagged("jobs")
    cell.other.publish(jobs, *numbers("ann", BACKLOG), key="ann")
    cell.other.take(jobs, WORKERS)
    cell.other.publish(jobs, "bob1", "bob2", key="bob")
    cell.other.publish(jobs, "cleo1", key="cleo")
    expect(cell.client.purge_key(jobs, WORKERS, key="ann"), BACKLOG)
    expect(cell.client.purge_key(jobs, WORKERS, key="bob", discard=True), 2)
    letters = f"{jobs}.{WORKERS}.dead" if "{" in jobs else f"{{{jobs}}}.{WORKERS}.dead"
    expect(cell.other.values(letters), numbers("ann", BACKLOG))
    expect(cell.client.queue(jobs, WORKERS), Queue(dead=BACKLOG, longest={}, paused={}))
    expect(cell.other.take(jobs, WORKERS), ["cleo1"])


@row()
def key_runs_up_to_its_limit(cell: Cell) -> None:
    """A queue runs as many jobs of a key at once as its setting says, and its keys still take turns."""
    jobs = cell.name("jobs")
    cell.other.publish(jobs, *numbers("ann", 5), key="ann")
    cell.other.publish(jobs, *numbers("bob", 2), key="bob")
    cell.client.set_jobs_per_key(jobs, WORKERS, count=3)
    taken = eventually("jobs come", lambda: cell.other.take(jobs, WORKERS))
    expect(taken, ["ann0", "bob0", "ann1", "bob1", "ann2"])


@row()
def only_a_queue_with_order_by_key_pauses_keys(cell: Cell) -> None:
    """Another queue refuses the pause of a key, instead of ignoring it or pausing all."""
    jobs = cell.name("jobs")
    cell.other.publish(jobs, "a", key="ann")
    cell.other.work(jobs, WORKERS, count=1, results=None)
    with refused("wrong_kind"):
        cell.client.pause(jobs, WORKERS, key="ann")


@row(SHARDED)
def operator_steers_a_queue(cell: Cell) -> None:
    """An operator lists jobs, gives one up, replays and discards it, and pauses and resumes the queue."""
    jobs = cell.tagged("jobs")
    cell.other.publish(jobs, "a", key="ann")
    eventually("the job comes", lambda: cell.other.take(jobs, WORKERS))
    expect(cell.client.jobs(jobs, WORKERS), [Job("running", offset=0, attempt=1, error=None)])
    cell.client.give_up(jobs, WORKERS, offset=0)
    expect(cell.client.jobs(jobs, WORKERS), [Job("dead", offset=0, attempt=1, error="an operator has given it up")])
    cell.client.pause(jobs, WORKERS)
    cell.client.replay(jobs, WORKERS, offset=0)
    expect(cell.other.take(jobs, WORKERS), [])
    cell.client.resume(jobs, WORKERS)
    expect(eventually("the job comes again", lambda: cell.other.take(jobs, WORKERS)), ["a"])
    cell.other.give_up(jobs, WORKERS, offset=0)
    cell.client.discard(jobs, WORKERS, offset=0)
    expect(cell.other.jobs(jobs, WORKERS), [])
