"""A stream of JetStream and its mirror in another region, for faraway.py. A leaf connection with TLS joins the two servers."""
import json
import socket
from collections.abc import Iterator
from pathlib import Path

from lib import harness, peers
from lib.replicas import wait
from lib.slow_network import Host, Network

CLIENT_PORT, LEAF_PORT = 4222, 7422


class Connection:
    def __init__(self, host: Host) -> None:
        self.socket = socket.create_connection((host.front, CLIENT_PORT), 60)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.lines = self.socket.makefile("rb")
        self.inbox = f"inbox{host.name}.{self.socket.getsockname()[1]}"
        self.socket.sendall(f'CONNECT {{"verbose":false}}\r\nSUB {self.inbox} 1\r\n'.encode())

    def bodies(self) -> Iterator[bytes]:
        for line in self.lines:
            if line.startswith(b"PING"):
                self.socket.sendall(b"PONG\r\n")
            elif line.startswith(b"MSG"):
                yield self.lines.read(int(line.split()[-1]) + 2)

    def request(self, *messages: tuple[str, str]) -> None:
        """Sends subjects with their bodies at once, and waits for all replies."""
        self.socket.sendall("".join(f"PUB {subject} {self.inbox} {len(body)}\r\n{body}\r\n" for subject, body in messages).encode())
        for _ in messages:
            if error := json.loads(next(self.bodies())).get("error"):
                raise RuntimeError(f"JetStream refuses a request: {error}")


class Mirror(harness.Cluster):
    """Both servers flush each write. They keep their default compression of the link."""

    def __init__(self, network: Network, program: str) -> None:
        super().__init__("mirror")
        self.home, self.away, _ = network.hosts
        self.program = program

    def start(self, keeps_last: bool) -> None:
        """With keeps_last, only the newest message of each key stays."""
        certificate = peers.make_certificate(self.dir, self.home.back)
        self.start_server(self.home, {
            "listen": f"{self.home.back}:{LEAF_PORT}", "tls": {"cert_file": f"{certificate}.crt", "key_file": f"{certificate}.key"}})
        self.start_server(self.away, {
            "remotes": [{"url": f"tls://{self.home.back}:{LEAF_PORT}", "tls": {"ca_file": f"{certificate}.crt"}}]})
        wait(lambda: "JetStream using domains" in Path(self.dir, "p1.log").read_text(), "the servers did not connect")
        stream = {"name": "events", "storage": "file", "max_msgs_per_subject": 1 if keeps_last else -1}
        origin = {"name": "events", "external": {"api": f"$JS.{self.home.name}.API"}}
        self.publisher = Connection(self.home)
        self.publisher.request(("$JS.API.STREAM.CREATE.events", json.dumps({**stream, "subjects": ["events.>"]})))
        self.reader = Connection(self.away)
        self.reader.request(("$JS.API.STREAM.CREATE.events", json.dumps({**stream, "mirror": origin})))
        self.reader.socket.sendall(b"SUB delivered 2\r\n")
        consumer = {"stream_name": "events", "config": {"deliver_subject": "delivered", "ack_policy": "none"}}
        self.reader.request(("$JS.API.CONSUMER.CREATE.events", json.dumps(consumer)))

    def publish(self, messages: list[dict[str, str]]) -> None:
        self.publisher.request(*((f"events.{message['key']}", message["value"]) for message in messages))

    def start_server(self, host: Host, leaves: dict[str, object]) -> None:
        settings = Path(self.dir, f"{host.name}.conf")
        settings.write_text(json.dumps({
            "server_name": host.name, "listen": f"{host.front}:{CLIENT_PORT}", "leafnodes": leaves,
            "jetstream": {"store_dir": f"{self.dir}/{host.name}", "domain": host.name, "sync_interval": "always"}}, indent=2))
        log = Path(self.dir, f"p{len(self.procs)}.log")
        self.sp(*host.inside, self.program, "-c", settings)
        wait(lambda: "Server is ready" in log.read_text(), "nats-server did not start")
