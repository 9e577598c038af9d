"""Builds and runs floor.c: only the messages and flushes of a replicated write, as a yardstick for this machine."""
import os
import shutil
import subprocess
from typing import Any

from lib import harness
from lib.peers import TIMEOUT_S
from lib.replicas import PORT, ROOT

from parts.comparison import FLOOR_LOADS

PROGRAM = os.path.join(harness.B, "floor")
LEADER_PORT = PORT + 430


def prepare() -> dict[str, str]:
    """Compiles it, or says why it is skipped."""
    compiler = shutil.which(os.environ.get("CC") or "cc")
    if not compiler:
        return {"skipped": "there is no C compiler: install one (Debian: gcc and libc6-dev), or name it in CC"}
    os.makedirs(harness.B, exist_ok=True)
    done = subprocess.run([compiler, "-O2", "-o", PROGRAM, os.path.join(ROOT, "bench", "loads", "floor.c")],
                          check=False, capture_output=True, text=True, timeout=TIMEOUT_S)
    return {"skipped": f"bench/loads/floor.c does not compile: {done.stderr.strip()[:200]}"} if done.returncode else {}


def measure(callers: list[int], value_bytes: int, seconds: float) -> dict[str, Any]:
    """A window for each of its loads and numbers of callers."""
    windows = []
    for load in FLOOR_LOADS:
        for count in load.callers(callers):
            words = (PROGRAM, harness.B, LEADER_PORT, count, load.connections(count), value_bytes, seconds)
            done = subprocess.run(
                list(map(str, words)), check=False, capture_output=True, text=True, timeout=seconds + TIMEOUT_S)
            if done.returncode:
                raise RuntimeError(done.stderr.strip() or f"floor ended with exit code {done.returncode}")
            windows.append({"load": load.name, "callers": count, "ops_s": float(done.stdout)})
    return {"windows": windows}
