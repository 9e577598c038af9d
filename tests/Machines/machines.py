"""Containers that boot Debian's systemd and sshd. The caller has its own mounts, and a bridge named switch."""

import os
import shutil
import socket
import subprocess
import time
from contextlib import contextmanager
from pathlib import Path

TREE = Path(os.environ["MACHINES_TREE"])
# The folder of .NET, if the machines are to run portable programs.
DOTNET = os.environ.get("MACHINES_DOTNET")
CGROUPS = Path("/run/cgroups")
PATIENCE_SECONDS = 180
PROGRAMS = "opt/chorus-launch"
UNREACHABLE = Path("unreachable").absolute()

# systemd-nspawn takes the cgroup in which it runs for its own, and must see no other hierarchy.
BOOT = """
echo $$ >"$1/cgroup.procs" && exec unshare --mount --cgroup --pid --fork --mount-proc sh -c '
  umount -l /sys/fs/cgroup; mount -t cgroup2 none /sys/fs/cgroup &&
  exec systemd-nspawn -b -D "$1" -M "$2" --register=no --keep-unit --console=passive --resolv-conf=off \
    --timezone=off --link-journal=no --network-namespace-path="/run/netns/$2"' - "$2" "$3"
"""

SSH = """#!/bin/sh
while read -r login; do
  case " $* " in *" $login "*) echo "ssh: connect to host $login port 22: No route to host" >&2; exit 255 ;; esac
done <"{list}"
exec {ssh} -F "{settings}" "$@"
"""


class Violation(Exception):
    """An invariant does not hold."""


def wait_until(find_problem, seconds=PATIENCE_SECONDS):
    """Calls a function until it returns nothing. What it has returned last is the violation."""
    deadline = time.monotonic() + seconds
    pause = 0.1
    while problem := find_problem():
        if time.monotonic() > deadline:
            raise Violation(problem)
        time.sleep(pause)
        pause = min(2 * pause, 2)


def call(*words):
    subprocess.run([str(word) for word in words], check=True)


@contextmanager
def without_ssh(machines):
    """The operator cannot log in to some machines meanwhile. Their servers go on."""
    UNREACHABLE.write_text("".join(f"{machine.login}\n" for machine in machines))
    try:
        yield
    finally:
        UNREACHABLE.write_text("")


@contextmanager
def unplugged(machine):
    """No packet reaches a machine meanwhile. Its servers go on."""
    call("ip", "link", "set", machine.name, "down")
    call("ip", "neighbour", "flush", "dev", "switch")
    yield
    call("ip", "link", "set", machine.name, "up")
    wait_until(lambda: machine.run("true").returncode != 0 and f"{machine.name} does not return")


class Machine:
    def __init__(self, number, network):
        self.name = f"host{number}"
        self.address = f"10.0.0.1{number}"
        self.login = f"{'deploy' if number % 3 == 2 else 'root'}@{self.name}"
        self.has_name = number % 2 == 0
        self.umask = "077" if number % 4 < 2 else "022"
        self.root = Path(self.name, "root").absolute()
        self._cgroup = network.cgroup / self.name
        self._container = None
        call("ip", "netns", "add", self.name)
        call("ip", "link", "add", "name", self.name, "type", "veth", "peer", "name", "eth0", "netns", self.name)
        call("ip", "link", "set", self.name, "master", "switch", "up")
        self._ip("address", "add", f"{self.address}/24", "dev", "eth0")
        self._ip("link", "set", "eth0", "up")
        self._ip("link", "set", "lo", "up")
        self._make_disk()

    @property
    def is_on(self):
        return self._container is not None

    @property
    def line(self):
        """How a file of hosts lists it."""
        return self.login if self.has_name else f"{self.login} {self.address}"

    @property
    def host(self):
        """How the servers call it."""
        return self.name if self.has_name else self.address

    def start(self):
        if self.is_on:
            return
        self._cgroup.mkdir()
        with Path(self.name, "console").open("a") as console:
            command = ["sh", "-c", BOOT, "-", self._cgroup, self.root, self.name]
            self._container = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=console, stderr=console)
        wait_until(self._why_not_up)

    def cut_power(self):
        if not self.is_on:
            return
        (self._cgroup / "cgroup.kill").write_text("1")
        self._container.wait()
        self._container = None
        events = self._cgroup / "cgroup.events"
        wait_until(lambda: "populated 0" not in events.read_text() and f"{self.name} does not stop")
        for folder, _, _ in os.walk(self._cgroup, topdown=False):
            os.rmdir(folder)

    def shut_down(self):
        self.run("systemctl --no-block start poweroff.target")
        wait_until(lambda: self._container.poll() is None and f"{self.name} does not shut down")
        self.cut_power()

    def erase(self):
        self.cut_power()
        call("umount", "--recursive", self.root)
        shutil.rmtree(self.name)
        self._make_disk()

    def change_address(self, address):
        self._ip("address", "flush", "dev", "eth0")
        self._ip("address", "add", f"{address}/24", "dev", "eth0")
        self.address = address
        self.login = f"{self.login.split('@')[0]}@{address}"
        self.has_name = False

    def borrow_programs(self, others):
        """Takes the programs that the tool has copied to another machine, so that it need not send them again."""
        lender = next((other for other in others if (other.root / PROGRAMS / "current").is_symlink()), None)
        if lender and not (self.root / PROGRAMS).exists():
            (self.root / PROGRAMS).mkdir()
            call("cp", "-a", lender.root / PROGRAMS / "programs", self.root / PROGRAMS)

    def run(self, command):
        words = ["ssh", "-n", f"root@{self.address}", command]
        return subprocess.run(words, capture_output=True, text=True, timeout=PATIENCE_SECONDS, check=False)

    def write(self, path, text):
        (self.root / path).parent.mkdir(parents=True, exist_ok=True)
        (self.root / path).write_text(text)

    def files(self, *patterns):
        """The contents of some files, also while the machine is off."""
        found = {}
        for path in (path for pattern in patterns for path in self.root.glob(pattern)):
            try:
                found[str(path.relative_to(self.root))] = path.read_bytes()
            except (IsADirectoryError, FileNotFoundError):
                continue
        return found

    def _why_not_up(self):
        if self._container.poll() is not None:
            raise Violation(f"{self.name} does not boot: {Path(self.name, 'console').read_text()}")
        with socket.socket() as probe:
            if probe.connect_ex((self.address, 22)) != 0:
                return f"{self.name} does not listen for ssh"
        return self.run("test ! -e /run/nologin").returncode != 0 and f"{self.name} admits no user"

    def _make_disk(self):
        for folder in ("root", "changes", "work"):
            Path(self.name, folder).mkdir(parents=True)
        # Nothing here outlives the test, so its flushes need not reach the disk.
        layers = f"lowerdir={TREE}/tree,upperdir={self.name}/changes,workdir={self.name}/work,volatile"
        call("mount", "-t", "overlay", "-o", layers, self.name, self.root)
        if DOTNET:
            call("mount", "--bind", "--mkdir", "-o", "ro", DOTNET, self.root / "usr/share/dotnet")
            (self.root / "usr/bin/dotnet").symlink_to("/usr/share/dotnet/dotnet")
        for home in ("root", "home/deploy"):
            self.write(f"{home}/.bashrc", f"umask {self.umask}\n")

    def _ip(self, *words):
        call("ip", "-n", self.name, *words)


class Network:
    """Some machines, and an ssh on the PATH that reaches them."""

    def __init__(self, count):
        CGROUPS.mkdir()
        call("mount", "-t", "cgroup2", "none", CGROUPS)
        self.cgroup = CGROUPS / Path.cwd().name
        self.cgroup.mkdir()
        self.machines = [Machine(number, self) for number in range(count)]
        with Path("hosts").open("a") as hosts:
            hosts.writelines(f"{machine.address} {machine.name}\n" for machine in self.machines)
        settings = [f"IdentityFile {TREE}/key", f"UserKnownHostsFile {TREE}/known", "IdentityAgent none"]
        settings += ["BatchMode yes", "UpdateHostKeys no", "KexAlgorithms curve25519-sha256", ""]
        Path("ssh_config").write_text("\n".join(settings))
        ssh = Path("tools", "ssh").absolute()
        ssh.parent.mkdir()
        UNREACHABLE.touch()
        ssh.write_text(SSH.format(list=UNREACHABLE, ssh=shutil.which("ssh"), settings=Path("ssh_config").absolute()))
        ssh.chmod(0o755)
        os.environ["PATH"] = f"{ssh.parent}:{os.environ['PATH']}"

    def close(self):
        for machine in self.machines:
            machine.cut_power()
        self.cgroup.rmdir()
