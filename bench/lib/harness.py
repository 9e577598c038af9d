"""Measures a cluster on loopback: starts servers, runs a load generator, samples /proc at the edges of its window.

The load generator prints BEGIN and END at the edges of the measured window, then one line of JSON. Linux only.
"""
import json
import os
import shutil
import signal
import subprocess
import tempfile
import time

B = os.environ.get("BENCH_WORK") or os.path.join(tempfile.gettempdir(), "chorus-bench")
TICKS = os.sysconf("SC_CLK_TCK")
# Servers that use less than this share of a core together count as idle.
IDLE_SHARE = 0.15
IDLE_SECONDS = 0.5


def cpu(pid):
    """User and system seconds of a process so far."""
    try:
        with open(f"/proc/{pid}/stat") as f:
            fields = f.read().rsplit(")", 1)[1].split()
        return (int(fields[11]) + int(fields[12])) / TICKS
    except OSError:
        return 0.0


def exact_cpu(pid: int) -> float:
    """The same in nanoseconds' resolution, by the clock that clock_getcpuclockid would name. The process must be running."""
    return time.clock_gettime(~pid << 3 | 2)


def read_bytes(pid: int) -> int:
    """What a process has read so far, from the disk or from the page cache."""
    with open(f"/proc/{pid}/io") as f:
        return next(int(line.split()[1]) for line in f if line.startswith("rchar:"))


def machine_cpu():
    """Busy and stolen seconds of the machine so far."""
    with open("/proc/stat") as f:
        v = [int(x) for x in f.readline().split()[1:9]]
    return (v[0] + v[1] + v[2] + v[5] + v[6]) / TICKS, v[7] / TICKS


def memory_kib(pid, field):
    """A figure of /proc/PID/status; 0 if the process has ended."""
    try:
        with open(f"/proc/{pid}/status") as f:
            return next((int(line.split()[1]) for line in f if line.startswith(field)), 0)
    except OSError:
        return 0


def rss_mb(pid):
    return memory_kib(pid, "VmRSS") // 1024


def peak_rss_mb(pid):
    """Largest resident size since the last reset."""
    return memory_kib(pid, "VmHWM") // 1024


class Cluster:
    """Processes and their folder. A subclass spawns servers with sp() and sets leader (process id)."""

    def __init__(self, name):
        self.name, self.procs, self.dir = name, [], f"{B}/data/{name}"
        shutil.rmtree(self.dir, ignore_errors=True)
        os.makedirs(self.dir)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.stop()

    def sp(self, *cmd, **kw):
        log = open(f"{self.dir}/p{len(self.procs)}.log", "wb")
        p = subprocess.Popen([str(c) for c in cmd], stdout=log, stderr=log, stdin=subprocess.DEVNULL, cwd=self.dir, **kw)
        self.procs.append(p)
        return p

    def stop(self):
        for p in self.procs:
            if p.poll() is None:
                p.send_signal(signal.SIGTERM)
        for p in self.procs:
            try:
                p.wait(4)
            except subprocess.TimeoutExpired:
                p.kill()
                p.wait()
        shutil.rmtree(self.dir, ignore_errors=True)

    def cpu(self):
        return sum(cpu(p.pid) for p in self.procs)

    def thread_cpu(self) -> dict[str, float]:
        """The same for each thread of the running processes."""
        return {thread: cpu(f"{process.pid}/task/{thread}")
                for process in self.procs if process.poll() is None for thread in os.listdir(f"/proc/{process.pid}/task")}

    def exact_cpu(self) -> float:
        return sum(exact_cpu(process.pid) for process in self.procs)

    def wait_until_idle(self, seconds: float = 300) -> bool:
        """Returns whether the servers were busy."""
        for waits in range(int(seconds / IDLE_SECONDS)):
            before = self.exact_cpu()
            time.sleep(IDLE_SECONDS)
            if self.exact_cpu() - before < IDLE_SHARE * IDLE_SECONDS:
                return waits > 0
        raise RuntimeError(f"the servers are still busy after {seconds} s without a load")

    def complaint(self):
        """The last line that a server wrote, which mostly says why."""
        for i, process in enumerate(self.procs):
            with open(f"{self.dir}/p{i}.log", errors="replace") as log:
                lines = log.read().strip().splitlines()
            if process.poll() is not None or lines:
                return (lines or ["no message"])[-1][:300]
        return "no message"

    def check_alive(self):
        dead = next((p for p in self.procs if p.poll() is not None), None)
        if dead:
            raise RuntimeError(f"a server ended with exit code {dead.returncode}: {self.complaint()}")


def measure(k, generator, c, size, seconds, warm, mode="put", edge=lambda name: None):
    """Runs the generator (a command); returns what it reports and what the processes used within its window. edge(name) is called at BEGIN and END."""
    pids = [p.pid for p in k.procs]
    for pid in pids:
        try:
            with open(f"/proc/{pid}/clear_refs", "w") as f:
                f.write("5")
        except OSError:
            pass
    lg = subprocess.Popen(
        [*generator, "-c", str(c), "-size", str(size), "-mode", mode, "-warm", str(warm), "-dur", str(seconds)],
        stdout=subprocess.PIPE, text=True)
    o, samples = {}, {}
    try:
        for line in lg.stdout:
            line = line.strip()
            if line in ("BEGIN", "END"):
                samples[line] = ([cpu(pid) for pid in pids], cpu(lg.pid), *machine_cpu())
                edge(line)
            elif line.startswith("{"):
                o.update(json.loads(line))
        lg.wait()
    finally:
        if lg.poll() is None:  # a time limit of the caller has passed
            lg.kill()
            lg.wait()
    if "ops" not in o:
        raise RuntimeError(f"the load generator ended with exit code {lg.returncode} and no result")
    b, e = samples["BEGIN"], samples["END"]
    ops = max(1, o["ops"])
    per = [y - x for x, y in zip(b[0], e[0])]
    leader = pids.index(k.leader)
    replicas = getattr(k, "voters", len(per))  # observers are started after them
    o.update(
        cpu_s_10k=round(sum(per[:replicas]) / ops * 1e4, 3), cpu_s_10k_leader=round(per[leader] / ops * 1e4, 3),
        cpu_s_10k_obs=round(sum(per[replicas:]) / ops * 1e4, 3),
        cpu_s=round(sum(per), 2), lg_cpu_s=round(e[1] - b[1], 2), steal_s=round(e[3] - b[3], 2),
        foreign_cpu_s=round(e[2] - b[2] - sum(per) - (e[1] - b[1]), 2),
        rss_mb_max=max(peak_rss_mb(pid) for pid in pids), rss_mb_leader=peak_rss_mb(k.leader))
    return o
