"""A cluster, a network and a clock in memory. test_model.py compares the cluster with a real replica."""

import asyncio
import itertools
import json
import os
import random
import selectors
import threading
from collections import defaultdict
from contextlib import ExitStack
from types import SimpleNamespace
from unittest.mock import patch
from urllib.parse import parse_qsl, urlsplit

from chorus_client import AsyncChorus
from chorus_client._runtime import NotConnected
from chorus_client._tasks import TaskMailbox, TaskRuntime
from tests.link import Link

# What HTTP adds to each request and response.
HEADER_BYTES = 200

# The clock omits an upload's time only once a probe is answered, and then also for calls that have begun meanwhile.
# This is two intervals of probing and polling.
PROBE_LAG = 2.5

# A server responds to a batch without a shard that stays silent for this long after the others.
SHARD_PATIENCE = 0.25


def seeds(usual_count):
    """CHORUS_SEEDS sets their number, and CHORUS_FIRST_SEED the first."""
    first = int(os.environ.get("CHORUS_FIRST_SEED", "0"))
    return range(first, first + int(os.environ.get("CHORUS_SEEDS", usual_count)))


def scenario(**options):
    def decorate(run):
        def test(self):
            world = World(1, self.is_async)
            world.run(lambda client: run(self, world, client), **options)

        return test

    return decorate


class ModelCluster:
    """One topic and the table of its producers, and keys."""

    def __init__(self, generator):
        self.partitions = [[], [], [], []]
        self.full = set()
        self.table = {}
        self.hashes = defaultdict(lambda: generator.getrandbits(32))
        # For each value, when it was stored, and how often the table had been emptied by then.
        self.copies = defaultdict(list)
        self.entries = {}
        # The version that each transaction has got, by its key and its bytes.
        self.markers = {}
        # For each value of a key, the versions with which it was written.
        self.versions = defaultdict(list)
        self._epoch = 0
        self._orders = itertools.count()

    def forget(self):
        self.table.clear()
        self._epoch += 1

    def publish(self, lane, number, key, messages, grows_midway=False):
        """With `grows_midway`, the topic gets another partition after the first part of the request."""
        if any(message.get("headers") for message in messages):
            return {"status": 400, "code": "bad_request"}
        producer = lane or key
        sequence = (number << 32) + self.hashes[key] if lane else 1
        parts = defaultdict(list)
        for index, message in enumerate(messages):
            turn = number + index if lane and not message.get("key") else 0
            parts[(self.hashes[message.get("key") or producer] + turn) % len(self.partitions)].append(index)
        places, refusal = [None] * len(messages), None
        for partition, indexes in parts.items():
            if grows_midway and indexes[0] > 0:
                refusal = {"status": 404, "code": "no_topic"}
                break
            first = self._apply(partition, producer, sequence, [messages[index]["value"] for index in indexes])
            if first == "full":
                refusal = {"status": 507, "code": "topic_full"}
            elif first is None:
                refusal = refusal or {"status": 409, "code": "overtaken"}
            else:
                for offset, index in enumerate(indexes, first):
                    places[index] = {"partition": partition, "offset": offset}
        if grows_midway:
            self.partitions.append([])
            self.forget()
        if refusal and (len(parts) > 1 or refusal["code"] == "overtaken"):
            return {**refusal, "partial": True, "places": places}
        return refusal or places

    def transact(self, idempotency_key, transaction):
        marker = (idempotency_key, json.dumps(transaction))
        if marker in self.markers:
            return {"duplicate": True, "version": self.markers[marker]}
        if any((one["key"] in self.entries) != one["exists"] for one in transaction.get("if", [])):
            return {"status": 412, "code": "condition_failed"}
        version = self.markers[marker] = len(self.markers) + 1
        for key, value in transaction.get("set", {}).items():
            self.entries[key] = {"key": key, "value": value, "version": version}
            self.versions[value].append(version)
        for key in transaction.get("delete", []):
            self.entries.pop(key, None)
        return {"duplicate": False, "version": version}

    def _apply(self, partition, producer, sequence, values):
        known = self.table.get((partition, producer), [])
        if known and sequence <= known[-1][0]:
            return dict(known).get(sequence)
        if partition in self.full:
            return "full"
        offset = len(self.partitions[partition])
        self.partitions[partition] += values
        self.table[partition, producer] = [*known[-4:], (sequence, offset)]
        for value in values:
            self.copies[value].append(SimpleNamespace(order=next(self._orders), epoch=self._epoch))
        return offset


class ModelResponse:
    def __init__(self, content, request, link, deadline):
        is_stream = isinstance(content, bytes)
        self.status = content.get("status", 200) if isinstance(content, dict) else 200
        kind = "text/event-stream" if is_stream else "application/problem+json"
        self.header = {"Content-Type": kind, "X-Chorus-Cluster": "model", **request.response_headers}.get
        self._rest = content if is_stream else json.dumps(content).encode()
        if request.server.state == "trickling":
            self._rest, link = self._rest.ljust(1000), Link(10)
        self._request = request
        self._deadline = deadline
        self._sizes = TaskMailbox()
        link.carry(len(self._rest), request, lambda size, _: size and self._sizes.put(size))

    async def read(self):
        size = await receive(self._sizes, self._deadline) if self._rest else 0
        piece, self._rest = self._rest[:size], self._rest[size:]
        return piece

    def close(self):
        self._request.is_open = False


def calls_in(path, query, request):
    """The keys of a read, or the transactions of a request."""
    content = request.body and json.loads(request.body)
    if path == "/keys":
        return content or [query["key"]]
    if path != "/txn":
        return None
    if "each" in query:
        return content
    return [{"idempotency_key": request.headers["Idempotency-Key"], "transaction": content}]


async def receive(mailbox, deadline):
    while (item := await mailbox.get(deadline.wait_seconds())) is None:
        if not deadline.wait_seconds():
            raise TimeoutError
    return item


class World(TaskRuntime):
    """Three servers before a cluster, as a client's Runtime. The faults are probabilities for each request.

    Without `is_async`, the client acts as the blocking one does, and each task stands for a thread.
    """

    def __init__(self, seed, is_async, server_count=3):
        super().__init__(None)
        self.is_async = is_async
        self.random = random.Random(seed)
        self.cluster = ModelCluster(self.random)
        self.servers = {
            f"http://s{number}.invalid": SimpleNamespace(state="up", open=0, open_max=0)
            for number in range(server_count)
        }
        # The client's monotonic clock, which stands still while its machine sleeps.
        self.now = 0.0
        self.slept = 0
        # By how much its wall clock has been set ahead.
        self.stepped = 0
        self.uplink, self.downlink = Link(), Link()
        self.process = 1
        self.latency = 0.02
        self.faults = {}
        self.requests = []
        # When the client last got a clear response. That to a probe counts, because it lets an upload go on.
        self.answered_at = 0.0
        # Responses in place of the usual ones, by the last part of the path.
        self.routes = {}
        # Occurs in the path or body of the requests for a shard without a leader.
        self.leaderless = None
        # If set, the status of /readyz although there is no leader, as with one dead shard or behind a proxy.
        self.ready_status = None
        # What a request without a leader gets after ten seconds. With None, it hangs.
        self.leaderless_response = {"status": 503, "code": "no_leader"}

    def set_rate(self, bytes_per_second):
        self.uplink.bytes_per_second = self.downlink.bytes_per_second = bytes_per_second

    def strikes(self, fault):
        return self.random.random() < self.faults.get(fault, 0)

    def can_queue(self):
        return self.is_async or asyncio.current_task().get_name() != "main"

    def run(self, scenario, **options):
        """Runs `scenario(client)` in simulated time, and then lets the late copies arrive."""
        selector = selectors.SelectSelector()
        selector.select = self._pass_time
        loop = asyncio.SelectorEventLoop(selector)
        loop.time = lambda: self.now
        errors = []
        loop.set_exception_handler(lambda _, context: errors.append(context))
        threads = SimpleNamespace(RLock=threading.RLock, get_ident=asyncio.current_task)
        fakes = {
            "_clock.time": SimpleNamespace(time=lambda: self.now + self.slept + self.stepped, monotonic=loop.time),
            "_lanes.threading": threads,
            "_scope.threading": threads,
            "_servers.threading": threads,
            "_scope.os.getpid": lambda: self.process,
            "_runtime.random": self.random,
            "_rotation.random": self.random,
            "_servers.random": self.random,
            "_tasks.TaskRuntime": lambda _: self,
        }
        with ExitStack() as stack:
            stack.callback(loop.close)
            for name, fake in fakes.items():
                stack.enter_context(patch(f"chorus_client.{name}", fake))
            loop.run_until_complete(scenario(AsyncChorus(list(self.servers), **options)))
            loop.run_until_complete(asyncio.sleep(60))
        assert not errors and not asyncio.all_tasks(loop), errors

    async def open(self, url, request, deadline):
        server, parts = self.servers[url], urlsplit(request.path)
        query = dict(parse_qsl(parts.query, keep_blank_values=True))
        calls = calls_in(parts.path, query, request)
        sent = SimpleNamespace(
            server=server,
            at=self.now,
            true_time=self.now + self.slept,
            order=len(self.requests),
            query=query,
            headers=request.headers,
            size=HEADER_BYTES + len(request.body or b""),
            is_open=True,
            has_connected=False,
            wait=0,
            response_headers={},
            released_take=json.loads(request.body).get("take") if parts.path.endswith("/release") else None,
            is_leaderless=all(map(self._is_leaderless, calls or [f"{request.path} {request.body}"])),
            calls=calls,
            process=self.process,
            route=parts.path.split("/")[-1],
            lane=query.get("lane"),
            number=int(query.get("number", 0)),
            key=request.headers.get("Idempotency-Key"),
            messages=json.loads(request.body) if parts.query.startswith("batch") else None,
            receipts=json.loads(request.body)["receipts"] if parts.path.endswith(("/extend", "/ack")) else [],
        )
        # Scenarios find the server in use by the first request, so the survey before that is not among them.
        if sent.route != "readyz" or self.requests:
            self.requests.append(sent)
        responses = TaskMailbox()
        asyncio.get_running_loop().call_later(self.latency * (0.5 + self.random.random()), self._dial, sent, responses)
        server.open += 1
        server.open_max = max(server.open_max, server.open)
        try:
            content = await receive(responses, deadline)
        except BaseException as error:
            sent.is_open = False
            if isinstance(error, TimeoutError) and not sent.has_connected:
                # The connection is never made.
                sent.server = SimpleNamespace(state="cut_off")
                raise NotConnected(error) from None
            raise
        finally:
            server.open -= 1
        if isinstance(content, OSError):
            raise content
        if sent.route != "slots" and server.state != "trickling":
            self.answered_at = max(self.answered_at, self.now + (PROBE_LAG if sent.route == "readyz" else 0))
        return ModelResponse(content, sent, self.downlink, deadline)

    def _dial(self, request, responses):
        if request.server.state == "down":
            responses.put(NotConnected(ConnectionRefusedError()))
        elif request.server.state != "cut_off":
            request.has_connected = True
            self.uplink.cross(request.size, request, lambda: self._serve(request, responses))

    def _serve(self, request, responses):
        state = request.server.state
        if state == "hung" or self.strikes("late_copy"):
            delay = self.random.choice([0.05, 0.5, 40]) * self.random.random()
            asyncio.get_running_loop().call_later(delay, self._apply, request)
            if state != "hung":
                responses.put(ConnectionResetError())
        elif request.is_leaderless:
            if self.leaderless_response:
                asyncio.get_running_loop().call_later(10, responses.put, self.leaderless_response)
        else:
            content = self._apply(request)
            response = ConnectionResetError() if self.strikes("lost_response") else content
            arguments = (HEADER_BYTES, request, lambda: responses.put(response))
            asyncio.get_running_loop().call_later(request.wait, self.downlink.cross, *arguments)

    def _apply(self, request):
        if request.route == "readyz":
            return {"status": self.ready_status or (503 if self.leaderless else 200)}
        if request.calls:
            return self._serve_calls(request)
        if request.messages is None:
            route = self.routes.get(request.route, [None])
            return route(request) if callable(route) else route
        if request.lane and self.strikes("clone"):
            key = f"clone {self.random.random()}"
            number = request.number + self.random.choice([0, 0, 3])
            self.cluster.publish(request.lane, number, key, [{"value": f"{key} a"}, {"value": f"{key} b"}])
        if self.strikes("eviction"):
            self.cluster.forget()
        return self.cluster.publish(request.lane, request.number, request.key, request.messages, self.strikes("growth"))

    def _is_leaderless(self, call):
        return bool(self.leaderless) and self.leaderless in str(call)

    def _serve_calls(self, request):
        """A route stands for the response to each call."""
        is_read, is_shared = request.route == "keys", "each" in request.query

        def serve(call):
            return self.cluster.entries.get(call) if is_read else self.cluster.transact(**call)

        def serve_shared(call):
            if is_read and self.strikes("large_values"):
                return {"status": 413, "code": "too_large"}
            if not self._is_leaderless(call):
                if not self.strikes("slow_shard"):
                    return serve(call)
                asyncio.get_running_loop().call_later(self.random.choice([0.001, 0.5, 40]), serve, call)
            request.wait = SHARD_PATIENCE
            return {"status": 504, "code": "outcome_unknown"}

        if is_shared and not is_read and self.strikes("old_server"):
            return {"status": 400, "code": "bad_request"}
        if route := self.routes.get(request.route):
            content = route(request) if callable(route) else route
            if not is_shared or "status" in content:
                return content
            return [content[0] if is_read else content] * len(request.calls)
        if is_shared:
            return list(map(serve_shared, request.calls))
        return list(map(serve, request.calls)) if is_read else serve(request.calls[0])

    def _pass_time(self, timeout):
        assert timeout is not None and self.now < 7200, "the scenario never ends"
        self.now += timeout + 1e-6
        return []
