"""The promises to writers in docs/guarantees.md."""

from collections import Counter
from concurrent.futures import ThreadPoolExecutor

from table import CERTIFIED, FAIL_OVER, PREFIX, SHARDED, Cell, expect, outcome_of, refused, row

FAR_AHEAD = "2099-01-01T00:00:00Z"


@row(mishap=FAIL_OVER)
def acknowledged_write_survives(cell: Cell) -> None:
    """An acknowledged write survives the loss of the leader, and one that was refused never takes place."""
    outcomes = {}
    for number in cell.across_fail_over():
        key = cell.name(f"k{number}")
        outcomes[key] = outcome_of(cell.client.set, key, "v")
    stored = cell.other.list(cell.name("k"))
    expect(outcomes[key], "ok")
    for key, outcome in outcomes.items():
        if outcome != "outcome_unknown":
            assert (key in stored) == (outcome == "ok"), f"{key} was {outcome}, and the store has {list(stored)}"


@row(mishap=FAIL_OVER)
def retried_write_counts_once(cell: Cell) -> None:
    """A write takes effect once, however often the client retries it."""
    key = cell.name("count")
    cell.other.set(key, "0")
    outcomes = Counter(outcome_of(cell.client.increment, key) for _ in cell.across_fail_over())
    total = int(cell.other.get(key) or "")
    assert 2 <= outcomes["ok"] <= total <= outcomes["ok"] + outcomes["outcome_unknown"], f"{total} after {outcomes}"


@row(SHARDED)
def one_of_competing_writes_wins(cell: Cell) -> None:
    """Writes take effect one after the other, so of those that require the same version only one succeeds."""
    key, values = cell.name("k"), ["a", "b", "c"]
    cell.other.set(key, "first")
    version = cell.client.version(key)
    with ThreadPoolExecutor() as pool:
        outcomes = list(pool.map(lambda value: outcome_of(cell.client.replace, key, value, version=version), values))
    expect(sorted(outcomes), ["condition_failed", "condition_failed", "ok"])
    expect(cell.other.get(key), values[outcomes.index("ok")])


@row(SHARDED)
def transaction_takes_effect_whole(cell: Cell) -> None:
    """A transaction changes its keys, publishes its messages and cancels its timers in one record of the log."""
    old, new, topic = cell.tagged("k.old"), cell.tagged("k.new"), cell.tagged("t")
    cell.other.set(old, "1")
    cell.other.schedule(topic, "late", name="reminder", at=FAR_AHEAD)
    cell.client.transaction(
        absent=[new],
        versions={old: cell.other.version(old)},
        sets={new: "2"},
        deletes=[old],
        messages={topic: "moved"},
        cancels={topic: "reminder"},
    )
    expect(cell.other.list(cell.tagged("k.")), {new: "2"})
    expect(cell.other.values(topic), ["moved"])
    expect(cell.other.timers(topic), {})
    _, *changes = cell.other.history(cell.tagged("k."))
    expect((len(changes), len({change.index for change in changes})), (2, 1))


@row()
def failed_condition_changes_nothing(cell: Cell) -> None:
    """If a condition of a transaction does not hold, none of its steps takes effect."""
    taken, topic = cell.name("k.taken"), cell.name("t")
    cell.other.set(taken, "1")
    cell.other.schedule(topic, "late", name="reminder", at=FAR_AHEAD)
    with refused("condition_failed"):
        cell.client.transaction(
            absent=[taken],
            sets={cell.name("k.new"): "2"},
            deletes=[taken],
            messages={topic: "moved"},
            cancels={topic: "reminder"},
        )
    expect(cell.other.list(cell.name("k.")), {taken: "1"})
    expect(cell.other.values(topic), [])
    expect(list(cell.other.timers(topic)), ["reminder"])


@row()
def messages_commit_together(cell: Cell) -> None:
    """A transaction publishes all its messages or none, and no reader sees one that is not committed."""
    first, second, compacted = cell.name("first"), cell.name("second"), cell.name("compacted")
    cell.other.create_topic(compacted, compact=True)
    cell.client.transaction(messages={first: "a", second: "b"})
    with refused("no_key"):
        cell.client.transaction(messages={first: "c", compacted: "without a key"})
    expect([cell.other.values(topic) for topic in (first, second, compacted)], [["a"], ["b"], []])


@row(SHARDED)
def repeated_transaction_changes_nothing(cell: Cell) -> None:
    """A transaction that is sent again with its idempotency key is not applied again."""
    key, topic = cell.tagged("k"), cell.tagged("t")
    cell.client.transaction(sets={key: "first"}, messages={topic: "once"}, idempotency_key=cell.name("order"))
    cell.other.set(key, "later")
    cell.client.transaction(sets={key: "first"}, messages={topic: "once"}, idempotency_key=cell.name("order"))
    expect((cell.other.get(key), cell.other.values(topic)), ("later", ["once"]))


@row(only=(PREFIX, CERTIFIED))
def denied_write_does_not_happen(cell: Cell) -> None:
    """A write that is refused has not taken place. A client certificate adds no right to those of the token."""
    key = cell.foreign("k")
    with refused("denied"):
        cell.client.set(key, "v")
    expect(cell.other.get(key), None)


@row(only=(PREFIX, CERTIFIED))
def denied_publish_does_not_happen(cell: Cell) -> None:
    """The same holds for a publish."""
    topic = cell.foreign("t")
    cell.other.create_topic(topic)
    with refused("denied"):
        cell.client.publish(topic, "v")
    expect(cell.other.values(topic), [])
