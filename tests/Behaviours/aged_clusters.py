"""Clusters of one replica with a past that the shared ones cannot have: a wrong clock, or a log that was cut."""

import json
import time
from datetime import datetime, timedelta, timezone
from pathlib import Path
from typing import Any

from clusters import FIRST_PORTS, Cluster, Server, eventually

FAKETIME = next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"), None)


def text_of_now(offset: timedelta = timedelta()) -> str:
    return (datetime.now(timezone.utc) + offset).isoformat(timespec="milliseconds").replace("+00:00", "Z")


class SingleReplica(Cluster):
    def __init__(self, folder: Path, offset: int) -> None:
        self._replica = Server("node0", offset)
        super().__init__(folder, [self._replica])

    def passes_check(self) -> bool:
        try:
            self.run("status", "-check")
        except ChildProcessError:
            return False
        return True

    def last_index(self) -> int:
        return self._status()["last_index"]

    def _start_behind(self, offset: str) -> None:
        self._set_clock(offset)
        self._replica.variables = {
            "LD_PRELOAD": str(FAKETIME),
            "FAKETIME_TIMESTAMP_FILE": str(self.folder / "clock"),
            "FAKETIME_CACHE_DURATION": "1",
            "FAKETIME_DONT_FAKE_MONOTONIC": "1",
            # With this workaround of libfaketime, every timed wait ends at once.
            "FAKETIME_FORCE_MONOTONIC_FIX": "0",
        }
        self._start_replica(self._replica)
        self._await_ready(self.replicas)
        self.run("publish", "messages", "old")

    def _set_clock(self, offset: str) -> None:
        (self.folder / "clock.new").write_text(offset, encoding="utf-8")
        (self.folder / "clock.new").replace(self.folder / "clock")

    def _status(self) -> dict[str, Any]:
        return self._replica.get("/status")["nodes"][0]


class LaggingReplica(SingleReplica):
    """Its clock was corrected by a quarter of an hour, which the time of its log takes an hour to follow."""

    def __init__(self, folder: Path, offset: int, *, spare_offset: int) -> None:
        super().__init__(folder, offset)
        # For a cluster that is restored from this one.
        self.spare_port = FIRST_PORTS["port"] + spare_offset

    def start(self) -> None:
        self._start_behind("-15m")
        self._set_clock("+0")
        self.skipped_time = text_of_now(-timedelta(minutes=5))
        eventually("the log lags", lambda: self._status()["clock_ahead_ms"] > 60_000)


class ReturnedReplica(SingleReplica):
    """It was off for four days. It has the topic "messages", and may have a key "expiring" that had two days left."""

    def __init__(self, folder: Path, offset: int, *, has_expiring_key: bool) -> None:
        super().__init__(folder, offset)
        self._has_expiring_key = has_expiring_key

    def start(self) -> None:
        self._start_behind("-4d")
        if self._has_expiring_key:
            self.run("set", "expiring", "value", "-ttl", "2d")
        self._replica.kill()
        self._replica.variables = {}
        self._start_replica(self._replica)
        self._await_ready(self.replicas)
        if self._has_expiring_key:
            eventually("the check fails", lambda: not self.passes_check())


class IdleReplica(SingleReplica):
    """Its log was cut, and no row writes to it.

    The key "old" and the message "old" of the topic "messages" are from before the cut. Those called "new" are from
    after `settled_time`.
    """

    def start(self) -> None:
        self._start_replica(self._replica, "-snapshot", "2M", "-keep", "1M", "-keepfor", "1")
        self._await_ready(self.replicas)
        self.run("txn", "set old value", "publish messages old")
        lines = (json.dumps({"key": f"ballast{number}", "value": "x" * 500_000}) + "\n" for number in range(2))
        (self.folder / "ballast.jsonl").write_text("".join(lines), encoding="utf-8")
        # The cut depends on the bytes that are written, so a busy machine may take any time.
        assert any(self._is_cut_after_more() for _ in range(200)), "the log is not cut"
        self._replica.kill()
        # With the default limits, no further part is cut.
        self._start_replica(self._replica)
        self.run("set", "restarted", "yes")
        time.sleep(0.01)
        self.settled_time = text_of_now()
        self.run("txn", "set new value", "publish messages new")

    def _is_cut_after_more(self) -> bool:
        self.run("import", "-file", "ballast.jsonl")
        return not self._replica.get("/history?key=old")
