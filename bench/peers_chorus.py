"""Chorus as a peer: three durable replicas on loopback, driven by `bin/Client bench`."""
import json
import os
import subprocess
import time

ROOT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
CLIENT, KVSTORE = f"{ROOT}/bin/Client", f"{ROOT}/bin/Kvstore"
PORT = int(os.environ.get("BENCH_PORT", 21000))  # clients; above it peers at 1000, join at 2000, transfer at 3000, feed at 5000


def peer(base, *flags, keys=False):
    """The class, on top of the Cluster of our own harness or of the rig."""

    class Chorus(base):
        lg = CLIENT
        reads = True

        def start(self, n=0, size=0):
            ring = use_keys(f"{self.dir}/keys") if keys else []
            addresses = [f"127.0.0.1:{PORT + i}" for i in range(3)]
            for i in range(3):
                join = ["-join", f":{PORT + 2000}"] if i else ["-hjoin", f":{PORT + 2000}"]
                self.sp(KVSTORE, "-id", f"node{i}", "-port", f":{PORT + i}", "-raft", f":{PORT + 1000 + i}",
                        "-data", f"{self.dir}/node{i}", *join, *flags, *ring)
                self.wait(lambda: status(addresses[i], ring), f"node{i} does not answer")
            self.wait(lambda: self.find_leader(addresses, ring), "no three voters")
            self.load = ["bench", "-addrs", ",".join(addresses), "-keys", "10000", *ring]

        def find_leader(self, addresses, ring=()):
            for i, address in enumerate(addresses):
                s = status(address, ring)
                members = s["members"] if s else []
                voters = [m for m in members if m["kind"] == "voter"]
                if s and s["role"] == "leader" and len(voters) == 3:
                    self.leader = self.procs[i].pid
                    return True
            return False

        def wait(self, condition, otherwise):
            deadline = time.monotonic() + 20
            while not condition():
                if time.monotonic() > deadline:
                    raise RuntimeError("chorus: " + otherwise)
                time.sleep(0.1)

    return Chorus


def use_keys(folder):
    """Makes keys for three nodes and a client; the flags that have a program use them."""
    ring = ["-keyring", folder]
    for names, *role in (["server"], ["node0,node1,node2", "-role", "member"], ["client", "-role", "client"]):
        subprocess.run([CLIENT, "keys", "new", names, *role, *ring], check=True, stdout=subprocess.DEVNULL)
    return ring


def status(address, ring=()):
    """Status of one node; None when it does not answer."""
    r = subprocess.run(
        [CLIENT, "status", "-servers", address, "-only", "-timeout", "1", "-o", "json", *ring], capture_output=True, text=True)
    try:
        answer = json.loads(r.stdout)
    except ValueError:
        return None
    node = answer["nodes"][0]
    return node if node["answers"] else None
