"""bench/encrypted memory: whether the servers' memory levels off while connections, streams, topics and groups come and go.

Every round uses new names and new connections, and deletes its key and its topic. Its empty Kafka group stays, up to
the limit of groups, and the Logger keeps every topic. Any other growth is a cache that is still filling, or a leak.
"""
import http.client
import json
import shutil
import socket
import ssl
import statistics
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing

from lib import harness, peers, runner
from lib.replicas import OBSERVERS, PORT, Replicas
from lib.runner import Options

PERIODS = 8
CALLERS = 4
MESSAGES_PER_ROUND = 4
# With these sizes, the caches of the log, the topics and the watches are all full after about a thousand rounds.
MESSAGE = "m" * 10_000
VALUE = "v" * 60_000
# Starting Client costs more than all the rest of a round, so it opens the connections of many rounds at once.
ROUNDS_PER_CLIENT = 100
LOGGER_HTTP_PORT = PORT + OBSERVERS + 60


class Visitors:
    """The callers of a cluster that has TLS and tokens."""

    def __init__(self, cluster: Replicas, certificate: str, token: str) -> None:
        self.cluster = cluster
        self.authority = f"{certificate}.crt"
        self.token = token
        self.tls = ssl.create_default_context(cafile=self.authority)

    def play_round(self, number: int) -> None:
        name = f"round{number}"
        replica = number % self.cluster.voters
        port = self.cluster.door("-http", replica)
        with ExitStack() as streams, closing(self.connect(port)) as caller:
            self.call(caller, "PUT", f"/key/{name}", VALUE)
            for key in range(MESSAGES_PER_ROUND):
                self.call(caller, "POST", f"/topic/{name}/messages?key=user{key}", MESSAGE)
            subscription = f"/topic/{name}/messages?from=start&key=user0"
            for server, path in (port, f"/watch?prefix={name}"), (port, subscription), (LOGGER_HTTP_PORT, subscription):
                self.open_stream(streams.enter_context(closing(self.connect(server))), path)
            jobs = self.call(caller, "POST", f"/topic/{name}/consumer/{name}/take?limit={MESSAGES_PER_ROUND}")
            receipts = [job["receipt"] for job in json.loads(jobs)["messages"]]
            self.call(caller, "POST", f"/topic/{name}/consumer/{name}/ack", json.dumps({"receipts": receipts}))
            self.kcat(replica, "-P", "-t", name, "-X", "enable.idempotence=true", messages=b"last\n")
            self.kcat(replica, "-G", f"group{number}", "-X", "auto.offset.reset=earliest", "-c", str(MESSAGES_PER_ROUND), name)
            self.visit_memcached(replica)
            self.call(caller, "DELETE", f"/topic/{name}")
            self.call(caller, "DELETE", f"/key/{name}")
        if number % ROUNDS_PER_CLIENT == 0:
            self.cluster.measure(ROUNDS_PER_CLIENT, 128, 0.2, 0, "-conns", str(ROUNDS_PER_CLIENT), keys=100)

    def connect(self, port: int) -> http.client.HTTPSConnection:
        return http.client.HTTPSConnection("127.0.0.1", port, timeout=peers.TIMEOUT_S, context=self.tls)

    def call(self, connection: http.client.HTTPSConnection, method: str, path: str, body: str = "") -> bytes:
        connection.request(method, path, body, {"Authorization": f"Bearer {self.token}"})
        response = connection.getresponse()
        content = response.read()
        if response.status >= http.HTTPStatus.MULTIPLE_CHOICES:
            raise RuntimeError(f"{method} {path}: {response.status} {content!r}")
        return content

    def open_stream(self, connection: http.client.HTTPSConnection, path: str) -> None:
        connection.request("GET", path, headers={"Authorization": f"Bearer {self.token}", "Accept": "text/event-stream"})
        response = connection.getresponse()
        if response.status != http.HTTPStatus.OK:
            raise RuntimeError(f"GET {path}: {response.status} {response.read()!r}")

    def kcat(self, replica: int, *arguments: str, messages: bytes = b"") -> None:
        settings = ["security.protocol=SASL_SSL", "sasl.mechanism=PLAIN", "sasl.username=visitor",
                    f"sasl.password={self.token}", f"ssl.ca.location={self.authority}"]
        broker = peers.loopback(self.cluster.door("-kafka", replica))
        command = ["kcat", "-q", "-b", broker, *(word for setting in settings for word in ("-X", setting)), *arguments]
        subprocess.run(command, input=messages, check=True, stdout=subprocess.DEVNULL, timeout=peers.TIMEOUT_S)

    def visit_memcached(self, replica: int) -> None:
        plain = socket.create_connection(("127.0.0.1", self.cluster.door("-memcached", replica)), peers.TIMEOUT_S)
        with self.tls.wrap_socket(plain, server_hostname="127.0.0.1") as connection:
            connection.sendall(b"version\r\n")
            connection.recv(100)


def start(cluster: Replicas) -> Visitors:
    cluster.use_keys()
    access = [cluster.program("Client"), "access"]
    subprocess.run([*access, "new", "log0", "-role", "observer", *cluster.keyring], check=True, capture_output=True)
    token = subprocess.run([*access, "token", "visitor", "-role", "client", *cluster.keyring],
                           check=True, capture_output=True, text=True).stdout.strip()
    certificate = peers.make_certificate(cluster.dir)
    secure = ["-tls-cert", f"{certificate}.crt", "-tls-key", f"{certificate}.key", "-auth"]
    cluster.start(*secure, "-kafka-group-delay", "0", doors=["-http", "-memcached", "-kafka"])
    cluster.observe(1, *secure, "-http", f":{LOGGER_HTTP_PORT}")
    return Visitors(cluster, certificate, token)


def measure(options: Options) -> None:
    if not shutil.which("kcat"):
        print("skipped the memory: install kcat", file=sys.stderr)
        return
    with Replicas("churn") as cluster, ThreadPoolExecutor(CALLERS) as pool:
        visitors = start(cluster)
        began = time.monotonic()
        rounds = 0
        rows = []
        for period in range(1, PERIODS + 1):
            minutes = options.minutes * period / PERIODS
            # The resident size rises and falls with the garbage collections, so a single sample would say little.
            samples: list[list[float]] = []
            while not samples or time.monotonic() < began + minutes * 60:
                list(pool.map(visitors.play_round, range(rounds, rounds + CALLERS)))
                rounds += CALLERS
                samples.append([harness.memory_kib(server.pid, "VmRSS") / 1024 for server in cluster.names.values()])
            sizes = [round(statistics.median(column), 1) for column in zip(*samples)]
            runner.note(options, {"minutes": minutes, "rounds": rounds, "resident MiB": sizes})
            rows.append([f"{minutes:g}", f"{rounds:,}", *sizes])
        runner.print_table(["minutes:", "rounds:", *(f"{name}, MiB:" for name in cluster.names)], rows)
