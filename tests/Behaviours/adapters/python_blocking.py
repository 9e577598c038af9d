"""The class `Chorus` of the Python client."""

import threading
from contextlib import closing
from itertools import islice
from typing import Any

from chorus_client import Chorus
from python_shared import (
    Handler,
    Warned,
    add_steps,
    change_of,
    ends_at_warning,
    job_of,
    message_of,
    moments,
    named_options,
    options_of,
    queue_of,
    refusals,
    time_of,
)


class Adapter:
    def __init__(self, access: dict[str, Any]) -> None:
        self._chorus = Chorus(**options_of(access))

    @refusals()
    def get(self, key, at=None):
        entry = self._chorus.get(key, **moments(at=at))
        return entry and entry.value

    @refusals()
    def version(self, key):
        return self._chorus.get(key).version

    @refusals()
    def list(self, prefix):
        return [(entry.key, entry.value) for entry in self._chorus.list(prefix)]

    @refusals()
    def set(self, key, value, ttl_seconds=None):
        self._chorus.set(key, value, ttl=ttl_seconds)

    @refusals()
    def set_with(self, key, value, options):
        with named_options():
            self._chorus.set(key, value, **options)

    def replace(self, key, value, version):
        self.transaction(versions={key: version}, sets={key: value})

    @refusals()
    def delete(self, key):
        self._chorus.delete(key)

    @refusals()
    def transaction(self, idempotency_key=None, **wanted):
        with self._chorus.transaction(idempotency_key=idempotency_key) as steps:
            add_steps(steps, **wanted)

    @refusals()
    def history(self, prefix, from_=None, to=None):
        return [
            change_of(change) for change in self._chorus.history(prefix, is_prefix=True, **moments(from_=from_, to=to))
        ]

    @refusals()
    def watch(self, prefix, cursor, count):
        with closing(self._chorus.watch(prefix, from_=cursor)) as changes:
            return [change_of(change) for change in islice(changes, count)]

    @refusals()
    def watch_until_outage(self, prefix):
        ends_at_warning.set(True)
        try:
            next(self._chorus.watch(prefix))
        except Warned as warning:
            return str(warning)

    @refusals()
    def create_topic(self, topic, partitions, compact):
        self._chorus.create_topic(topic, partitions=partitions, compact=compact)

    @refusals()
    def publish(self, topic, values, key=None, idempotency_key=None):
        for value in values:
            self._chorus.publish(topic, value, key=key, idempotency_key=idempotency_key)

    @refusals()
    def read(self, topic, from_=None, to=None):
        return [message_of(message) for message in self._chorus.read(topic, **moments(from_=from_, to=to))]

    @refusals()
    def subscribe(self, topic, key, cursor, count):
        with closing(self._chorus.subscribe(topic, keys=key, from_=cursor)) as messages:
            return [message_of(message) for message in islice(messages, count)]

    @refusals()
    def work(self, topic, consumer, count, results=None, order=None):
        stop = threading.Event()
        orders = {"order_by_key": order == "key", "fifo": order == "fifo"}
        self._chorus.work(topic, consumer, Handler(count, results, stop).handle, stop=stop, concurrency=4, **orders)

    @refusals()
    def queue(self, topic, consumer):
        return queue_of(self._chorus.queue(topic, consumer).describe())

    @refusals()
    def jobs(self, topic, consumer):
        return [job_of(job) for job in self._chorus.queue(topic, consumer).jobs()]

    @refusals()
    def retry(self, topic, consumer, offset):
        self._chorus.queue(topic, consumer).retry(offset)

    @refusals()
    def give_up(self, topic, consumer, offset):
        self._chorus.queue(topic, consumer).give_up(offset)

    @refusals()
    def replay(self, topic, consumer, offset):
        self._chorus.queue(topic, consumer).replay(offset)

    @refusals()
    def discard(self, topic, consumer, offset):
        self._chorus.queue(topic, consumer).discard(offset)

    @refusals()
    def pause(self, topic, consumer, key=None):
        queue = self._chorus.queue(topic, consumer)
        return queue.pause() if key is None else queue.pause_key(key)

    @refusals()
    def resume(self, topic, consumer, key=None):
        queue = self._chorus.queue(topic, consumer)
        return queue.resume() if key is None else queue.resume_key(key)

    @refusals()
    def purge_key(self, topic, consumer, key, discard):
        return self._chorus.queue(topic, consumer).purge_key(key, discard=discard)

    @refusals()
    def set_jobs_per_key(self, topic, consumer, count):
        self._chorus.queue(topic, consumer).set_jobs_per_key(count)

    @refusals()
    def schedule(self, topic, value, name, at, idempotency_key=None):
        self._chorus.schedule(topic, value, name=name, at=time_of(at), idempotency_key=idempotency_key)

    @refusals()
    def cancel_timer(self, topic, name):
        self._chorus.cancel_timer(topic, name)
