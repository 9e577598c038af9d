"""The program `Client`, with one process for each call."""

import json
import os
import subprocess
from pathlib import Path
from subprocess import DEVNULL, PIPE
from typing import Any

from listings import job_of, queue_of
from refusal import Refusal

CLIENT = str(Path(os.environ.get("PROGRAMS", Path(__file__).resolve().parents[3] / "bin")) / "Client")
LOGGER = str(Path(CLIENT).with_name("Logger"))

HANDLER = """
value=$(cat)
[ -z "$1" ] || echo "publish $1 $value" >>"$CHORUS_EFFECTS"
case $value:$CHORUS_JOB_ATTEMPT in flaky*:1) exit 1 ;; bad*) exit 65 ;; esac
case $value in later*) echo postpone 1h >>"$CHORUS_EFFECTS" ;; esac
case $value in later* | last*) kill $PPID ;; esac
"""

UNDER_LOCK = """
"$1" txn "version($2) = $CHORUS_LOCK_VERSION" "set $3 held" >&2 && echo "$CHORUS_LOCK_VERSION"
"""


def flags(**values: object) -> list[str]:
    return [f"-{name.strip('_').replace('_', '-')}={value}" for name, value in values.items() if value is not None]


def change_of(line: dict[str, Any]) -> dict[str, Any]:
    return {name: line.get(name) for name in ("key", "value", "index", "time", "writer", "cursor")}


class Adapter:
    def __init__(self, access: dict[str, Any]) -> None:
        self._variables = {"CHORUS_SERVERS": ",".join(access["servers"]), "TZ": access["zone"]}
        self._variables["CHORUS_TIMEOUT"] = str(access["timeout_seconds"])
        if access["keyring"]:
            self._variables |= {"CHORUS_KEYRING": access["keyring"], "CHORUS_AS": access["caller"]}

    def get(self, key, at=None, stale=False):
        try:
            return self._run("get", key, *flags(at=at, reads="stale" if stale else None))[0]["value"]
        except Refusal as refusal:
            if refusal.code != "not_found":
                raise
            return None

    def get_many(self, keys):
        [result] = self._run("txn", *(f"get {key}" for key in keys))
        return [entry and entry["value"] for entry in result["entries"]]

    def version(self, key):
        return self._run("get", key, "-details")[0]["version"]

    def list(self, prefix, at=None):
        return [(entry["key"], entry["value"]) for entry in self._run("export", prefix, *flags(at=at))]

    def set(self, key, value, ttl_seconds=None):
        self._run("set", key, value, *flags(ttl=ttl_seconds))

    def set_with(self, key, value, options):
        self._run("set", key, value, *flags(**options))

    def replace(self, key, value, version):
        self.transaction(versions={key: version}, sets={key: value})

    def delete(self, key):
        self._run("delete", key)

    def increment(self, key):
        return int(self._run("incr", key)[0]["value"])

    def transaction(self, absent=(), versions=None, sets=None, deletes=(), messages=None, cancels=None):
        self._run(
            "txn",
            *(f"missing({key})" for key in absent),
            *(f"version({key}) = {version}" for key, version in (versions or {}).items()),
            *(f"set {key} '{value}'" for key, value in (sets or {}).items()),
            *(f"delete {key}" for key in deletes),
            *(f"publish {topic} '{value}'" for topic, value in (messages or {}).items()),
            *(f"cancel {topic} {name}" for topic, name in (cancels or {}).items()),
        )

    def history(self, prefix, from_=None, to="now"):
        return [change_of(line) for line in self._run("watch", prefix, *flags(from_=from_, to=to))]

    def watch(self, prefix, cursor, count):
        return [change_of(line) for line in self._run("watch", prefix, *flags(cursor=cursor, count=count))]

    def watch_until_outage(self, prefix):
        command = [CLIENT, "watch", prefix, "-timeout=5"]
        with subprocess.Popen(command, env=self._environment(), stdout=DEVNULL, stderr=PIPE, text=True) as watch:
            try:
                return next(line for line in watch.stderr if line.startswith(("warning", "error")))
            finally:
                watch.kill()

    def lock(self, name, fenced_key):
        return self._run("lock", name, "--", "sh", "-c", UNDER_LOCK, "sh", CLIENT, name, fenced_key)[0]

    def create_topic(self, topic, partitions, compact):
        self._run("topic", "create", topic, *flags(partitions=partitions), *(["-compact"] if compact else []))

    def publish(self, topic, values, key=None, producer=None):
        self._run("publish", topic, *flags(key=key, producer=producer), text="".join(f"{one}\n" for one in values))

    def publish_input(self, topic, values, producer):
        self.publish(topic, values, producer=producer)

    def read(self, topic, from_=None, to=None):
        lines = self._run("subscribe", topic, "-stop-at-end", *flags(from_=from_, to=to))
        return [{name: line.get(name) for name in ("partition", "offset", "key", "value", "time")} for line in lines]

    def trim(self, topic, before):
        self._run("topic", "trim", topic, *flags(before=before))

    def consume(self, topic, consumer, count, with_history=False, from_=None):
        options = flags(consumer=consumer, count=count, from_="start" if with_history else from_)
        return [line["value"] for line in self._run("subscribe", topic, *options)]

    def reset(self, topic, consumer, to):
        self._run("consumer", "reset", topic, consumer, *flags(to=to))

    def work(self, topic, consumer, count, results="", order=None):
        options = flags(consumer=consumer, parallel=4, retry_delay="100ms")
        options += {None: [], "key": ["-order-by-key"], "fifo": ["-fifo"]}[order]
        try:
            self._run("work", topic, "-stop-at-end", *options, "--", "sh", "-c", HANDLER, "sh", results)
        except Refusal as refusal:
            if refusal.code not in ("dead_letters", "interrupted"):
                raise

    def queue(self, topic, consumer):
        return queue_of(self._run("consumer", "list", topic, consumer)[0])

    def jobs(self, topic, consumer):
        return [job_of(job) for job in self._run("consumer", "jobs", topic, consumer)]

    def retry(self, topic, consumer, offset):
        self._run("consumer", "retry", topic, consumer, *flags(job=offset))

    def give_up(self, topic, consumer, offset):
        self._run("consumer", "give-up", topic, consumer, *flags(job=offset))

    def replay(self, topic, consumer, offset):
        self._run("consumer", "replay", topic, consumer, "-alone", *flags(job=offset))

    def discard(self, topic, consumer, offset):
        self._run("consumer", "discard", topic, consumer, *flags(job=offset))

    def pause(self, topic, consumer, key=None):
        self._run("consumer", "pause", topic, consumer, *flags(key=key))

    def resume(self, topic, consumer, key=None):
        self._run("consumer", "resume", topic, consumer, *flags(key=key))

    def purge_key(self, topic, consumer, key, discard):
        options = flags(key=key) + (["-discard"] if discard else [])
        return self._run("consumer", "purge", topic, consumer, *options)[0]["purged"]

    def set_jobs_per_key(self, topic, consumer, count):
        self._run("consumer", "set", topic, consumer, *flags(jobs_per_key=count))

    def schedule(self, topic, value, name, at):
        self._run("publish", topic, value, *flags(timer=name, at=at))

    def cancel_timer(self, topic, name):
        self._run("timer", "cancel", topic, name)

    def timers(self, topic):
        return [(timer["timer"], timer["due"]) for timer in self._run("timer", "list", topic)]

    def restore(self, backup, to):
        return self._run("restore", backup, "-dry-run", *flags(to=to, data=f"{backup}.node", id="new"))[0]["index"]

    def boot(self, backup, to, port, key):
        folder = flags(dir=f"{backup}.cluster")
        self._run("cluster", "boot", "1", *folder, *flags(from_=backup, to=to, port=port))
        try:
            return self._run("get", key, *flags(servers=f"127.0.0.1:{port}"))[0]["value"]
        finally:
            self._run("cluster", "shutdown", *folder)

    def salvage(self, folder, topic, to):
        # It prints nothing but JSON, and so has no flag for that.
        command = [CLIENT, "salvage", folder, topic, *flags(to=to)]
        done = subprocess.run(command, env=self._environment(), capture_output=True, text=True, check=False)
        if done.returncode != 0:
            raise Refusal("usage" if done.returncode == 2 else "failed", done.stderr)
        return [json.loads(line)["value"] for line in done.stdout.splitlines()]

    def check_logger(self, variables):
        command = [LOGGER, "-id=log", "-raft=127.0.0.1:1", "-join=127.0.0.1:2", "-check-flags"]
        done = subprocess.run(command, env=os.environ | variables, capture_output=True, text=True, check=False)
        if done.returncode != 0:
            raise Refusal("usage", done.stderr)

    def dump(self, backup, key, from_):
        records = self._run("dump", backup, *flags(key=key, from_=from_), program=LOGGER)
        return [(record["index"], record["time"]) for record in records]

    def watch_since(self, prefix, from_):
        return [change_of(line) for line in self._run("watch", prefix, *flags(from_=from_, count=1))]

    def accept_clocks(self, confirmed):
        self._run("accept-clocks", *(["-yes"] if confirmed else []))

    def _environment(self) -> dict[str, str]:
        return os.environ | self._variables

    def _run(self, *words: str, text: str = "", program: str = CLIENT) -> Any:
        done = subprocess.run(
            [program, words[0], "-o", "json", *words[1:]] if program == LOGGER else [program, "-o", "json", *words],
            env=self._environment(),
            input=text,
            capture_output=True,
            encoding="utf-8",
            timeout=110,
            check=False,
        )
        if done.returncode == 0:
            return [json.loads(line) for line in done.stdout.splitlines()]
        errors = [json.loads(line) for line in done.stderr.splitlines() if line.startswith('{"')]
        if not errors or "code" not in errors[-1]:
            raise ChildProcessError(f"exit code {done.returncode}: {done.stderr}{done.stdout}")
        raise Refusal(errors[-1]["code"], f"{errors[-1]['message']}. {errors[-1].get('cure', '')}")
