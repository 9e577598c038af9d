"""The promises to publishers and consumers in docs/guarantees.md."""

from concurrent.futures import ThreadPoolExecutor

from operations import Message
from table import FAIL_OVER, LOGGER, SHARDED, Cell, expect, now, outcome_of, refused, row


def contents_of(messages: list[Message]) -> list[tuple[int, int, str | None, str | None]]:
    """Keeps the order within each partition, since none is promised among them."""
    by_partition = sorted(messages, key=lambda message: message.partition)
    return [(message.partition, message.offset, message.key, message.value) for message in by_partition]


def publish_around(cell: Cell, topic: str) -> tuple[str, str]:
    """Publishes "before", "within" and "after", and returns the moments between them."""
    cell.other.publish(topic, "before")
    begin = now()
    cell.other.publish(topic, "within")
    end = now()
    cell.other.publish(topic, "after")
    return begin, end


@row(SHARDED)
def published_message_is_kept(cell: Cell) -> None:
    """A publish is a write that later reads see, and creates its topic."""
    topic = cell.name("t")
    cell.client.publish(topic, "grüße", "second", key="k")
    expect(contents_of(cell.other.read(topic)), [(0, 0, "k", "grüße"), (0, 1, "k", "second")])


@row()
def key_has_one_partition(cell: Cell) -> None:
    """Every interface sends a key to the same partition, whichever has created the topic."""
    # The hash treats the last bytes apart, by the length modulo four.
    topic, keys = cell.name("t"), ["a", "bc", "def", "order-17"]
    cell.client.create_topic(topic, partitions=61)
    for key in keys:
        cell.client.publish(topic, "first", key=key)
        cell.other.publish(topic, "second", key=key)
    expect(len({(message.key, message.partition) for message in cell.other.read(topic)}), len(keys))


@row(mishap=FAIL_OVER)
def messages_appear_once_and_in_order(cell: Cell) -> None:
    """A producer's messages appear once and in order, even if the leader changes."""
    topic, batches = cell.name("t"), []
    cell.other.create_topic(topic)
    for number in cell.across_fail_over():
        values = [f"{number}.{index}" for index in range(5)]
        batches.append((values, outcome_of(cell.client.publish, topic, *values, key="k")))
    stored = cell.other.values(topic)
    expect(batches[-1][1], "ok")
    uncertain = {value for values, outcome in batches if outcome == "outcome_unknown" for value in values}
    acknowledged = [value for values, outcome in batches if outcome == "ok" for value in values]
    expect([value for value in stored if value not in uncertain], acknowledged)
    expect(len(stored), len(set(stored)))


@row(SHARDED)
def repeated_publish_is_stored_once(cell: Cell) -> None:
    """A publish that is sent again with its idempotency key adds nothing."""
    topic = cell.name("t")
    for _ in range(2):
        cell.client.publish(topic, "once", idempotency_key=cell.name("order"))
    expect(cell.other.values(topic), ["once"])


@row(SHARDED)
def named_producer_resumes(cell: Cell) -> None:
    """A named producer that sends its input again adds only what was missing."""
    topic = cell.name("t")
    cell.client.publish(topic, "a", "b", producer="import")
    cell.client.publish(topic, "a", "b", "c", producer="import")
    expect(cell.other.values(topic), ["a", "b", "c"])


@row(LOGGER, SHARDED)
def reader_gets_every_message_in_order(cell: Cell) -> None:
    """A reader gets every message of each partition in order, also at a Logger."""
    topic = cell.name("t")
    cell.other.create_topic(topic, partitions=3)
    for key in "abcde":
        cell.other.publish(topic, *(f"{key}{number}" for number in range(250)), key=key)
    cell.await_logger(topic)
    messages = cell.client.read(topic)
    for key in "abcde":
        expect([one.value for one in messages if one.key == key], [f"{key}{number}" for number in range(250)])
    for partition in range(3):
        offsets = [one.offset for one in messages if one.partition == partition]
        expect(offsets, list(range(len(offsets))))


@row(LOGGER, SHARDED)
def read_has_the_messages_of_its_range(cell: Cell) -> None:
    """A read between two times has the messages from the first and before the second."""
    topic = cell.name("t")
    begin, end = publish_around(cell, topic)
    cell.await_logger(topic)
    expect(cell.client.values(topic, from_=begin, to=end), ["within"])


@row(SHARDED)
def trim_removes_only_earlier_messages(cell: Cell) -> None:
    """A message stays until something removes it, and a trim removes only those before its moment."""
    topic = cell.name("t")
    begin, _ = publish_around(cell, topic)
    cell.client.trim(topic, before=begin)
    expect(cell.other.values(topic), ["within", "after"])


@row(LOGGER, SHARDED)
def trimmed_message_is_not_skipped(cell: Cell) -> None:
    """A reader gets trimmed messages from a Logger. Without one, it is told that they are no longer kept."""
    topic = cell.name("t")
    cell.other.publish(topic, "a", "b", "c")
    cell.await_logger(topic)
    cell.other.trim(topic, before="2")
    if cell.cluster.logger:
        expect(cell.client.values(topic, from_="1"), ["b", "c"])
    else:
        with refused("gap"):
            cell.client.read(topic, from_="1")


@row(LOGGER, SHARDED)
def subscription_resumes_at_its_cursor(cell: Cell) -> None:
    """A subscription gets each message of its keys once from its cursor on, also at another replica or a Logger."""
    topic = cell.name("t")
    cell.other.create_topic(topic, partitions=2)
    for number in range(4):
        cell.other.publish(topic, str(number), key="wanted")
        cell.other.publish(topic, "unwanted", key="other")
    [first] = cell.other.subscribe(topic, key="wanted", cursor="start", count=1)
    [second] = cell.client.subscribe(topic, key="wanted", cursor=first.cursor or "", count=1)
    rest = cell.client.subscribe(topic, key="wanted", cursor=second.cursor or "", count=2)
    expect([message.value for message in (first, second, *rest)], ["0", "1", "2", "3"])


@row(SHARDED)
def compacted_topic_has_the_newest_values(cell: Cell) -> None:
    """A reader of a whole compacted topic has the newest value of each key."""
    topic = cell.name("t")
    cell.client.create_topic(topic, partitions=2, compact=True)
    with refused("no_key"):
        cell.other.publish(topic, "without a key")
    for key in "abc":
        cell.other.publish(topic, f"old {key}", f"new {key}", key=key)
    expect({one.key: one.value for one in cell.client.read(topic)}, {key: f"new {key}" for key in "abc"})


@row(SHARDED)
def consumer_continues_at_its_commit(cell: Cell) -> None:
    """A consumer gets each message, and another process with its name continues after what it has committed."""
    topic, consumer = cell.name("t"), cell.name("billing")
    cell.other.publish(topic, "a", "b", "c", "d")
    expect(cell.client.consume(topic, consumer, count=2), ["a", "b"])
    expect(cell.client.consume(topic, consumer, count=2), ["c", "d"])


@row()
def members_of_a_consumer_miss_no_message(cell: Cell) -> None:
    """While processes with one name come and go, each message reaches at least one of them."""
    topic, consumer, values = cell.name("t"), cell.name("billing"), {f"{key}{n}" for key in "abcd" for n in range(3)}
    cell.client.needs("rebalance")
    cell.other.create_topic(topic, partitions=4)
    with ThreadPoolExecutor() as pool:
        members = [pool.submit(cell.client.consume, topic, consumer, count=count) for count in (2, 4, 6)]
        for value in sorted(values):
            cell.other.publish(topic, value, key=value[0])
        received = {value for member in members for value in member.result()}
    # A message that two members have got has taken the place of another one.
    while missing := values - received:
        received |= set(cell.client.consume(topic, consumer, count=len(missing)))
    expect(received, values)


# Not over a fail-over, after which librdkafka may wait for ever to add offsets to a transaction (its issue 5511).
@row()
def commit_has_its_effects_once(cell: Cell) -> None:
    """What a consumer publishes with its commit appears once. If that is refused, nothing is committed."""
    topic, consumer, results = cell.name("t"), cell.name("billing"), cell.name("results")
    refusing = cell.name("compacted")
    cell.client.needs("consume.results")
    cell.other.publish(topic, "a", "b", "c")
    cell.other.create_topic(refusing, compact=True)
    cell.client.consume(topic, consumer, count=1, results=results)
    with refused("no_key"):
        cell.client.consume(topic, consumer, count=1, results=refusing)
    cell.client.consume(topic, consumer, count=2, results=results)
    expect(cell.other.values(results), ["a", "b", "c"])


@row()
def consumer_gets_trimmed_messages(cell: Cell) -> None:
    """A consumer that is behind a trim gets the messages from a Logger."""
    topic, consumer = cell.name("t"), cell.name("billing")
    cell.other.publish(topic, "a", "b", "c")
    expect(cell.client.consume(topic, consumer, count=1), ["a"])
    cell.await_logger(topic)
    cell.other.trim(topic, before="end")
    expect(cell.client.consume(topic, consumer, count=2), ["b", "c"])


@row(SHARDED)
def reset_consumer_continues_at_its_moment(cell: Cell) -> None:
    """After a reset to a time, a consumer gets the messages from that time on."""
    topic, consumer = cell.name("t"), cell.name("billing")
    begin, _ = publish_around(cell, topic)
    cell.client.reset(topic, consumer, to=begin)
    expect(cell.client.consume(topic, consumer, count=2), ["within", "after"])
