"""The invariants of docs/design/http-clients.md, on slow links, over long outages and with a wrong clock."""

import asyncio
import logging
import unittest
from collections import defaultdict
from types import SimpleNamespace

from chorus_client import ChorusError
from tests.link import ModelQueue
from tests.model import World, scenario, seeds

TIMEOUT = 30
REPEAT_SECONDS_MAX = 300

# Bytes a second at 128 kbit/s and 1 Mbit/s.
RATES = [16_000, 125_000]


def set_all(world, state):
    for server in world.servers.values():
        server.state = state


def observe(world, coroutine, value=None, key=None):
    """Notes when and how a call ends."""
    call = SimpleNamespace(value=value, key=key, error=None)

    async def run():
        start = world.now
        try:
            await coroutine
        except ChorusError as error:
            call.error = error
        call.seconds = world.now - start
        call.requests = len(world.requests)

    call.task = asyncio.create_task(run())
    return call


def publish(world, client, value, key=None):
    return observe(world, client.publish("t", value, key=key), value, key)


def all_ended(calls):
    return asyncio.gather(*(call.task for call in calls))


def check_writes(world, calls):
    carriers_of, last_of_key = defaultdict(list), {}
    for request in world.requests:
        for message in request.messages or []:
            carriers_of[message["value"]].append(request)
    for call in calls:
        if not call.value:
            continue
        copies, carriers = world.cluster.copies[call.value], carriers_of[call.value]
        first = next((request for request in carriers if request.has_connected), None)
        assert len(copies) <= 1, "nothing doubles"
        assert not first or carriers[-1].true_time - first.true_time <= REPEAT_SECONDS_MAX, "no copy is sent too late"
        if call.error:
            assert not carriers or carriers[-1].order < call.requests, "a reported failure is final"
            assert call.error.maybe_applied == bool(first), "maybe_applied says whether a connection was made"
        elif call.key:
            assert copies[0].order > last_of_key.get(call.key, -1), "a key keeps its order"
            last_of_key[call.key] = copies[0].order


def readings(world, client):
    keys = world.random.choice([0, 1, 40, 2000])
    return [publish(world, client, f"r{i}".ljust(450), str(i * keys // 2000) if keys else None) for i in range(2000)]


def photos(world, client):
    return [publish(world, client, f"photo {i}".ljust(100_000), f"photo {i}") for i in range(12)]


def video(world, client):
    return [publish(world, client, "video".ljust(1_000_000))]


def sets(world, client):
    return [observe(world, client.set("k", " " * world.random.choice([1, 3000, 20_000]))) for _ in range(100)]


def gets(world, client):
    world.routes["keys"] = [{"key": "k", "version": 1, "value": " " * 25_000}]
    return [observe(world, client.get("k")) for _ in range(40)]


class AsyncioTests(unittest.TestCase):
    is_async = True

    def for_seeds(self, usual_count, run):
        for seed in seeds(usual_count):
            world = World(seed, self.is_async, 3 if seed % 3 else 1)
            world.latency = world.random.choice([0.02, 0.02, 0.6])
            with self.subTest(seed=seed):
                run(world, world.random.choice)

    def test_slow_is_not_dead_for_any_call_on_a_link_of_128_kbit(self):
        def run(world, pick):
            async def schedule(client):
                # The client may have got used to a fast link.
                if world.random.random() < 0.3:
                    await asyncio.gather(*(client.publish("t", str(i).ljust(100_000)) for i in range(40)))
                world.set_rate(pick(RATES))
                for backlog in world.random.sample([readings, photos, video, sets, gets], pick([1, 1, 3])):
                    calls.extend(backlog(world, client))
                    await asyncio.sleep(pick([0.001, 5]))
                    calls.append(publish(world, client, f"after {backlog.__name__}", "small"))
                await all_ended(calls)

            calls = []
            world.run(schedule)
            failures = sum(call.error is not None for call in calls)
            assert not failures, f"slow is not dead, but {failures} calls fail"
            check_writes(world, calls)

        self.for_seeds(8, run)

    def test_slow_is_not_dead_for_the_jobs_of_a_worker(self):
        def run(world, pick):
            async def schedule(client):
                stop, seconds = asyncio.Event(), pick([0.001, 1, 40])
                # A blocking handler cannot wait in simulated time.
                handler = (lambda *_: asyncio.sleep(seconds)) if self.is_async else (lambda *_: None)
                options = {"concurrency": pick([4, 32, 1024]), "stop": stop}
                working = asyncio.create_task(client.work("t", "c", handler, **options))
                while not queue.is_done() and not queue.lapses:
                    await asyncio.sleep(1)
                stop.set()
                await working

            # Only the server can keep a take small whose jobs are larger than the last ones.
            is_mixed = pick([True, False])
            size = pick([300, 20_000, 100_000])
            sizes = [10 if is_mixed and i < 8 else size for i in range(40)]
            if is_mixed:
                # At 128 kbit/s, this one needs two leases.
                sizes[20] = 1_000_000
            queue = ModelQueue(world, sizes)
            world.set_rate(pick(RATES))
            world.run(schedule)
            assert not queue.lapses, "no job loses an attempt on its way"

        self.for_seeds(8, run)

    def test_dead_is_found_quickly_and_a_reported_failure_is_final(self):
        def run(world, pick):
            async def schedule(client):
                if pick([True, False]):
                    await client.get("k")
                set_all(world, state)
                end = world.now + pick([5, 45, 100])
                while world.now < end:
                    value = str(len(calls)).ljust(100_000 if world.random.random() < 0.02 else 0)
                    calls.append(publish(world, client, value, pick([None, "a", "b"])))
                    if world.random.random() < 0.1:
                        calls.append(observe(world, client.get("k")))
                    await asyncio.sleep(pick([0.1, 1]))
                if recovers:
                    set_all(world, "up")
                await all_ended(calls)

            calls, options, recovers = [], pick([{}, {"timeout": 10}]), pick([True, True, False])
            state = pick(["down", "down", "cut_off", "hung", "trickling"])
            world.run(schedule, **options)
            for call in calls:
                if not recovers:
                    timeout = options.get("timeout", TIMEOUT)
                    limit = 2 * timeout if call.value and call.error and call.error.maybe_applied else timeout
                    # An attempt that is under way may yet connect, and a trickle is worth its bytes.
                    slack = {"down": 1.5 * world.latency, "cut_off": 15, "hung": 0, "trickling": 0.05 * limit}[state]
                    assert call.seconds <= limit + slack + 0.01, f"dead is found quickly, not after {call.seconds} s"
            check_writes(world, calls)

        self.for_seeds(16, run)

    def test_a_write_that_hangs_or_is_refused_at_ready_servers_stops_no_timeout(self):
        def run(world, pick):
            async def schedule(client):
                await client.get("k")
                world.leaderless, world.ready_status = "stuck", pick([200, 404])
                world.leaderless_response = pick([world.leaderless_response, None, ConnectionResetError()])
                for number in range(100):
                    if number < rounds:
                        calls.append(publish(world, client, f"stuck {number}".ljust(100_000), "a"))
                    if number % 40 == 0:
                        calls.append(observe(world, client.get("stuck")))
                    if has_sound_shard:
                        sound_calls.append(observe(world, client.set("k", " " * 2000)))
                    await asyncio.sleep(1)
                await all_ended(calls + sound_calls)

            calls, sound_calls, rounds, has_sound_shard = [], [], pick([1, 100]), pick([True, False])
            world.run(schedule)
            for call in calls:
                # A first attempt cannot be told from a slow upload. Later calls may also wait for a batch ahead.
                limit = (2.5 if rounds == 1 else 5) * TIMEOUT if call.value else TIMEOUT + 0.01
                assert call.seconds <= limit, f"a stuck write stops no timeout, but a call takes {call.seconds} s"
            check_writes(world, calls)

        self.for_seeds(8, run)

    def test_the_wall_clock_ends_no_call_but_keeps_an_old_write_from_being_repeated(self):
        def run(world, pick):
            async def schedule(client):
                for number in range(4):
                    calls.extend(publish(world, client, f"{number} {i}", "k") for i in range(pick([1, 1, 1100])))
                    calls.extend(observe(world, client.get("k")) for _ in range(40))
                    await asyncio.sleep(pick([0.001, 0.03, 0.3]))
                    if pick([True, False]):
                        world.stepped += pick([-3600, 40, 3600])
                    else:
                        world.slept += pick([40, 3600])
                    # A step back and a sleep would cancel each other out, unless the client reads its clocks between.
                    await observe(world, client.set("k", 1)).task
                await all_ended(calls)

            calls = []
            world.faults = {"lost_response": pick([0, 0.2])}
            world.run(schedule)
            for call in calls:
                if call.error:
                    is_excused = world.faults["lost_response"] and call.value and call.error.maybe_applied
                    assert is_excused, "the wall clock ends no call"
            check_writes(world, calls)

        self.for_seeds(12, run)

    @scenario()
    async def test_a_backlog_fills_its_link(self, world, client):
        world.set_rate(125_000)
        for keys in (1, 40):
            start = world.now
            await asyncio.gather(*(client.publish("t", " " * 650, key=str(i * keys // 5000)) for i in range(5000)))
            self.assertLess(world.now - start, 3_450_000 / 125_000 / 0.7)

    @scenario()
    async def test_a_backlog_fills_its_link_as_soon_as_one_connection_has_recovered(self, world, client):
        world.set_rate(125_000)
        calls = [publish(world, client, str(i).ljust(650), str(i // 125)) for i in range(5000)]
        await asyncio.sleep(4)
        world.uplink.interrupt(5, 20)
        await asyncio.sleep(5)
        before = world.uplink.carried_bytes
        await asyncio.sleep(10)
        share = (world.uplink.carried_bytes - before) / (10 * 125_000)
        await all_ended(calls)
        self.assertGreater(share, 0.7)
        check_writes(world, calls)

    @scenario()
    async def test_a_distant_or_slow_cluster_does_not_keep_the_window_small(self, world, client):
        world.latency = 1.5
        await asyncio.gather(*(client.publish("t", str(i).ljust(100_000)) for i in range(300)))
        self.assertLess(world.now, 30 * world.latency)

    @scenario()
    async def test_a_large_upload_leaves_a_hung_server_as_soon_as_a_small_one(self, world, client):
        await client.get("k")
        world.requests[0].server.state = "hung"
        await client.publish("t", " " * 1_000_000)
        self.assertLess(world.now, 3.5)

    @scenario()
    async def test_a_large_upload_fails_in_time_at_servers_without_a_leader(self, world, client):
        world.leaderless = "messages"
        with self.assertRaises(ChorusError):
            await client.publish("t", " " * 1_000_000)
        self.assertLess(world.now, TIMEOUT + 0.1)

    @scenario()
    async def test_a_lone_upload_that_is_stuck_on_a_fast_link_is_repeated_as_soon_as_a_small_one(self, world, client):
        await client.set("k", " " * 1_000_000)
        world.leaderless, world.leaderless_response, world.ready_status = "stuck", None, 200
        asyncio.get_running_loop().call_later(1, setattr, world, "leaderless", None)
        await client.set("stuck", " " * 1_000_000)
        self.assertLess(world.now, 3.5)

    @scenario()
    async def test_a_lone_upload_survives_when_a_fast_link_returns_as_a_slow_one(self, world, client):
        await client.set("k", " " * 1_000_000)
        set_all(world, "down")
        world.set_rate(16_000)
        asyncio.get_running_loop().call_later(24, set_all, world, "up")
        await client.set("k", " " * 300_000)

    @scenario(timeout=60)
    async def test_a_lone_upload_may_use_all_of_a_timeout_that_the_program_has_set(self, world, client):
        await client.set("k", " " * 1_000_000)
        world.set_rate(16_000)
        await client.set("k", " " * 930_000)

    @scenario()
    async def test_the_jobs_of_a_download_that_stalls_keep_their_attempts(self, world, client):
        queue, stop = ModelQueue(world, [40_000, 40_000]), asyncio.Event()
        world.set_rate(16_000)
        asyncio.get_running_loop().call_later(2, world.set_rate, 1)
        asyncio.get_running_loop().call_later(60, world.set_rate, 16_000)
        logging.disable(logging.WARNING)
        self.addCleanup(logging.disable, logging.NOTSET)
        working = asyncio.create_task(client.work("t", "c", lambda *_: None, concurrency=2, stop=stop))
        while not queue.is_done():
            await asyncio.sleep(1)
        stop.set()
        await working
        self.assertIn("release", [request.route for request in world.requests])
        self.assertEqual(queue.lapses, 0)

    @scenario()
    async def test_a_lone_upload_survives_when_a_fast_link_becomes_slow(self, world, client):
        await client.set("k", " " * 1_000_000)
        world.set_rate(16_000)
        await client.set("k", " " * 1_000_000)

    @scenario()
    async def test_a_slow_upload_survives_a_broken_connection(self, world, client):
        world.set_rate(16_000)
        responses = [{}, ConnectionResetError()]
        world.routes["txn"] = lambda _: responses.pop()
        await client.set("k", " " * 1_000_000)
        self.assertEqual(responses, [])

    @scenario()
    async def test_slow_uploads_get_their_time_again_after_a_stuck_write(self, world, client):
        world.set_rate(16_000)
        world.leaderless, world.ready_status = "stuck", 200
        with self.assertRaises(ChorusError):
            await client.set("stuck", " " * 100_000)
        await observe(world, client.set("k", " " * 1_000_000)).task
        await client.set("k", " " * 1_000_000)

    @scenario()
    async def test_the_first_take_of_a_worker_fills_its_places(self, world, client):
        queue, stop = ModelQueue(world, [10] * 5), asyncio.Event()

        async def handle(*_):
            stop.set()

        await client.work("t", "c", handle if self.is_async else lambda *_: stop.set(), concurrency=5, stop=stop)
        self.assertTrue(queue.is_done())

    @scenario()
    async def test_a_call_without_a_connection_says_that_it_is_unsent_and_why(self, world, client):
        set_all(world, "down")
        with self.assertRaises(ChorusError) as caught:
            await client.set("k", 1)
        self.assertEqual(caught.exception.problem["unsent"], "no_listener")
        self.assertIsInstance(caught.exception.__cause__, ConnectionRefusedError)

    @scenario()
    async def test_a_call_that_needs_four_seconds_finds_the_one_server_that_responds(self, world, client):
        await client.get("k")
        set_all(world, "hung")
        world.requests[0].server.state = "up"
        world.latency = 8
        await client.set("k", 1)

    @scenario()
    async def test_small_calls_do_not_wait_behind_a_large_upload(self, world, client):
        world.set_rate(16_000)
        uploads = asyncio.gather(*(client.set("k", " " * 500_000) for _ in range(2)))
        await asyncio.sleep(5)
        await asyncio.gather(client.get("k"), client.set("k", 1), client.publish("t", 1))
        self.assertLess(world.now, 6)
        await uploads

    @scenario(timeout=TIMEOUT)
    async def test_a_given_timeout_ends_a_call_whose_bytes_move_but_one_attempt_may_use_all_of_it(self, world, client):
        world.set_rate(16_000)
        await client.publish("t", " " * 400_000)
        call = publish(world, client, " " * 600_000)
        await call.task
        self.assertTrue(call.error.maybe_applied)
        self.assertAlmostEqual(call.seconds, TIMEOUT, delta=0.01)


class ThreadTests(AsyncioTests):
    is_async = False
