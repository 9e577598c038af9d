"""The load of client_sending.py: client_load.py CLIENTS KEYRING TOPIC CALLERS CALLS_EACH SIZE KEYS"""
import asyncio
import importlib
import json
import sys
import time
from pathlib import Path


def usage() -> dict[str, float]:
    # The figure of getrusage begins at that of the parent process.
    peak_kib = int(Path("/proc/self/status").read_text().split("VmHWM:")[1].split()[0])
    return {"seconds": time.monotonic(), "cpu": time.process_time(), "kib": peak_kib}


async def main() -> None:
    async def publish_all(caller: int) -> int:
        key = str(caller * keys // callers) if keys else None
        failures = 0
        for _ in range(calls_each):
            try:
                await chorus.publish(topic, value, key=key)
            except package.ChorusError:
                failures += 1
        return failures

    clients, keyring, topic = sys.argv[1:4]
    callers, calls_each, size, keys = map(int, sys.argv[4:])
    sys.path[0] = f"{clients}/python"
    package = importlib.import_module("chorus_client")
    value = "x" * size
    async with package.AsyncChorus.from_keyring(keyring) as chorus:
        await chorus.publish(topic, value)
        start = usage()
        failures = sum(await asyncio.gather(*(publish_all(caller) for caller in range(callers))))
        print(json.dumps({"failures": failures, **{name: used - start[name] for name, used in usage().items()}}))


asyncio.run(main())
