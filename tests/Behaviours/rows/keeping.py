"""Everything is kept, unless a limit was given for that very thing. What was purged is not served again."""

from urllib.parse import quote

from clusters import RecordedStore, eventually
from table import ADMIN, RECORDED, SHARDED, Cell, expect, refused, row


@row(only=(RECORDED,))
def logger_records_every_shard(cell: Cell) -> None:
    """A Logger has the writes of a shard that has joined after it, without a flag."""
    keys = [cell.name(f"k{number}") for number in range(3)]
    # With so many keys, each shard gets some.
    others = [cell.name(f"k{number}") for number in range(3, 40)]
    for key in keys:
        cell.client.set(key, "v")
    for key in others:
        cell.other.set(key, "v")
    store = cell.cluster_as(RecordedStore)
    eventually("the Logger has all", lambda: store.recorded_keys(cell.name("k")) == {*keys, *others})


@row(only=(ADMIN,))
def logger_does_not_take_the_replicas_limit(cell: Cell) -> None:
    """A Logger that finds only the variable of the replicas does not start, and names both cures."""
    with refused("invalid") as refusal:
        cell.client.check_logger(variables={"CHORUS_KEEP": "64M"})
    assert "CHORUS_LOGGER_KEEP=all" in refusal.message, refusal.message
    assert "rename it" in refusal.message, refusal.message
    cell.client.check_logger(variables={"CHORUS_KEEP": "64M", "CHORUS_LOGGER_KEEP": "all"})


@row(SHARDED)
def topic_created_by_its_use_has_no_limit(cell: Cell) -> None:
    """A topic that a client creates by using its name keeps all its messages."""
    topic = cell.name("t")
    cell.client.publish(topic, "a")
    description = cell.cluster.replicas[0].get(f"/topic/{quote(topic, safe='')}", cell.other.access.token)
    expect((description["age_ms"], description["limit_bytes"]), (0, 0))


@row()
def new_consumer_gets_the_history_on_request(cell: Cell) -> None:
    """A new consumer begins at the replicas' oldest message, or at the Logger's if it asks for the start."""
    topic = cell.name("t")
    cell.other.publish(topic, "a", "b", "c")
    cell.await_logger(topic)
    cell.other.trim(topic, before="2")
    expect(cell.client.consume(topic, cell.name("all"), count=3, with_history=True), ["a", "b", "c"])
    expect(cell.client.consume(topic, cell.name("plain"), count=1), ["c"])


@row()
def purged_message_is_not_served_again(cell: Cell) -> None:
    """A consumer that is behind a purge goes on after it, although a Logger has the messages."""
    topic, consumer = cell.name("t"), cell.name("billing")
    cell.other.publish(topic, "a", "faulty", "trimmed", "kept")
    cell.other.reset(topic, consumer, to="1")
    cell.await_logger(topic)
    cell.client.purge(topic, before="2")
    cell.other.trim(topic, before="3")
    expect(cell.client.consume(topic, consumer, count=2), ["trimmed", "kept"])
