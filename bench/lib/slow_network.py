"""Three hosts in network namespaces, whose links to each other have a delay, losses and a rate. No packet leaves the machine."""
import ctypes
import fcntl
import os
import random
import select
import struct
import subprocess
import sys
import threading
import time
from collections import deque
from collections.abc import Sequence

TUNSETIFF = 0x400454CA
TUN_WITHOUT_HEADER = 0x1001
INSIDE = "CHORUS_BENCH_NAMESPACE"


def enter_namespace() -> None:
    """Runs this command again in a network namespace of its own, unless it has one."""
    if INSIDE not in os.environ:
        os.execvpe("unshare", ["unshare", "-n", sys.executable, *sys.argv], {**os.environ, INSIDE: "1"})


def ip(*commands: str, inside: Sequence[str] = ()) -> None:
    subprocess.run([*inside, "ip", "-batch", "-"], input="\n".join(commands) + "\n", text=True, check=True)


class Host:
    """Clients reach it directly at `front`. Its peers reach it at `back`, through a tunnel."""

    def __init__(self, number: int) -> None:
        self.name = f"n{number}"
        self.front = f"10.77.0.{number}"
        self.back = f"10.78.0.{number}"
        # It keeps the namespace until this process ends.
        self.holder = subprocess.Popen(["unshare", "-n", "sh", "-c", "echo; cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        assert self.holder.stdout
        self.holder.stdout.readline()
        self.inside = ["nsenter", "-n", "-t", str(self.holder.pid)]
        self.tunnel = os.open("/dev/net/tun", os.O_RDWR)
        fcntl.ioctl(self.tunnel, TUNSETIFF, struct.pack("16sH", b"peers", TUN_WITHOUT_HEADER))
        ip(f"link set peers netns {self.holder.pid}",
           f"link add port{number} type veth peer name eth0 netns {self.holder.pid}",
           f"link set port{number} master switch up")
        ip("link set lo up", f"addr add {self.front}/24 dev eth0", "link set eth0 up",
           f"addr add {self.back}/24 dev peers", "link set peers mtu 9000 up", inside=self.inside)
        # Linux's default, on every machine. BBR keeps the window of the calm link for ten seconds after a delay begins.
        ip(f"route replace 10.78.0.0/24 dev peers src {self.back} congctl cubic", inside=self.inside)

    def enter(self) -> None:
        """Moves the calling thread to this host."""
        with open(f"/proc/{self.holder.pid}/ns/net", "rb") as namespace:
            if ctypes.CDLL(None).setns(namespace.fileno(), 0):
                raise OSError(f"cannot enter the network namespace of {self.name}")


class Network:
    """Carries the packets between the tunnels itself, because not every kernel has netem."""

    def __init__(self) -> None:
        ip("link set lo up", "link add switch type bridge", "addr add 10.77.0.100/24 dev switch", "link set switch up")
        self.hosts = [Host(number) for number in (1, 2, 3)]
        self.delay_seconds = 0.0
        self.loss = 0.0
        self.carried_bytes = 0
        threading.Thread(target=self.relay, daemon=True).start()

    def shape(self, round_trip_ms: int = 0, loss: float = 0, megabits: int = 0) -> None:
        self.delay_seconds = round_trip_ms / 2000
        self.loss = loss
        queue = f"tbf rate {megabits}mbit burst 64k latency 50ms" if megabits else "pfifo"
        for host in self.hosts:
            subprocess.run([*host.inside, *f"tc qdisc replace dev peers root {queue}".split()], check=True)

    def relay(self) -> None:
        tunnels = {host.back: host.tunnel for host in self.hosts}
        under_way: deque[tuple[float, int, bytes]] = deque()
        while True:
            wait = max(0, under_way[0][0] - time.monotonic()) if under_way else None
            for tunnel in select.select(list(tunnels.values()), [], [], wait)[0]:
                packet = os.read(tunnel, 65536)
                self.carried_bytes += len(packet)
                is_ipv4 = packet[0] >> 4 == 4
                target = tunnels.get(".".join(map(str, packet[16:20])))
                if is_ipv4 and target is not None and random.random() >= self.loss:
                    under_way.append((time.monotonic() + self.delay_seconds, target, packet))
            while under_way and under_way[0][0] <= time.monotonic():
                _, target, packet = under_way.popleft()
                os.write(target, packet)
