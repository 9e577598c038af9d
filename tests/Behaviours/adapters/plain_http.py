"""The routes of docs/http.md. It tries the next server only if one refuses the connection, and repeats nothing."""

import http.client
import json
from collections.abc import Iterator
from contextlib import closing, contextmanager
from itertools import islice
from typing import Any
from urllib.parse import quote, urlencode

from certificates import context_of
from listings import job_of, queue_of
from refusal import Refusal


def topic_path(topic: str, *rest: str) -> str:
    return "/".join(["/topic", *(quote(segment, safe="") for segment in (topic, *rest))])


def key_path(key: str) -> str:
    return f"/key/{quote(key, safe='')}"


def message_of(fields: dict[str, Any]) -> dict[str, Any]:
    return {name: fields.get(name) for name in ("partition", "offset", "key", "value", "time", "cursor")}


def change_of(fields: dict[str, Any]) -> dict[str, Any]:
    return {name: fields.get(name) for name in ("key", "value", "index", "time", "writer", "cursor")}


def events_in(response: http.client.HTTPResponse) -> Iterator[dict[str, str]]:
    event: dict[str, str] = {}
    for line in response:
        name, _, value = line.decode().rstrip("\r\n").partition(": ")
        if name:
            event[name] = value
        elif not value and event:
            yield event
            event = {}


class Adapter:
    def __init__(self, access: dict[str, Any]) -> None:
        self._addresses = access["http"]
        self._tls = context_of(access["certificate"])
        self._authorization = access["token"] and f"Bearer {access['token']}"

    def get(self, key, at=None, stale=False):
        try:
            return self._json("GET", key_path(key), {"at": at, "consistency": "stale" if stale else None})[key]
        except Refusal as refusal:
            if refusal.code != "not_found":
                raise
            return None

    def get_many(self, keys):
        values = self._json("POST", "/keys", body=keys)
        return [values[key] for key in keys]

    def version(self, key):
        return self._json("POST", "/keys", {"details": ""}, [key])[0]["version"]

    def list(self, prefix):
        return [*self._json("GET", "/key", {"prefix": prefix}).items()]

    def set(self, key, value, ttl_seconds=None):
        self._json("PUT", key_path(key), {"ttl": ttl_seconds}, value)

    def set_with(self, key, value, options):
        self._json("PUT", key_path(key), options, value)

    def replace(self, key, value, version):
        self._json("PUT", key_path(key), body=value, headers={"If-Match": f'"{version}"'})

    def delete(self, key):
        self._json("DELETE", key_path(key))

    def transaction(
        self, absent=(), versions=None, sets=None, deletes=(), messages=None, cancels=None, idempotency_key=None
    ):
        conditions = [{"key": key, "exists": False} for key in absent]
        conditions += [{"key": key, "version": version} for key, version in (versions or {}).items()]
        steps = {
            "if": conditions,
            "set": sets,
            "delete": deletes,
            "publish": [{"topic": topic, "value": value} for topic, value in (messages or {}).items()],
            "cancel": [{"topic": topic, "timer": name} for topic, name in (cancels or {}).items()],
        }
        body = {name: step for name, step in steps.items() if step}
        self._json("POST", "/txn", body=body, headers={"Idempotency-Key": idempotency_key})

    def history(self, prefix, from_=None, to=None):
        changes, query = [], {"from": from_, "to": to}
        while True:
            page = self._json("GET", "/history", {"prefix": prefix, **query})
            changes += map(change_of, page["changes"])
            if not page["more"]:
                return changes
            query = {"cursor": page["cursor"]}

    def watch(self, prefix, cursor, count):
        with self._open("GET", "/watch", {"prefix": prefix}, headers={"Last-Event-ID": cursor}) as response:
            return [change_of(fields) for fields in islice(self._data_in(response, "set", "delete"), count)]

    def watch_until_outage(self, prefix):
        with self._open("GET", "/watch", {"prefix": prefix}) as response:
            for event in events_in(response):
                if event.get("event") == "unavailable":
                    return event["data"]
        raise Refusal("unavailable", "the stream has ended")

    def watch_position(self):
        with self._open("GET", "/watch", {"prefix": ""}) as response:
            return next(event["id"] for event in events_in(response) if "id" in event)

    def create_topic(self, topic, partitions, compact):
        self._json("PUT", topic_path(topic), body={"partitions": partitions, "compact": compact})

    def publish(self, topic, values, key=None, idempotency_key=None):
        batch = [{"value": value} if key is None else {"value": value, "key": key} for value in values]
        self._json("POST", topic_path(topic, "messages"), {"batch": ""}, batch, {"Idempotency-Key": idempotency_key})

    def read(self, topic, from_=None, to=None):
        messages = []
        while True:
            page = self._json("GET", topic_path(topic, "messages"), {"from": from_, "to": to})
            messages += map(message_of, page["messages"])
            if not page["more"]:
                return messages
            from_, to = page["cursor"], page.get("to")

    def subscribe(self, topic, key, cursor, count):
        with self._open("GET", topic_path(topic, "messages"), {"stream": "", "key": key, "from": cursor}) as response:
            return [message_of(fields) for fields in islice(self._data_in(response, "message"), count)]

    def trim(self, topic, before):
        self._json("POST", topic_path(topic, "trim"), body={"before": before})

    def consume(self, topic, consumer, count):
        path = topic_path(topic, "consumer", consumer)
        values, cursor = [], self._json("PUT", path)["cursor"]
        while len(values) < count:
            query = {"from": cursor, "limit": count - len(values), "wait": 30}
            page = self._json("GET", topic_path(topic, "messages"), query)
            values += [message["value"] for message in page["messages"]]
            self._json("PUT", path, body={"from": cursor, "to": page["cursor"]})
            cursor = page["cursor"]
        return values

    def reset(self, topic, consumer, to):
        cursor = self._json("GET", topic_path(topic, "offsets"), {"at": to})["cursor"]
        self._json("PUT", topic_path(topic, "consumer", consumer), body={"to": cursor})

    def work(self, topic, consumer, count, results=None, order=None):
        path = topic_path(topic, "consumer", consumer)
        query = {"limit": 4, "wait": 30, "lease": 60}
        query |= {None: {}, "key": {"order_by_key": "true"}, "fifo": {"fifo": "true"}}[order]
        while count > 0:
            for job in self._json("POST", f"{path}/take", query)["messages"]:
                receipts = {"receipts": [job["receipt"]]}
                if job["value"].startswith("flaky") and job["attempt"] == 1:
                    self._json("POST", f"{path}/release", body={**receipts, "delay": 0.1, "error": "flaky"})
                    continue
                if job["value"].startswith("later"):
                    self._json("POST", f"{path}/postpone", body={**receipts, "delay": "1h"})
                elif job["value"].startswith("bad"):
                    self._json("POST", f"{path}/reject", body={**receipts, "error": "bad"})
                else:
                    effects = {"publish": [{"topic": results, "value": job["value"]}]} if results else {}
                    self._json("POST", f"{path}/ack", body=receipts | effects)
                count = 0 if job["value"].startswith(("later", "last")) else count - 1

    def take(self, topic, consumer):
        query = {"limit": 100, "lease": 3600, "order_by_key": "true"}
        taken = self._json("POST", topic_path(topic, "consumer", consumer, "take"), query)
        return [job["value"] for job in taken["messages"]]

    def queue(self, topic, consumer):
        return queue_of(self._json("GET", topic_path(topic, "consumer", consumer)))

    def jobs(self, topic, consumer):
        return [job_of(job) for job in self._json("GET", topic_path(topic, "consumer", consumer, "jobs"))["jobs"]]

    def retry(self, topic, consumer, offset):
        self._steer(topic, consumer, "retry", offset=offset)

    def give_up(self, topic, consumer, offset):
        self._steer(topic, consumer, "give-up", offset=offset)

    def replay(self, topic, consumer, offset):
        self._steer(topic, consumer, "replay", offset=offset, alone=True)

    def discard(self, topic, consumer, offset):
        self._steer(topic, consumer, "discard", offset=offset)

    def pause(self, topic, consumer, **only):
        self._steer(topic, consumer, "pause", **only)

    def resume(self, topic, consumer, **only):
        self._steer(topic, consumer, "resume", **only)

    def purge_key(self, topic, consumer, key, discard):
        count, more, ends = 0, True, None
        while more:
            part = self._steer(topic, consumer, "purge", key=key, discard=discard, ends=ends)
            count, more, ends = count + part["purged"], part["more"], part["ends"]
        return count

    def set_jobs_per_key(self, topic, consumer, count):
        self._json("PUT", topic_path(topic, "consumer", consumer), body={"jobs_per_key": count})

    def schedule(self, topic, value, name, at, idempotency_key=None):
        if idempotency_key is None:
            self._json("POST", topic_path(topic, "messages"), {"timer": name, "at": at}, value)
            return
        body = {"publish": [{"topic": topic, "value": value, "timer": name, "at": at}]}
        self._json("POST", "/txn", body=body, headers={"Idempotency-Key": idempotency_key})

    def cancel_timer(self, topic, name):
        self._json("DELETE", topic_path(topic, "timer", name))

    def timers(self, topic):
        return [(timer["timer"], timer["due"]) for timer in self._json("GET", topic_path(topic, "timers"))["timers"]]

    def _steer(self, topic: str, consumer: str, action: str, **fields: object) -> Any:
        return self._json("POST", topic_path(topic, "consumer", consumer, action), body=fields)

    @staticmethod
    def _data_in(response: http.client.HTTPResponse, *wanted: str) -> Iterator[dict[str, Any]]:
        for event in events_in(response):
            kind = event.get("event", "message" if "data" in event else "position")
            if kind in wanted:
                yield {**json.loads(event["data"]), "cursor": event.get("id")}
            elif kind != "position":
                raise Refusal(kind, event.get("data", ""))
        raise Refusal("unavailable", "the stream has ended")

    def _json(self, method: str, path: str, query: Any = None, body: Any = None, headers: Any = None) -> Any:
        with self._open(method, path, query, body, headers) as response:
            return json.loads(response.read() or "null")

    @contextmanager
    def _open(
        self, method: str, path: str, query: Any = None, body: Any = None, headers: Any = None
    ) -> Iterator[http.client.HTTPResponse]:
        parameters = urlencode({name: value for name, value in (query or {}).items() if value is not None})
        text = body if body is None or isinstance(body, str) else json.dumps(body)
        headers = {"Authorization": self._authorization, **(headers or {})}
        with closing(self._connect()) as connection:
            try:
                target = f"{path}?{parameters}" if parameters else path
                connection.request(method, target, text and text.encode(), {k: v for k, v in headers.items() if v})
                response = connection.getresponse()
                if response.status >= 400:
                    problem = json.load(response)
                    raise Refusal(problem["code"], f"{problem['detail']}. {problem.get('cure', '')}")
                yield response
            except (ConnectionError, http.client.IncompleteRead) as error:
                raise Refusal("unavailable" if method == "GET" else "outcome_unknown", str(error)) from error

    def _connect(self) -> http.client.HTTPConnection:
        for address in self._addresses:
            connection = (
                http.client.HTTPSConnection(address, timeout=110, context=self._tls)
                if self._tls
                else http.client.HTTPConnection(address, timeout=110)
            )
            try:
                connection.connect()
                return connection
            except ConnectionError:
                connection.close()
        raise Refusal("unreachable", "no server accepts a connection")
