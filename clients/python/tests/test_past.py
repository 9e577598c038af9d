"""Needs the replica at CHORUS_URL that tests/Clients/test-clients starts."""

import os
import unittest
import uuid
from datetime import datetime, timedelta, timezone

from chorus_client import Chorus, ChorusError

chorus = Chorus(os.environ["CHORUS_URL"])


class PastTests(unittest.TestCase):
    def test_the_past_of_a_key_has_its_values_and_no_refused_write(self):
        key = f"past-{uuid.uuid4()}"
        chorus.set(key, "1")
        first = chorus.get(key)
        with self.assertRaises(ChorusError), chorus.transaction() as steps:
            steps.if_version(key, first.version + 10**6)
            steps.set(key, "refused")
        chorus.set(key, "2")
        chorus.delete(key)
        changes = list(chorus.history(key))
        self.assertEqual([(one.type, one.value) for one in changes], [("set", "1"), ("set", "2"), ("delete", None)])
        self.assertEqual(chorus.get(key, at=first.version).value, "1")
        self.assertEqual(chorus.get(key, at=changes[2].time).value, "2")
        self.assertIsNone(chorus.get(key, at=timedelta(0)))
        watched = next(chorus.watch(key, from_=str(first.version - 1)))
        self.assertEqual(watched.version, first.version)
        self.assertLess(abs(watched.time - changes[0].time), timedelta(milliseconds=1))

    def test_a_watch_says_where_a_transaction_ends(self):
        key = f"past-{uuid.uuid4()}"
        with chorus.transaction() as steps:
            steps.set(f"{key}/a", "1")
            steps.set(f"{key}/b", "2")
        changes = chorus.watch(key, from_=str(chorus.get(f"{key}/a").version - 1))
        self.assertEqual([next(changes).has_more for _ in range(2)], [True, False])

    def test_a_time_without_a_zone_is_refused(self):
        with self.assertRaisesRegex(ValueError, "time zone"):
            chorus.get("key", at=datetime.now(timezone.utc).replace(tzinfo=None))
