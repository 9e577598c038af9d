"""The model must find a deliberate bug against each invariant of docs/design/http-clients.md."""

import os
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path


class MutantTests(unittest.TestCase):
    def hunt(self, file, old, new, tests, failure, clients=("test_link.AsyncioTests",)):
        with tempfile.TemporaryDirectory() as copy:
            for part in ("chorus_client", "tests"):
                shutil.copytree(Path(__file__).parent.parent / part, Path(copy, part))
            path = Path(copy, "chorus_client", file)
            self.assertIn(old, path.read_text(), f"{file} has changed; adapt this mutant")
            path.write_text(path.read_text().replace(old, new))
            environment = {name: value for name, value in os.environ.items() if not name.startswith("CHORUS_")}
            # The usual seeds are too few for the rarer bugs. The run ends at its first failure.
            environment["CHORUS_SEEDS"] = "100"
            for client in clients:
                command = [sys.executable, "-m", "unittest", "--failfast", "-k", tests, f"tests.{client}"]
                run = subprocess.run(command, cwd=copy, env=environment, capture_output=True, text=True, check=False)
                self.assertRegex(run.stderr, f"AssertionError: ({failure})")

    def test_the_model_finds_that_an_upload_gets_no_time_for_its_size(self):
        self.hunt("_link.py", "size if self.is_large else 0", "0", "any_call", "slow is not dead")

    def test_the_model_finds_that_a_worker_takes_all_that_it_has_room_for(self):
        self.hunt("_intake.py", "self._target * FIRST_BYTES_PER_SECOND", "4 << 20", "jobs", "no job loses an attempt")

    def test_the_model_finds_that_any_trickle_counts_as_progress(self):
        self.hunt("_link.py", "size / BYTES_PER_SECOND_MIN", "size", "dead_is_found", "dead is found quickly")

    def test_the_model_finds_that_a_call_expires_alone_while_its_batch_is_repeated(self):
        failure = "a reported failure is final|maybe_applied says"
        # Only here do the two clients differ: with threads, a caller sends the batch.
        clients = ("test_link.AsyncioTests", "test_link.ThreadTests")
        self.hunt("_lanes.py", "if not left and call.is_sent:", "if False:", "dead_is_found", failure, clients)

    def test_the_model_finds_that_timeouts_follow_the_wall_clock(self):
        old, new = "return time.monotonic() - self._state[0]", "return now_with_sleep() - self._state[0]"
        self.hunt("_clock.py", old, new, "wall_clock", "the wall clock ends no call")

    def test_the_model_finds_that_a_write_is_repeated_after_a_sleep(self):
        self.hunt("_retries.py", "now_with_sleep if self._is_write else now", "now", "wall_clock", "no copy is sent")

    def hunt_in_batches(self, file, old, new, failure):
        self.hunt(file, old, new, "true_outcome", failure, ("test_keys.AsyncioTests", "test_keys.ThreadTests"))

    def test_the_model_finds_that_a_transaction_has_another_key_when_it_goes_on_alone(self):
        self.hunt_in_batches("_shared_calls.py", 'Key": key}', 'Key": random_key()}', "nothing doubles")

    def test_the_model_finds_that_a_transaction_forgets_that_its_batch_may_have_arrived(self):
        self.hunt_in_batches("_retries.py", "= self._may_have_arrived, ", "= False, ", "a clear failure is not stored")

    def test_the_model_finds_that_a_call_takes_the_result_of_another(self):
        old, new = "zip(calls, results,", "zip(calls, reversed(results),"
        self.hunt_in_batches("_shared_calls.py", old, new, "a read |a write is applied|a sound call")
