"""The operator's shell. It keeps its variables between commands, and has the functions of hosts.sh."""

import functools
import os
import select
import shlex
import subprocess
from dataclasses import dataclass
from pathlib import Path

from machines import PATIENCE_SECONDS, Violation, wait_until

ROOT = Path(__file__).parents[2]
PROGRAMS = Path(os.environ["PROGRAMS"])
COMMAND_SECONDS = 900

PROFILE = f"""
. '{ROOT}/scripts/lib/stages.sh'
. '{ROOT}/tests/Machines/hosts.sh'
set -o pipefail
folder=$PWD
export PATH='{PROGRAMS}':$PATH CHORUS_TIMEOUT=60
"""


@dataclass
class Outcome:
    code: int
    output: str
    # The output, and then the errors.
    text: str


def expect(condition, what):
    if not condition:
        raise Violation(f"it is not true that {what}")


@functools.cache
def _shell():
    shell = subprocess.Popen(["bash"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, bufsize=1)
    shell.stdin.write(PROFILE)
    return shell


def _execute(line):
    shell = _shell()
    # New files, because a job in the background may still have the last ones open.
    shell.stdin.write(f"rm -f .output .errors; eval {shlex.quote(line)} </dev/null >.output 2>.errors; echo $?\n")
    if not select.select([shell.stdout], [], [], COMMAND_SECONDS)[0]:
        raise Violation(f"'{line}' does not end")
    code = shell.stdout.readline()
    output, errors = (Path(name).read_text(errors="replace") for name in (".output", ".errors"))
    if not code:
        raise Violation(f"'{line}' has ended the shell: {output}{errors}")
    return Outcome(int(code), output.strip(), output + errors)


def attempt(line):
    print(line, flush=True)
    return _execute(line)


def _find_difference(line, outcome, code=0, says="", prints=None):
    if outcome.code == code and says in outcome.text and prints in (None, outcome.output):
        return None
    return f"'{line}' should end with {code} and '{prints or says}', not with {outcome.code}: {outcome.text}"


def run(line, says="", code=0, prints=None):
    """Runs a line, which must end with `code`. `says` is a part of its text, and `prints` its whole output."""
    outcome = attempt(line)
    if difference := _find_difference(line, outcome, code, says, prints):
        raise Violation(difference)
    return outcome


def run_soon(line, seconds=PATIENCE_SECONDS, **expected):
    """Repeats a line until it ends as expected."""
    print(line, flush=True)
    wait_until(lambda: _find_difference(line, _execute(line), **expected), seconds)


def on(number, line, says="", **expected):
    """Runs a line as root on a machine, and returns its output."""
    return run(f"ssh root@host{number} {shlex.quote(line)}", says, **expected).output


def property_of(number, unit, name):
    return on(number, f"systemctl show --value -p {name} {unit}")


def stop(number, unit):
    on(number, f"systemctl stop {unit}")
    expect(property_of(number, unit, "ExecMainStatus") == "0", f"{unit} stops with exit code 0")


def new_volume(number, folder):
    """Mounts a volume that looks as mkfs.ext4 leaves it."""
    on(number, f"mkdir -p {folder} && mount -t tmpfs volume {folder} && mkdir -m 700 {folder}/lost+found")


def block(page, pattern):
    """The first block that has such a line, in a page such as docs/production.md."""
    text = _execute(f"block {page} {shlex.quote(pattern)}").output
    expect(text, f"{page} has a block with '{pattern}'")
    return f"{text}\n"


def commands_of(page, pattern):
    command = ""
    for line in block(page, pattern).replace("\\\n", "").splitlines(keepends=True):
        command += line
        is_complete = subprocess.run(["bash", "-n", "-c", command], capture_output=True, check=False).returncode == 0
        if is_complete and command.strip():
            # A loop would otherwise hide all failures but the last.
            yield f"(set -e; {command.strip()})" if command.startswith("for ") else command.strip()
            command = ""
    expect(not command.strip(), f"the block with '{pattern}' ends with a whole command")


def follow(page, pattern):
    """Runs a block as it is printed. Returns the output of its last command."""
    return [run(command) for command in commands_of(page, pattern)][-1].output


guide = functools.partial(follow, "docs/production.md")
deployment = functools.partial(follow, "docs/deployment.md")
launch_tool = functools.partial(follow, "docs/launch-tool.md")
