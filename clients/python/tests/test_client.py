"""Needs the replica at CHORUS_URL that tests/Clients/test-clients starts."""

import contextvars
import gc
import json
import logging
import multiprocessing
import os
import pickle
import re
import signal
import socket
import sqlite3
import ssl
import sys
import tempfile
import threading
import traceback
import unittest
import uuid
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from datetime import date, datetime, timedelta
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from itertools import islice
from pathlib import Path
from unittest.mock import patch
from urllib.request import ProxyHandler, Request, build_opener

from chorus_client import Chorus, ChorusError, RecordedEffects, RejectJob, make_job
from chorus_client._job import Attempt
from chorus_client._runtime import Request as ChorusRequest
from chorus_client._servers import Servers, body_of
from chorus_client._stream import EventParser
from chorus_client._threads import complete
from chorus_client._watch import NOWHERE
from chorus_client._worker import Worker

URL = os.environ["CHORUS_URL"]
logging.getLogger("chorus_client").disabled = True


class ClientTests(unittest.TestCase):
    def setUp(self):
        self.name = f"{{py}}/{uuid.uuid4()}"
        self.chorus = Chorus(URL)
        self.addCleanup(self.chorus.close)
        self.use(patch("chorus_client._worker.WAIT_SECONDS", 0.2))

    def use(self, patcher):
        self.addCleanup(patcher.stop)
        return patcher.start()

    def ask(self, route="", body=None, method=None):
        data = None if body is None else json.dumps(body).encode()
        request = Request(f"{URL}/topic/{self.name.replace('/', '~')}{route}", data, method=method)
        with build_opener(ProxyHandler({})).open(request) as response:
            return json.loads(response.read() or "null")

    def values(self, suffix=""):
        return [message["value"] for message in self.ask(f"{suffix}/messages")["messages"]]

    def failure_of(self, call, *arguments):
        with self.assertRaises(ChorusError) as caught:
            call(*arguments)
        return caught.exception

    def lose_first_responses(self):
        attempt, seen = Servers.attempt, set()

        async def lossy(servers, url, request, deadline):
            reply = await attempt(servers, url, request, deadline)
            if not request.body or request.body in seen:
                return reply
            seen.add(request.body)
            raise ChorusError({"code": "unreachable"})

        self.use(patch.object(Servers, "attempt", lossy))

    def lengthen_leases(self):
        """A worker then still renews as often, but no pause of the machine lets a lease run out."""
        send_once = Servers.send_once

        def send(servers, request, *timeout):
            return send_once(servers, request._replace(path=re.sub("lease=[^&]+", "lease=1h", request.path)), *timeout)

        self.use(patch.object(Servers, "send_once", send))

    def serve(self, respond):
        methods = {"do_GET": respond, "do_POST": respond, "log_message": lambda *_: None}
        server = ThreadingHTTPServer(("127.0.0.1", 0), type("Handler", (BaseHTTPRequestHandler,), methods))
        threading.Thread(target=server.serve_forever).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        return f"http://127.0.0.1:{server.server_port}"

    def work_off(self, jobs, handler, **options):
        self.lengthen_leases()
        for job in jobs:
            self.chorus.publish(self.name, job)
        stop = threading.Event()
        with ThreadPoolExecutor() as pool:
            working = pool.submit(self.chorus.work, self.name, "c", handler, stop=stop, **options)
            while not working.done() and [one["lag"] for one in self.ask()["consumers"]] != [0]:
                stop.wait(0.05)
            stop.set()
            working.result()

    def test_a_keyring_may_come_from_powershell_and_its_damaged_files_are_named(self):
        with tempfile.TemporaryDirectory() as folder:
            with self.assertRaisesRegex(FileNotFoundError, "addresses.json"):
                Chorus.from_keyring(folder)
            Path(folder, "addresses.json").write_text(json.dumps({"http": [URL]}), "utf-8-sig")
            Path(folder, "token").write_text("chorus_x\r\n", "utf-16")
            with closing(Chorus.from_keyring(folder)) as chorus:
                self.assertIsNone(chorus.get(self.name))
            for name in ("ca.crt", "token", "addresses.json"):
                for text in ("", '{"http": "secret"}'):
                    Path(folder, name).write_text(text)
                    with self.assertRaisesRegex(ValueError, name) as caught:
                        Chorus.from_keyring(folder)
                    self.assertNotIn("secret", str(caught.exception))

    def test_a_keyring_with_an_authority_refuses_a_url_without_tls(self):
        with tempfile.TemporaryDirectory() as folder, patch("ssl.create_default_context"):
            Path(folder, "addresses.json").write_text('{"http": ["https://127.0.0.1:1", "http://127.0.0.1:2"]}')
            Path(folder, "ca.crt").write_text("an authority")
            with self.assertRaisesRegex(ValueError, "unencrypted"):
                Chorus.from_keyring(folder)

    def test_an_argument_of_a_wrong_type_is_named(self):
        chorus, name = self.chorus, self.name
        calls = {
            "servers must": lambda: Chorus(18000),
            "token must": lambda: Chorus(URL, token=b"secret"),
            "timeout must": lambda: Chorus(URL, timeout="5s"),
            "tls must": lambda: Chorus("https://localhost", tls=("client.crt", "client.key")),
            "folder must": lambda: Chorus.from_keyring(None),
            "a key must": lambda: chorus.get(7),
            "prefix must": lambda: next(chorus.list(7)),
            "after must": lambda: next(chorus.list(after=7)),
            "limit must": lambda: next(chorus.list(limit="5")),
            "from_ must": lambda: next(chorus.watch(from_=7)),
            "topic or consumer must": lambda: chorus.publish(None, "v"),
            "headers must": lambda: chorus.publish(name, "v", headers="a=b"),
            "keys, .* UUID": lambda: chorus.publish(name, "v", key=uuid.uuid4()),
            "idempotency_key must": lambda: chorus.set(name, "v", idempotency_key=7),
            "at must": lambda: chorus.schedule(name, "v", at="2030-01-01T00:00Z"),
            "keys must": lambda: chorus.subscribe(name, keys=7),
            "concurrency must": lambda: chorus.work(name, "c", lambda *_: None, concurrency="2"),
            "lease must": lambda: chorus.work(name, "c", lambda *_: None, lease=timedelta(seconds=9)),
        }
        for words, call in calls.items():
            with self.subTest(words), self.assertRaisesRegex(TypeError, words):
                call()

    def test_the_error_about_a_port_of_another_protocol_quotes_none_of_its_bytes(self):
        url = self.serve(lambda handler: handler.wfile.write(b"\xff\x00\x1b[2J\x7f"))
        error = self.failure_of(complete, Chorus(url)._servers.send_once(ChorusRequest("/status")))
        self.assertIn("has failed: its response is not HTTP. Check", str(error))
        self.assertIsNone(error.__cause__)

    def test_a_refusal_ends_an_upload_that_the_server_does_not_read(self):
        ended = threading.Event()

        def refuse(handler):
            problem = b'{"code": "unauthorized"}'
            handler.send_response(401)
            handler.send_header("Content-Type", "application/problem+json")
            handler.send_header("Content-Length", str(len(problem)))
            handler.end_headers()
            handler.wfile.write(problem)
            ended.wait()

        url = self.serve(refuse)
        self.addCleanup(ended.set)
        # More than the buffers of a connection on loopback hold.
        self.use(patch("chorus_client._servers.BODY_BYTES_MAX", 1 << 30))
        error = self.failure_of(Chorus(url).publish, "photos", "x" * (32 << 20))
        self.assertEqual(("unauthorized", False), (error.code, error.maybe_applied))

    def test_keys_with_any_characters_are_set_listed_in_pages_and_deleted(self):
        prefix = f"{self.name} +&ü/../"
        for first in range(0, 1100, 100):
            with self.chorus.transaction() as steps:
                for i in range(first, first + 100):
                    steps.delete(f"{prefix}{i}")
                    steps.set(f"{prefix}{i}", {"i": i}, ttl=timedelta(hours=1))
        self.chorus.delete(f"{prefix}0")
        self.assertIsNone(self.chorus.get(f"{prefix}0"))
        entry = self.chorus.get(f"{prefix}7")
        self.assertEqual((entry.key, entry.json()), (f"{prefix}7", {"i": 7}))
        self.assertEqual(len(list(self.chorus.list(prefix))), 1099)

    def test_writes_are_applied_once_although_responses_are_lost(self):
        def order():
            with self.chorus.transaction() as steps:
                steps.if_absent(self.name)
                steps.set(self.name, "new")
                steps.publish(self.name, "a")

        self.lose_first_responses()
        order()
        self.chorus.publish(self.name, "b")
        self.chorus.schedule(self.name, "c", at=datetime.now().astimezone() + timedelta(hours=1))
        refusal = self.failure_of(order)
        self.assertEqual((refusal.code, refusal.maybe_applied), ("condition_failed", False))
        self.assertEqual((self.values(), self.ask()["timers"]), (["a", "b"], 1))

    def test_a_failing_server_is_left_and_alone_it_leaves_the_outcome_open(self):
        failing = self.serve(lambda request: request.send_error(502))
        with patch("random.randrange", return_value=0):
            both = Chorus([failing, URL])
        self.addCleanup(both.close)
        both.set(self.name, 1)
        self.assertEqual(self.chorus.get(self.name).json(), 1)
        # The time is over after one attempt, however long that takes.
        pause = self.use(patch("chorus_client._servers.backoff", return_value=0))
        self.use(patch("chorus_client._pool.RequestDeadline.left", lambda _: 0 if pause.called else 30))
        self.assertTrue(self.failure_of(Chorus(failing).set, self.name, 2).maybe_applied)

    def test_mistakes_with_tls_get_their_cure_at_once(self):
        self.assertRaises(FileNotFoundError, Chorus, URL, tls="missing.crt")
        with patch("http.client.HTTPConnection.connect", side_effect=ssl.SSLCertVerificationError):
            refusal = self.failure_of(Chorus(URL, timeout=300).set, self.name, 1)
        self.assertEqual((refusal.code, refusal.maybe_applied), ("bad_certificate", False))
        plain = Chorus(self.serve(lambda request: request.send_error(400)))
        self.assertIn("use https://", str(self.failure_of(plain.get, self.name)))

    def test_mistakes_that_would_lose_data_are_refused(self):
        def generator(job, effects):
            yield

        self.chorus.publish(self.name, "a")
        for handler in (generator, lambda job: None, lambda *both: generator(*both)):
            self.assertRaises(TypeError, self.chorus.work, self.name, "c", handler, tries=1)
        self.assertEqual(self.ask("/consumer/c")["lag"], 1)
        self.assertRaises(ValueError, self.chorus.schedule, self.name, 1, at=datetime.fromisoformat("2030-01-01"))
        self.assertRaises(ValueError, self.chorus.schedule, self.name, 1, cron="0 9 * * *")
        self.assertRaises(ValueError, self.chorus.subscribe, self.name, keys=[])
        self.assertEqual(self.failure_of(self.chorus.set, self.name, "x" * (40 << 20)).code, "too_large")
        with self.assertRaises(KeyError), self.chorus.transaction() as steps:
            steps.set(self.name, 1)
            raise KeyError
        self.assertRaises(RuntimeError, steps.set, self.name, 2)
        self.assertIsNone(self.chorus.get(self.name))

    def test_a_worker_runs_one_suspect_at_a_time(self):
        for job in "ab":
            self.chorus.publish(self.name, job)
        for _crash in range(2):
            self.ask("/consumer/c/take?limit=2&lease=0.1&wait=60", {})
        events = []

        def handler(job, _effects):
            events.append(f"attempt {job.attempt}")
            threading.Event().wait(0.5)
            events.append("end")

        self.work_off([], handler, concurrency=2)
        self.assertEqual(events, ["attempt 3", "end", "attempt 3", "end"])

    def test_only_the_effects_of_the_attempt_that_succeeds_are_applied(self):
        def handler(job, effects):
            effects.publish(f"{self.name}.out", job.value if job.attempt > 1 else "too early")
            if job.attempt == 1:
                {"exits": sys.exit, "hangs": threading.Event().wait, "obeys": job.cancelled.wait}[job.value]()

        self.lose_first_responses()
        self.work_off(["exits", "hangs", "obeys"], handler, timeout=0.3, concurrency=3)
        self.assertEqual(sorted(self.values(".out")), ["exits", "hangs", "obeys"])

    def test_a_dead_job_says_where_it_has_failed(self):
        def print_label(job, effects):
            if job.value == "unserializable":
                return effects.publish("t", 1, key=object())
            raise RejectJob("bad") if job.value == "rejected" else OSError("\udce9" * 5000) from KeyError("ink")

        self.work_off(["rejected", "fails", "unserializable"], print_label, tries=2)
        jobs = sorted(self.ask("/consumer/c/jobs")["jobs"], key=lambda job: job["offset"])
        self.assertEqual([job["attempt"] for job in jobs], [1, 2, 2])
        self.assertIn("caused by KeyError: 'ink'", jobs[1]["error"])
        self.assertIn("at print_label test_client.py:", jobs[1]["error"])

    def test_a_download_that_breaks_uses_no_attempt_and_the_other_jobs_go_on(self):
        async def cut_off_first_job(response, transfer=None):
            body = await body_of(response, transfer)
            if b"cut off" in body and len(handled) < 2:
                raise ConnectionResetError
            return body

        def handle(job, _):
            handled.append(f"{job.value} {job.attempt}")

        handled = []
        self.use(patch("chorus_client._servers.body_of", cut_off_first_job))
        self.work_off(["cut off", "a", "b"], handle, concurrency=3, tries=1)
        self.assertEqual(sorted(handled), ["a 1", "b 1", "cut off 1"])

    def test_a_fifo_job_is_retried_until_it_succeeds_but_not_one_that_is_not_json(self):
        def book(job, _):
            amount = job.json()
            if amount == 1 and job.attempt < 8:
                raise ConnectionError("the bank is down")
            handled.append(amount)

        def without_delay(fields):
            return json.dumps({**fields, "delay": 0} if "refund" in fields else fields).encode()

        handled = []
        self.use(patch("chorus_client._job.encode", without_delay))
        self.work_off([1, "{", 2], book, fifo=True)
        [dead] = self.ask("/consumer/c/jobs")["jobs"]
        self.assertEqual((handled, dead["offset"], dead["attempt"]), ([1, 2], 1, 1))
        self.assertIn("the job is not JSON", dead["error"])

    def test_a_lost_race_uses_no_attempt(self):
        def count(job, effects):
            entry = self.chorus.get(self.name)
            effects.if_version(self.name, entry.version)
            effects.set(self.name, entry.json() + 1)

        self.chorus.set(self.name, 0)
        self.work_off(range(6), count, concurrency=6, tries=1)
        self.assertEqual(self.chorus.get(self.name).json(), 6)

    def test_a_worker_learns_from_a_renewal_that_its_job_is_gone(self):
        def handler(job, effects):
            effects.set(self.name, "done")
            self.ask("/consumer/c/give-up", {"offset": 0})
            job.cancelled.wait()

        self.work_off(["a"], handler, lease=0.6, timeout=3600)
        self.assertIsNone(self.chorus.get(self.name))

    def test_a_worker_keeps_its_other_jobs_when_one_is_gone(self):
        def handler(job, effects):
            effects.set(f"{self.name}/{job.offset}", job.attempt)
            if job.offset == 0:
                self.ask("/consumer/c/give-up", {"offset": 0})
                job.cancelled.wait()
                lost.set()
            lost.wait()

        lost = threading.Event()
        self.work_off(["a", "b"], handler, concurrency=2, lease=0.6, timeout=3600)
        self.assertIsNone(self.chorus.get(f"{self.name}/0"))
        self.assertEqual(self.chorus.get(f"{self.name}/1").json(), 1)

    def test_endless_conflicts_fail_the_attempt(self):
        calls = []

        def handler(job, effects):
            calls.append(job.attempt)
            effects.if_version(self.name, len(calls))

        self.use(patch("chorus_client._job.backoff", return_value=0))
        self.work_off(["a"], handler, tries=1)
        self.assertEqual(calls, [1] * 20)

    def test_a_handler_is_not_called_again_once_its_lease_is_lost(self):
        async def conflict_after_loss(attempt, effects):
            self.ask("/consumer/c/give-up", {"offset": 0})
            await attempt._leases._renew_all()
            raise ChorusError({"code": "condition_failed", "status": 412})

        self.use(patch.object(Attempt, "_acknowledge", conflict_after_loss))
        with patch("chorus_client._job.Job") as jobs:
            self.work_off(["a"], lambda job, effects: effects.if_present(self.name), lease=3)
        self.assertEqual(jobs.call_count, 1)

    def test_effects_that_the_token_does_not_allow_stop_the_worker_and_cost_no_attempt(self):
        denial = ChorusError({"code": "forbidden", "status": 403, "detail": "may only consume"})
        self.use(patch.object(Attempt, "_acknowledge", side_effect=denial))
        with self.assertRaisesRegex(ChorusError, "worker stops.*job 0.*may only consume"):
            self.work_off(["a", "b"], lambda job, effects: effects.set(self.name, 1), tries=1)
        self.assertEqual(self.ask("/consumer/c")["lag"], 2)

    def test_a_key_outside_the_prefixes_fails_only_its_own_job(self):
        denial = ChorusError({"code": "forbidden", "status": 403, "detail": "limited to shop/"})
        self.use(patch.object(Attempt, "_acknowledge", side_effect=denial))
        self.work_off(["a", "b"], lambda job, effects: effects.set(self.name, 1), tries=1)
        self.assertEqual(self.ask("/consumer/c")["lag"], 0)

    def test_markers_are_listed_only_on_request_and_keep_a_call_from_being_repeated(self):
        for _ in range(2):
            self.chorus.delete(self.name, idempotency_key="delete")
            self.chorus.set(self.name, 1, idempotency_key="set")
        self.assertEqual(self.chorus.get(self.name).json(), 1)
        self.assertNotIn("_chorus", next(self.chorus.list()).key)
        self.assertIn("_chorus/txn/", next(self.chorus.list("_chorus/")).key)

    def test_a_subscription_refuses_async_functions(self):
        async def later(*_):
            pass

        self.assertRaises(TypeError, self.chorus.subscribe, self.name, ticket=later)
        self.assertRaises(TypeError, self.chorus.subscribe, self.name, on_gap=later)
        coroutine = later()
        self.addCleanup(coroutine.close)
        self.assertRaises(TypeError, next, self.chorus.subscribe(self.name, ticket=lambda: coroutine))

    def test_ctrl_c_lets_the_running_job_finish(self):
        waiting, interrupted = threading.Event(), threading.Event()
        await_end = Worker._await_end

        async def note_waiting(worker):
            waiting.set()
            await await_end(worker)

        def interrupt(*_):
            interrupted.set()
            raise KeyboardInterrupt

        def handler(job, effects):
            # On a busy machine the job can begin while the main thread is still starting the worker.
            waiting.wait()
            os.kill(os.getpid(), signal.SIGINT)
            interrupted.wait()
            effects.set(self.name, "done")

        self.use(patch.object(Worker, "_await_end", note_waiting))
        self.addCleanup(signal.signal, signal.SIGINT, signal.signal(signal.SIGINT, interrupt))
        self.chorus.publish(self.name, "a")
        self.assertRaises(KeyboardInterrupt, self.chorus.work, self.name, "c", handler)
        self.assertEqual(self.chorus.get(self.name).value, "done")

    def test_each_message_has_a_cursor_that_leads_to_exactly_the_others(self):
        self.chorus.create_topic(self.name, partitions=4)
        for number in range(50):
            self.chorus.publish(self.name, number, key=str(number))
        messages = list(islice(self.chorus.subscribe(self.name, from_="start"), 50))
        for count, message in enumerate(messages, 1):
            rest = self.chorus.read(self.name, from_=message.cursor)
            self.assertCountEqual([one.value for one in rest], [one.value for one in messages[count:]])

    def test_a_subscription_filters_and_reports_a_gap_and_a_deleted_topic(self):
        for key in ("ab", "b", "ab"):
            self.chorus.publish(self.name, b"\xff", key=key, headers={"via": "web"})
        first, last = islice(self.chorus.subscribe(self.name, from_="start", keys="ab"), 2)
        self.assertEqual((last.offset, last.data, last.headers), (2, b"\xff", {"via": "web"}))
        self.ask("/trim", {"before": 2})
        self.assertEqual(self.failure_of(next, self.chorus.subscribe(self.name, from_=first.cursor)).code, "gap")
        gaps = []
        next(self.chorus.subscribe(self.name, from_=first.cursor, on_gap=gaps.append))
        self.assertEqual([gap.problem["from"] for gap in gaps], [1])
        self.ask(method="DELETE")
        self.assertEqual(self.failure_of(next, self.chorus.subscribe(self.name, from_=last.cursor)).code, "topic_gone")

    def test_a_subscription_resumes_with_a_fresh_ticket_after_half_an_event_an_expiry_and_silence(self):
        message = 'id: 2\ndata: {"value":"a","partition":0,"offset":0,"time":"2030-01-01T00:00:00.000Z"}\n'
        streams = {
            "end": "event: position\nid: 1\ndata: {}\n\n:\n\n" + message,
            "1": message + '\nevent: expired\ndata: {"code":"ticket_expired","status":401}\n\n',
            "2": "event: position\nid: 3\ndata: {}\n\n",
            "3": 'event: gone\ndata: {"code":"other_source","status":409}\n\n',
        }
        tickets = {}

        def respond(request):
            cursor = request.path.split("from=")[1]
            tickets[cursor] = request.headers["Authorization"]
            request.wfile.write(f"HTTP/1.0 200 OK\r\n\r\n{streams[cursor]}".encode())
            if cursor == "2":
                request.rfile.read()

        self.use(patch("chorus_client._stream.SILENCE_SECONDS", 0.3))
        messages = Chorus(self.serve(respond)).subscribe("t", ticket=lambda: uuid.uuid4().hex)
        self.assertEqual(next(messages).value, "a")
        self.assertEqual(self.failure_of(next, messages).code, "other_source")
        self.assertEqual(len(set(tickets.values())), 4)

    def serve_streams(self, *streams, content_type="text/event-stream"):
        left, self.paths = list(streams), []

        def respond(request):
            self.paths.append(request.path)
            request.wfile.write(f"HTTP/1.0 200 OK\r\nContent-Type: {content_type}\r\n\r\n{left.pop(0)}".encode())

        return self.serve(respond)

    def connect_in_order(self, *urls):
        with patch("random.randrange", return_value=0):
            client = Chorus(urls)
        # The comparison of the clusters would begin with a server that has named one.
        self.use(patch.object(client._servers._cluster, "needs_survey", return_value=False))
        self.addCleanup(client.close)
        return client

    def test_threads_are_used_again_with_a_fresh_context_and_one_that_hangs_is_replaced(self):
        variable, threads, inherited = contextvars.ContextVar("user", default=None), {}, set()

        def handler(job, effects):
            threads[job.value] = threading.current_thread()
            inherited.add(variable.get())
            variable.set(job.value)
            if job.value == "c":
                self.ask("/consumer/c/give-up", {"offset": job.offset})
                threading.Event().wait()

        self.work_off("abcde", handler, lease=3)
        self.assertEqual([threads[name] for name in "abcde"], 3 * [threads["a"]] + 2 * [threads["d"]])
        self.assertEqual(inherited, {None})

    def test_a_failed_job_leaves_neither_rows_nor_locks_to_the_next(self):
        local = threading.local()

        def handler(job, effects):
            if not hasattr(local, "database"):
                local.database = sqlite3.connect(path, timeout=60)
            database = local.database
            database.execute("INSERT INTO jobs VALUES (?)", [job.value])
            if job.value == "lost":
                self.ask("/consumer/c/give-up", {"offset": job.offset})
                job.cancelled.wait()
            elif job.value == "good":
                database.commit()
            else:
                raise RejectJob if job.value == "rejected" else OSError

        gc.disable()
        self.addCleanup(gc.enable)
        with tempfile.TemporaryDirectory() as folder, closing(sqlite3.connect(path := f"{folder}/db")) as reader:
            reader.execute("CREATE TABLE jobs (value)")
            self.work_off(["fails", "good", "rejected", "good", "lost", "good"], handler, tries=1, lease=3)
            self.assertEqual(reader.execute("SELECT * FROM jobs").fetchall(), 3 * [("good",)])

    def test_publishes_of_many_threads_are_applied_once_and_each_gets_its_own_place(self):
        def publish(number):
            if number % 20 == 0:
                return self.failure_of(lambda: self.chorus.publish(self.name, number, headers={"n": {}})).code
            return self.chorus.publish(self.name, number).offset

        self.lose_first_responses()
        with ThreadPoolExecutor(16) as pool:
            offsets = list(pool.map(publish, range(100)))
        self.assertEqual([offsets[int(value)] for value in self.values()], list(range(95)))

    def test_an_interruption_of_the_main_thread_fails_no_publish_of_another(self):
        attempt, under_way, interrupted = Servers.attempt, threading.Event(), threading.Event()

        async def interrupt_main(servers, *arguments):
            if threading.current_thread() is threading.main_thread():
                interrupted.set()
                raise KeyboardInterrupt
            under_way.set()
            interrupted.wait()
            return await attempt(servers, *arguments)

        def publish_later():
            interrupted.wait(0.1)
            self.chorus.publish(self.name, "b")

        self.use(patch.object(Servers, "attempt", interrupt_main))
        with ThreadPoolExecutor() as pool:
            pool.submit(self.chorus.publish, self.name, "a")
            under_way.wait()
            pool.submit(publish_later)
            self.assertRaises(KeyboardInterrupt, self.chorus.publish, self.name, "main")
        self.assertEqual(sorted(self.values()), ["a", "b"])

    def test_a_signal_handler_or_finalizer_can_publish_flush_and_close_within_a_publish(self):
        attempt = Servers.attempt

        async def interrupted(servers, url, request, deadline):
            if b"outer" in request.body:
                self.chorus.publish(self.name, "inner")
                self.chorus.flush()
                self.chorus.close()
            return await attempt(servers, url, request, deadline)

        self.chorus.create_topic(self.name)
        self.use(patch.object(Servers, "attempt", interrupted))
        self.chorus.publish(self.name, "outer")
        with ThreadPoolExecutor() as pool:
            pool.submit(self.chorus.publish, self.name, "outer").result()
        self.assertEqual(self.values(), 2 * ["inner", "outer"])

    def test_a_finalizer_within_a_lone_call_waits_for_no_lane(self):
        attempt = Servers.attempt

        async def interrupted(servers, url, request, deadline):
            if request.path.startswith("/keys"):
                self.chorus.publish(self.name, "inner")
            return await attempt(servers, url, request, deadline)

        self.chorus.create_topic(self.name)
        self.use(patch.object(Servers, "attempt", interrupted))
        self.use(patch("chorus_client._lanes.Lanes._join", side_effect=AssertionError("it has joined a lane")))
        with ThreadPoolExecutor() as pool:
            self.assertIsNone(pool.submit(self.chorus.get, self.name).result())
        self.assertEqual(self.values(), ["inner"])

    def test_a_finalizer_that_interrupts_the_holder_of_the_lock_waits_for_no_turn(self):
        def interrupted():
            with self.chorus._servers.scope().lock:
                return list(self.chorus.list(self.name))

        self.use(patch("chorus_client._pool.Pool.acquire", side_effect=AssertionError("it waits in the pool")))
        with ThreadPoolExecutor() as pool:
            self.assertEqual(pool.submit(interrupted).result(), [])

    def test_a_child_process_does_not_wait_for_the_batches_of_its_parent(self):
        attempt, under_way, forked = Servers.attempt, threading.Event(), threading.Event()

        async def held(servers, url, request, deadline):
            if b"parent" in request.body:
                under_way.set()
                forked.wait()
            return await attempt(servers, url, request, deadline)

        def publish_in_thread(value):
            threading.Thread(target=self.chorus.publish, args=[self.name, value]).start()

        self.use(patch.object(Servers, "attempt", held))
        publish_in_thread("parent")
        under_way.wait()
        child = multiprocessing.get_context("fork").Process(target=publish_in_thread, args=["child"])
        child.start()
        child.join()
        forked.set()
        self.chorus.flush()
        self.assertEqual(self.values(), ["child", "parent"])

    def test_a_connection_that_is_in_use_at_close_is_closed_after_its_response(self):
        closed = threading.Event()

        def respond(request):
            client.close()
            request.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: 6\r\n\r\n[null]")
            request.rfile.read()
            closed.set()

        client = self.connect_in_order(self.serve(respond))
        self.assertIsNone(client.get("a"))
        self.assertTrue(closed.wait(60))

    def test_a_list_has_a_start_and_a_limit_and_a_topic_its_retention(self):
        for key in "abcd":
            self.chorus.set(self.name + key, [date(2030, 1, 2)])
        entries = self.chorus.list(self.name, after=self.name + "a", limit=2)
        self.assertEqual([(one.key[-1], *one.json()) for one in entries], [("b", "2030-01-02"), ("c", "2030-01-02")])
        self.chorus.create_topic(self.name, age="1h30m", partitions=2)
        self.chorus.create_topic(self.name, until_consumed=True)
        topic = self.ask()
        self.assertEqual((topic["age_ms"], topic["until_consumed"], len(topic["partitions"])), (5400000, True, 2))
        self.assertRaises(ValueError, self.chorus.create_topic, self.name, age="1month")

    def test_a_transaction_tells_a_repeat(self):
        for is_repeat in (False, True):
            with self.chorus.transaction(idempotency_key="same") as steps:
                steps.set(self.name, 1)
            self.assertEqual(steps.duplicate, is_repeat)

    def test_a_subscription_ends_while_it_waits(self):
        self.chorus.create_topic(self.name)
        stop = threading.Event()
        messages = self.chorus.subscribe(self.name, stop=stop, on_connect=threading.Timer(0.1, stop.set).start)
        self.assertEqual(list(messages), [])

    def test_a_watch_continues_at_its_cursor_and_reports_a_reset(self):
        first = next(self.chorus.watch(self.name, on_connect=lambda: self.chorus.set(self.name, "a")))
        self.chorus.delete(self.name)
        self.assertEqual((first.value, next(self.chorus.watch(self.name, from_=first.cursor)).type), ("a", "delete"))
        self.assertEqual(self.failure_of(next, self.chorus.watch(self.name, from_=NOWHERE)).code, "reset")

    def test_a_watch_repeats_no_half_of_a_transaction_and_resumes_no_half_of_a_reset(self):
        a, b = (f'event: set\ndata: {{"key":"{key}"}}\n\n' for key in "ab")
        url = self.serve_streams(f"id: log/1/0\n\n{a}", f"{a}id: 2\n{b}event: reset\ndata: {{}}\n\n{a}", b)
        changes = Chorus(url).watch(on_reset=lambda: None)
        self.assertEqual([change.key for change in islice(changes, 4)], list("abab"))
        self.assertEqual([path.split("from=")[1] for path in self.paths], ["", "log/1/0", NOWHERE])

    def test_events_may_have_any_line_ends_and_be_cut_anywhere(self):
        stream = "id:1\r\ndata:ü\r\ndata: b\r\n\r\n:\n\nevent:x\rdata:c\r\r".encode()
        for cut in range(len(stream)):
            parser = EventParser()
            events = [*parser.feed(stream[:cut]), *parser.feed(stream[cut:])]
            self.assertEqual(events, [{"event": "message", "id": "1", "data": "ü\nb"}, {"event": "x", "data": "c"}])

    def test_a_subscription_finds_the_server_of_its_cursor_and_names_a_login_page(self):
        self.chorus.publish(self.name, "a")
        other = self.serve_streams('event: gone\ndata: {"code":"other_source","status":409}\n\n')
        since = datetime.now().astimezone() - timedelta(hours=1)
        self.assertEqual(next(self.connect_in_order(other, URL).subscribe(self.name, from_=since)).value, "a")
        # The page may be a notice of maintenance, so the subscription goes on until it is stopped.
        login = Chorus(self.serve_streams("<html>", content_type="text/html"))
        stop = threading.Event()
        with patch("chorus_client._stream.log.warning", side_effect=lambda *_: stop.set()) as warning:
            self.assertEqual(list(login.subscribe("t", stop=stop)), [])
        self.assertEqual(warning.call_args.args[1].code, "not_a_stream")

    def test_neither_an_error_page_nor_a_broken_token_is_sent(self):
        url = self.serve_streams('event: gone\ndata: {"code":"topic_gone","status":410}\n\n')
        tickets = ["a.b.c", "<html>\n502"]
        self.assertEqual(self.failure_of(next, Chorus(url).subscribe("t", ticket=tickets.pop)).code, "topic_gone")
        self.assertRaisesRegex(ValueError, "^the token has a line break", Chorus, URL, token="secret\nmore")

    def test_the_timeout_covers_a_response_that_trickles_and_a_new_client_soon_leaves_its_server(self):
        def trickle(request):
            with suppress(OSError):
                request.wfile.write(b"HTTP/1.0 200 OK\r\nSlow: ")
                while not threading.Event().wait(0.05):
                    request.wfile.write(b"x")

        slow = self.serve(trickle)
        self.assertIn("in time", str(self.failure_of(Chorus(slow, timeout=0.3).get, "a")))
        with patch.object(Servers, "attempt", autospec=True, side_effect=Servers.attempt) as attempts:
            self.connect_in_order(slow, URL).get(self.name)
        self.assertEqual([call.args[3].silence for call in attempts.call_args_list[:2]], [2, 3])

    def test_a_connection_that_a_proxy_has_closed_is_not_used_again(self):
        closed = threading.Semaphore(0)

        def refuse_and_close(request):
            request.rfile.read(int(request.headers["Content-Length"]))
            request.wfile.write(b"HTTP/1.1 403 No\r\nContent-Length: 0\r\n\r\n")
            request.connection.shutdown(socket.SHUT_RDWR)
            closed.release()

        client = self.connect_in_order(self.serve(refuse_and_close))
        for _ in range(2):
            self.assertFalse(self.failure_of(client.set, "a", 1).maybe_applied)
            closed.acquire()

    def test_a_key_that_is_too_long_for_a_url_is_read(self):
        key = self.name + "ü" * 30_000
        self.chorus.set(key, "long")
        self.assertEqual(self.chorus.get(key).value, "long")

    def test_a_client_that_was_used_and_closed_can_be_pickled(self):
        self.chorus.publish(self.name, "a")
        self.chorus.close()
        with closing(pickle.loads(pickle.dumps(self.chorus))) as copy:
            copy.publish(self.name, "b")
        self.chorus.publish(self.name, "c")
        self.assertEqual(self.values(), ["a", "b", "c"])

    def test_the_exception_of_a_handler_keeps_its_traceback_but_not_its_variables(self):
        def print_label(job, effects):
            errors.append(RejectJob("no ink"))
            raise errors[0]

        errors = []
        self.work_off(["a"], print_label)
        self.assertRegex("".join(traceback.format_exception(errors[0])), r"in print_label\n +raise errors")
        self.assertFalse(any(frame.f_locals for frame, _ in traceback.walk_tb(errors[0].__traceback__)))

    def test_a_write_that_has_had_no_connection_is_not_maybe_applied(self):
        with socket.socket() as closed:
            closed.bind(("127.0.0.1", 0))
            client = Chorus(f"http://127.0.0.1:{closed.getsockname()[1]}", timeout=0.3)
            self.assertFalse(self.failure_of(client.publish, "t", 1).maybe_applied)
            error = self.failure_of(client.set, "k", 1)
        self.assertEqual(error.problem["unsent"], "no_listener")
        self.assertIsInstance(error.__cause__, ConnectionRefusedError)

    def test_the_subscribers_of_all_servers_are_united_and_a_server_that_fails_is_named(self):
        def respond(request):
            names = {"a": ["7", "9"], "b": ["7", "10"]}.get(request.path.split("/")[1])
            request.send_response(200 if names else 503)
            request.end_headers()
            request.wfile.write(json.dumps({"subscribers": names}).encode())

        url = self.serve(respond)
        found = Chorus([f"{url}/a", f"{url}/down", f"{url}/b"]).subscribers("t")
        self.assertEqual(found, (["10", "7", "9"], [f"{url}/down"]))
        self.assertEqual(self.failure_of(Chorus(f"{url}/down").subscribers, "t").status, 503)

    def test_effects_can_be_recorded(self):
        job, effects = make_job({"id": 7}, headers={"via": "web"}, attempt=2), RecordedEffects()
        effects.set("a", job.json(), ttl="1h")
        effects.publish("now", job.attempt)
        effects.schedule("later", job.headers["via"], after="1d")
        self.assertEqual((effects.written["a"].json(), effects.written["a"].ttl), ({"id": 7}, "1h"))
        self.assertEqual([(one.topic, one.value) for one in effects.published], [("now", "2")])
        self.assertEqual([(one.after, one.value) for one in effects.scheduled], [("1d", "web")])
