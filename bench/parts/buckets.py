"""The part `bucket` of bench/topics: a Logger's history, and its bucket in a SeaweedFS on loopback."""
import os
import re
import shutil
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress

from lib import harness, replicas, runner
from lib.replicas import Replicas, wait
from lib.runner import Options, Result

Generate = Callable[[list[str], str, int, int], float]
WEED = os.path.join(replicas.ROOT, "artifacts", "seaweedfs", "bin", "weed")
MASTER, VOLUME, FILER, S3, LOGGER_HTTP, LOGGER_KAFKA = (replicas.PORT + 400 + i for i in range(6))
ENDPOINT = f"http://127.0.0.1:{S3}"
KEY, SECRET, REGION = "chorus-key", "chorus-secret", "us-east-1"
VARIABLES = {"AWS_ACCESS_KEY_ID": KEY, "AWS_SECRET_ACCESS_KEY": SECRET, "AWS_SESSION_TOKEN": "", "AWS_REGION": REGION,
             "AWS_EC2_METADATA_DISABLED": "true"}
CURL = ["curl", "-fsS", "--noproxy", "*", "--aws-sigv4", f"aws:amz:{REGION}:s3", "--user", f"{KEY}:{SECRET}",
        "-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]
MESSAGE_BYTES, KEEP_MIB, EVERY_SECONDS = 1024, 8, 1


@contextmanager
def seaweed() -> Iterator[None]:
    def stores() -> bool:
        server.check_alive()
        with suppress(OSError):
            put = ["curl", "-fs", "--noproxy", "*", "-T", __file__, f"http://127.0.0.1:{FILER}/buckets/chorus/ready"]
            with replicas.HTTP.open(f"{ENDPOINT}/status", timeout=5):
                return subprocess.run(put, stdout=subprocess.DEVNULL, check=False).returncode == 0
        return False

    with harness.Cluster(f"seaweedfs-{S3}") as server:
        ports = [flag for part, port in {"master": MASTER, "volume": VOLUME, "filer": FILER, "s3": S3}.items()
                 for flag in (f"-{part}.port={port}", f"-{part}.port.grpc={port + 10}")]
        server.sp(WEED, "-logdir=.", "server", "-dir=.", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false", "-s3",
                  "-s3.port.iceberg=0", "-volume.max=100", "-volume.minFreeSpace=0", "-volume.preStopSeconds=0", *ports)
        wait(stores, "SeaweedFS does not start", 120, 0.5)
        yield


def list_keys(prefix: str, after: str = "") -> list[str]:
    query = f"list-type=2&prefix={prefix}" + (f"&start-after={after}" if after else "")
    page = subprocess.check_output([*CURL, f"{ENDPOINT}/chorus?{query.replace('/', '%2F')}"], text=True, timeout=60)
    keys: list[str] = re.findall("<Key>(.*?)</Key>", page)
    return keys + list_keys(prefix, keys[-1]) if "<IsTruncated>true" in page else keys


def seconds_of(command: list[str], text: str = "") -> float:
    begin = time.monotonic()
    done = subprocess.run(command, input=text, text=True, capture_output=True, timeout=1800, check=False)
    if done.returncode != 0:
        raise RuntimeError(f"{os.path.basename(command[0])} failed: {done.stderr.strip()[-300:]}")
    return time.monotonic() - begin


def download_seconds(keys: list[str]) -> float:
    """With as many requests at a time as a restore makes."""
    config = "".join(f"url = {ENDPOINT}/chorus/{key}\noutput = /dev/null\n" for key in keys)
    return seconds_of([*CURL, "--parallel", "--parallel-max", "16", "--config", "-"], config)


class Archived:
    """Replicas with -history, and a Logger with a new prefix of the bucket."""

    def __init__(self, cluster: Replicas, generate: Generate) -> None:
        self.cluster = cluster.start("-history", doors=["-kafka"])
        self.generate = generate
        self.prefix = f"run{time.monotonic_ns()}"
        self.bucket = [f"s3://chorus/{self.prefix}", "-bucket-endpoint", ENDPOINT]
        self.messages = 0
        self.start_logger()
        wait(lambda: list_keys(f"{self.prefix}/clusters/"), "the Logger uploads nothing")
        self.folder = f"{self.prefix}/{list_keys(f'{self.prefix}/clusters/')[0].rpartition('/')[2]}/"
        self.last_log_key = ""

    @property
    def logger(self) -> "subprocess.Popen[bytes]":
        process: subprocess.Popen[bytes] = self.cluster.names["log0"]
        return process

    def start_logger(self, *flags: str) -> None:
        if "log0" in self.cluster.names:
            self.logger.terminate()
            self.logger.wait()
            self.cluster.procs.pop()
        self.cluster.observe(1, "-bucket", *self.bucket, "-bucket-every", f"{EVERY_SECONDS}s", "-http", f":{LOGGER_HTTP}",
                             "-kafka", f":{LOGGER_KAFKA}", *flags)
        wait(lambda: self.metric("chorus_bucket_requests_total") > 0, "the Logger does not start")

    def restart_with_little_disk(self) -> None:
        """Afterwards the bucket alone has the old messages, and the cache is empty."""
        self.start_logger("-keep", f"{KEEP_MIB}M")
        self.wait_for_upload()
        wait(lambda: 0 < self.metric("chorus_archive_bytes") <= KEEP_MIB << 20, "the Logger keeps its messages", 600)

    def metric(self, name: str) -> float:
        """-1 while the Logger does not report it."""
        with suppress(OSError), replicas.HTTP.open(f"http://127.0.0.1:{LOGGER_HTTP}/metrics", timeout=5) as response:
            if found := re.search(rf"^{name}\S* (\S+)$", response.read().decode(), re.MULTILINE):
                return float(found[1])
        return -1

    def uploaded_index(self) -> int:
        self.last_log_key = [self.last_log_key, *list_keys(f"{self.folder}log/", self.last_log_key)][-1]
        return int(self.last_log_key.rpartition("/")[2].partition("-")[0] or "0", 16)

    def wait_for_upload(self) -> None:
        commit = self.cluster.status()["commit"]
        wait(lambda: self.uploaded_index() >= commit and self.metric("chorus_archive_lag_messages") == 0
             and self.metric("chorus_bucket_waiting_bytes") == 0, "the upload does not end", 600)

    def fill(self, mib: int) -> None:
        count = (mib << 20) // MESSAGE_BYTES
        self.generate(["chorus", ",".join(self.cluster.addresses)], "fill", MESSAGE_BYTES, count)
        self.messages += count
        self.wait_for_upload()

    def trim(self) -> None:
        self.cluster.run("topic", "trim", "bench", "-before", self.messages - 1)

    def replay_seconds(self, kafka_port: int | None = None) -> float:
        """Chorus' own reader first warms up on the newest MiB, which the Logger's disk has: curl needs no compiler either."""
        if kafka_port:
            return self.generate(["kafka", f"127.0.0.1:{kafka_port}"], "replay", MESSAGE_BYTES, self.messages)
        return self.generate(["chorus", ",".join(self.cluster.addresses)], "warm-replay", MESSAGE_BYTES, self.messages)

    def restore_seconds(self, *source: str) -> float:
        data = f"{self.cluster.dir}/restored"
        seconds = seconds_of([self.cluster.program("Client"), "restore", *source, "-data", data, "-id", "restored"])
        shutil.rmtree(data)
        return seconds


def restore(own: Archived, _: Options) -> Result:
    """The only base is that of the Logger's start, so a restore needs all the log."""
    download = download_seconds(list_keys(f"{own.folder}log/") + list_keys(f"{own.folder}snapshots/"))
    return {"own": own.restore_seconds(*own.bucket), "base": download + own.restore_seconds(f"{own.cluster.dir}/logs/log0")}


def forward(own: Archived, _: Options) -> Result:
    own.trim()
    own.replay_seconds(own.cluster.door("-kafka"))  # warms both servers up
    mib = own.messages * MESSAGE_BYTES >> 20
    return {"own": mib / own.replay_seconds(own.cluster.door("-kafka")), "base": mib / own.replay_seconds(LOGGER_KAFKA)}


def cold_replay(own: Archived, _: Options) -> Result:
    own.restart_with_little_disk()
    mib = own.messages * MESSAGE_BYTES >> 20
    return {"own": mib / own.replay_seconds(), "base": mib / download_seconds(list_keys(f"{own.folder}topics/"))}


def upload_delay(own: Archived, options: Options) -> Result:
    """Samples the commit index, and notes when a listing first shows each sample."""
    rate = own.cluster.load(f"{own.cluster.dir}/most", options.dur, "-clients", 64)["ops_s"] / 2
    own.wait_for_upload()
    waiting: list[tuple[int, float]] = []
    delays: list[float] = []
    before = own.cluster.status()["commit"]
    with own.cluster.loading("-clients", 64, "-rate", int(rate)):
        wait(lambda: own.cluster.status()["commit"] > before + rate, "the load does not start")
        end = time.monotonic() + 5 * options.dur
        while waiting or time.monotonic() < end:
            if time.monotonic() < end:
                waiting.append((own.cluster.status()["commit"], time.monotonic()))
            uploaded = own.uploaded_index()
            delays += [time.monotonic() - since for index, since in waiting if index <= uploaded]
            waiting = [sample for sample in waiting if sample[0] > uploaded]
            time.sleep(0.05)
    return {"own": sorted(delays)[int(0.99 * len(delays))], "base": EVERY_SECONDS}


def memory(own: Archived, options: Options) -> Result:
    """The peak of a Logger that starts, lists its bucket, and serves all of it."""
    def peak_mib() -> int:
        own.trim()
        own.restart_with_little_disk()
        own.replay_seconds()
        return int(harness.peak_rss_mb(own.logger.pid))

    base = peak_mib()
    own.fill(9 * options.mib)
    return {"own": peak_mib(), "base": base}


def idle_requests(own: Archived, options: Options) -> Result:
    own.wait_for_upload()
    time.sleep(2 * EVERY_SECONDS)
    before = own.metric("chorus_bucket_requests_total")
    time.sleep(5 * options.dur)
    return {"own": own.metric("chorus_bucket_requests_total") - before, "base": 0}


# In the order in which they use one cluster: what is measured, its base, the target for their ratio, and the function.
STEPS: list[tuple[str, str, str, Callable[[Archived, Options], Result]]] = [
    ("restore from the bucket, seconds", "its download, and a restore from a folder", "at most 1.3", restore),
    ("replay of trimmed messages at a replica's Kafka port, MiB/s", "the Logger's port", "0.7", forward),
    ("requests to the bucket while the cluster is idle", "", "only audits", idle_requests),
    ("replay from the bucket with an empty cache, MiB/s", "a download by curl", "0.5", cold_replay),
    ("a write's time until it is in the bucket, p99 at half load, seconds", "-bucket-every", "at most 2", upload_delay),
    ("the Logger's memory with ten times the history, MiB", "with --mib", "at most 1.5", memory),
]


def measure_all(options: Options, generate: Generate) -> None:
    if not (os.path.exists(WEED) and shutil.which("curl")):
        print("skipped the bucket: it needs curl, and the SeaweedFS that scripts/test installs", file=sys.stderr)
        return
    os.environ.update(VARIABLES)
    found = {name: runner.Results() for name, *_ in STEPS}
    for number in range(options.reps):
        with seaweed(), Replicas("topics") as cluster:
            own = Archived(cluster, generate)
            own.fill(options.mib)
            for name, _, _, step in STEPS:
                found[name].append(runner.note(options, {"variant": name, "rep": number, **step(own, options)}))
    runner.print_table([f"history of {options.mib} MiB", "result:", "against", "base:", "ratio:", "target"], (
        [name, found[name].spread("own", 1), base, found[name].spread("base", 1) if base else "",
         runner.spread((one["own"] / one["base"] for one in found[name] if base), 2), target]
        for name, base, target, _ in STEPS))
