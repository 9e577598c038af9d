"""Clusters of any shape on loopback, with time limits for everything that may hang."""
import json
import os
import signal
import subprocess
import sys
import time
import urllib.request
from contextlib import contextmanager, suppress
from pathlib import Path

from lib import harness
from lib import zmtp

ROOT = str(Path(__file__).absolute().parents[2])
BIN = os.environ.get("CHORUS_BIN") or os.path.join(ROOT, "bin")
PORT = int(os.environ.get("CHORUS_BENCH_PORT") or os.environ.get("BENCH_PORT") or 21000) + int(os.environ.get("PORT_SHIFT") or 0)
PORTS_PER_CLUSTER, VOTERS_MAX, OBSERVERS, DOORS = 32, 7, 300, 500
HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def build():
    """Builds bin/, unless other programs are named by CHORUS_BIN."""
    if not os.environ.get("CHORUS_BIN"):
        subprocess.run([os.path.join(ROOT, "scripts", "build")], check=True, stdout=subprocess.DEVNULL, timeout=1800)


def is_native():
    """Whether the measured programs are native. Portable ones compile their hot code in their first seconds."""
    with suppress(FileNotFoundError), open(os.path.join(BIN, "Kvstore"), "rb") as program:
        return program.read(4) == b"\x7fELF"
    return False


def build_project(name, builds=True):
    """Builds a .NET project of bench/, and returns the command that runs it."""
    folder = os.path.join(ROOT, "bench", "loads", name)
    if builds:
        subprocess.run(["dotnet", "build", folder, "-c", "Release", "-v", "quiet", "--nologo"], check=True, stdout=sys.stderr)
    return ["dotnet", f"{folder}/bin/Release/net11.0/{name}Bench.dll"]


class Late(Exception):
    """Something took longer than its time limit."""


@contextmanager
def at_most(seconds, what):
    """Ends what runs inside, also a wait for a process or a socket, after some time. Main thread only; not nested."""
    def late(*_):
        raise Late(f"{what} took longer than {seconds:.0f} s")
    before = signal.signal(signal.SIGALRM, late)
    signal.setitimer(signal.ITIMER_REAL, seconds)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)
        signal.signal(signal.SIGALRM, before)


def wait(condition, otherwise, seconds=60, pause=0.1):
    deadline = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > deadline:
            raise RuntimeError(otherwise)
        time.sleep(pause)


class Replicas(harness.Cluster):
    """Voters, and what follows them. Clusters with different numbers can run side by side."""

    def __init__(self, name, voters=3, kind="Kvstore", number=0, programs=BIN):
        self.base = PORT + PORTS_PER_CLUSTER * number
        super().__init__(f"{name}-{self.base}")
        self.voters, self.kind, self.programs = voters, kind, programs
        self.env = None  # of the replicas, if it is not ours
        self.addresses = [f"127.0.0.1:{self.base + i}" for i in range(voters)]
        self.join = f"127.0.0.1:{self.base + VOTERS_MAX}"
        self.raft, self.transfer, self.feed = (self.base + VOTERS_MAX + 1 + i * VOTERS_MAX for i in range(3))
        self.names = {}  # of the processes: name to process
        self.leader_address = self.addresses[0]
        self.keyring = []  # flags that every program needs after use_keys()

    def program(self, name):
        return os.path.join(self.programs, name)

    def use_keys(self):
        """Makes keys for the voters and a client, so that all traffic is encrypted. Call it before start()."""
        self.keyring = ["-keyring", f"{self.dir}/keys"]
        members = ",".join(f"node{i}" for i in range(self.voters))
        for names in (["server"], [members, "-role", "member"], ["client", "-role", "client"]):
            subprocess.run([self.program("Client"), "keys", "new", *names, *self.keyring],
                           check=True, stdout=subprocess.DEVNULL, timeout=60)

    def start(self, *flags, doors=()):
        """flags: of every replica. doors: flags such as -http, for which each gets a port."""
        for i in range(self.voters):
            self.add(i, *flags, *(word for flag in doors for word in (flag, f":{self.door(flag, i)}")))
            if i == 0:
                wait(self.answers, f"the first replica does not answer: {self.complaint()}", 120)
        wait(self.has_leader, f"{self.voters} replicas did not choose a leader: {self.complaint()}", 120)
        return self

    def add(self, i, *flags, nice=0):
        """Starts replica i without waiting for it."""
        port = self.addresses[i] if i < self.voters else f"127.0.0.1:{self.base + i}"
        self.names[f"node{i}"] = self.sp(
            *(["nice", "-n", nice] if nice else []), self.program(self.kind), "-id", f"node{i}", "-port", port, *self.identity(i),
            "-join" if i else "-hjoin", self.join, "-quiet", *self.access(flags), *flags, env=self.env)

    def access(self, flags):
        """The flags for a server's keys. Only a benchmark that passes -auth gives its load a token."""
        return [*self.keyring, *(["-auth=false"] if self.keyring and "-auth" not in flags else [])]

    def identity(self, i):
        return ["-raft", f":{self.raft + i}", "-hrecov", f":{self.transfer + i}", "-feed", f":{self.feed + i}", "-data", f"{self.dir}/node{i}"]

    def door(self, flag, i=0):
        return self.base + DOORS + VOTERS_MAX * ["-http", "-memcached", "-kafka"].index(flag) + i

    def get(self, path, i=0):
        """The body of a response of replica i by HTTP. Any status but 200 is an OSError."""
        with HTTP.open(f"http://127.0.0.1:{self.door('-http', i)}{path}", timeout=5) as response:
            return response.read().decode()

    def wait_until_ready(self, i=0):
        """Until replica i, which has the door -http, serves."""
        def is_ready():
            self.check_alive()
            with suppress(OSError):
                return self.get("/readyz", i) is not None
        wait(lambda: is_ready() and self.has_leader(), "the replica does not become ready", 120, 0.05)

    def log(self, i):
        """The lines that replica i has logged."""
        return [line for path in sorted(Path(self.dir, f"node{i}", "log").glob("*"))
                for line in path.read_text(errors="replace").splitlines()]

    def kill(self, i):
        self.procs[i].kill()
        self.procs[i].wait()

    def restart(self, i):
        """Starts a replica that has ended, with the same command."""
        with open(f"{self.dir}/p{i}.log", "ab") as log:
            self.procs[i] = self.names[f"node{i}"] = subprocess.Popen(
                self.procs[i].args, stdout=log, stderr=log, stdin=subprocess.DEVNULL, cwd=self.dir, env=self.env)

    def time_restart(self, i):
        """Kills a follower and starts it. Returns the seconds until it has applied all that was committed."""
        commit = self.status()["commit"]
        self.kill(i)
        begin = time.monotonic()
        self.restart(i)
        wait(lambda: self.applied(i) >= commit, "the replica does not catch up", 300, 0.01)
        return time.monotonic() - begin

    def settle(self):
        """Waits until every replica has applied what is committed. Returns the number of the leader."""
        wait(self.has_leader, "no leader")
        commit = self.status()["commit"]
        wait(lambda: all(self.applied(i) >= commit for i in range(self.voters)), "a replica does not catch up")
        return self.leading()

    def leading(self):
        """The number of the replica that led when has_leader last held."""
        return self.addresses.index(self.leader_address)

    def applied(self, i):
        """The last index that a replica has applied; -1 if it does not answer."""
        node = self.status_of(self.addresses[i])
        return node["applied"] if node else -1

    def answers(self):
        self.check_alive()
        return self.status_of(self.addresses[0]) is not None

    def has_leader(self):
        self.check_alive()
        found = [self.status_of(address) for address in self.addresses]
        if any(node is None for node in found):
            return False
        for address, node, process in zip(self.addresses, found, self.procs):
            if node["role"] == "leader" and sum(m["kind"] == "voter" for m in node["members"]) == self.voters:
                self.leader_address, self.leader = address, process.pid
                return True
        return False

    def status(self):
        return self.status_of(self.leader_address)

    def status_of(self, address):
        if not self.keyring:
            return zmtp.status_of(address)
        node = client_status(address, *self.keyring, programs=self.programs)  # zmtp.py cannot encrypt
        if node is None:
            return None
        members = [{**member, "active": member["recently_active"], "lag": member["lag_entries"]} for member in node["members"]]
        return {**node, "members": members, "commit": node["commit_index"], "applied": node["applied_index"]}

    def observe(self, count=1, *flags, wrapper=()):
        """Starts Loggers and waits until they follow. wrapper: a command that runs each."""
        for n in range(count):
            port = PORT + OBSERVERS + n
            self.names[f"log{n}"] = self.sp(
                *wrapper, self.program("Logger"), "-id", f"log{n}", "-raft", f":{port}", "-hrecov", f":{port + 20}", "-feed", f":{port + 40}",
                "-join", self.join, "-logfolder", f"{self.dir}/logs", "-quiet", *self.access(flags), *flags)
        wait(lambda: self.following() == count, "an observer does not follow", 60)

    def following(self):
        """Observers that have everything."""
        node = self.status()
        if node is None or node["role"] != "leader":
            self.has_leader()
            return -1
        return sum(m["kind"] == "observer" and m["active"] and m["lag"] == 0 for m in node["members"])

    def command(self, *words):
        """A command of Client for this cluster."""
        return [self.program("Client"), *map(str, words), "-servers", ",".join(self.addresses), *self.keyring]

    def run(self, *words, text="", limit=900):
        """Runs a command of Client with a text as its input, and returns its output."""
        done = subprocess.run(self.command(*words), cwd=self.dir, input=text, capture_output=True, text=True, timeout=limit)
        if done.returncode != 0:
            raise RuntimeError(f"Client {words[0]} ended with exit code {done.returncode}: {done.stderr.strip()[-300:]}")
        return done.stdout

    @contextmanager
    def loading(self, *flags):
        """Runs `Client load` during the body. Yields the folder that has its report afterwards."""
        folder = f"{self.dir}/load{time.monotonic_ns()}"
        with subprocess.Popen(self.command("load", "-time", 3600, "-out", folder, *flags), cwd=self.dir,
                              stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as load:
            try:
                yield folder
            finally:
                load.terminate()

    def load(self, folder, seconds, *flags, warm=1.0, limit=60):
        """One run of `Client load`: writes its report to a folder and returns the results, rates and latencies."""
        self.run("load", "-out", os.path.abspath(folder), "-time", f"{seconds:g}", "-warm", f"{warm:g}", *flags, limit=seconds + warm + limit)
        return results(folder)

    def bench_command(self, keys=10_000):
        """`Client bench` for this cluster, without the flags of the load."""
        return [self.program("Client"), "bench", "-addrs", ",".join(self.addresses), "-keys", str(keys), *self.keyring]

    def measure(self, callers, size, seconds, warm, *flags, mode="put", keys=10_000, **more):
        """Writes or reads with `Client bench`. Returns the fields of harness.measure."""
        return harness.measure(self, [*self.bench_command(keys), *flags], callers, size, seconds, warm, mode, **more)

    def fill(self, commands, *flags, limit=900):
        """Writes a number of commands as fast as it goes."""
        self.run("load", "-out", f"{self.dir}/fill", "-time", 0, "-req", commands, "-clients", 256, "-conns", 4, *flags, limit=limit)

    def fill_records(self, commands, record_bytes, keys):
        """The same, with records of an exact size."""
        overhead = 48 + 24 + 2 + 12 + 3  # header, session, and the fields of a set with a key of ten bytes
        self.fill(commands, "-key", keys, "-prefix", "key", "-digits", 7, "-size", record_bytes - overhead)

    def recover(self, sources, *flags):
        """Runs Recovery from some transfer addresses, and returns its report."""
        done = subprocess.run(
            [self.program("Recovery"), "-recov", ",".join(sources), "-servers", ",".join(self.addresses), "-o", "json", "-quiet", *flags],
            stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=600, cwd=self.dir)
        if done.returncode != 0:
            raise RuntimeError(f"Recovery ended with exit code {done.returncode}: {(done.stderr or done.stdout).strip()[-300:]}")
        return json.loads(done.stdout)


def observe_all(clusters):
    """Starts one Logger for all clusters, as a process of the first, and waits until it follows."""
    ports = [PORT + OBSERVERS + n for n in range(len(clusters))]
    lists = {"-id": [f"log{n}" for n in range(len(clusters))], "-raft": [f":{port}" for port in ports],
             "-hrecov": [f":{port + 20}" for port in ports], "-feed": [f":{port + 40}" for port in ports],
             "-join": [cluster.join for cluster in clusters]}
    logger = clusters[0].sp(clusters[0].program("Logger"), "-quiet", "-logfolder", f"{clusters[0].dir}/logs",
                            *(word for flag, values in lists.items() for word in (flag, ",".join(values))))
    for cluster in clusters:
        wait(lambda cluster=cluster: cluster.following() == 1, "the Logger does not follow")
    return logger


def logger_transfer(n=0):
    """The transfer address of Logger n, or of cluster n at the Logger of observe_all."""
    return f"127.0.0.1:{PORT + OBSERVERS + n + 20}"


def logger_feed(n=0):
    return f"127.0.0.1:{PORT + OBSERVERS + n + 40}"


def client_status(address, *flags, programs=BIN):
    """All that `Client status` reports of one node, with its counters; None when it does not answer."""
    done = subprocess.run([os.path.join(programs, "Client"), "status", "-servers", address, "-only", "-timeout", "1", "-o", "json", *flags],
                          capture_output=True, text=True, timeout=60)
    try:
        node = json.loads(done.stdout)["nodes"][0]
    except ValueError:
        return None
    return node if node["answers"] else None


def results(folder):
    """What a run of `Client load` has measured."""
    with open(os.path.join(folder, "run.json")) as f:
        found = json.load(f)["results"]
    if found["operations"] == 0:
        raise RuntimeError("no operation succeeded: " + str(found.get("last_error")))
    times = found["service_us"]
    return {"ops_s": found["ops_s"], "p50_us": times["p50"], "p90_us": times["p90"], "p99_us": times["p99"],
            "max_us": times["max"], "operations": found["operations"], "errors": found["errors"]}
