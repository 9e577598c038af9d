"""A cursor is "ID_0.5.7": the id of a topic, and the next offset in each partition.

That of a compacted topic may end with "_r" or "_l". Only this file knows that form.
"""

import re


def offsets_of(cursor: str) -> list[int]:
    """Empty if the text is no cursor of all partitions."""
    found = re.fullmatch(r"\d+_(\d+(?:\.\d+)*)(?:_[rl])?", cursor)
    return [int(offset) for offset in found[1].split(".")] if found else []


def with_offsets(cursor: str, offsets: list[int]) -> str:
    """Another place in the same topic."""
    return re.sub(r"_[\d.]+", "_" + ".".join(map(str, offsets)), cursor)


class PartitionCursors:
    """The cursors after the messages of one partition, which share all other offsets."""

    def __init__(self, cursor: str, partition: int) -> None:
        self.partition = partition
        rest = cursor.partition("_")[2].split(".", partition)[-1]
        self._before = cursor.removesuffix(rest)
        self._after = rest.lstrip("0123456789")

    def after(self, offset: int) -> str:
        return f"{self._before}{offset + 1}{self._after}"


def has_reached(cursor: str, other: str) -> bool:
    offsets = offsets_of(cursor)
    goals = offsets_of(other)
    return len(offsets) == len(goals) and all(offset >= goal for offset, goal in zip(offsets, goals, strict=True))


def awaits_replacements(cursor: str) -> bool:
    """Whether compaction has removed messages before the cursor in favour of some that follow it."""
    return cursor.endswith("_r")
