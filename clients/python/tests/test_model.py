"""How both clients send, under seeded faults in simulated time."""

import asyncio
import json
import os
import random
import unittest
import uuid
from contextlib import closing
from http.client import HTTPConnection
from itertools import pairwise
from types import SimpleNamespace

from chorus_client import ChorusError
from tests.model import ModelCluster, World, scenario, seeds

TIMEOUT = 30
BUSY_SECONDS = 2

# No sound call may fail because of the first ones.
MILD = {"lost_response": 0.15, "late_copy": 0.1, "eviction": 0.03, "cancel": 0.1, "busy": 0.1, "bad": 0.01, "fork": 0.1}
HARSH = {"growth": 0.03, "clone": 0.1, "full": 0.3, "outage": 0.4}


def start_call(world, client, number):
    pick = world.random.choice
    call = SimpleNamespace(is_bad=world.strikes("bad"), value=None, place=None, error=None)
    call.key = pick([None, "a", "b", f"k{number}"])
    if world.random.random() < 0.9:
        call.value = str(number).ljust(200_000 if world.random.random() < 0.015 else 0)

    async def write():
        start = world.now
        try:
            if call.value:
                call.place = await client.publish("t", call.value, key=call.key, headers=call.is_bad and {"bad": {}})
            else:
                await client.set("k", 1)
        except ChorusError as error:
            call.error = error
        finally:
            call.stalled = world.now - max(start, world.answered_at)

    call.task = asyncio.create_task(write(), name="main" if number == 7 and not call.key else None)
    if world.strikes("cancel"):
        asyncio.get_running_loop().call_later(pick([0.001, 0.03, 5]), call.task.cancel)
    return call


async def run_schedule(world, client, calls):
    async def flush(earlier):
        await pick([client.flush, client.close])()
        assert all(call.task.done() for call in earlier), "no earlier write outlives a flush"

    pick, flushes = world.random.choice, []
    for _ in range(12):
        for server in world.servers.values():
            server.state = pick(["hung", "down"]) if world.strikes("outage") else "up"
        world.cluster.full = {pick(range(4))} if world.strikes("full") else set()
        for _ in range(pick([1, 1, 5, 20, 150])):
            calls.append(start_call(world, client, len(calls)))
        flushes.append(asyncio.create_task(flush(calls.copy())))
        await asyncio.sleep(0)
        if world.strikes("busy"):
            world.now += BUSY_SECONDS
        await asyncio.sleep(pick([0.001, 0.01, 0.1, 4, 35]))
        if world.strikes("fork"):
            await flushes[-1]
            world.process += 1
    await asyncio.gather(*flushes)


def check_outcomes(world, calls, may_fail):
    last_of_key, process_of_lane = {}, {}
    batched = {message["value"] for one in world.requests if one.has_connected for message in one.messages or []}
    attempted = {message["value"] for one in world.requests for message in one.messages or []}
    slack = 2 * BUSY_SECONDS if "busy" in world.faults else 0
    for call in calls:
        copies = world.cluster.copies[call.value]
        assert call.task.cancelled() or not call.task.result()
        limit = TIMEOUT
        if call.value in batched:
            limit += TIMEOUT
        elif call.value in attempted:
            # An attempt that is under way may yet connect, so the call waits for its refusal.
            limit += 1.5 * world.latency
        assert call.stalled <= limit + slack + 0.01, "a call ends when nothing advances"
        assert len({copy.epoch for copy in copies}) == len(copies), "nothing doubles"
        if call.error:
            assert call.error.maybe_applied or not copies, "a clear failure is not stored"
            assert call.is_bad or (may_fail and call.error.code != "bad_request"), f"a sound call: {call.error.problem}"
        if call.place:
            partition, offset = call.place
            assert world.cluster.partitions[partition][offset] == call.value, "a message is at its place"
            assert not call.key or copies[0].order > last_of_key.get(call.key, -1), "a key keeps its order"
            last_of_key[call.key] = copies[0].order
    for request in world.requests:
        if request.lane:
            assert process_of_lane.setdefault(request.lane, request.process) == request.process, "a fork resets lanes"
    assert all(one.open_max <= 97 and one.open == 0 for one in world.servers.values()), "connections are bounded"


class AsyncioTests(unittest.TestCase):
    is_async = True

    def test_each_call_gets_a_true_outcome_in_time_under_any_mix_of_faults(self):
        for seed in seeds(30):
            with self.subTest(seed=seed):
                self.run_seed(seed)

    def run_seed(self, seed):
        world, calls = World(seed, self.is_async), []
        is_harsh = seed % 4 > 0
        faults = MILD | HARSH if is_harsh else MILD
        world.faults = {name: chance for name, chance in faults.items() if world.random.random() < 0.6}
        world.run(lambda client: run_schedule(world, client, calls))
        check_outcomes(world, calls, is_harsh)

    @scenario()
    async def test_a_lone_call_awaits_no_timer_and_a_hung_server_costs_three_seconds(self, world, client):
        await client.get("k")
        start = world.now
        await client.publish("t", "first")
        self.assertLess(world.requests[1].at, start + 1e-4)
        world.requests[0].server.state = "hung"
        await asyncio.gather(*(client.get("k") if i % 2 else client.publish("t", i) for i in range(300)))
        self.assertAlmostEqual(world.now, 3.25, delta=0.25)
        # It has had the gets in up to four requests, one batch of messages, and perhaps a probe.
        self.assertLessEqual(world.requests[0].server.open_max, 6)

    @scenario()
    async def test_a_slow_request_stays_at_a_server_that_answers_others(self, world, client):
        await client.get("k")
        world.latency = 8
        slow = asyncio.create_task(client.set("k", 1))
        while not slow.done():
            await asyncio.sleep(1)
            world.latency = 0.02
            await client.get("k")
        self.assertEqual(sum(request.route == "txn" for request in world.requests), 1)

    @scenario()
    async def test_a_stall_does_not_make_a_transaction_a_duplicate_of_itself(self, world, client):
        await client.get("k")
        world.latency = 8
        world.routes["txn"] = {"duplicate": False}
        async with client.transaction(idempotency_key="order 7") as steps:
            steps.set("k", 1)
        self.assertEqual(sum(request.route == "txn" for request in world.requests), 1)

    @scenario()
    async def test_calls_do_not_wait_behind_transactions_that_stay_at_a_hung_server(self, world, client):
        await client.get("k")
        world.requests[0].server.state = "hung"
        world.routes["txn"] = {"duplicate": False}
        writes = asyncio.gather(*(client.set("k", 1, idempotency_key=str(i)) for i in range(40)))
        await asyncio.sleep(0.001)
        await client.get("k")
        self.assertLess(world.now, 3.5)
        await writes

    @scenario()
    async def test_messages_without_a_key_spread_share_requests_and_take_few_entries(self, world, client):
        burst = asyncio.gather(*(client.publish("t", i) for i in range(4001)))
        await asyncio.sleep(0)
        world.now += 1.5
        await burst
        before = list(map(len, world.cluster.partitions))
        self.assertGreater(min(before), 990)
        self.assertLessEqual(len(world.requests), 15)
        for i in range(400):
            await client.publish("t", f"single {i}")
        self.assertEqual(list(map(len, world.cluster.partitions)), [size + 100 for size in before])
        self.assertLessEqual(len(world.cluster.table), 25)

    @scenario()
    async def test_calls_to_a_shard_that_is_down_hold_up_no_others(self, world, client):
        # These are the slots of "greeting", "a/ü" and "a/b", so a wrong hash leads to the shard that is down.
        slots = [1 if slot in (426, 193, 615) else 2 for slot in range(1024)]

        def calls_for(tag, count):
            for number in range(count):
                name = f"{number}/{tag}"
                yield from (client.get(name), client.set(name, 1), client.delete(name), anext(client.list(name), None))
                yield from (client.publish(name, 1), client.schedule(name, 1, after="1h"))

        world.routes = {"slots": slots, "key": []}
        world.leaderless = "invoices"
        failing = asyncio.gather(*calls_for("{invoices}", 300), return_exceptions=True)
        while (start := world.now) < 25:
            await asyncio.gather(*calls_for("{greeting}", 20), client.get("a/ü"), client.create_topic("a/b"))
            self.assertLess(world.now - start, 0.6)
            await asyncio.sleep(4)
        self.assertEqual(set(map(type, await failing)), {ChorusError})
        # The response to a batch for both shards is progress for those behind it.
        self.assertLess(world.now, TIMEOUT + 0.5)

    @scenario()
    async def test_many_shards_that_are_down_share_the_connections_and_their_calls_outlast_that(self, world, client):
        world.routes = {"slots": [slot % 64 for slot in range(1024)]}
        world.leaderless = "item"
        calls = asyncio.gather(*(client.get(f"item {i}") for i in range(3000)))
        await asyncio.sleep(15)
        self.assertLessEqual(max(server.open_max for server in world.servers.values()), 200)
        world.leaderless = None
        await calls

    @scenario()
    async def test_calls_that_keep_failing_starve_no_others(self, world, client):
        await client._servers.compare_clusters()
        world.routes, world.latency = {"keys": {"status": 503, "code": "no_leader"}}, 1
        failing = asyncio.gather(*(client.get("k") for _ in range(300)), return_exceptions=True)
        await asyncio.sleep(0.01)
        await client.publish("t", "a")
        self.assertLess(world.now, 1.6)
        await asyncio.sleep(15)
        await client.set("k", 1)
        self.assertLess(world.now, 18.2)
        await failing

    @scenario()
    async def test_a_mistake_in_all_messages_is_refused_quickly(self, world, client):
        calls = (client.publish("t", 1, key="k", headers={"bad": 1}) for _ in range(320))
        errors = await asyncio.gather(*calls, return_exceptions=True)
        self.assertEqual({error.code for error in errors}, {"bad_request"})
        self.assertLess(world.now, 0.4)

    @scenario()
    async def test_large_messages_use_all_lanes(self, world, client):
        await client._servers.compare_clusters()
        # The first burst opens the window.
        for round_trips in (4, 3):
            start = world.now
            await asyncio.gather(*(client.publish("t", str(i).ljust(200_000), key=str(i)) for i in range(96)))
            self.assertLess(world.now - start, round_trips * 1.5 * world.latency)

    @scenario()
    async def test_a_lane_that_a_clone_has_overtaken_takes_another_name(self, world, client):
        await client.get("k")
        for thread in ("main", "other"):
            asyncio.current_task().set_name(thread)
            before = await client.publish("t", "a", key="k")
            world.cluster.publish(world.requests[-1].lane, 99, "clone", world.requests[-1].messages)
            self.assertEqual((await client.publish("t", "b", key="k")).offset, before.offset + 2)

    @scenario()
    async def test_a_batch_that_is_overtaken_after_a_lost_response_is_not_sent_anew(self, world, client):
        await client.get("k")
        world.faults = {"lost_response": 1}
        call = asyncio.create_task(client.publish("t", "a", key="k"))
        await asyncio.sleep(1)
        for number in range(2, 8):
            world.cluster.publish(world.requests[-1].lane, number, "clone", [{"key": "k", "value": number}])
        world.faults = {}
        [error] = await asyncio.gather(call, return_exceptions=True)
        self.assertEqual((error.code, error.maybe_applied, len(world.cluster.copies["a"])), ("overtaken", True, 1))

    @scenario()
    async def test_a_batch_stays_the_same_when_its_sender_leaves(self, world, client):
        calls = [asyncio.create_task(client.publish("t", value, key="k")) for value in "abc"]
        while not any(len(request.messages) > 1 for request in world.requests):
            await asyncio.sleep(0.001)
        world.latency = 0
        await client.get("k")
        calls[-1].cancel()
        await calls[1]
        await asyncio.sleep(1)
        self.assertEqual(len(world.cluster.copies["b"]), 1)

    @scenario()
    async def test_the_first_publish_of_a_client_names_its_lane(self, world, client):
        await client.publish("t", "a")
        self.assertTrue(world.requests[0].lane)

    @scenario()
    async def test_an_unsent_call_can_be_cancelled_and_expires_without_maybe_applied(self, world, client):
        calls = [asyncio.create_task(client.publish("t", value)) for value in "abc"]
        await asyncio.sleep(0.001)
        calls[1].cancel()
        await client.flush()
        self.assertEqual(list(world.cluster.copies), ["a", "c"])
        for server in world.servers.values():
            server.state = "hung"
        calls = [client.set("k", "".ljust(8000)) for _ in range(500)]
        calls += [client.publish(f"t{i}", 1) for i in range(500)]
        errors = await asyncio.gather(*calls, return_exceptions=True)
        self.assertEqual([errors[i].maybe_applied for i in (0, 999)], [True, False])
        self.assertLess(sum(error.maybe_applied for error in errors[:500]), 250)
        self.assertLess(world.now, TIMEOUT + 0.1)

    @scenario(timeout=1)
    async def test_a_burst_outlasts_its_timeout_and_starves_no_stream_or_renewal(self, world, client):
        async def handler(job, effects):
            await asyncio.sleep(1)
            stop.set()

        job = {"partition": 0, "offset": 0, "time": "2030-01-01T00:00:00Z", "receipt": "r", "attempt": 1}
        world.routes = {"take": {"messages": [job]}, "messages": f"id: 1\ndata: {json.dumps(job)}\n\n".encode()}
        world.latency, stop = 0.1, asyncio.Event()
        publishes = [client.publish("t", str(i).ljust(200_000), key="k") for i in range(30)]
        burst = asyncio.gather(*(client.set("k", "".ljust(15_000)) for _ in range(2000)), *publishes)
        await asyncio.sleep(0.001)
        await anext(client.subscribe("t"))
        # A blocking handler cannot wait in simulated time.
        await client.work("t", "c", handler if self.is_async else lambda *_: stop.set(), lease=0.6, stop=stop)
        self.assertLess(world.now, 1 + 4 * 1.5 * world.latency)
        self.assertIn("extend" if self.is_async else "ack", [request.route for request in world.requests])
        await burst


def renewed_before(world, moment):
    return len({receipt for request in world.requests if request.at < moment for receipt in request.receipts})


class LeaseTests(unittest.TestCase):
    is_async = True

    @scenario()
    async def test_a_lease_is_renewed_well_before_its_end(self, world, client):
        async def handler(job, effects):
            await asyncio.sleep(10)
            stop.set()

        job = {"partition": 0, "offset": 0, "time": "2030-01-01T00:00:00Z", "receipt": "r", "attempt": 1}
        world.routes = {"take": {"messages": [job]}}
        stop = asyncio.Event()
        await client.work("t", "c", handler, lease=3, stop=stop)
        moments = [request.at for request in world.requests if request.route in ("take", "extend", "ack")]
        self.assertGreaterEqual(moments[-1], 10)
        self.assertLess(max(later - earlier for earlier, later in pairwise(moments)), 1.5)

    @scenario()
    async def test_a_distant_worker_renews_all_of_its_many_leases_in_time(self, world, client):
        async def handler(job, effects):
            await asyncio.sleep(5)
            stop.set()

        job = {"partition": 0, "time": "2030-01-01T00:00:00Z", "attempt": 1}
        jobs = [{**job, "offset": offset, "receipt": str(offset)} for offset in range(1024)]
        world.routes = {"take": {"messages": jobs}}
        world.latency, stop = 0.1, asyncio.Event()
        await client.work("t", "c", handler, concurrency=1024, lease=3, stop=stop)
        self.assertEqual(renewed_before(world, 2), 1024)

    @scenario()
    async def test_a_burst_over_many_shards_keeps_to_the_limit_and_leaves_renewals_their_pace(self, world, client):
        async def handler(job, effects):
            await asyncio.sleep(0.9)
            stop.set()

        job = {"partition": 0, "time": "2030-01-01T00:00:00Z", "attempt": 1}
        jobs = [{**job, "offset": offset, "receipt": str(offset)} for offset in range(200)]
        world.routes = {"slots": [slot % 64 for slot in range(1024)], "take": {"messages": jobs}}
        world.leaderless = "item"
        stalled = asyncio.gather(*(client.get("item") for _ in range(5000)))
        await asyncio.sleep(0.5)
        burst = asyncio.gather(*(client.get(f"item {{{i // 40}}}") for i in range(3000)))
        await asyncio.sleep(0.001)
        self.assertLessEqual(max(server.open_max for server in world.servers.values()), 256)
        stop = asyncio.Event()
        await client.work("t", "c", handler, concurrency=200, lease=1.5, stop=stop)
        self.assertEqual(renewed_before(world, 1.4), 200)
        world.leaderless = None
        await asyncio.gather(stalled, burst)


class BusyLoopTests(unittest.TestCase):
    is_async = True

    @scenario()
    async def test_a_gather_may_take_longer_to_begin_than_the_timeout(self, world, client):
        async def compute():
            world.now += 2 * TIMEOUT
            world.latency = 0.02

        # The first attempts cannot even connect while the loop is busy.
        world.latency = 1000
        calls = [client.set("k", 1) if i % 2 else client.publish("t", i) for i in range(200)]
        await asyncio.gather(*calls, compute())
        self.assertEqual(sum(map(len, world.cluster.partitions)), 100)


class ThreadTests(AsyncioTests):
    is_async = False


class ReplicaTests(unittest.TestCase):
    def test_the_model_responds_as_the_replica_does(self):
        def ask(method, route, body, key=""):
            with closing(HTTPConnection(os.environ["CHORUS_URL"].removeprefix("http://"))) as connection:
                headers = {"Accept": "*/*", **({"Idempotency-Key": key} if key else {})}
                connection.request(method, topic + route, json.dumps(body), headers)
                return json.load(connection.getresponse())

        def essence(content):
            code, places = (content["code"], content.get("places", [])) if "code" in content else (None, content)
            return code, [place and (place["partition"], place["offset"]) for place in places]

        def message():
            return {"value": "v", "key": None if below(3) else "k", "headers": {} if below(40) else {"bad": 1}}

        topic, below = f"/topic/{uuid.uuid4()}", random.Random(1).randrange
        ask("PUT", "", {"partitions": 4})
        model = ModelCluster(random.Random(1))
        batches = [[message() for _ in range(1 + below(5))] for _ in range(51)]
        for step in range(150):
            number = 1 + (step // 3 if below(2) else below(step // 3 + 1))
            lane, key, messages = "lane" if number % 4 else None, f"request {number}", batches[number]
            query = f"&lane={lane}&number={number}" if lane else ""
            real = ask("POST", f"/messages?batch{query}", messages, key)
            # The model learns each hash from the first place that shows it.
            for index, place in enumerate([] if "code" in real else real):
                name = messages[index]["key"] or lane or key
                model.hashes.setdefault(name, (place["partition"] - (number + index if name == lane else 0)) % 4)
            self.assertEqual(essence(model.publish(lane, number, key, messages)), essence(real), step)
