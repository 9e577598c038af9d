"""Three nodes of Apache Kafka on loopback, from the release (4.0 or later) that KAFKA_HOME names."""
import atexit
import contextlib
import functools
import itertools
import math
import os
import struct
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from lib import harness, peers
from lib.replicas import wait

FLUSHED, DEFAULT = "Kafka, flush.messages=1", "Kafka, default (not flushed)"
TOPIC_SETTINGS: dict[str, dict[str, str]] = {FLUSHED: {"flush.messages": "1"}, DEFAULT: {}}
# Of node 0. They differ from those of the other peers, which start and stop while Kafka runs.
CLIENT_PORT, CONTROLLER_PORT, TLS_PORT = (port + 5 for port in (peers.CLIENT_PORT, peers.PEER_PORT, peers.THIRD_PORT))
CLUSTER_ID = "Y2hvcnVzLWJlbmNobWFyaw"
SETTINGS = {
    "process.roles": "broker,controller",
    "controller.listener.names": "CONTROLLER",
    "controller.quorum.voters": ",".join(f"{n}@{peers.loopback(CONTROLLER_PORT + n)}" for n in peers.SERVERS),
    "min.insync.replicas": "2",
    "auto.create.topics.enable": "false",
    # Kafka's own buffers of 64 and 100 KiB would limit a stream; -1 lets the kernel size them.
    "socket.send.buffer.bytes": "-1",
    "socket.receive.buffer.bytes": "-1",
    "replica.socket.receive.buffer.bytes": "-1",
    # So that a topic is ready soon after its creation, and gone soon after its deletion.
    "replica.fetch.backoff.ms": "100",
    "log.initial.task.delay.ms": "200",
    "log.segment.delete.delay.ms": "200",
}
JVM_SETTINGS = {
    "KAFKA_HEAP_OPTS": "-Xms2G -Xmx2G",
    # On few cores, the short pauses of Kafka's default collector cost more processor time than they save delay.
    # A compiler thread that ends would take its time out of compiling_seconds.
    "KAFKA_JVM_PERFORMANCE_OPTS": "-XX:+UseParallelGC -XX:+UseTransparentHugePages -XX:-UseDynamicNumberOfCompilerThreads",
    # Without this variable, the scripts open a port for JMX on all addresses.
    "KAFKA_JMX_OPTS": "-Dno.jmx",
}
# The key and version of a request.
METADATA, CREATE_TOPICS, DELETE_TOPICS = (3, 4), (19, 2), (20, 1)
# Kafka is warm when a round is this little faster than the best before it, and compiling takes this little of its CPU.
WARM_GAIN, WARM_COMPILING = 0.05, 0.1
WARM_ROUNDS = 2  # in a row, because one may be slow by chance
WARM_SECONDS_MAX = 1500
IDLE_CORES, IDLE_SECONDS = 0.2, 0.5


def string(text: str) -> bytes:
    return struct.pack(">h", len(text)) + text.encode()


def array(*items: bytes) -> bytes:
    return struct.pack(">i", len(items)) + b"".join(items)


def request(kind: tuple[int, int], body: bytes) -> bytes:
    """The response after its throttle time. Kafka's own tools would start a JVM for each request."""
    message = struct.pack(">hhi", *kind, 0) + string("bench") + body
    with peers.connect(CLIENT_PORT, peers.TIMEOUT_S) as connection, connection.makefile("rb") as response:
        connection.sendall(struct.pack(">i", len(message)) + message)
        return response.read(int.from_bytes(response.read(4), "big"))[8:]


def change_topic(kind: tuple[int, int], name: str, fields: bytes = b"", flags: bytes = b"") -> None:
    response = request(kind, array(string(name) + fields) + struct.pack(">i", peers.TIMEOUT_S * 1000) + flags)
    (error,) = struct.unpack_from(">h", response, len(array(string(name))))
    if error:
        raise RuntimeError(f"Kafka refused request {kind[0]} for the topic {name} with error code {error}")


class Kafka(peers.System):
    """Each node is a broker and a controller. What SETTINGS does not name has Kafka's default."""

    address = peers.loopback(CLIENT_PORT)
    tls_address = peers.loopback(TLS_PORT)

    def __init__(self, home: Path, encrypted: bool = False) -> None:
        super().__init__("kafka")
        self.home = home
        self.certificate = peers.make_certificate(self.dir) if encrypted else None
        self.topic_numbers = itertools.count()

    def version(self) -> str:
        return peers.extract(r"kafka-clients-(\S+)\.jar", "\n".join(os.listdir(self.home / "libs")))

    def launch(self) -> None:
        for number in peers.SERVERS:
            settings = self.write_settings(number)
            environment = {**JVM_SETTINGS, **os.environ, "LOG_DIR": f"{self.dir}/log{number}"}
            subprocess.run([self.home / "bin/kafka-storage.sh", "format", "-t", CLUSTER_ID, "-c", settings],
                           env=environment, check=True, stdout=subprocess.DEVNULL, timeout=peers.TIMEOUT_S)
            self.sp(self.home / "bin/kafka-server-start.sh", settings, env=environment)
        wait(self.has_all_brokers, "Kafka's three brokers do not come up", 2 * peers.TIMEOUT_S, 0.5)

    def write_settings(self, number: int) -> Path:
        client, controller = (peers.loopback(port + number) for port in (CLIENT_PORT, CONTROLLER_PORT))
        own = {"node.id": number, "log.dirs": f"{self.dir}/node{number}",
               "listeners": f"PLAINTEXT://{client},CONTROLLER://{controller}"}
        if self.certificate:
            # The plain listener stays for the requests that create and delete topics.
            own["listeners"] = f"{own['listeners']},SSL://{peers.loopback(TLS_PORT + number)}"
            own |= self.tls_settings()
        path = Path(self.dir, f"node{number}.properties")
        path.write_text("".join(f"{name}={value}\n" for name, value in (SETTINGS | own).items()))
        return path

    def tls_settings(self) -> dict[str, str]:
        """TLS for clients, replication and the controllers."""
        keystore = Path(f"{self.certificate}.pem")
        if not keystore.exists():
            keystore.write_text("".join(keystore.with_suffix(suffix).read_text() for suffix in (".key", ".crt")))
        return {"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SSL:SSL,CONTROLLER:SSL",
                "inter.broker.listener.name": "SSL",
                "ssl.keystore.type": "PEM", "ssl.keystore.location": str(keystore),
                "ssl.truststore.type": "PEM", "ssl.truststore.location": f"{self.certificate}.crt",
                # Java may look the address up, and then expects its name in the certificate.
                "ssl.endpoint.identification.algorithm": ""}

    def has_all_brokers(self) -> bool:
        self.check_alive()
        try:
            return int.from_bytes(request(METADATA, array() + b"\0")[:4], "big") == len(peers.SERVERS)
        except OSError:
            return False

    def is_idle(self) -> bool:
        self.check_alive()
        before = self.cpu()
        time.sleep(IDLE_SECONDS)
        return bool(self.cpu() - before < IDLE_CORES * IDLE_SECONDS)

    def wait_for_folders(self, count: int) -> None:
        """Until the nodes have this many folders of partitions together, and have finished their work on them."""
        def found() -> int:
            return len(list(Path(self.dir).glob("node*/events*")))

        wait(lambda: found() == count and self.is_idle(), "Kafka does not finish a change of topics", 300)

    @contextlib.contextmanager
    def topics(self, variant: str, partitions: int, count: int = 1) -> Iterator[list[str]]:
        """Yields the names of new topics. They are deleted afterwards, so that their writeback slows down nobody."""
        names = [f"events{next(self.topic_numbers)}" for _ in range(count)]
        settings = array(*(string(name) + string(value) for name, value in TOPIC_SETTINGS[variant].items()))
        fields = struct.pack(">ih", partitions, len(peers.SERVERS)) + array() + settings
        for name in names:
            change_topic(CREATE_TOPICS, name, fields, flags=b"\0")
        self.wait_for_folders(count * partitions * len(peers.SERVERS))
        yield names
        for name in names:
            change_topic(DELETE_TOPICS, name)
        self.wait_for_folders(0)

    def compiling_seconds(self) -> float:
        """The processor time of the JVMs' just-in-time compilers so far."""
        seconds = 0.0
        for process in self.procs:
            for thread in Path(f"/proc/{process.pid}/task").iterdir():
                with contextlib.suppress(OSError):  # the thread has ended
                    if "CompilerThre" in (thread / "comm").read_text():
                        seconds += harness.cpu(f"{process.pid}/task/{thread.name}")
        return seconds

    def warm_up(self, run_round: Callable[[], object]) -> None:
        """Repeats a round of the same work until its rate is steady."""
        deadline = time.monotonic() + WARM_SECONDS_MAX
        best = math.inf
        steady_rounds = 0
        while time.monotonic() < deadline:
            began, cpu, compiling = time.monotonic(), self.cpu(), self.compiling_seconds()
            run_round()
            seconds = time.monotonic() - began
            share = (self.compiling_seconds() - compiling) / (self.cpu() - cpu)
            print(f"Kafka warms up: a round took {seconds:.1f} s, with {share:.0%} of its CPU for compiling",
                  file=sys.stderr, flush=True)
            is_steady = seconds > best * (1 - WARM_GAIN) and share < WARM_COMPILING
            steady_rounds = steady_rounds + 1 if is_steady else 0
            if steady_rounds == WARM_ROUNDS:
                return
            best = min(best, seconds)
        raise RuntimeError(f"Kafka's rate is not steady after {WARM_SECONDS_MAX} s; measure on an idle machine")


def cluster(encrypted: bool = False) -> Kafka:
    """One cluster runs until the command ends, because new JVMs need minutes to warm up."""
    return start_once(encrypted)


@functools.cache
def start_once(encrypted: bool) -> Kafka:
    home = Path(os.environ["KAFKA_HOME"]).resolve()
    if not (home / "bin/kafka-server-start.sh").exists():
        raise SystemExit(f"KAFKA_HOME: {home} has no bin/kafka-server-start.sh; name the folder of a release")
    kafka = Kafka(home, encrypted)
    stack = contextlib.ExitStack()
    atexit.register(stack.close)
    stack.enter_context(kafka.running())
    print(f"Kafka {kafka.version()}\n", flush=True)
    return kafka


def warm_variants(measure: Callable[[str], object], encrypted: bool = False) -> list[str]:
    """Warms Kafka up with a measurement of each variant, and returns their names. Without Kafka there are none."""
    if not os.environ.get("KAFKA_HOME"):
        print("skipped Kafka: set KAFKA_HOME to the folder of a release, 4.0 or later", file=sys.stderr)
        return []
    cluster(encrypted).warm_up(lambda: [measure(variant) for variant in TOPIC_SETTINGS])
    return list(TOPIC_SETTINGS)
