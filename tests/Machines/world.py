"""What the operator knows of the machines and the clusters, and the commands of the launch tool with their mishaps."""

import os
import random
import re
import shlex
import subprocess
import time
from dataclasses import dataclass, field
from pathlib import Path

import terminal
from machines import Machine, Violation
from terminal import COMMAND_SECONDS, PROGRAMS, Outcome

GUIDE = "docs/production.md"
TOOL = os.environ.get("TOOL", PROGRAMS / "Client")
INTERRUPTED_SHARE = 0.2

# All machines share this one's processors, and the manual's commands have no flags for that.
PATIENT = "[Service]\nEnvironment=CHORUS_ELECTION=2000 CHORUS_HEARTBEAT=200\n"


@dataclass(eq=False)
class Recording:
    """What a Logger of another cluster, the owner, records of a guest."""

    owner: "Cluster"
    machine: Machine
    http: str
    # False from a restore of either cluster, or a new disk, until attach is repeated.
    is_current: bool = True
    # A restored guest does not know the recording, and boot has said so.
    is_member: bool = True


@dataclass(eq=False)
class Cluster:
    name: str
    servers: dict[str, Machine]
    has_bucket: bool
    is_running: bool = True
    is_retired: bool = False
    recording: Recording | None = None
    values: dict[str, str] = field(default_factory=dict)
    published: int = 0
    # The replicas have the messages from `trimmed` on, and the Logger must have those from `oldest` on.
    trimmed: int = 0
    oldest: int = 0
    callers: list[str] = field(default_factory=list)
    # The tokens whose revocation a push has confirmed.
    revoked: list[str] = field(default_factory=list)
    # The public keys of servers whose machines have left the plan.
    left_keys: dict[str, str] = field(default_factory=dict)
    is_pushed: bool = True
    # It was restored while it was a guest, so the former recording may have called the new servers.
    has_outlived_recording: bool = False
    copies: list[str] = field(default_factory=list)

    @property
    def keyring(self):
        return ["-keyring", f"{self.name}/keys"]

    @property
    def application(self):
        return f"{self.name}-app"

    @property
    def nodes(self):
        return [name for name in self.servers if name.startswith("node")]

    @property
    def logger(self):
        return next((name for name in self.servers if name.startswith("log")), None)

    @property
    def machines(self):
        return list(dict.fromkeys(self.servers.values()))

    @property
    def has_majority(self):
        return self.is_running and 2 * sum(self.servers[node].is_on for node in self.nodes) > len(self.nodes)

    @property
    def is_whole(self):
        return self.is_running and all(machine.is_on for machine in self.machines)

    @property
    def is_recorded(self):
        if self.recording is None:
            return self.logger is not None and self.is_running and self.servers[self.logger].is_on
        return self.recording.is_current and self.recording.owner.is_running and self.recording.machine.is_on

    @property
    def has_silent_recorder(self):
        """Whether it has another cluster's Logger as a member, which does not record. Client wait would wait for it."""
        return self.recording is not None and self.recording.is_member and not self.is_recorded

    @property
    def is_reachable(self):
        """Whether a push can reach all that has its keys."""
        return self.is_whole and (self.recording is None or self.recording.machine.is_on)

    def servers_on(self, machine):
        return [name for name, place in self.servers.items() if place is machine]

    def http_address_of(self, server):
        port = (18000 if server in self.nodes else 18500) + int(server.lstrip("nodelg"))
        return f"{self.servers[server].host}:{port}"

    def http_addresses(self):
        """Those of the servers that run, with a shared Logger."""
        running = [name for name, machine in self.servers.items() if machine.is_on and self.is_running]
        addresses = [self.http_address_of(name) for name in running]
        return addresses + ([self.recording.http] if self.recording and self.recording.machine.is_on else [])


class World:
    def __init__(self, seed, machines):
        self.random = random.Random(seed)
        self.machines = machines
        self.clusters = []
        # Machines with the remains of a cluster that no longer uses them.
        self.leftovers = []
        self._interrupted_share = INTERRUPTED_SHARE if seed.isdigit() else 0
        self._names = 0
        self._began = time.monotonic()

    @property
    def living(self):
        return [cluster for cluster in self.clusters if not cluster.is_retired]

    def tenant_of(self, machine):
        return next((cluster for cluster in self.living if machine in cluster.machines), None)

    def guests_of(self, owner):
        return [cluster for cluster in self.living if cluster.recording and cluster.recording.owner is owner]

    def unused(self):
        return [machine for machine in self.machines if self.tenant_of(machine) is None]

    def start_machines(self, count):
        """Starts the first ones for a fixed walk, which calls them by their names."""
        for machine in self.machines[:count]:
            machine.has_name = True
            machine.write("etc/systemd/system/chorus@.service.d/busy.conf", PATIENT)
            names = Path("hosts").read_text()
            # As on Debian, a machine's own name leads to a loopback address. host1 shows the other case.
            if machine.name != "host1":
                names = names.replace(f"{machine.address} {machine.name}", f"127.0.1.1 {machine.name}")
            machine.write("etc/hosts", names)
            machine.start()

    def new_name(self, prefix):
        self._names += 1
        return f"{prefix}{self._names}"

    def say(self, line):
        print(line, flush=True)

    def announce(self, title):
        self.say(f"\n# {title} (after {time.monotonic() - self._began:.0f} s)")

    def ask(self, *words, text=""):
        """Runs Client without showing it."""
        return self.run([PROGRAMS / "Client", *words], text)

    def client(self, *words, text=""):
        """Runs Client as a step, which must succeed."""
        self.say(f"Client {shlex.join(map(str, words))}")
        return self._require(self.ask(*words, text=text))

    def ssh(self, machine, command):
        self.say(f"ssh root@{machine.name} {shlex.quote(command)}")
        result = machine.run(command)
        return self._require(Outcome(result.returncode, result.stdout, result.stdout + result.stderr))

    def try_tool(self, cluster, verb, *words, may_interrupt=False):
        return self._try_client(["cluster", verb, "-dir", cluster.name, *map(str, words)], may_interrupt)

    def try_guide(self, cluster, pattern, changes=()):
        """Runs a block of the guide for this cluster, with some words changed. Returns the last outcome."""
        for command in terminal.commands_of(GUIDE, pattern):
            command = re.sub(r"\bprod\b", cluster.name, command)
            for printed, wanted in changes:
                terminal.expect(printed in command, f"the guide has '{printed}' in '{command}'")
                command = command.replace(printed, wanted)
            if command.startswith("Client cluster "):
                outcome = self._try_client(shlex.split(command)[1:], may_interrupt=True)
            else:
                outcome = terminal.attempt(command)
            if outcome.code != 0:
                break
        return outcome

    def guide(self, cluster, pattern, changes=()):
        return self._require(self.try_guide(cluster, pattern, changes))

    def _try_client(self, words, may_interrupt):
        """In a random walk, some commands are first killed midway, and what those have printed counts too."""
        delay = self.random.uniform(0.1, 4)
        killed = ""
        if self.random.random() < self._interrupted_share and may_interrupt:
            self.say(f"timeout -s KILL {delay:.1f} Client {shlex.join(words)}")
            outcome = self.run(["timeout", "--foreground", "-s", "KILL", f"{delay:.1f}", TOOL, *words])
            # timeout ends with 124 if the command has ended by itself just before the signal.
            if outcome.code not in (124, 137):
                return outcome
            killed = outcome.text
        self.say(f"Client {shlex.join(words)}")
        outcome = self.run([TOOL, *words])
        outcome.text = killed + outcome.text
        return outcome

    def try_at_wrong_time(self, cluster, offset, verb, *words):
        """Runs a command of the launch tool on a machine whose clock is off."""
        words = ["cluster", verb, "-dir", cluster.name, *map(str, words)]
        self.say(f"faketime -f {offset} Client {shlex.join(words)}")
        return self.run(["env", "DONT_FAKE_MONOTONIC=1", "faketime", "-f", offset, TOOL, *words])

    def try_with_consent(self, cluster, verb, *words):
        """Repeats a command that is refused for a last copy of messages. The refusal counts as printed."""
        outcome = self.try_tool(cluster, verb, *words, may_interrupt=True)
        if outcome.code == 0 or "-i-accept-data-loss" not in outcome.text:
            return outcome
        forced = self.try_tool(cluster, verb, *words, "-i-accept-data-loss")
        return Outcome(forced.code, forced.output, outcome.text + forced.text)

    def tool(self, cluster, verb, *words):
        """Runs a command of the launch tool as a step of the guide, which must succeed."""
        return self._require(self.try_tool(cluster, verb, *words, may_interrupt=True))

    def run(self, words, text=""):
        # Files, because a connection of ssh may outlive a killed command, and would keep a pipe open.
        with Path("output").open("w+") as output, Path("errors").open("w+") as errors:
            words = [str(word) for word in words]
            done = subprocess.run(
                words, input=text, text=True, stdout=output, stderr=errors, timeout=COMMAND_SECONDS, check=False
            )
            output.seek(0)
            errors.seek(0)
            printed = output.read()
            return Outcome(done.returncode, printed, printed + errors.read())

    def _require(self, outcome):
        if outcome.code != 0:
            raise Violation(f"advice works: a step of the guide ends with {outcome.code}: {outcome.text}")
        return outcome
