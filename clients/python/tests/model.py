"""A cluster, a network and a clock in memory. test_model.py compares the cluster with a real replica."""

import asyncio
import itertools
import json
import random
import selectors
import threading
from collections import defaultdict
from contextlib import ExitStack
from types import SimpleNamespace
from unittest.mock import patch
from urllib.parse import parse_qsl, urlsplit

from chorus_client import AsyncChorus
from chorus_client._tasks import TaskMailbox, TaskRuntime


class ModelCluster:
    """One topic and the table of its producers."""

    def __init__(self, generator):
        self.partitions = [[], [], [], []]
        self.full = set()
        self.table = {}
        self.hashes = defaultdict(lambda: generator.getrandbits(32))
        # For each value, when it was stored, and how often the table had been emptied by then.
        self.copies = defaultdict(list)
        self._epoch = 0
        self._orders = itertools.count()

    def forget(self):
        self.table.clear()
        self._epoch += 1

    def publish(self, lane, number, key, messages, is_new=True, grows_midway=False):
        """With `grows_midway`, the topic gets another partition after the first part of the request."""
        if (lane and not is_new) or any(message.get("headers") for message in messages):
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
    def __init__(self, content, server):
        is_stream = isinstance(content, bytes)
        self.status = content.get("status", 200) if isinstance(content, dict) else 200
        self._pieces = [b"", content if is_stream else json.dumps(content).encode()]
        kind = "text/event-stream" if is_stream else "application/problem+json"
        self.header = {"Content-Type": kind, "X-Chorus-Lanes": "1" if server.kind == "new" else None}.get

    async def read(self):
        return self._pieces.pop()

    def close(self):
        pass


class World(TaskRuntime):
    """Three servers before a cluster, as a client's Runtime. The faults are probabilities for each request.

    Without `is_async`, the client acts as the blocking one does, and each task stands for a thread.
    """

    def __init__(self, seed, is_async, kinds=("new", "new", "new")):
        super().__init__(None)
        self.is_async = is_async
        self.random = random.Random(seed)
        self.cluster = ModelCluster(self.random)
        self.servers = {
            f"http://s{number}.invalid": SimpleNamespace(kind=kind, state="up", open=0, open_max=0)
            for number, kind in enumerate(kinds)
        }
        self.now = 0.0
        self.process = 1
        self.latency = 0.02
        self.faults = {}
        self.requests = []
        # When the client last got a clear response.
        self.answered_at = 0.0
        # Responses in place of the usual ones, by the last part of the path.
        self.routes = {}
        # Occurs in the path or body of the requests for a shard without a leader.
        self.leaderless = None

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
            "_clock.time": SimpleNamespace(time=loop.time, monotonic=loop.time),
            "_lanes.threading": threads,
            "_scope.threading": threads,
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
        query = dict(parse_qsl(parts.query))
        sent = SimpleNamespace(
            server=server,
            at=self.now,
            is_leaderless=self.leaderless and self.leaderless in f"{request.path} {request.body}",
            process=self.process,
            route=parts.path.split("/")[-1],
            lane=query.get("lane"),
            number=int(query.get("number", 0)),
            key=request.headers.get("Idempotency-Key"),
            messages=json.loads(request.body) if parts.query.startswith("batch") else None,
            receipts=json.loads(request.body)["receipts"] if parts.path.endswith("/extend") else [],
        )
        self.requests.append(sent)
        responses = TaskMailbox()
        asyncio.get_running_loop().call_later(self.latency * (0.5 + self.random.random()), self._serve, sent, responses)
        server.open += 1
        server.open_max = max(server.open_max, server.open)
        try:
            while (content := await responses.get(deadline.left())) is None:
                if not deadline.left():
                    raise TimeoutError
        finally:
            server.open -= 1
        if isinstance(content, OSError):
            raise content
        if sent.route != "slots":
            self.answered_at = self.now
        return ModelResponse(content, server)

    def _serve(self, request, responses):
        state = request.server.state
        if state == "down":
            responses.put(ConnectionRefusedError())
        elif state == "hung" or self.strikes("late_copy"):
            delay = self.random.choice([0.05, 0.5, 40]) * self.random.random()
            asyncio.get_running_loop().call_later(delay, self._apply, request)
            if state != "hung":
                responses.put(ConnectionResetError())
        elif request.is_leaderless:
            asyncio.get_running_loop().call_later(10, responses.put, {"status": 503, "code": "no_leader"})
        else:
            content = self._apply(request)
            responses.put(ConnectionResetError() if self.strikes("lost_response") else content)

    def _apply(self, request):
        if request.messages is None:
            return self.routes.get(request.route, [None])
        if request.lane and self.strikes("clone"):
            key = f"clone {self.random.random()}"
            number = request.number + self.random.choice([0, 0, 3])
            self.cluster.publish(request.lane, number, key, [{"value": f"{key} a"}, {"value": f"{key} b"}])
        if self.strikes("eviction"):
            self.cluster.forget()
        is_new, grows = request.server.kind == "new", self.strikes("growth")
        return self.cluster.publish(request.lane, request.number, request.key, request.messages, is_new, grows)

    def _pass_time(self, timeout):
        assert timeout is not None and self.now < 3600, "the scenario never ends"
        self.now += timeout + 1e-6
        return []
