"""The part `timers` of bench/topics: how late timers fire, what they cost while they wait, and many that are due together."""
import json
import subprocess
import time

from lib import harness, runner
from lib.replicas import Replicas, wait
from lib.runner import Options, Result

VALUE_BYTES = 200
DELAYS, BURST, WAITING = 100, 100_000, 1_000_000
ROUND_MEMORY_SECONDS = 20  # how long a replica remembers its longest round


def generate(command: list[str], cluster: Replicas, mode: str, count: int) -> Result:
    words = [*command, "chorus", ",".join(cluster.addresses), mode, str(VALUE_BYTES), str(count)]
    return json.loads(subprocess.check_output(words, timeout=600, text=True))


def metric(cluster: Replicas, name: str) -> float:
    """The value at the leader."""
    lines = cluster.get("/metrics", cluster.leading()).splitlines()
    return next(float(line.split()[-1]) for line in lines if line.startswith((f"{name} ", f"{name}{{")))


def longest_round_ms(cluster: Replicas) -> float:
    return 1000 * metric(cluster, "chorus_loop_round_seconds_max")


def during_snapshot(cluster: Replicas) -> float:
    """Writes keys until the leader has taken another snapshot, and returns its longest round."""
    before = metric(cluster, "chorus_snapshots_total")
    rounds = []

    def has_ended() -> bool:
        rounds.append(longest_round_ms(cluster))
        return metric(cluster, "chorus_snapshots_total") > before

    with cluster.loading("-clients", 1, "-size", 64 << 10, "-key", 10):
        wait(has_ended, "the leader takes no snapshot", 300, 0.5)
    return max(rounds)


def measure_all(options: Options, command: list[str]) -> None:
    with Replicas("topics") as cluster:
        cluster.start("-snapshot", "512M", doors=["-http"])
        # Shows that cron and time zones work in these programs, which may be native ones.
        cluster.run("publish", "cron", "x", "-cron", "0 0 29 2 *", "-zone", "Europe/Berlin", "-timer", "leap")
        fill = runner.note(options, generate(command, cluster, "timer-fill", WAITING))
        filled = time.monotonic()
        filling_ms = longest_round_ms(cluster)
        cluster.settle()
        before = cluster.status()["commit"]
        time.sleep(options.dur)
        records = cluster.status()["commit"] - before
        delay = runner.note(options, generate(command, cluster, "timer-delay", DELAYS))
        time.sleep(max(0, filled + ROUND_MEMORY_SECONDS - time.monotonic()))
        waiting_ms = longest_round_ms(cluster)
        snapshot_ms = during_snapshot(cluster)
        burst = runner.note(options, generate(command, cluster, "timer-burst", BURST))
        runner.print_table([f"timers of {VALUE_BYTES} bytes", "measured:", "target:"], [
            ["from the due time to a reader, p50, ms", f"{delay['p50']:.0f}", ""],
            ["the same, p99", f"{delay['p99']:.0f}", 250],
            [f"records in {options.dur} s while timers wait", records, 0],
            ["set by four stores, a second", f"{fill['rate']:,.0f}", ""],
            [f"counted memory of {WAITING:,}, MB", f"{metric(cluster, 'chorus_timers_bytes') / 1e6:.0f}", 600],
            ["resident at the leader, MiB", f"{harness.rss_mb(cluster.leader):.0f}", ""],
            ["longest round of the loop while they are set, ms", f"{filling_ms:.1f}", ""],
            ["the same while they wait", f"{waiting_ms:.1f}", 20],
            ["the same during a snapshot", f"{snapshot_ms:.1f}", 20],
            [f"seconds to fire {BURST:,} that are due together", f"{burst['seconds']:.1f}", 5],
            ["key writes meanwhile, against none", f"{burst['ratio']:.2f}", 0.5]])
