"""admitted.py FOLDER NAME [asyncio]: uses a key and a topic with nothing but a keyring."""

import asyncio
import sys
import uuid

from chorus_client import AsyncChorus, Chorus

folder, name, *kind = sys.argv[1:]
value = uuid.uuid4().hex


def use_threads():
    chorus = Chorus.from_keyring(folder)
    chorus.set(name, value)
    assert chorus.get(name).value == value
    chorus.publish(name, value)
    assert any(message.value == value for message in chorus.subscribe(name, from_="start"))


async def use_asyncio():
    async with AsyncChorus.from_keyring(folder) as chorus:
        await chorus.set(name, value)
        assert (await chorus.get(name)).value == value


if kind:
    asyncio.run(use_asyncio())
else:
    use_threads()
