"""A name stands for one content, and nothing that a caller says is ignored."""

from table import SHARDED, Cell, expect, outcome_of, refused, row


@row(SHARDED)
def idempotency_key_stands_for_one_message(cell: Cell) -> None:
    """Another message under an idempotency key is refused, in whichever partition it would land."""
    topic, name = cell.name("t"), cell.name("order")
    cell.other.create_topic(topic, partitions=8)
    cell.client.publish(topic, "pay 10", key="ann", idempotency_key=name)
    for value, key in [("pay 11", "ann"), ("pay 10", "bob"), ("pay 10", "cem")]:
        with refused("other_content"):
            cell.client.publish(topic, value, key=key, idempotency_key=name)
    cell.client.publish(topic, "pay 10", key="ann", idempotency_key=name)
    expect(cell.other.values(topic), ["pay 10"])


@row(SHARDED)
def idempotency_key_stands_for_one_transaction(cell: Cell) -> None:
    """Another transaction under an idempotency key is refused, but one that has failed leaves its key free."""
    first, second, name = cell.tagged("first"), cell.tagged("second"), cell.name("order")
    failed = outcome_of(cell.client.transaction, versions={first: 1}, sets={first: "0"}, idempotency_key=name)
    cell.client.transaction(sets={first: "1"}, idempotency_key=name)
    expect(failed, "condition_failed")
    for sets in [{first: "2"}, {second: "1"}]:
        with refused("other_content"):
            cell.client.transaction(sets=sets, idempotency_key=name)
    expect(cell.other.get_many([first, second]), ["1", None])


@row(SHARDED)
def idempotency_key_stands_for_one_timer(cell: Cell) -> None:
    """Another timer under an idempotency key is refused."""
    topic, name = cell.name("t"), cell.name("order")
    for _ in range(2):
        cell.client.schedule(topic, "v", name="first", at="2090-01-01T00:00:00Z", idempotency_key=name)
    with refused("other_content"):
        cell.client.schedule(topic, "v", name="second", at="2090-01-01T00:00:00Z", idempotency_key=name)
    expect([*cell.other.timers(topic)], ["first"])


@row(SHARDED)
def producer_stands_for_one_input(cell: Cell) -> None:
    """Other input under the name of a producer is refused, and none of it is stored."""
    topic = cell.name("t")
    cell.other.create_topic(topic, partitions=2)
    cell.client.publish_input(topic, "a", "b", "c", producer="nightly")
    for other in [("x", "b", "c", "d"), ("a", "b", "x", "d"), ("x",)]:
        with refused("other_content"):
            cell.client.publish_input(topic, *other, producer="nightly")
    cell.client.publish_input(topic, "a", "b", "c", "d", producer="nightly")
    expect(sorted(value or "" for value in cell.other.values(topic)), ["a", "b", "c", "d"])


@row()
def misspelt_option_is_refused(cell: Cell) -> None:
    """A write with an option that does not exist is refused, so a key cannot lose its expiry to a typo."""
    key = cell.name("k")
    with refused("invalid"):
        cell.client.set_with(key, "v", options={"tll": "60s"})
    expect(cell.other.get(key), None)
    cell.client.set_with(key, "v", options={"ttl": "60s"})
    expect(cell.other.get(key), "v")
