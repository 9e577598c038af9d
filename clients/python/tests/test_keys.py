"""Reads of keys and transactions that share requests, under seeded faults in simulated time."""

import asyncio
import unittest
from types import SimpleNamespace

from chorus_client import ChorusError
from tests.model import World, scenario, seeds

TIMEOUT = 30

# No sound call may fail because of these.
MILD = {
    "lost_response": 0.15,
    "late_copy": 0.1,
    "cancel": 0.1,
    "refusal": 0.05,
    "slow_shard": 0.02,
    "large_values": 0.02,
    "old_server": 0.5,
}


def start_call(world, client, number):
    pick, cluster = world.random.choice, world.cluster
    call = SimpleNamespace(key=pick(["a", "b", f"k{number % 20}"]), value=None, entry=None, error=None)
    call.is_refused = world.strikes("refusal")
    call.is_cancelled = world.strikes("cancel")
    if world.random.random() < 0.5:
        call.value = str(number).ljust(70_000 if world.random.random() < 0.02 else 0)

    async def run():
        start = world.now
        call.oldest_version = cluster.entries.get(call.key, {}).get("version", 0)
        try:
            if not call.value:
                call.entry = await client.get(call.key)
            elif not call.is_refused:
                await client.set(call.key, call.value)
            else:
                async with client.transaction() as steps:
                    steps.set(call.key, call.value)
                    steps.if_present("missing")
        except ChorusError as error:
            call.error = error
        call.stalled = world.now - max(start, world.answered_at)
        call.was_applied = bool(cluster.versions[call.value])

    call.task = asyncio.create_task(run(), name="main" if number == 7 else None)
    if call.is_cancelled:
        asyncio.get_running_loop().call_later(pick([0.0005, 0.003, 0.03, 5]), call.task.cancel)
    return call


async def run_schedule(world, client, calls):
    pick = world.random.choice
    for _ in range(12):
        for server in world.servers.values():
            server.state = pick(["hung", "down"]) if world.strikes("outage") else "up"
        for _ in range(pick([1, 2, 5, 20, 150])):
            calls.append(start_call(world, client, len(calls)))
        await asyncio.sleep(pick([0.001, 0.001, 0.01, 0.03, 4, 35]))
    await asyncio.wait([call.task for call in calls])


def check_outcome(world, call, may_fail):
    versions = world.cluster.versions[call.value]
    assert len(versions) <= 1, "nothing doubles"
    if call.task.cancelled():
        assert call.is_cancelled, "only its own caller cancels a call"
        return
    call.task.result()
    assert call.stalled <= TIMEOUT + 0.01, "a call ends when nothing advances"
    if call.error:
        is_expected = call.is_refused if call.error.code == "condition_failed" else may_fail
        assert is_expected, f"a sound call does not fail with {call.error.problem}"
        assert call.error.maybe_applied or not versions, "a clear failure is not stored"
    elif call.value:
        assert call.was_applied, "a write is applied before it returns"
    else:
        assert (call.entry.version if call.entry else 0) >= call.oldest_version, "a read is not older than its call"
        assert not call.entry or call.entry.key == call.key, "a read gets its own key"


class AsyncioTests(unittest.TestCase):
    is_async = True

    def test_each_read_and_transaction_gets_a_true_outcome_of_its_own(self):
        for seed in seeds(12):
            with self.subTest(seed=seed):
                self.run_seed(seed)

    def run_seed(self, seed):
        world, calls = World(seed, self.is_async), []
        is_harsh = seed % 2 > 0
        world.faults = {name: chance for name, chance in MILD.items() if world.random.random() < 0.6}
        world.faults["outage"] = 0.6 if is_harsh else 0
        world.run(lambda client: run_schedule(world, client, calls))
        for call in calls:
            check_outcome(world, call, is_harsh)

    @scenario()
    async def test_concurrent_calls_share_requests(self, world, client):
        keys = list(map(str, range(64)))
        await asyncio.gather(*(client.set(key, key) for key in keys))
        self.assertEqual([entry.value for entry in await asyncio.gather(*map(client.get, keys))], keys)
        await asyncio.gather(*map(client.delete, keys))
        self.assertEqual(await asyncio.gather(*map(client.get, keys)), [None] * 64)
        self.assertLessEqual(len(world.requests), 4 * 3)

    @scenario()
    async def test_two_calls_leave_at_once_and_later_ones_wait_for_no_response(self, world, client):
        await client.get("k")
        world.latency, start, calls = 1, world.now, []
        for _ in range(10):
            calls.append(asyncio.create_task(client.get("k")))
            await asyncio.sleep(0.00005)
        await asyncio.gather(*calls)
        sent = [(len(request.calls), round(1000 * (request.at - start))) for request in world.requests[1:]]
        self.assertEqual(sent, [(1, 0), (1, 0), (8, 1)])

    @scenario()
    async def test_reads_of_large_values_go_alone(self, world, client):
        await client.set("large", "".ljust(100_000))
        await client.get("large")
        await asyncio.gather(*(client.get("large") for _ in range(10)))
        self.assertEqual({len(request.calls) for request in world.requests}, {1})

    @scenario()
    async def test_a_batch_of_small_writes_does_not_wait_behind_a_large_upload(self, world, client):
        world.set_rate(16_000)
        uploads = asyncio.gather(*(client.set("k", "".ljust(500_000)) for _ in range(2)))
        await asyncio.sleep(5)
        await asyncio.gather(*(client.set(str(i), i) for i in range(20)))
        self.assertLess(world.now, 6.5)
        await uploads

    @scenario()
    async def test_a_write_whose_batch_is_lost_is_not_repeated_after_a_long_sleep(self, world, client):
        await client.get("k")
        world.faults = {"lost_response": 1}
        writes = asyncio.gather(*(client.set("k", i) for i in range(5)), return_exceptions=True)
        await asyncio.sleep(0.005)
        world.slept += 3600
        self.assertEqual([error.maybe_applied for error in await writes], [True] * 5)
        self.assertEqual(sum(len(request.calls) for request in world.requests if request.route == "txn"), 5)


class ThreadTests(AsyncioTests):
    is_async = False
