"""Results that survive an interruption: one line of JSON for each measurement, and none is made twice."""
import json
import os
import platform
import shlex
import subprocess
import sys
import time

from lib.replicas import ROOT, at_most, is_native


MEASURED = ["Common", "Kvstore", "DiskStorage", "Logger", "Recovery", "Client", "Directory.Packages.props"]


class Store:
    """The folder of a run."""

    def __init__(self, folder, begin=True):
        """begin: whether measurements are made, so that the machine and the commit are written down."""
        self.folder, self.records = os.path.abspath(folder), {}
        os.makedirs(self.folder, exist_ok=True)
        self.path = os.path.join(self.folder, "results.jsonl")
        if os.path.exists(self.path):
            with open(self.path) as f:
                for line in f:
                    if line.endswith("\n"):  # the last line of a killed run may be cut
                        record = json.loads(line)
                        self.records[key_of(record["key"])] = record
        about = os.path.join(self.folder, "run.json")
        if begin or not os.path.exists(about):
            with open(about, "w") as f:
                json.dump({**surroundings(), "arguments": sys.argv[1:]}, f, indent=2)
        with open(about) as f:
            self.about = json.load(f)

    def has(self, **key):
        return "error" not in self.records.get(key_of(key), {"error": ""})

    def measure(self, limit, function, **key):
        """Calls the function and keeps the dictionary that it returns, or why it failed. True if there is a result."""
        if self.has(**key):
            return True
        name = " ".join(str(value) for value in key.values())
        begin = time.monotonic()
        record = {"key": key}
        try:
            with at_most(limit, name):
                record.update(function())
        except Exception as error:  # the other measurements may still work
            record["error"] = (str(error) or repr(error))[:400]
        record["took_s"] = round(time.monotonic() - begin, 1)
        self.records[key_of(key)] = record
        with open(self.path, "a") as f:
            f.write(json.dumps(record) + "\n")
        print(f"{time.strftime('%H:%M:%S')}  {name}: {record.get('error', 'ok')} ({record['took_s']} s)", file=sys.stderr, flush=True)
        return "error" not in record

    def forget(self, **key):
        self.records.pop(key_of(key), None)

    def rows(self, **key):
        """All results whose key has these values."""
        return [r for r in self.records.values() if "error" not in r and matches(r, key)]

    def failures(self, **key):
        """(name, error) of what failed."""
        return [(" ".join(str(value) for value in r["key"].values()), r["error"])
                for r in self.records.values() if "error" in r and matches(r, key)]

    def command(self):
        """The command line that has measured last."""
        return shlex.join([os.path.relpath(sys.argv[0], ROOT), *self.about.get("arguments", [])])

    def machine(self):
        return describe(self.about)


def describe(a):
    """A sentence on where and when, from surroundings()."""
    return (f"Measured on {a['time']} {'with the native programs of' if a.get('native') else 'at'} commit {a['commit']}"
            f"{' with changes' if a['dirty'] else ''}: {a['cores']} cores "
            f"({a['cpu']}), {a['memory_gib']} GiB of memory, Linux {a['kernel']}, .NET {a['dotnet']}.")


def key_of(key):
    return tuple(sorted((name, str(value)) for name, value in key.items()))


def matches(record, key):
    return all(record["key"].get(name) == value for name, value in key.items())


def output(*command):
    try:
        return subprocess.run(command, capture_output=True, text=True, cwd=ROOT, timeout=60).stdout.strip()
    except (OSError, subprocess.TimeoutExpired):
        return ""


def commit():
    """The last commit that changed what is measured: documents may change between two runs."""
    return output("git", "log", "-1", "--format=%h", "--", *MEASURED) or "unknown"


def surroundings():
    """What a reader of figures must know."""
    with open("/proc/cpuinfo") as f:
        model = next((line.split(":", 1)[1].strip() for line in f if line.startswith("model name")), platform.machine())
    with open("/proc/meminfo") as f:
        memory = int(f.readline().split()[1]) / (1 << 20)
    return {"commit": commit(), "native": is_native(), "dirty": bool(output("git", "status", "--porcelain", "--", *MEASURED)),
            "time": time.strftime("%Y-%m-%d %H:%M %Z"), "kernel": platform.release(), "cpu": model,
            "cores": os.cpu_count(), "memory_gib": round(memory), "dotnet": output("dotnet", "--version")}
