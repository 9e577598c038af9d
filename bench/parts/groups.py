"""The parts `rebalance`, `heartbeats` and `planning` of bench/topics: groups of Kafka's consumer protocol."""
import contextlib
import json
import os
import resource
import socket
import struct
import subprocess
import time

from lib import kafka_peer, peers, runner
from lib.kafka_peer import array, string
from lib.replicas import Replicas, build_project
from lib.runner import Options, Result

CHORUS = "Chorus"
TOPIC = "events"
PARTITIONS, ROUNDS = 12, 5
IDLE_MEMBERS, IDLE_PARTITIONS, HEARTBEAT_SECONDS = 1000, 256, 3
TIMEOUT_MS = 45_000
JOIN_GROUP, HEARTBEAT, SYNC_GROUP, CONSUMER_GROUP_HEARTBEAT = 11, 12, 14, 68


def start(cluster: Replicas, partitions: int) -> int:
    """Returns the Kafka port of the leader."""
    cluster.start(doors=["-kafka"])
    cluster.run("topic", "create", TOPIC, "-partitions", partitions)
    return int(cluster.door("-kafka", cluster.leading()))


def compare_rebalances(options: Options, generator: list[str]) -> None:
    def run(broker: str, topic: str) -> Result:
        return dict(json.loads(subprocess.check_output([*generator, "rebalance", broker, topic, str(ROUNDS)], timeout=600)))

    def measure(name: str) -> Result:
        if name != CHORUS:
            with kafka_peer.cluster().topics(name, PARTITIONS) as (topic,):
                return run(kafka_peer.Kafka.address, topic)
        with Replicas("rebalance") as cluster:
            return run(peers.loopback(start(cluster, PARTITIONS)), TOPIC)

    # Kafka is not warmed up, because the time to settle is spent waiting for heartbeats.
    names = [CHORUS, kafka_peer.DEFAULT] if os.environ.get("KAFKA_HOME") else [CHORUS]
    runner.print_versions(runner.repeat(options, names, measure))


class Member:
    """Only sends heartbeats. A thousand real clients would also fetch, and take most of the machine."""

    def __init__(self, port: int, number: int) -> None:
        self.connection = socket.create_connection(("127.0.0.1", port), TIMEOUT_MS / 1000)
        self.input = self.connection.makefile("rb")
        self.name = f"member-{number:029}"

    def close(self) -> None:
        self.input.close()
        self.connection.close()

    def send(self, key: int, body: bytes) -> None:
        """Sends version 0 of a request."""
        message = struct.pack(">hhi", key, 0, 0) + string("bench") + body
        self.connection.sendall(struct.pack(">i", len(message)) + message)

    def receive(self, error_at: int = 0) -> bytes:
        """The response after its error code."""
        response = self.input.read(int.from_bytes(self.input.read(4), "big"))[4 + error_at:]
        if error := struct.unpack_from(">h", response)[0]:
            raise RuntimeError(f"a member of the group got error code {error}")
        return response[2:]


class ClassicMember(Member):
    caller = b""

    def join(self) -> None:
        subscription = b"\0\0" + array(string(TOPIC)) + array()
        protocol = string("range") + struct.pack(">i", len(subscription)) + subscription
        self.send(JOIN_GROUP, string(TOPIC) + struct.pack(">i", TIMEOUT_MS) + string("") + string("consumer") + array(protocol))

    def sync(self) -> None:
        response = self.receive()
        generation, rest = response[:4], response[4:]
        for _ in ("protocol", "leader"):
            rest = rest[2 + int.from_bytes(rest[:2], "big"):]
        self.caller = string(TOPIC) + generation + rest[:2 + int.from_bytes(rest[:2], "big")]
        self.send(SYNC_GROUP, self.caller + array())

    def beat(self) -> None:
        """It first reads the response to its last request."""
        self.receive()
        self.send(HEARTBEAT, self.caller)


def compact(text: str) -> bytes:
    return bytes([len(text) + 1]) + text.encode()


class ConsumerMember(Member):
    def join(self) -> None:
        self.send_heartbeat(0, TIMEOUT_MS, topics=b"\2" + compact(TOPIC))

    def sync(self) -> None:
        """Waits until it has joined. Nobody is granted a partition before all have, so none has to be released."""
        self.input.peek(1)

    def beat(self) -> None:
        # The tags and the throttle time precede the error code, and an empty message and the member's id follow it.
        (epoch,) = struct.unpack_from(">i", self.receive(error_at=5), 1 + len(compact(self.name)))
        self.send_heartbeat(epoch, -1, topics=b"\0")

    def send_heartbeat(self, epoch: int, rebalance_ms: int, topics: bytes) -> None:
        """The other fields are null, and there are no tags."""
        fields = compact(TOPIC) + compact(self.name) + struct.pack(">ixxi", epoch, rebalance_ms) + topics
        self.send(CONSUMER_GROUP_HEARTBEAT, b"\0" + fields + b"\0\0\0")


PROTOCOLS: dict[str, type[ConsumerMember] | type[ClassicMember]] = {"consumer protocol": ConsumerMember, "classic": ClassicMember}


def beat(members: list[ConsumerMember | ClassicMember], rounds: int) -> None:
    began = time.monotonic()
    for number, member in enumerate(members * rounds):
        time.sleep(max(0, began + number * HEARTBEAT_SECONDS / len(members) - time.monotonic()))
        member.beat()


def compare_heartbeats(options: Options) -> None:
    def measure(protocol: str) -> Result:
        with Replicas("heartbeats") as cluster, contextlib.ExitStack() as stack:
            port = start(cluster, IDLE_PARTITIONS)
            members = [PROTOCOLS[protocol](port, number) for number in range(IDLE_MEMBERS)]
            for member in members:
                stack.callback(member.close)
                member.join()
            for member in members:
                member.sync()
            time.sleep(1)
            beat(members, rounds=options.dur)
            commit, cpu, began = cluster.status()["commit"], cluster.cpu(), time.monotonic()
            beat(members, rounds=options.dur)
            return {
                "1,000 idle members: CPU of the replicas, % of a core": 100 * (cluster.cpu() - cpu) / (time.monotonic() - began),
                "1,000 idle members: records": cluster.status()["commit"] - commit,
            }

    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    runner.print_versions(runner.repeat(options, PROTOCOLS, measure))


def measure_planning() -> None:
    lines = subprocess.check_output([*build_project("Cost"), "planning"], text=True, timeout=300).splitlines()
    cases = (line.split("\t") for line in lines)
    runner.print_table(["16,384 partitions for 1,024 members", "ms:"], ([name, f"{float(ms):.1f}"] for name, ms in cases))
