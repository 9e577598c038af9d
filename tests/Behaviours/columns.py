"""The columns of the table. Each is a process that gets calls, and sends their results, as lines of JSON."""

import itertools
import json
import subprocess
import sys
import threading
from concurrent.futures import Future
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from clusters import PATIENCE_SECONDS, ROOT

ADAPTERS = Path(__file__).parent / "adapters"
DOTNET_ADAPTERS = ADAPTERS / "dotnet/bin/Release/net11.0/Adapters.dll"

SHELL, DOTNET, JAVASCRIPT, PYTHON, ASYNCIO = "shell", "dotnet", "javascript", "python", "asyncio"
HTTP, KAFKA, MEMCACHED = "http", "kafka", "memcached"


@dataclass(frozen=True)
class Column:
    title: str
    command: tuple[str | Path, ...]


def in_python(module: str, interpreter: str | Path = sys.executable) -> tuple[str | Path, ...]:
    return (interpreter, "-B", ADAPTERS / "serve.py", module)


def in_node(clients: Path = ROOT / "clients") -> tuple[str | Path, ...]:
    return ("node", ADAPTERS / "javascript.mjs", clients / "javascript/src/index.js")


COLUMNS = {
    SHELL: Column("`Client`", in_python("shell")),
    DOTNET: Column(".NET", ("dotnet", DOTNET_ADAPTERS, DOTNET)),
    JAVASCRIPT: Column("JavaScript", in_node()),
    PYTHON: Column("Python", in_python("python_blocking")),
    ASYNCIO: Column("asyncio", in_python("python_asyncio", ROOT / "artifacts/aiohttp/bin/python3")),
    HTTP: Column("HTTP", in_python("plain_http")),
    KAFKA: Column("Kafka", ("dotnet", DOTNET_ADAPTERS, KAFKA)),
    MEMCACHED: Column("memcached", in_python("memcached", "/usr/bin/python3")),
}


class Adapter:
    """The process of a column. It serves many calls at once, and begins by listing its operations."""

    def __init__(self, name: str, command: tuple[str | Path, ...], folder: Path) -> None:
        self.name = name
        self._log = folder / f"{name}.log"
        self._numbers = itertools.count(1)
        self._sending = threading.Lock()
        self._greeting: Future[dict[str, Any]] = Future()
        self._waiting = {0: self._greeting}
        with open(self._log, "ab") as log:
            self._process = subprocess.Popen(
                command, cwd=folder, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, encoding="utf-8"
            )
        threading.Thread(target=self._receive, daemon=True).start()

    def operations(self) -> set[str]:
        return set(self._greeting.result(PATIENCE_SECONDS)["result"])

    def call(self, request: dict[str, Any]) -> dict[str, Any]:
        """Returns a reply with `result`, with `refusal`, or with `crash` for any other exception."""
        assert self._process.stdin
        reply: Future[dict[str, Any]] = Future()
        with self._sending:
            number = next(self._numbers)
            self._waiting[number] = reply
            print(json.dumps({"id": number, **request}), file=self._process.stdin, flush=True)
        return reply.result(PATIENCE_SECONDS)

    def stop(self) -> None:
        self._process.kill()
        self._process.wait()

    def _receive(self) -> None:
        assert self._process.stdout
        for line in self._process.stdout:
            reply = json.loads(line)
            self._waiting.pop(reply["id"]).set_result(reply)
        ended = ChildProcessError(f"the adapter {self.name} has ended: {self._log.read_text()[-2000:]}")
        for waiting in list(self._waiting.values()):
            waiting.set_exception(ended)
