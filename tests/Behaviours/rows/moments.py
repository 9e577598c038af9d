"""The rules of "Moments" in docs/past.md. Each is a row for every call that takes a moment."""

import json
import re
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from datetime import datetime, timedelta, timezone
from threading import Event

from aged_clusters import IdleReplica, LaggingReplica
from operations import Client, text_of, time_of
from table import ADMIN, IDLE, LAGGING, LOGGER, PREFIX, SHARDED, UNCONFIRMED, Cell, expect, now, refused, row

A_TIME = r"\d{4}-\d\d-\d\dT[\d:.]+Z"


@dataclass(frozen=True)
class Scene:
    """A key and a topic with one name, each written twice. `between` is a time between the first and second writes."""

    name: str
    between: str
    other: Client


def set_scene(cell: Cell, word: str = "twice", *, margin_seconds: float = 0) -> Scene:
    """While the log's time is wrong, a time is converted only to within a second, which needs a margin."""
    name = cell.name(word)
    cell.other.set(name, "1")
    cell.other.publish(name, "1")
    time.sleep(margin_seconds)
    between = now()
    time.sleep(margin_seconds)
    cell.other.set(name, "2")
    cell.other.publish(name, "2")
    if cell.setting == LOGGER:
        cell.await_logger(name)
    return Scene(name, between, cell.other)


def first_offset(scene: Scene) -> int:
    return next((message.offset for message in scene.other.read(scene.name)), 2)


# Each use of a moment returns how many of the two writes it has found to lie before that moment.
Use = Callable[[Client, Scene, str], int]


def get_at(client: Client, scene: Scene, moment: str) -> int:
    return int(client.get(scene.name, at=moment) or 0)


def list_at(client: Client, scene: Scene, moment: str) -> int:
    return int(client.list(scene.name, at=moment).get(scene.name, 0))


def history_from(client: Client, scene: Scene, moment: str) -> int:
    return 2 - len(client.history(scene.name, from_=moment))


def history_to(client: Client, scene: Scene, moment: str) -> int:
    return len(client.history(scene.name, to=moment))


def watch_from(client: Client, scene: Scene, moment: str) -> int:
    """A watch that goes on. It would wait for ever after the second write."""
    return int(client.watch_since(scene.name, from_=moment)[0].value or 0) - 1


def read_from(client: Client, scene: Scene, moment: str) -> int:
    return 2 - len(client.read(scene.name, from_=moment))


def read_to(client: Client, scene: Scene, moment: str) -> int:
    return len(client.read(scene.name, to=moment))


def consume_from(client: Client, scene: Scene, moment: str) -> int:
    """A new consumer. It too would wait for ever after the second write."""
    consumer = f"{scene.name}.consumer"
    return int(client.consume(scene.name, consumer, count=1, from_=moment)[0]) - 1


def trim(client: Client, scene: Scene, moment: str) -> int:
    client.trim(scene.name, before=moment)
    return first_offset(scene)


def reset(client: Client, scene: Scene, moment: str) -> int:
    consumer = f"{scene.name}.consumer"
    scene.other.reset(scene.name, consumer, to="start")
    client.reset(scene.name, consumer, to=moment)
    scene.other.publish(scene.name, "3")
    return int(scene.other.consume(scene.name, consumer, count=1)[0]) - 1


OF_KEYS: tuple[Use, ...] = (get_at, list_at, history_from, history_to)
CHANGING: tuple[Use, ...] = (trim, reset)
WAITING: tuple[Use, ...] = (watch_from, consume_from)
ALL: tuple[Use, ...] = (*OF_KEYS, read_from, read_to, *CHANGING)


Rule = Callable[[Cell, Use], None]


def rule(uses: tuple[Use, ...], *settings: str) -> Callable[[Rule], Rule]:
    """Adds a row for each use. As in the other rows, only reads run at a Logger and in a sharded store."""

    def add(check: Rule) -> Rule:
        for use in uses:

            def check_use(cell: Cell, use: Use = use) -> None:
                check(cell, use)

            check_use.__name__ = f"{use.__name__}_{check.__name__}"
            left_out = (LOGGER, SHARDED) if use in CHANGING else ()
            row(only=tuple(one for one in settings if one not in left_out))(check_use)
        return check

    return add


def in_an_hour() -> str:
    return text_of(datetime.now(timezone.utc) + timedelta(hours=1))


@rule(WAITING, ADMIN, PREFIX, LAGGING)
@rule(ALL, ADMIN, PREFIX, LOGGER, SHARDED, LAGGING)
def goes_by_the_clocks(cell: Cell, use: Use) -> None:
    """A time, in any zone, lies between the writes before and after it, also while the log's time is wrong."""
    if cell.setting == LAGGING:
        cell.client.needs("checked_moments")
    scene = set_scene(cell, margin_seconds=1.5 if cell.setting == LAGGING else 0)
    in_tokyo = time_of(scene.between).astimezone(timezone(timedelta(hours=9)))
    expect(use(cell.client.in_zone("America/Los_Angeles"), scene, text_of(in_tokyo)), 1)


@rule((*ALL, *WAITING), PREFIX)
def needs_a_zone(cell: Cell, use: Use) -> None:
    """A time without a zone is refused, and the error spells it with one."""
    scene = set_scene(cell)
    clock = scene.between.split(".")[0]
    with refused("invalid") as refusal:
        use(cell.client.in_zone("Europe/Berlin"), scene, clock)
    assert f"{clock}Z" in refusal.message, refusal.message
    expect(first_offset(scene), 0)


@rule(ALL, PREFIX, LOGGER)
def takes_now_and_ages(cell: Cell, use: Use) -> None:
    """An age counts back from the present, and `now` comes after every acknowledged write."""
    cell.client.needs("text_moments")
    expect(use(cell.client, set_scene(cell), "10m ago"), 0)
    expect(use(cell.client, set_scene(cell, "again"), "now"), 2)
    # A slow call only moves the moment further from the first write.
    assert use(cell.client, set_scene(cell, "recent", margin_seconds=0.2), "100ms") >= 1


@rule(WAITING, PREFIX)
@rule(ALL, PREFIX, LOGGER, SHARDED)
def refuses_the_future(cell: Cell, use: Use) -> None:
    """A time that has not come is refused, and nothing is removed."""
    cell.client.needs("checked_moments")
    scene = set_scene(cell)
    with refused("invalid") as refusal:
        use(cell.client, scene, in_an_hour())
    assert "has not come" in refusal.message, refusal.message
    expect(first_offset(scene), 0)


@rule((*OF_KEYS, watch_from), ADMIN, LOGGER)
def refuses_an_index_ahead(cell: Cell, use: Use) -> None:
    """A Unix time that was meant as a time is no index of the log, and the error says how to write it."""
    with refused("invalid") as refusal:
        use(cell.client, set_scene(cell), "1896091200")
    assert "@1896091200" in refusal.message, refusal.message


@rule((read_from, trim), PREFIX)
def refuses_an_offset_ahead(cell: Cell, use: Use) -> None:
    """Nor is it an offset of a topic."""
    cell.client.needs("checked_moments")
    scene = set_scene(cell)
    with refused("invalid", "wrong_offset") as refusal:
        use(cell.client, scene, "1896091200")
    assert "@1896091200" in refusal.message, refusal.message
    expect(first_offset(scene), 0)


@rule((*ALL, *WAITING), LAGGING)
def refuses_a_skipped_time(cell: Cell, use: Use) -> None:
    """A time around which the clocks were set is refused, and the error names times that work."""
    cell.client.needs("checked_moments")
    scene = set_scene(cell)
    with refused("time_uncertain") as refusal:
        use(cell.client, scene, cell.cluster_as(LaggingReplica).skipped_time)
    for named in re.findall(A_TIME, refusal.message)[-2:]:
        expect(use(cell.client, set_scene(cell, re.sub(r"\D", "", named)), named), 0)


@row(only=(IDLE,))
def lost_past_names_a_moment_that_works(cell: Cell) -> None:
    """`not_kept` names the first moment at which the same question is answered."""
    with refused("not_kept") as refusal:
        cell.client.get("old", at="1")
    named = re.search(r"Ask for (\S+) or later", refusal.message)
    assert named, refusal.message
    expect(cell.client.get("old", at=named[1]), "value")


@row(only=(IDLE,))
def settled_past_of_keys_costs_no_write(cell: Cell) -> None:
    """Neither the present nor a time before the last write adds a record to the log."""
    idle = cell.cluster_as(IdleReplica)
    end = idle.last_index()
    expect(cell.client.get("old", at=idle.settled_time), "value")
    expect([change.value for change in cell.client.history("new", from_=idle.settled_time)], ["value"])
    expect(idle.last_index(), end)


@row(only=(IDLE,))
def settled_past_of_topics_costs_no_write(cell: Cell) -> None:
    """The same for messages."""
    idle = cell.cluster_as(IdleReplica)
    end = idle.last_index()
    expect(cell.client.values("messages", to=idle.settled_time), ["old"])
    expect(cell.client.values("messages", from_=idle.settled_time), ["new"])
    expect(idle.last_index(), end)


def check_consecutive_ranges(write: Callable[[str], None], read: Callable[[str, str], list[str | None]]) -> None:
    is_over = Event()

    def keep_writing() -> list[str]:
        values: list[str] = []
        while not is_over.wait(0.02):
            values.append(str(len(values)))
            write(values[-1])
        return values

    times, found = [now()], []
    with ThreadPoolExecutor() as pool:
        writer = pool.submit(keep_writing)
        try:
            for _ in range(3):
                times.append(text_of(datetime.now(timezone.utc) + timedelta(milliseconds=300)))
                found.append(read(*times[-2:]))
        finally:
            is_over.set()
        written = writer.result()
    times.append(now())
    found.append(read(*times[-2:]))
    expect([value for values in found for value in values], written)
    expect(read(*times[:2]), found[0])


@row(LOGGER, SHARDED)
def consecutive_histories_have_each_write_once(cell: Cell) -> None:
    """A range that ends at the present, or a moment ahead of it, is complete, and never changes."""
    key = cell.name("k")
    cell.client.needs("history")
    check_consecutive_ranges(
        lambda value: cell.other.set(key, value),
        lambda from_, to: [change.value for change in cell.client.history(key, from_=from_, to=to)],
    )


@row(LOGGER, SHARDED)
def consecutive_reads_have_each_message_once(cell: Cell) -> None:
    """The same for messages."""
    topic = cell.name("t")
    cell.client.needs("checked_moments")
    cell.other.publish(topic, "earlier")
    cell.await_logger(topic)
    check_consecutive_ranges(
        lambda value: cell.other.publish(topic, value),
        lambda from_, to: cell.client.values(topic, from_=from_, to=to),
    )


@row()
def timer_needs_a_zone(cell: Cell) -> None:
    """A timer is due at the time that its text says in any zone, and a text without one is refused."""
    topic, due = cell.name("t"), in_an_hour()
    client = cell.client.in_zone("America/Los_Angeles")
    client.schedule(topic, "v", name="zoned", at=due)
    expect(cell.other.timers(topic), {"zoned": time_of(due)})
    with refused("invalid"):
        client.schedule(topic, "v", name="bare", at=due.removesuffix("Z"))


@row(only=(ADMIN, LAGGING))
def restore_needs_a_time_that_its_source_has_reached(cell: Cell) -> None:
    """A restore ends at the last write before its time. It refuses a later time than its backup is known to have."""
    cell.client.needs("restore")
    scene = set_scene(cell, margin_seconds=1.5)
    first, second = (change.index for change in cell.other.history(scene.name))
    backup = str(cell.cluster.folder / cell.name("backup"))
    cell.cluster.run("backup", "-out", backup)
    assert first <= cell.client.restore(backup, to=scene.between) < second
    with refused("invalid"):
        cell.client.in_zone("Europe/Berlin").restore(backup, to=scene.between.removesuffix("Z"))
    with refused("not_there") as refusal:
        cell.client.restore(backup, to="1896091200")
    assert "@1896091200" in refusal.message, refusal.message
    time.sleep(1.5)
    with refused("not_reached") as refusal:
        cell.client.restore(backup, to=now())
    assert cell.client.restore(backup, to=re.findall(r"-to (\d+)", refusal.message)[0]) >= second


@row(only=(LAGGING,))
def boot_takes_moments_as_a_restore_does(cell: Cell) -> None:
    """A cluster that is started from a backup has the state at the time, which needs a zone and must be reached."""
    cell.client.needs("boot")
    scene = set_scene(cell, margin_seconds=1.5)
    backup = str(cell.cluster.folder / cell.name("backup"))
    cell.cluster.run("backup", "-out", backup)
    port, key = cell.cluster_as(LaggingReplica).spare_port, scene.name
    with refused("invalid"):
        cell.client.in_zone("Europe/Berlin").boot(backup, to=scene.between.removesuffix("Z"), port=port, key=key)
    time.sleep(1.5)
    with refused("restore_failed") as refusal:
        cell.client.boot(backup, to=now(), port=port, key=key)
    assert "is known to be complete only up to" in refusal.message, refusal.message
    expect(cell.client.boot(backup, to=scene.between, port=port, key=key), "1")


@row(only=(ADMIN,))
def salvage_takes_moments_as_a_restore_does(cell: Cell) -> None:
    """It prints the messages after the time, which needs a zone and must be reached."""
    cell.client.needs("salvage")
    scene = set_scene(cell)
    cell.await_logger(scene.name)
    folder = str(cell.cluster.folder / "data/log")
    expect(cell.client.salvage(folder, scene.name, to=scene.between), ["2"])
    with refused("invalid"):
        cell.client.in_zone("Europe/Berlin").salvage(folder, scene.name, to=scene.between.removesuffix("Z"))
    with refused("failed") as refusal:
        cell.client.salvage(folder, scene.name, to=in_an_hour())
    assert "is known to be complete only up to" in refusal.message, refusal.message


@row(only=(ADMIN, LAGGING))
def dump_prints_times_that_commands_take(cell: Cell) -> None:
    """A dump from a time begins with the next write, and a restore to the time that it prints ends before that."""
    cell.client.needs("dump")
    scene = set_scene(cell, margin_seconds=1.5)
    first, second = (change.index for change in cell.other.history(scene.name))
    backup = str(cell.cluster.folder / cell.name("backup"))
    cell.cluster.run("backup", "-out", backup)
    index, printed = cell.client.dump(backup, key=scene.name, from_=scene.between)[0]
    expect(index, second)
    assert first <= cell.client.restore(backup, to=printed) < second
    flags = ["-dry-run", "-o=json", f"-to={index}", "-id=new", f"-data={backup}.node"]
    expect(json.loads(cell.cluster.run("restore", backup, *flags))["time"][:19], printed[:19])
    with refused("invalid"):
        cell.client.in_zone("Europe/Berlin").dump(backup, key=scene.name, from_=scene.between.removesuffix("Z"))


@row(only=(UNCONFIRMED,))
def present_serves_no_expired_key(cell: Cell) -> None:
    """`now` is no way round the guard for a large lag."""
    with refused("clock_lag"):
        cell.client.get("expiring", at="now")
