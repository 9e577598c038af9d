"""Reads, and the example of event sourcing. Needs the replica at CHORUS_URL that tests/Clients/test-clients starts."""

import json
import logging
import os
import re
import runpy
import unittest
import uuid
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from itertools import islice
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock, patch
from urllib.request import ProxyHandler, Request, build_opener

from chorus_client import Chorus, ChorusError
from chorus_client._servers import Servers

URL = os.environ["CHORUS_URL"]
ROOT = Path(__file__).parents[3]
OPEN = Servers.open
logging.getLogger("chorus_client").disabled = True


def send(path, body, method="POST"):
    request = Request(f"{URL}/topic/{path}", body and json.dumps(body).encode(), method=method)
    build_opener(ProxyHandler({})).open(request).close()


def values_of(messages):
    return [message.value for message in messages]


class ReadTests(unittest.TestCase):
    open = staticmethod(OPEN)

    def setUp(self):
        self.topic = f"read-{uuid.uuid4()}"
        self.chorus = Chorus(URL)
        self.addCleanup(self.chorus.close)
        self.addCleanup(patch.stopall)
        patch.object(Servers, "open", self.open).start()
        self.chorus.create_topic(self.topic, partitions=3)
        self.mine = []
        for partition in range(3):
            keys = ["mine" if i % 100 == 7 else "other" for i in range(500)]
            batch = [{"key": key, "value": f"{partition}:{i}", "partition": partition} for i, key in enumerate(keys)]
            send(f"{self.topic}/messages?batch", batch)
            self.mine += [message["value"] for message in batch if message["key"] == "mine"]

    def read(self, **options):
        return values_of(self.chorus.read(self.topic, **options))

    def code_of(self, **options):
        with self.assertRaises(ChorusError) as caught:
            self.read(**options)
        return caught.exception.code

    def test_a_read_finds_all_messages_of_a_key_and_reports_a_gap(self):
        self.assertCountEqual(self.read(keys="mine"), self.mine)
        self.assertEqual(len(self.read()), 1500)
        send(f"{self.topic}/trim", {"before": 499})
        self.assertEqual(self.code_of(from_="0"), "gap")
        gaps = []
        self.assertEqual((len(self.read(from_="0", on_gap=gaps.append)), len(gaps)), (3, 3))

    def test_a_read_and_a_subscription_with_optional_history_get_the_last_messages(self):
        options = {"keys": "mine", "last": 1, "history": "optional"}
        with closing(self.chorus.subscribe(self.topic, **options)) as messages:
            self.assertEqual(self.read(**options), self.mine[-1:])
            self.assertEqual(next(messages).value, self.mine[-1])

    def test_optional_history_ends_a_read_at_its_gap_which_needs_no_handler(self):
        gap = {"code": "gap", "status": 410, "detail": "", "cause": "logger_unavailable"}
        page = SimpleNamespace(json={"messages": [], "cursor": "1_9", "earlier": "1_5", "gap": gap})
        gaps = []
        for on_gap in (None, gaps.append):
            with patch.object(Servers, "send", AsyncMock(side_effect=[page])):
                reading = self.chorus.read(self.topic, last=2, history="optional", on_gap=on_gap)
                self.assertEqual((list(reading), reading.earlier), ([], "1_5"))
        self.assertEqual([error.problem["cause"] for error in gaps], ["logger_unavailable"])
        self.assertRaises(ValueError, self.read, history="optional")
        self.assertRaises(ValueError, self.read, last=2, history=True)

    def test_pages_go_backwards_to_the_oldest_kept_message(self):
        send(f"{self.topic}/trim", {"before": 50})
        # The newest message is not in the last partition.
        send(f"{self.topic}/messages?batch", [{"key": "mine", "value": "newest", "partition": 0}])
        expected = [value for value in self.mine if not value.endswith(":7")] + ["newest"]
        pages = []
        while not pages or pages[-1].earlier:
            pages.append(self.chorus.read(self.topic, keys="mine", last=3, before=pages[-1].earlier if pages else None))
            self.assertEqual(values_of(pages[-1]), expected[-3:])
            del expected[-3:]
            self.chorus.publish(self.topic, "later", key="mine")
        self.assertEqual(expected, [])
        self.assertEqual(self.read(from_=pages[0].cursor), 5 * ["later"])
        self.assertEqual(self.read(match="absent/*", last=3), [])

        self.assertEqual(self.code_of(last=3, before="junk"), "bad_request")
        send(self.topic, None, "DELETE")
        self.assertEqual(self.code_of(last=3), "no_topic")
        self.assertEqual(self.code_of(last=3, before=pages[0].earlier), "topic_gone")
        self.chorus.create_topic(self.topic, partitions=3)
        self.assertEqual(self.code_of(last=3, before=pages[0].earlier), "topic_gone")

    def test_a_subscription_begins_with_the_last_messages(self):
        def create():
            send(f"{self.topic}.new/messages?batch", [{"value": "first"}, {"value": "second"}])

        with closing(self.chorus.subscribe(self.topic, keys="mine", last=7)) as messages:
            self.assertCountEqual(values_of(islice(messages, 7)), self.mine[-7:])
            self.chorus.publish(self.topic, "live", key="mine")
            self.assertEqual(next(messages).value, "live")
        self.assertEqual(next(self.chorus.subscribe(f"{self.topic}.new", last=1, on_connect=create)).value, "first")


class ShortPageTests(ReadTests):
    """The same at a server that ends its pages early."""

    @staticmethod
    async def open(servers, url, request, timeout):
        path = request.path if request.is_stream else re.sub(r"last=\d+", "last=1", request.path)
        return await OPEN(servers, url, request._replace(path=path), timeout)


class ScriptedTests(unittest.TestCase):
    def script(self, *responses):
        """A client whose servers respond with one page, stream or refusal after the other."""

        def response_of(one):
            if isinstance(one, ChorusError):
                return one
            text = one if isinstance(one, str) else json.dumps({"messages": [], "cursor": "1_0", "more": False, **one})
            return Mock(header=lambda _: None, read=AsyncMock(side_effect=[text.encode(), b""]))

        self.addCleanup(patch.stopall)
        self.calls = patch.object(Servers, "open", side_effect=map(response_of, responses)).start().call_args_list
        return Chorus([f"{URL}/a", f"{URL}/b"])

    def message(self, offset):
        return {"partition": 0, "offset": offset, "value": str(offset), "time": "2030-01-01T00:00:00.000Z"}

    def test_a_read_passes_empty_pages_and_ends_in_a_growing_topic_but_only_after_what_compaction_has_moved(self):
        cursors = ["1_1.0", "1_5.5", "1_9.4", "1_9.5_r", "1_9.7"]
        reading = self.script(*({"cursor": cursor, "more": True} for cursor in cursors)).read("t")
        self.assertEqual((list(reading), reading.cursor), ([], "1_9.7"))

    def test_a_long_search_finds_the_message_that_has_replaced_its_match(self):
        newer = {"messages": [self.message(9), self.message(10)], "cursor": "1_11"}
        reading = self.script({"earlier": "1_5", "cursor": "1_9"}, {}, newer).read("t", last=1)
        self.assertEqual((values_of(reading), reading.earlier, reading.cursor), (["10"], "1_10", "1_11"))

    def test_a_hole_in_the_history_before_the_last_messages_is_a_gap(self):
        gap = ChorusError({"code": "gap", "status": 410, "detail": "hole", "partition": 0, "until": 8, "cursor": "1_8"})
        kept = {"messages": [self.message(8)], "cursor": "1_9"}
        self.assertRaisesRegex(ChorusError, "hole", list, self.script(gap, kept).read("t", last=3))
        gaps = []
        self.assertEqual(values_of(self.script(gap, kept).read("t", last=3, on_gap=gaps.append)), ["8"])
        self.assertEqual(gaps, [gap])

    def test_a_read_renews_its_ticket_and_leaves_a_logger_that_may_lack_messages(self):
        expired = ChorusError({"code": "ticket_expired", "status": 401})
        chorus = self.script(expired, {"incomplete": {"cause": "cut_off"}}, {"messages": [self.message(0)]})
        self.assertEqual(values_of(chorus.read("t", ticket=lambda: f"t{len(self.calls)}")), ["0"])
        self.assertEqual([call.args[1].headers["Authorization"][-2:] for call in self.calls], ["t0", "t1", "t1"])
        self.assertNotEqual(self.calls[1].args[0], self.calls[2].args[0])

    def test_a_subscription_asks_for_the_last_messages_only_until_it_has_a_cursor(self):
        message = f"id: 1_5\ndata: {json.dumps(self.message(4))}\n\n"
        next(self.script(":\n\n", "event: position\nid: 1_4\ndata: {}\n\n", message).subscribe("t", last=2))
        self.assertEqual([call.args[1].path.split("&&")[1] for call in self.calls], ["last=2", "last=2", "from=1_4"])

    def test_mistakes_that_would_skip_messages_are_refused(self):
        chorus = self.script({"messages": [self.message(0), self.message(1)]})
        for last in (0, 1.5, 10_001, "20", True):
            self.assertRaisesRegex(ValueError, "integer", chorus.read, "t", last=last)
        self.assertRaisesRegex(ValueError, "needs the option last", chorus.read, "t", before="1_1")
        self.assertRaisesRegex(ValueError, "only one", chorus.subscribe, "t", from_="1_1", last=20)
        reading = chorus.read("t")
        next(iter(reading))
        self.assertRaisesRegex(RuntimeError, "not known yet", lambda: reading.cursor)


class EventSourcingTests(unittest.TestCase):
    EXAMPLE = ROOT / "examples/event-sourcing/bank.py"

    def test_the_guide_shows_the_code_of_the_example(self):
        blocks = re.findall(r"```python\n(.*?)```", (ROOT / "docs/event-sourcing.md").read_text(), re.DOTALL)
        self.assertTrue(blocks)
        for block in blocks:
            self.assertIn(block, self.EXAMPLE.read_text())

    def test_the_bank_allows_no_overdraft_projects_each_event_once_and_notices_missing_events(self):
        bank = SimpleNamespace(**runpy.run_path(str(self.EXAMPLE)))
        self.addCleanup(bank.chorus.close)
        bank.chorus.create_topic(bank.EVENTS)

        def project(count, meanwhile=None):
            def subscribe(topic, from_):
                return islice(Chorus.subscribe(bank.chorus, topic, from_=from_, on_connect=meanwhile), count)

            with patch.object(bank.chorus, "subscribe", subscribe):
                bank.project()

        bank.book("ann", 100)
        with ThreadPoolExecutor(6) as pool:
            withdrawals = [pool.submit(bank.book, "ann", -30) for _ in range(6)]
        self.assertCountEqual([str(one.exception()) for one in withdrawals], 3 * ["None", "ann has only 10"])
        bank.book("bob", 5)
        self.assertEqual(bank.load("ann"), bank.Account(version=4, balance=10))

        project(2)
        with self.assertRaises(ChorusError) as overtaken:
            project(1, meanwhile=lambda: project(3))
        self.assertEqual(overtaken.exception.code, "condition_failed")
        self.assertEqual(values_of(bank.chorus.list(bank.BALANCES)), ["10", "5"])

        send("{bank}~events/trim", {"before": 1})
        self.assertRaisesRegex(bank.BankError, "missing", bank.load, "ann")
