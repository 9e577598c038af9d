#!/usr/bin/env python3
"""Stands in for systemctl in tests/Machines/test-machines: runs a unit of Type=notify as its file and its drop-ins say.

It applies User, Environment, EnvironmentFile, StateDirectory, ExecStartPre, ExecStart and the settings of restarts, but
none of the sandbox settings. Under the name journalctl, it prints the end of a unit's output.
"""

import os
import pwd
import re
import shlex
import signal
import socket
import subprocess
import sys
import time
from collections import defaultdict
from pathlib import Path

TIMEOUT_SECONDS = 120
STATE = Path("/var/lib/units")
UNITS = Path("/etc/systemd/system")

Settings = dict[str, list[str]]


def assignments(text: str) -> list[list[str]]:
    return [line.split("=", 1) for line in text.splitlines() if "=" in line and not line.startswith("#")]


def settings(name: str) -> Settings:
    """All values of each setting. An empty assignment clears the earlier ones."""
    template, instance = name.split("@")
    unit: Settings = defaultdict(list)
    drop_ins = [*UNITS.glob(f"{template}@.service.d/*.conf"), *UNITS.glob(f"{name}.service.d/*.conf")]
    for path in [UNITS / f"{template}@.service", *sorted(drop_ins, key=lambda path: path.name)]:
        for key, value in assignments(path.read_text()):
            expanded = re.sub("%(.)", lambda match: {"i": instance, "N": name, "%": "%"}[match[1]], value)
            unit[key] = [*unit[key], expanded] if value else []
    return unit


def environment(unit: Settings) -> dict[str, str]:
    texts = list(unit["Environment"])
    for name in unit["EnvironmentFile"]:
        path = Path(name.removeprefix("-"))
        if path.exists() or not name.startswith("-"):
            texts.append(path.read_text())
    return {key: value.strip("'") for text in texts for key, value in assignments(text)}


def read(name: str, fact: str) -> str:
    try:
        return (STATE / f"{name}.{fact}").read_text()
    except FileNotFoundError:
        return ""


def write(name: str, fact: str, value: object) -> None:
    temporary = STATE / f"new-{os.getpid()}"
    temporary.write_text(str(value))
    temporary.replace(STATE / f"{name}.{fact}")


def is_active(name: str) -> bool:
    return read(name, "state") not in ("", "dead")


def journal_of(name: str) -> Path:
    return Path(f"{Path('/etc/journal-prefix').read_text().strip()}-{name}")


def run(name: str, unit: Settings) -> int:
    """Runs the service once, and returns its exit code."""
    user = pwd.getpwnam(unit["User"][-1])
    for directory in unit["StateDirectory"][-1].split():
        data = Path("/var/lib", directory)
        data.mkdir(parents=True, exist_ok=True)
        data.chmod(int(unit["StateDirectoryMode"][-1], 8))
        if data.stat().st_uid != user.pw_uid:
            subprocess.run(["chown", "-R", f"{user.pw_uid}:{user.pw_gid}", data], check=False)
    for line in unit["ExecStartPre"]:
        subprocess.run(shlex.split(line.removeprefix("+")), check=True)
    (line,) = unit["ExecStart"]
    command = shlex.split(re.sub(r"\$(\$)|\$\{\w+}", r"\1", line))
    variables = {"PATH": "/usr/local/sbin:/usr/bin:/bin", "NOTIFY_SOCKET": f"@{name}", **environment(unit)}
    service = subprocess.Popen(command, cwd="/", env=variables, user=user.pw_uid, group=user.pw_gid, extra_groups=[])
    write(name, "pid", service.pid)
    write(name, "state", "running")
    return service.wait()


def supervise(name: str) -> None:
    try:
        while not read(name, "stopping"):
            unit = settings(name)
            code = run(name, unit)
            write(name, "code", code)
            if code == 0 or str(code) in unit["RestartPreventExitStatus"][-1].split():
                return
            write(name, "state", "auto-restart")
            deadline = time.monotonic() + int(unit["RestartSec"][-1])
            while time.monotonic() < deadline and not read(name, "stopping"):
                time.sleep(0.1)
    finally:
        write(name, "state", "dead")


def enqueue(name: str) -> None:
    write(name, "stopping", "")
    write(name, "state", "queued")
    with journal_of(name).open("a") as journal:
        command = [sys.executable, __file__, "supervise", name]
        subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=journal, stderr=journal, start_new_session=True)


def start(name: str) -> int:
    if is_active(name):
        return 0
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notify:
        notify.bind(f"\0{name}")
        notify.settimeout(0.2)
        enqueue(name)
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while time.monotonic() < deadline and read(name, "state") in ("queued", "running"):
            try:
                if b"READY=1" in notify.recv(4096).split(b"\n"):
                    return 0
            except TimeoutError:
                continue
    print(f"{name} did not report that it is ready", file=sys.stderr)
    return 1


def send(name: str, number: signal.Signals) -> bool:
    if read(name, "state") != "running":
        return False
    try:
        os.kill(int(read(name, "pid")), number)
    except ProcessLookupError:
        return False
    return True


def stop(name: str) -> int:
    """Returns the exit code of the service, by which systemd decides whether it has failed."""
    write(name, "stopping", "yes")
    was_running = False
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while is_active(name):
        if time.monotonic() > deadline:
            send(name, signal.SIGKILL)
        was_running = was_running or send(name, signal.SIGTERM)
        time.sleep(0.1)
    return int(read(name, "code")) if was_running else 0


def show(name: str) -> None:
    state = read(name, "state")
    print(f"MainPID={read(name, 'pid') if state == 'running' else 0}")
    print(f"SubState={state if state in ('running', 'auto-restart') else 'dead'}")
    print(f"Job={1 if state == 'queued' else ''}")


def systemctl(arguments: list[str]) -> int:
    STATE.mkdir(exist_ok=True)
    match arguments:
        case ["daemon-reload"]:
            pass
        case ["enable", name]:
            write(name, "enabled", "yes")
        case ["enable", "--now", name]:
            write(name, "enabled", "yes")
            return start(name)
        case ["disable", "--now", *names]:
            for name in names:
                write(name, "enabled", "")
                stop(name)
        case ["is-enabled", name]:
            return 0 if read(name, "enabled") else 1
        case ["start", name]:
            return start(name)
        case ["stop", name]:
            return stop(name)
        case ["restart", name]:
            return stop(name) or start(name)
        case ["restart", "--no-block", name]:
            stop(name)
            enqueue(name)
        case ["kill", "--kill-who=main", "--signal=KILL", name]:
            return 0 if send(name, signal.SIGKILL) else 1
        case ["show" | "status", *_, name]:
            show(name)
        case ["supervise", name]:
            supervise(name)
        case _:
            print(f"systemctl: not supported here: {arguments}", file=sys.stderr)
            return 2
    return 0


def journalctl(arguments: list[str]) -> int:
    name = next(word for word in arguments if "@" in word[1:]).removeprefix("_SYSTEMD_UNIT=")
    count = arguments[arguments.index("-n") + 1] if "-n" in arguments else "+1"
    return subprocess.call(["tail", "-n", count, journal_of(name)])


if __name__ == "__main__":
    program = journalctl if sys.argv[0].endswith("journalctl") else systemctl
    sys.exit(program([word.removesuffix(".service") for word in sys.argv[1:] if word != "--quiet"]))
