"""What docs/operations.md promises for a cluster that was off for four days."""

from datetime import datetime, timedelta, timezone

from aged_clusters import ReturnedReplica
from clusters import eventually
from operations import time_of
from table import CONFIRMING, RETURNED, UNCONFIRMED, Cell, expect, refused, row


@row(only=(RETURNED,))
def harmless_step_is_accepted(cell: Cell) -> None:
    """If no key expires and no timer fires, the cluster catches up by itself, and keeps its messages."""
    topic = cell.name("t")
    cell.client.publish(topic, "new")
    age = datetime.now(timezone.utc) - time_of(cell.other.read(topic)[0].time)
    assert abs(age) < timedelta(hours=1), age
    expect(cell.client.values("messages"), ["old"])


@row(only=(UNCONFIRMED,))
def unconfirmed_clocks_refuse_a_publish(cell: Cell) -> None:
    """A message would get an old date."""
    cell.client.needs("passing_refusals")
    with refused("clock_lag"):
        cell.client.publish("messages", "new")
    expect(cell.client.values("messages"), ["old"])


@row(only=(UNCONFIRMED,))
def unconfirmed_clocks_serve_no_expired_key(cell: Cell) -> None:
    """A key that has expired by the clocks is neither served nor deleted. Other keys work."""
    with refused("clock_lag"):
        cell.client.get("expiring")
    cell.other.set(cell.name("k"), "v")
    expect(cell.client.get(cell.name("k")), "v")


@row(only=(CONFIRMING,))
def operator_accepts_the_clocks(cell: Cell) -> None:
    """The check fails until one command, which first says what will expire, accepts the clocks."""
    with refused("invalid") as refusal:
        cell.client.accept_clocks(confirmed=False)
    assert "deletes 1 key" in refusal.message, refusal.message
    assert not cell.cluster_as(ReturnedReplica).passes_check()
    cell.client.accept_clocks(confirmed=True)
    cell.other.publish("messages", "new")
    expect((cell.other.get("expiring"), cell.other.values("messages")), (None, ["old", "new"]))
    eventually("the check passes", cell.cluster_as(ReturnedReplica).passes_check)
