"""Chorus and the systems that it is compared with: three servers each on loopback, behind one interface.

bench/peers/setup provides the servers and the load generator (bench/peers/loadgen) in the work folder.
"""
import contextlib
import glob
import json
import os
import re
import socket
import ssl
import struct
import subprocess
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from lib import harness
from lib.replicas import PORT, ROOT, Replicas, wait

UNPACKED = Path(harness.B, "peers")
LOADGEN, NATS = str(UNPACKED / "bin/loadgen"), str(UNPACKED / "bin/nats-server")
SERVERS = range(3)
CLIENT_PORT, PEER_PORT, THIRD_PORT = PORT + 400, PORT + 410, PORT + 420  # of server 0; the others have the next ones
TIMEOUT_S = 90


class Missing(Exception):
    """A system cannot be downloaded or built on this machine."""


def prepare(part: str) -> None:
    """Runs bench/peers/setup for one part. That takes no time if the part is there already."""
    try:
        subprocess.run([f"{ROOT}/bench/peers/setup", part], check=True, capture_output=True, text=True, timeout=1200)
    except subprocess.CalledProcessError as error:
        reason = error.stderr.strip().rpartition("\n")[2]
        raise Missing(f"bench/peers/setup {part} failed: {reason}") from error
    except subprocess.TimeoutExpired as error:
        raise Missing(f"bench/peers/setup {part} timed out") from error


def nats_server() -> str:
    """The path of nats-server, which is unpacked if needed."""
    prepare("nats")
    return NATS


def loopback(port: int) -> str:
    return f"127.0.0.1:{port}"


def connect(port: int, timeout_s: float = 3) -> socket.socket:
    return socket.create_connection(("127.0.0.1", port), timeout_s)


def make_certificate(folder: str, address: str = "127.0.0.1") -> str:
    """Writes a self-signed certificate for an address, and its key. Returns their path without .crt and .key."""
    path = f"{folder}/tls"
    subprocess.run(
        ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
         "-subj", "/CN=bench", "-addext", f"subjectAltName=IP:{address}", "-keyout", f"{path}.key", "-out", f"{path}.crt"],
        check=True, capture_output=True, timeout=TIMEOUT_S)
    return path


def extract(pattern: str, text: str) -> str:
    found = re.search(pattern, text, re.MULTILINE)
    if not found:
        raise ValueError(f"no match for {pattern} in {text[:200]!r}")
    return found[1]


def package_version(name: str) -> str:
    return extract(rf"^{name}\s(?:\d+:)?([\d.]*\d)", (UNPACKED / "versions").read_text())


class System(harness.Cluster):
    """A cluster of three servers. After launch(), `leader` is the leader's process id."""

    protocol = ""  # of loadgen
    flush_calls = "fsync,fdatasync,msync"
    leader: int
    leader_address: str

    def launch(self) -> None:
        """Starts the servers and waits until they take writes."""
        raise NotImplementedError

    def find_leader(self) -> None:
        raise NotImplementedError

    def stored(self) -> int:
        """A counter of the leader that each committed write increases by one."""
        raise NotImplementedError

    def version(self) -> str:
        raise NotImplementedError

    def bench_command(self) -> list[str]:
        """The command of the system's own client. Only Chorus has one."""
        raise NotImplementedError

    def loadgen(self) -> list[str]:
        """The command of bench/peers/loadgen for this cluster, without the flags of the load."""
        return [LOADGEN, "-protocol", self.protocol, "-addr", self.leader_address]

    def create_keys(self, *flags: str) -> None:
        subprocess.run([*self.loadgen(), "-mode", "fill", *flags], check=True, timeout=TIMEOUT_S)

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        try:
            self.launch()
            yield
        finally:
            for process in self.procs:  # some systems take seconds for a clean stop, and the data is discarded
                process.kill()
            self.stop()


class Chorus(Replicas, System):
    protocol = "chorus"

    def __init__(self, encrypted: bool = False) -> None:
        super().__init__("compare")
        self.encrypted = encrypted

    def launch(self) -> None:
        if self.encrypted:
            self.use_keys()
        self.start()

    def find_leader(self) -> None:
        wait(self.has_leader, "Chorus has no leader", TIMEOUT_S)

    def stored(self) -> int:
        status = self.status()
        if status is None:
            raise RuntimeError("the leader does not answer a status request")
        return int(status["commit"])

    def version(self) -> str:
        return subprocess.check_output([self.program("Kvstore"), "--version"], text=True).split()[1]


class Peer(System):
    """Another system. A subclass gives the command of each server, and says whether it leads."""

    def __init__(self, encrypted: bool = False) -> None:
        """encrypted: mutual TLS for clients and among the servers; only for etcd and NATS."""
        super().__init__("compare")
        self.encrypted = encrypted
        self.certificate = make_certificate(self.dir) if encrypted else ""

    def loadgen(self) -> list[str]:
        return [*super().loadgen(), *(["-tls", self.certificate] if self.encrypted else [])]

    def tls_context(self) -> ssl.SSLContext:
        context = ssl.create_default_context(cafile=f"{self.certificate}.crt")
        context.load_cert_chain(f"{self.certificate}.crt", f"{self.certificate}.key")
        return context

    def command(self, number: int, data: Path) -> list[object]:
        """The command line of a server. Writes the files that it needs; `data` is its empty directory."""
        raise NotImplementedError

    def leads(self, number: int) -> bool:
        raise NotImplementedError

    def launch(self) -> None:
        for number in SERVERS:
            data = Path(self.dir, f"n{number}")
            data.mkdir()
            self.sp(*self.command(number, data))
        self.find_leader()

    def find_leader(self) -> None:
        wait(self.has_leader, f"{type(self).__name__} has no leader after {TIMEOUT_S} s", TIMEOUT_S)

    def has_leader(self) -> bool:
        self.check_alive()
        for number, process in enumerate(self.procs):
            with contextlib.suppress(OSError, ValueError, LookupError):  # a server that is starting
                if self.leads(number):
                    self.leader, self.leader_number = process.pid, number
                    self.leader_address = loopback(CLIENT_PORT + number)
                    return True
        return False


class Etcd(Peer):
    protocol = "etcd"

    def url(self, port: int) -> str:
        return f"{'https' if self.encrypted else 'http'}://{loopback(port)}"

    def command(self, number: int, data: Path) -> list[object]:
        clients, peers = self.url(CLIENT_PORT + number), self.url(PEER_PORT + number)
        tls = [f"cert-file={self.certificate}.crt", f"key-file={self.certificate}.key",
               f"trusted-ca-file={self.certificate}.crt", "client-cert-auth"] if self.encrypted else []
        return [
            UNPACKED / "usr/bin/etcd", "--name", f"n{number}", "--data-dir", data, "--log-level", "error",
            "--listen-client-urls", clients, "--advertise-client-urls", clients,
            "--listen-peer-urls", peers, "--initial-advertise-peer-urls", peers,
            "--initial-cluster", ",".join(f"n{n}={self.url(PEER_PORT + n)}" for n in SERVERS),
            "--quota-backend-bytes", 8 << 30,
            # gRPC is faster on a port that it does not share with HTTP, above all with TLS.
            "--listen-client-http-urls", self.url(THIRD_PORT + number),
            *(f"--{side}{flag}" for side in ("", "peer-") for flag in tls)]

    def metric(self, number: int, name: str) -> float:
        handlers: list[urllib.request.BaseHandler] = [urllib.request.ProxyHandler({})]
        if self.encrypted:
            handlers.append(urllib.request.HTTPSHandler(context=self.tls_context()))
        with urllib.request.build_opener(*handlers).open(f"{self.url(THIRD_PORT + number)}/metrics", timeout=3) as page:
            return float(extract(rf"^{name} (\S+)", page.read().decode()))

    def leads(self, number: int) -> bool:
        return self.metric(number, "etcd_server_is_leader") == 1

    def stored(self) -> int:
        return int(self.metric(self.leader_number, "etcd_mvcc_put_total"))

    def version(self) -> str:
        return package_version("etcd-server")


class RaftLibrary(Peer):
    """A small server of ours on a Raft library. bench/peers/hraft/main.go describes the protocol."""

    protocol = "frames"

    def status(self, number: int) -> list[bytes]:
        """Role and applied index."""
        with connect(CLIENT_PORT + number) as connection:
            connection.sendall(struct.pack(">IIc", 5, 0, b"S"))
            return connection.recv(200)[8:].split()

    def leads(self, number: int) -> bool:
        return self.status(number)[0] == b"+Leader"

    def stored(self) -> int:
        return int(self.status(self.leader_number)[1])


class Hraft(RaftLibrary):
    def command(self, number: int, data: Path) -> list[object]:
        return [UNPACKED / "bin/hraft", "-n", number, "-port", CLIENT_PORT + number, "-raft", PEER_PORT, "-dir", data]

    def version(self) -> str:
        return package_version("golang-github-hashicorp-raft-dev")


class DotNext(RaftLibrary):
    flush_calls = "pwrite64,msync"  # its files are opened with O_SYNC

    def command(self, number: int, data: Path) -> list[object]:
        return [UNPACKED / "dotnext/DotNextKv", number, CLIENT_PORT + number, PEER_PORT, data]

    def version(self) -> str:
        return extract(r"DotNext.Net.Cluster/([\d.]+)", (UNPACKED / "dotnext/DotNextKv.deps.json").read_text())


class Nats(Peer):
    """A plain JetStream stream. It only appends, which is less work than a key-value bucket."""

    protocol = "nats"

    def __init__(self, sync: bool = False, program: str = NATS, subjects: str = "bench.>", encrypted: bool = False) -> None:
        super().__init__(encrypted)
        self.sync, self.program, self.subjects = sync, program, subjects
        self.stream_settings: dict[str, object] = {}

    def command(self, number: int, data: Path) -> list[object]:
        settings = data.with_suffix(".conf")
        values: dict[str, Any] = {
            "server_name": f"n{number}",
            "listen": loopback(CLIENT_PORT + number),
            "jetstream": {"store_dir": str(data), **({"sync_interval": "always"} if self.sync else {})},
            "cluster": {"name": "bench", "listen": loopback(PEER_PORT + number),
                        "routes": [f"nats-route://{loopback(PEER_PORT + n)}" for n in SERVERS]},
        }
        if self.encrypted:
            tls = {"cert_file": f"{self.certificate}.crt", "key_file": f"{self.certificate}.key",
                   "ca_file": f"{self.certificate}.crt", "verify": True}
            values["cluster"]["tls"] = tls
            # Otherwise the server greets its clients in plain text before the handshake.
            values["tls"] = {**tls, "handshake_first": True}
        settings.write_text(json.dumps(values, indent=2))
        return [self.program, "-c", settings]

    def stream_request(self, number: int, verb: str, body: str = "", timeout_s: float = 3) -> Any:
        connection = connect(CLIENT_PORT + number, timeout_s)
        if self.encrypted:
            connection = self.tls_context().wrap_socket(connection, server_hostname="127.0.0.1")
        with connection, connection.makefile("rb") as lines:
            connection.sendall(f'CONNECT {{"verbose":false}}\r\nSUB {verb} 1\r\n'
                               f"PUB $JS.API.STREAM.{verb}.bench {verb} {len(body)}\r\n{body}\r\n".encode())
            return next((json.loads(lines.readline()) for line in lines if line.startswith(b"MSG")), {})

    def leads(self, number: int) -> bool:
        # Creating the stream is idempotent. There is no response until JetStream has a leader of its own.
        stream = json.dumps({"name": "bench", "subjects": [self.subjects], "storage": "file", "num_replicas": len(SERVERS),
                             **self.stream_settings})
        return bool(self.stream_request(number, "CREATE", stream, timeout_s=0.5)["cluster"]["leader"] == f"n{number}")

    def stored(self) -> int:
        return int(self.stream_request(self.leader_number, "INFO")["state"]["last_seq"])

    def version(self) -> str:
        return package_version("nats-server")


class ZooKeeper(Peer):
    protocol = "zookeeper"
    JARS = ("zookeeper", "zookeeper-jute", "slf4j-api", "slf4j-nop", "metrics-core", "snappy-java", "commons-io",
            "netty-*[a-z]")
    JVM_FLAGS = ("-Xms1g", "-Xmx1g", "-XX:+UseParallelGC", "-XX:+UseTransparentHugePages", "-XX:-UsePerfData")

    def launch(self) -> None:
        super().launch()
        self.create_keys()  # setData needs existing nodes

    def command(self, number: int, data: Path) -> list[object]:
        (data / "myid").write_text(str(number + 1))
        settings = data.with_suffix(".cfg")
        settings.write_text("".join(f"{name}={value}\n" for name, value in {
            "tickTime": 2000, "initLimit": 10, "syncLimit": 5, "dataDir": data, "admin.enableServer": "false",
            "clientPort": CLIENT_PORT + number, "clientPortAddress": "127.0.0.1", "clientPortListenBacklog": 1024,
            "maxClientCnxns": 0, "maxSessionTimeout": 600_000,
            **{f"server.{n + 1}": f"{loopback(PEER_PORT + n)}:{THIRD_PORT + n}" for n in SERVERS},
        }.items()))
        jars = [jar for name in self.JARS for jar in glob.glob(f"{UNPACKED}/usr/share/java/{name}.jar")]
        return ["java", *self.JVM_FLAGS, "-cp", os.pathsep.join(jars),
                "org.apache.zookeeper.server.quorum.QuorumPeerMain", settings]

    def status(self, number: int) -> str:
        with connect(CLIENT_PORT + number) as connection, connection.makefile() as response:
            connection.sendall(b"srvr")
            return response.read()

    def leads(self, number: int) -> bool:
        return "Mode: leader" in self.status(number) and all("Mode: " in self.status(n) for n in SERVERS)

    def stored(self) -> int:
        return int(extract(r"Zxid: (\w+)", self.status(self.leader_number)), 16) & 0xFFFFFFFF  # without the epoch

    def version(self) -> str:
        return package_version("libzookeeper-java")
