"""Command lines for the fixed walks, which run the blocks of the manual as they are printed."""

import os
import re
from pathlib import Path

from machines import Violation, wait_until
from world import PROGRAMS

ROOT = Path(__file__).parents[2]

# All machines share this one's processors, and the manual's commands have no flags for that.
PATIENT = "[Service]\nEnvironment=CHORUS_ELECTION=2000 CHORUS_HEARTBEAT=200\n"


def expect(condition, what):
    if not condition:
        raise Violation(f"it is not true that {what}")


class Terminal:
    """The operator's shell, with the programs on its PATH."""

    def __init__(self, world):
        self._world = world
        os.environ["PATH"] = f"{PROGRAMS}:{os.environ['PATH']}"
        os.environ["CHORUS_TIMEOUT"] = "60"

    def start_machines(self, count):
        for machine in self._world.machines[:count]:
            settings = machine.root / "etc/systemd/system/chorus@.service.d/busy.conf"
            settings.parent.mkdir()
            settings.write_text(PATIENT)
            machine.start()

    def attempt(self, line):
        self._world.say(line)
        return self._world.run(["bash", "-c", line])

    def run(self, line, says="", code=0):
        """Runs a line, which must end with an exit code and print a text. Returns the outcome."""
        outcome = self.attempt(line)
        if outcome.code != code or says not in outcome.text:
            raise Violation(f"'{line}' should end with {code} and '{says}', not with {outcome.code}: {outcome.text}")
        return outcome

    def run_soon(self, line):
        """Repeats a line until it succeeds."""
        wait_until(lambda: (outcome := self.attempt(line)).code != 0 and f"'{line}' fails: {outcome.text}")

    def on(self, number, line):
        """Runs a line as root on a machine, where it must succeed. Returns its output."""
        return self._world.ssh(self._world.machines[number], line).output

    def guide(self, pattern):
        """Runs the first block of the guide to production that has such a line."""
        script = 'root=$1; . "$root/tests/Docs/pages.sh"; block docs/production.md "$2"'
        block = self._world.run(["bash", "-c", script, "-", ROOT, pattern]).output
        expect(block, f"the guide has a block with '{pattern}'")
        for line in filter(None, re.sub(r"\\\n", "", block).splitlines()):
            self.run(line)
