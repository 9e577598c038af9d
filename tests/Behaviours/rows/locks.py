"""The promise to holders of locks in docs/guarantees.md."""

from table import SHARDED, Cell, expect, refused, row


@row(SHARDED)
def former_holder_is_fenced(cell: Cell) -> None:
    """Each holder gets a higher fencing token, which is accepted only while that holder has the lock."""
    lock, key = cell.tagged("lock"), cell.tagged("k")
    first, second = (cell.client.lock(lock, fenced_key=key) for _ in range(2))
    assert first < second, f"the token {second} has followed {first}"
    with refused("condition_failed"):
        cell.client.transaction(versions={lock: second}, sets={key: "too late"})
    expect(cell.other.get(key), "held")
