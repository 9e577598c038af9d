"""bench/run --profiling: what -cpuprofile and -memprofile on all replicas cost the writes."""
from contextlib import ExitStack

from lib import runner
from lib.replicas import Replicas, is_native
from lib.runner import Options

# Short turns of two running clusters, because a machine drifts by more than the difference.
DEFAULTS = {"c": [64], "sizes": [128], "reps": 14, "dur": 1.5, "warm": 0.5}


class ProfiledReplicas(Replicas):
    def add(self, i: int, *flags: object, nice: int = 0) -> None:
        super().add(i, *flags, f"-cpuprofile=cpu{i}.prof", f"-memprofile=heap{i}.prof", nice=nice)


def measure(options: Options, callers: int, size: int) -> None:
    with ExitStack() as stack:
        clusters = {"no profiles": stack.enter_context(Replicas("profiling")).start(),
                    "both profiles": stack.enter_context(ProfiledReplicas("profiling", number=1)).start()}
        for cluster in clusters.values():
            cluster.measure(callers, size, 2 if is_native() else 10, 0)
        found = runner.repeat(options, clusters, lambda name: clusters[name].measure(callers, size, options.dur, options.warm))
        for cluster in clusters.values():
            cluster.check_alive()
    base = found["no profiles"]
    runner.print_table([f"{callers} callers, {size} B", "writes/s:", "ratio:", "CPU of the replicas, µs per write:", "ratio:"], (
        [name, own.spread("ops_s"), own.ratio(base, "ops_s"), own.spread("cpu_s_10k", 1, 100), own.ratio(base, "cpu_s_10k")]
        for name, own in found.items()))
