"""What the asyncio client does differently. test_client.py covers the logic that both clients share."""

import asyncio
import gc
import logging
import os
import socket
import subprocess
import sys
import threading
import time
import unittest
import uuid
import warnings
from contextlib import closing
from pathlib import Path
from unittest.mock import patch

from chorus_client import AsyncChorus, ChorusError
from chorus_client._servers import Servers
from chorus_client._threads import ThreadMailbox, complete

URL = os.environ["CHORUS_URL"]
logging.getLogger("chorus_client").disabled = True
logging.getLogger("asyncio").setLevel(logging.ERROR)


def count_sockets():
    return sum(path.is_socket() for path in Path("/dev/fd").iterdir())


async def until(condition):
    for _ in range(1200):
        if condition():
            return
        await asyncio.sleep(0.05)
    raise TimeoutError


class OldestPythonTests(unittest.TestCase):
    """This file runs with the oldest Python that the package supports."""

    def test_a_wait_of_a_thread_ends_although_its_time_is_over_before_it_begins(self):
        for timeout in 20_000 * [0] + 1_000 * [1e-9]:
            self.assertIsNone(complete(ThreadMailbox().get(timeout)))


class AsyncTests(unittest.IsolatedAsyncioTestCase):
    async def asyncSetUp(self):
        self.name = f"{{py}}/{uuid.uuid4()}"
        self.chorus = AsyncChorus(URL)
        self.addAsyncCleanup(self.chorus.close)
        self.addCleanup(patch.stopall)
        patch("chorus_client._worker.WAIT_SECONDS", 0.2).start()

    def count_requests(self, route):
        spy = patch.object(Servers, "resume", autospec=True, side_effect=Servers.resume).start()
        return lambda: sum(route in call.args[1].request.path for call in spy.call_args_list)

    async def test_a_large_body_causes_no_warning(self):
        with warnings.catch_warnings():
            warnings.filterwarnings("error", "Sending a large body")
            await self.chorus.publish(self.name, "\x01" * 300_000)

    def publish_all(self, values, **options):
        calls = (self.chorus.publish(self.name, value, **options) for value in values)
        return asyncio.gather(*calls, return_exceptions=True)

    async def test_keys_are_written_listed_and_watched(self):
        prefix = f"{self.name} +&ü/../"

        async def write():
            async with self.chorus.transaction() as steps:
                for key in "abc":
                    steps.set(prefix + key, 1)

        self.assertEqual((await anext(self.chorus.watch(prefix, on_connect=write))).key, prefix + "a")
        await self.chorus.delete(prefix + "a")
        self.assertIsNone(await self.chorus.get(prefix + "a"))
        self.assertEqual([entry.key async for entry in self.chorus.list(prefix, limit=1)], [prefix + "b"])

    async def test_publishes_share_a_request_which_outlasts_the_cancellation_of_the_first(self):
        await self.chorus.create_topic(self.name)
        requests = self.count_requests("/messages")
        first = asyncio.create_task(self.chorus.publish(self.name, "first"))
        others = self.publish_all(range(20))
        asyncio.get_running_loop().call_soon(first.cancel)
        self.assertEqual([place.offset for place in await others], list(range(1, 21)))
        self.assertEqual(requests(), 1)
        await self.publish_all("aaa", idempotency_key="own")
        self.assertEqual(requests(), 4)

    async def test_messages_are_read_forwards_backwards_and_from_the_last_on(self):
        async def values_of(reading):
            return [message.value async for message in reading]

        await self.publish_all("abc", key="mine")
        await self.publish_all("x", key="other")
        self.assertEqual(await values_of(self.chorus.read(self.name, keys="mine")), ["a", "b", "c"])
        newest = self.chorus.read(self.name, keys="mine", last=2)
        self.assertEqual(await values_of(newest), ["b", "c"])
        older = self.chorus.read(self.name, keys="mine", last=2, before=newest.earlier)
        self.assertEqual((await values_of(older), older.earlier), (["a"], None))
        live = self.chorus.subscribe(self.name, keys="mine", last=1)
        self.assertEqual((await anext(live)).value, "c")
        await self.publish_all("d", key="mine")
        self.assertEqual((await anext(live)).value, "d")
        self.assertEqual(await values_of(self.chorus.read(self.name, from_=newest.cursor)), ["d"])

    async def test_the_time_in_which_the_loop_is_blocked_does_not_count_against_a_burst(self):
        async def block():
            await asyncio.sleep(0)
            time.sleep(5.2)  # noqa: ASYNC251 - as a burst of a hundred thousand calls does

        async with AsyncChorus(URL, timeout=5) as chorus:
            calls = [chorus.publish(self.name, "v"), chorus.publish(self.name, "v", idempotency_key=self.name)]
            calls += [chorus.get(f"{self.name}/{number}") for number in range(300)]
            await asyncio.gather(*calls, block())

    async def test_a_bad_message_fails_alone(self):
        good, [bad] = await asyncio.gather(self.publish_all("ab"), self.publish_all("c", headers={"n": {}}))
        self.assertEqual((sorted(place.offset for place in good), bad.code), ([0, 1], "bad_request"))

    async def test_of_a_partial_batch_each_message_gets_what_is_known_of_it(self):
        place = {"partition": 0, "offset": 5}
        full = {"code": "topic_full", "status": 507}
        refusals = [{**full, "partial": True, "places": [place, None]}, {**full, "partial": True}]
        await self.chorus.create_topic(self.name)
        patch.object(Servers, "attempt", side_effect=map(ChorusError, refusals)).start()
        stored, refused = await self.publish_all("ab")
        self.assertEqual((stored.offset, refused.maybe_applied), (5, False))
        self.assertEqual([error.maybe_applied for error in await self.publish_all("ab")], [True, True])

    async def test_only_a_write_that_has_had_a_connection_is_maybe_applied(self):
        with socket.socket() as server:
            server.bind(("127.0.0.1", 0))
            for listens in (False, True):
                if listens:
                    server.listen()
                error = await self.failure_at(server, "publish", "t", 1)
                self.assertEqual(error.maybe_applied, listens)
                self.assertEqual(error.problem.get("unsent"), None if listens else "no_listener")

    async def test_a_refused_connection_is_the_cause_of_its_error(self):
        with socket.socket() as closed:
            closed.bind(("127.0.0.1", 0))
            error = await self.failure_at(closed, "get", "k")
        self.assertIsInstance(error.__cause__, ConnectionRefusedError)

    async def failure_at(self, server, method, *arguments):
        """A busy machine may use up a short timeout before the first attempt has reached the server."""
        for timeout in (2, 8, 32):
            async with AsyncChorus(f"http://127.0.0.1:{server.getsockname()[1]}", timeout=timeout) as chorus:
                with self.assertRaises(ChorusError) as caught:
                    await getattr(chorus, method)(*arguments)
            if caught.exception.maybe_applied or not isinstance(caught.exception.__cause__, TimeoutError | None):
                break
        return caught.exception

    def test_an_old_aiohttp_is_named(self):
        code = "import aiohttp, chorus_client; aiohttp.__version__ = '3.8.4'; chorus_client.AsyncChorus('http://a')"
        run = subprocess.run([sys.executable, "-B", "-c", code], capture_output=True, text=True, check=False)
        self.assertIn("ImportError: AsyncChorus needs aiohttp 3.9 or later, and this is 3.8.4", run.stderr)

    async def test_acknowledgements_share_a_request_unless_they_share_a_key(self):
        stop = asyncio.Event()

        async def handler(job, effects):
            effects.set(f"{self.name}/{job.value}", 1)
            stop.set()

        await self.publish_all("abcdd")
        requests = self.count_requests("/ack")
        await self.chorus.work(self.name, "c", handler, concurrency=5, stop=stop)
        self.assertEqual((requests(), len([one async for one in self.chorus.list(self.name)])), (2, 4))

    async def test_a_handler_is_cancelled_by_its_timeout_and_with_its_worker(self):
        events = asyncio.Queue()

        async def hang(job, effects):
            effects.set(self.name, 1)
            events.put_nowait(job.attempt)
            try:
                await asyncio.Event().wait()
            finally:
                events.put_nowait("cancelled")

        await self.chorus.publish(self.name, "a")
        working = asyncio.create_task(self.chorus.work(self.name, "c", hang, lease=3600))
        self.assertEqual(await events.get(), 1)
        working.cancel()
        await asyncio.wait([working])
        self.assertTrue(working.cancelled())
        stop = asyncio.Event()
        working = asyncio.create_task(self.chorus.work(self.name, "c", hang, timeout=0.1, stop=stop))
        self.assertEqual([await events.get() for _ in range(4)], ["cancelled", 1, "cancelled", 2])
        stop.set()
        await working
        self.assertIsNone(await self.chorus.get(self.name))

    async def test_a_subscription_that_waits_closes_its_connection_at_a_cancellation_or_its_stop(self):
        closed = asyncio.Queue()

        async def respond(reader, writer):
            await reader.readuntil(b"\r\n\r\n")
            writer.write(b"HTTP/1.1 200 OK\r\n\r\nid: 1\n\n")
            closed.put_nowait(await reader.read())
            writer.close()

        async def follow(chorus, **options):
            return [message async for message in chorus.subscribe("t", **options)]

        async with await asyncio.start_server(respond, "127.0.0.1", 0) as server:
            chorus = AsyncChorus(f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}", timeout=0.2)
            self.addAsyncCleanup(chorus.close)
            stop = asyncio.Event()
            self.assertEqual(await follow(chorus, stop=stop, on_connect=stop.set), [])
            await closed.get()
            following = asyncio.create_task(follow(chorus, on_connect=lambda: following.cancel()))
            await closed.get()
            with self.assertRaisesRegex(ChorusError, "not responded in time"):
                await chorus.get("a")

    async def test_calls_that_are_cancelled_before_an_attempt_times_out_leave_a_hung_server(self):
        urls = asyncio.Queue()

        async def hang(servers, url, *_):
            urls.put_nowait(url)
            await asyncio.Event().wait()

        patch.object(Servers, "open", hang).start()
        chorus, tried = AsyncChorus([f"{URL}/a", f"{URL}/b"]), set()
        for _ in range(2):
            call = asyncio.create_task(chorus.get("a"))
            tried.add(await urls.get())
            await asyncio.sleep(0.15)
            call.cancel()
            await asyncio.wait([call])
        self.assertEqual(len(tried), 2)

    async def test_a_batch_is_not_repeated_once_all_its_callers_are_cancelled(self):
        senders = asyncio.Queue()

        async def refuse(*_):
            senders.put_nowait(asyncio.current_task())
            raise ConnectionRefusedError

        with patch.object(Servers, "open", refuse):
            calls = self.publish_all("ab")
            sender = await senders.get()
            calls.cancel()
            await asyncio.gather(calls, return_exceptions=True)
        await asyncio.wait([sender])
        self.assertEqual((await self.chorus.publish(self.name, "c")).offset, 0)

    async def test_ctrl_c_in_a_handler_ends_the_loop_which_gives_the_running_jobs_back(self):
        attempts, stop = [], asyncio.Event()

        async def interrupted(job, effects):
            if job.value == "b":
                raise KeyboardInterrupt
            await asyncio.Event().wait()

        async def note(job, effects):
            attempts.append(job.attempt)
            if len(attempts) == 2:
                stop.set()

        await self.publish_all("ab")
        work = self.chorus.work(self.name, "c", interrupted, concurrency=2)
        await asyncio.to_thread(self.assertRaises, KeyboardInterrupt, asyncio.run, work)
        await self.chorus.work(self.name, "c", note, stop=stop)
        self.assertEqual(attempts, [1, 1])

    async def test_a_stop_that_would_block_the_loop_is_refused(self):
        with self.assertRaisesRegex(TypeError, "asyncio.Event"):
            await anext(self.chorus.subscribe(self.name, stop=threading.Event()))

    async def test_one_client_serves_several_loops(self):
        for value in "ab":
            await asyncio.to_thread(asyncio.run, self.chorus.publish(self.name, value))
        self.assertEqual((await self.chorus.publish(self.name, "c")).offset, 2)

    async def test_leaving_the_client_finishes_its_writes_and_leaves_only_streams_open(self):
        gc.collect()
        before = count_sockets()
        messages = self.chorus.subscribe(self.name, from_="start", keys="k")
        async with self.chorus:
            await self.chorus.publish(self.name, "first", key="k")
            await anext(messages)
            calls = [self.chorus.set(self.name, i) if i % 2 else self.chorus.publish(self.name, i) for i in range(50)]
            tasks = list(map(asyncio.create_task, calls))
        self.assertEqual([task.exception() for task in tasks], 50 * [None])
        await until(lambda: count_sockets() == before + 1)
        await self.chorus.publish(self.name, "second", key="k")
        self.assertEqual((await anext(messages)).value, "second")
        await asyncio.gather(self.chorus.get(self.name), self.chorus.close(), messages.aclose())
        await until(lambda: count_sockets() == before)

    async def test_the_connections_of_closed_loops_do_not_pile_up(self):
        def publish():
            with closing(asyncio.new_event_loop()) as loop:
                loop.run_until_complete(self.chorus.publish(self.name, "a"))

        gc.disable()
        self.addCleanup(gc.enable)
        before = count_sockets()
        with warnings.catch_warnings():
            warnings.simplefilter("ignore", ResourceWarning)
            for _ in range(20):
                await asyncio.to_thread(publish)
            await self.chorus.close()
            await until(lambda: count_sockets() <= before)
