#!/usr/bin/env python3
"""Stands in for systemctl in scripts/test-machines: starts and stops a unit of Type=notify as its file says.

It applies User, EnvironmentFile, StateDirectory and ExecStart, but none of the sandbox settings.
"""

import os
import pwd
import shlex
import signal
import socket
import subprocess
import sys
import time
from pathlib import Path

TIMEOUT_SECONDS = 120
STATE = Path("/var/lib/units")


def settings(path: Path, instance: str) -> dict[str, str]:
    lines = path.read_text().replace("%i", instance).splitlines()
    return dict(line.split("=", 1) for line in lines if "=" in line and not line.startswith("#"))


def supervise(name: str, notify: str) -> None:
    """Runs the service, and leaves its exit code in a file."""
    template, instance = name.split("@")
    unit = settings(Path(f"/etc/systemd/system/{template}@.service"), instance)
    user = pwd.getpwnam(unit["User"])
    for directory in unit["StateDirectory"].split():
        data = Path("/var/lib", directory)
        data.mkdir(parents=True, exist_ok=True)
        data.chmod(int(unit["StateDirectoryMode"], 8))
        os.chown(data, user.pw_uid, user.pw_gid)
    variables = {"PATH": os.environ["PATH"], "NOTIFY_SOCKET": notify, **settings(Path(unit["EnvironmentFile"]), instance)}
    service = subprocess.Popen(
        shlex.split(unit["ExecStart"]), cwd="/", env=variables, user=user.pw_uid, group=user.pw_gid, extra_groups=[]
    )
    (STATE / f"{name}.pid").write_text(str(service.pid))
    (STATE / f"{name}.ended").write_text(f"{service.wait()}\n")


def start(name: str) -> int:
    STATE.mkdir(exist_ok=True)
    ended = STATE / f"{name}.ended"
    if (STATE / f"{name}.pid").exists() and not ended.exists():
        return 0
    ended.unlink(missing_ok=True)
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notify, open(os.environ["JOURNAL"], "a") as journal:
        notify.bind(f"\0{name}")
        notify.settimeout(0.2)
        command = [sys.executable, __file__, "supervise", name]
        subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=journal, stderr=journal, start_new_session=True)
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while time.monotonic() < deadline and not ended.exists():
            try:
                if b"READY=1" in notify.recv(4096).split(b"\n"):
                    return 0
            except TimeoutError:
                continue
    print(f"{name} did not report that it is ready", file=sys.stderr)
    return 1


def stop(name: str) -> int:
    """Returns the exit code of the service, by which systemd decides whether it has failed."""
    os.kill(int((STATE / f"{name}.pid").read_text()), signal.SIGTERM)
    ended = STATE / f"{name}.ended"
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while time.monotonic() < deadline:
        if ended.exists() and (code := ended.read_text()):
            return int(code)
        time.sleep(0.1)
    return 1


def main(arguments: list[str]) -> int:
    match arguments:
        case ["daemon-reload"]:
            return 0
        case ["enable", "--now", name] | ["start", name]:
            return start(name)
        case ["stop", name]:
            return stop(name)
        case ["restart", name]:
            return stop(name) or start(name)
        case ["supervise", name]:
            supervise(name, f"@{name}")
            return 0
    print(f"systemctl: not supported here: {arguments}", file=sys.stderr)
    return 2


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
