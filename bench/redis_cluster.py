"""Redis Cluster's resharding under load, for bench/shards: two masters with two replicas each, all flushing every write.

A master answers after its own flush and does not wait for its replicas, so a write promises less than one to Chorus.
The keys lie in 1,024 of Redis' slots, as many as Chorus has, because each slot that moves costs Redis a round of all its servers.
"""
import asyncio
import binascii
import contextlib
import os
import random
import subprocess
import time

from harness import Cluster
from replicas import PORT, wait

SLOTS, USED_SLOTS = 16384, 1024
TAGS = {binascii.crc_hqx(b"%d" % number, 0) % SLOTS: b"%d" % number for number in range(1 << 17)}
PORTS = [PORT + 500 + number for number in range(6)]
Stream = tuple[asyncio.StreamReader, asyncio.StreamWriter]


def version() -> str:
    words = subprocess.run(["redis-server", "--version"], check=True, stdout=subprocess.PIPE, text=True).stdout.split()
    return f"Redis {words[2].removeprefix('v=')}"


def cli(port: int, *words: object) -> str:
    command = ["redis-cli", "-p", f"{port}", *map(str, words)]
    return subprocess.run(command, check=False, capture_output=True, text=True, timeout=60).stdout.strip()


def key_of(number: int) -> bytes:
    return b"{%s}%d" % (TAGS[number % USED_SLOTS], number)


def encode(*words: bytes) -> bytes:
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words)


class Load:
    """Callers with one write outstanding each, which follow MOVED and ASK."""

    def __init__(self, keys: int, value: bytes) -> None:
        self.keys, self.value, self.owners = keys, value, [PORTS[0]] * SLOTS
        self.writes, self.longest = 0, 0.0

    async def call(self) -> None:
        streams = {port: await asyncio.open_connection("127.0.0.1", port) for port in PORTS[:2]}
        while True:
            began = time.monotonic()
            await self.write(streams, random.randrange(self.keys))
            self.writes, self.longest = self.writes + 1, max(self.longest, time.monotonic() - began)

    async def write(self, streams: dict[int, Stream], number: int) -> None:
        key, slot = key_of(number), number % USED_SLOTS
        port, asks = self.owners[slot], False
        while True:
            reader, writer = streams[port]
            writer.write((encode(b"ASKING") if asks else b"") + encode(b"SET", key, self.value))
            if asks:
                await reader.readline()
            answer = await reader.readline()
            if answer.startswith(b"+"):
                return
            if not answer.startswith((b"-MOVED", b"-ASK")):
                raise RuntimeError(f"Redis answered {answer!r}")
            port, asks = int(answer.rsplit(b":", 1)[1]), answer.startswith(b"-ASK")
            if not asks:
                self.owners[slot] = port


async def measure(load: Load, callers: int, seconds: float, command: list[str]) -> tuple[float, list[float], list[float]]:
    async def move() -> None:
        if await (await asyncio.create_subprocess_exec(*command, stdout=subprocess.DEVNULL)).wait():
            raise RuntimeError("redis-cli could not reshard")

    tasks = [asyncio.create_task(load.call()) for _ in range(callers)]
    await asyncio.sleep(2)
    times, rates, waits = [], [], []
    for phase in asyncio.sleep(seconds), move(), asyncio.sleep(seconds):
        load.writes, load.longest, began = 0, 0.0, time.monotonic()
        await phase
        times.append(time.monotonic() - began)
        rates.append(load.writes / times[-1])
        waits.append(load.longest * 1000)
    for task in tasks:
        if task.done():
            task.result()
        task.cancel()
    return times[1], rates, waits


def reshard(keys: int, value_bytes: int, callers: int, seconds: float) -> tuple[float, list[float], list[float]]:
    """Moves half of the keys. Returns its seconds, and writes a second and longest wait in ms before, during and after it."""
    servers, value = Cluster("redis-cluster"), b"v" * value_bytes
    with contextlib.ExitStack() as stack:
        stack.callback(servers.stop)
        for port in PORTS:
            os.mkdir(f"{servers.dir}/{port}")
            servers.sp("redis-server", "--bind", "127.0.0.1", "--port", port, "--dir", port, "--cluster-enabled", "yes", "--save", "",
                       "--appendonly", "yes", "--appendfsync", "always", "--cluster-allow-replica-migration", "no")
        wait(lambda: all(cli(port, "ping") == "PONG" for port in PORTS), "Redis does not start")
        cli(PORTS[0], "cluster", "addslotsrange", 0, SLOTS - 1)
        for port in PORTS[1:]:
            cli(PORTS[0], "cluster", "meet", "127.0.0.1", port)
        ids = [cli(port, "cluster", "myid") for port in PORTS[:2]]
        wait(lambda: all(cli(port, "cluster", "replicate", ids[port % 2 - PORTS[0] % 2]) == "OK" for port in PORTS[2:]),
             "the Redis servers do not find each other")
        wait(lambda: all("cluster_state:ok" in cli(port, "cluster", "info") for port in PORTS)
             and all("master_link_status:up" in cli(port, "info", "replication") for port in PORTS[2:]), "the Redis cluster is not up")
        subprocess.run(["redis-cli", "-p", f"{PORTS[0]}", "--pipe"], check=True, stdout=subprocess.DEVNULL, timeout=600,
                       input=b"".join(encode(b"SET", key_of(number), value) for number in range(keys)))
        command = ["redis-cli", "--cluster", "reshard", f"127.0.0.1:{PORTS[0]}", "--cluster-from", ids[0], "--cluster-to", ids[1],
                   "--cluster-slots", f"{USED_SLOTS // 2}", "--cluster-pipeline", "100", "--cluster-yes"]
        return asyncio.run(asyncio.wait_for(measure(Load(keys, value), callers, seconds, command), 900))
