"""Writes down each second what processes, machine and replicas do, as the monitor of the original experiments did.

    processes.csv   CPU (cores), memory, disk and network bytes of every server, and of each Client and Recovery that runs at the second's end
    machine.csv     CPU (cores), stolen CPU, network bytes by interface, disk bytes
    replicas.csv    commands that each replica has applied in the second
"""
import csv
import os
import re
import shutil
import subprocess
import threading
import time

from lib import harness
from lib import zmtp

SECTOR_BYTES = 512


class Monitor:
    """Samples until it is stopped. Use it as a context."""

    def __init__(self, folder, processes, replicas=None):
        """processes: process id by name. replicas: client address by name."""
        os.makedirs(folder, exist_ok=True)
        self.processes, self.replicas, self.connections = dict(processes), dict(replicas or {}), {}
        self.files = [open(os.path.join(folder, name + ".csv"), "w", newline="") for name in ("processes", "machine", "replicas")]
        self.writers = [csv.writer(f, lineterminator="\n") for f in self.files]
        self.writers[0].writerow(["second", "process", "cpu_cores", "rss_mb", "disk_read_bytes", "disk_written_bytes",
                                  "net_received_bytes", "net_sent_bytes"])
        self.writers[1].writerow(["second", "cpu_cores", "stolen_cores", "disk_read_bytes", "disk_written_bytes",
                                  "interface", "net_received_bytes", "net_sent_bytes"])
        self.writers[2].writerow(["second", "replica", "commands_per_s"])
        self.stopping = threading.Event()
        self.thread = threading.Thread(target=self.run, daemon=True)

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *_):
        self.stopping.set()
        self.thread.join(10)
        for f in self.files:
            f.close()
        for connection in self.connections.values():
            connection.close()

    def run(self):
        begin = last = time.monotonic()
        before = self.sample()
        second = 0
        while not self.stopping.wait(max(0.0, begin + second + 1 - time.monotonic())):
            now, after = time.monotonic(), self.sample()
            self.write(second, now - last, before, after)
            last, before, second = now, after, max(second + 1, int(now - begin))

    def sample(self):
        processes = {**self.processes, **clients()}
        network = sockets(set(processes.values()))
        return {
            "processes": {name: (harness.cpu(pid), harness.rss_mb(pid), *disk_of(pid), *network.get(pid, ({}, {})))
                          for name, pid in processes.items()},
            "machine": (*harness.machine_cpu(), *disk_of_machine()),
            "interfaces": interfaces(),
            "replicas": {name: self.applied(name) for name in self.replicas},
        }

    def applied(self, name):
        try:
            if name not in self.connections:
                self.connections[name] = zmtp.Connection(self.replicas[name], 0.5)
            return zmtp.status(self.connections[name])["applied"]
        except (OSError, KeyError, IndexError):
            dead = self.connections.pop(name, None)
            if dead:
                dead.close()
            return None

    def write(self, second, seconds, before, after):
        processes, machine, replicas = self.writers
        for name, now in after["processes"].items():
            if not now[1]:  # without memory: it has ended
                continue
            then = before["processes"].get(name, (0, 0, 0, 0, {}, {}))
            received, sent = (grown(then[i], now[i]) for i in (4, 5))
            processes.writerow([second, name, f"{(now[0] - then[0]) / seconds:.2f}", now[1], now[2] - then[2], now[3] - then[3],
                                received, sent])
        used = [f"{(y - x) / seconds:.2f}" for x, y in zip(before["machine"][:2], after["machine"][:2])]
        disk = [y - x for x, y in zip(before["machine"][2:], after["machine"][2:])]
        for interface, now in after["interfaces"].items():
            if not any(now):
                continue
            then = before["interfaces"].get(interface, now)
            machine.writerow([second, *used, *disk, interface, now[0] - then[0], now[1] - then[1]])
        for name, now in after["replicas"].items():
            then = before["replicas"][name]
            if now is not None and then is not None:
                replicas.writerow([second, name, round((now - then) / seconds)])


def clients():
    """Process id by name of every Client and Recovery that this process runs: they come and go while it is monitored."""
    found = {}
    for pid in filter(str.isdigit, os.listdir("/proc")):
        try:
            with open(f"/proc/{pid}/stat", errors="replace") as f:
                child = re.match(rf"\d+ \((Client|Recovery)\) [^Z] {os.getpid()} ", f.read())
        except OSError:
            continue
        if child:
            found[f"{child[1].lower()}-{pid}"] = int(pid)
    return found


def grown(then, now):
    """Bytes that sockets have carried since; a socket that is gone counts no more."""
    return sum(value - then.get(socket, 0) for socket, value in now.items())


def sockets(pids):
    """(received, sent) bytes by TCP connection, by process; empty without the command ss."""
    found = {}
    if not shutil.which("ss"):
        return found
    try:
        lines = subprocess.run(["ss", "-tinpH"], capture_output=True, text=True, timeout=5).stdout.splitlines()
    except subprocess.TimeoutExpired:
        return found
    for head, details in zip(lines, lines[1:]):
        owner = re.search(r"pid=(\d+)", head)
        if head[:1].isspace() or not owner or int(owner[1]) not in pids:
            continue
        ends = tuple(head.split()[3:5])
        received, sent = found.setdefault(int(owner[1]), ({}, {}))
        for name, into in (("bytes_received", received), ("bytes_acked", sent)):
            value = re.search(rf"\b{name}:(\d+)", details)
            into[ends] = int(value[1]) if value else 0
    return found


def disk_of(pid):
    """Bytes that a process has caused to be read from and written to disks."""
    try:
        with open(f"/proc/{pid}/io") as f:
            values = dict(line.split(": ") for line in f.read().splitlines())
        return int(values["read_bytes"]), int(values["write_bytes"])
    except (OSError, KeyError):
        return 0, 0


def disk_of_machine():
    """Bytes read and written by all disks, their partitions not counted twice."""
    read = written = 0
    with open("/proc/diskstats") as f:
        for line in f:
            values = line.split()
            if os.path.exists(f"/sys/block/{values[2]}/device") or values[2].startswith("vd"):
                if os.path.exists(f"/sys/block/{values[2]}"):
                    read, written = read + int(values[5]) * SECTOR_BYTES, written + int(values[9]) * SECTOR_BYTES
    return read, written


def interfaces():
    """(received, sent) bytes by interface."""
    with open("/proc/net/dev") as f:
        lines = f.read().splitlines()[2:]
    return {line.split(":")[0].strip(): (int(line.split(":")[1].split()[0]), int(line.split(":")[1].split()[8]))
            for line in lines}
